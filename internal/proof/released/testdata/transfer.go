// Transfer moves money between accounts in several partitions, by transactions that are
// finished and one that is given up: what the command line cannot do.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/spacegrid/spacegrid/grid"
)

type account struct {
	ID      string `grid:"id,key"`
	Balance int    `grid:"balance"`
}

var errRegret = errors.New("regret")

func main() {
	if err := transfer(context.Background(), os.Args[1]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func transfer(ctx context.Context, addr string) error {
	g, err := grid.Dial(ctx, addr)
	if err != nil {
		return err
	}
	defer g.Close()
	accounts, err := grid.OpenSpace[account](ctx, g, "accounts")
	if err != nil {
		return err
	}
	const count = 20
	for i := range count {
		if _, err := accounts.Write(ctx, account{fmt.Sprint("a", i), 100}); err != nil {
			return err
		}
	}
	for i := range count {
		err := g.Transact(ctx, func(tx *grid.Tx) error {
			in := accounts.In(tx)
			from, err := in.Read(fmt.Sprint("a", i))
			if err != nil {
				return err
			}
			to, err := in.Read(fmt.Sprint("a", (i+7)%count))
			if err != nil {
				return err
			}
			from.Balance, to.Balance = from.Balance-i, to.Balance+i
			if err := errors.Join(in.Write(from), in.Write(to)); err != nil {
				return err
			}
			if i == count/2 {
				return errRegret
			}
			return nil
		})
		if err != nil && !errors.Is(err, errRegret) {
			return err
		}
	}
	return nil
}
