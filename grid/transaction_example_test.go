package grid_test

import (
	"context"
	"errors"
	"fmt"

	"github.com/spacegrid/spacegrid/grid"
)

type purse struct {
	Owner string `grid:"owner,key"`
	Coins int    `grid:"coins"`
}

// ExampleGrid_Transact moves a coin from one purse to another, wherever the two
// lie.
func ExampleGrid_Transact() {
	ctx := context.Background()
	g, err := grid.Open(ctx, grid.Config{})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer g.Close()
	purses, err := grid.OpenSpace[purse](ctx, g, "purses")
	if err == nil {
		_, err = purses.Write(ctx, purse{"ann", 5})
	}
	if err == nil {
		_, err = purses.Write(ctx, purse{"bob", 0})
	}
	if err == nil {
		err = g.Transact(ctx, func(tx *grid.Tx) error {
			p := purses.In(tx)
			ann, err := p.Read("ann")
			if err != nil {
				return err
			}
			bob, err := p.Read("bob")
			if err != nil {
				return err
			}
			ann.Coins--
			bob.Coins++
			return errors.Join(p.Write(ann), p.Write(bob))
		})
	}
	bob, _ := purses.Read(ctx, "bob")
	fmt.Println(bob.Coins, err)
	// Output: 1 <nil>
}
