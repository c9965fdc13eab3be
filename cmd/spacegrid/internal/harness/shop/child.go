package shop

import (
	"context"
	"encoding/json"
	"net/http"
	"os"
	"strconv"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/shopspring/decimal"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/examples/shop/webshop"
	"github.com/spacegrid/spacegrid/internal/server/serve"
	"github.com/spacegrid/spacegrid/processingunit"
)

// The words that start a process of a rig: spacegrid demo elastic child OWNER-PID ARGUMENTS.
const (
	childWord    = "child"
	instanceWord = "instance"
	saleWord     = "sale" // after instanceWord, it selects the program of the sale
)

// childCommand runs an instance of the shop, or any other subcommand, until the process that owns the
// rig has ended. Workers outlive their provisioner by design, so a demo that is killed would
// otherwise leave them behind.
func childCommand() *cobra.Command {
	return &cobra.Command{
		Use: childWord, Short: "Run one process of the demo", Hidden: true, DisableFlagParsing: true, Args: cobra.MinimumNArgs(2),
		RunE: func(c *cobra.Command, args []string) error {
			pid, err := strconv.Atoi(args[0])
			if err != nil {
				return cli.Usagef("%q is no process id", args[0])
			}
			owner, err := os.FindProcess(pid)
			if err != nil {
				return err
			}
			ctx, cancel := context.WithCancel(c.Context())
			defer cancel()
			go func() {
				defer cancel()
				for cli.Sleep(ctx, time.Second) && owner.Signal(syscall.Signal(0)) == nil { //nolint:revive // the condition is the work
				}
			}()
			inner, rest := c.Root(), args[1:]
			switch {
			case len(rest) > 1 && rest[0] == instanceWord && rest[1] == saleWord:
				inner, rest = saleCommand(), rest[2:]
			case rest[0] == instanceWord:
				inner, rest = instanceCommand(), rest[1:]
			}
			inner.SetArgs(rest)
			return inner.ExecuteContext(ctx)
		},
	}
}

// instanceCommand is the example's program, with flags for the faults that it is tested under.
func instanceCommand() *cobra.Command {
	var partner string
	var panics bool
	var delay time.Duration
	u := webshop.New(func(ctx context.Context, item int) (decimal.Decimal, error) {
		switch {
		case panics && item%10 == 0:
			panic("a seeded bug")
		case partner != "":
			return askPartner(ctx, partner)
		}
		time.Sleep(delay)
		return webshop.FlatRate(ctx, item)
	})
	c := (&serve.Program{Units: []*processingunit.Unit{u}}).Command()
	c.Flags().StringVar(&partner, "partner", "", "URL of the shipping partner, instead of the stand-in")
	c.Flags().DurationVar(&delay, "delay", 0, "time that the stand-in partner takes in addition")
	c.Flags().BoolVar(&panics, "panics", false, "panic for every tenth item")
	c.Flags().Int("release", 1, "makes another version of the same program")
	return c
}

func askPartner(ctx context.Context, url string) (cost decimal.Decimal, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return cost, err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return cost, err
	}
	defer response.Body.Close()
	err = json.NewDecoder(response.Body).Decode(&cost)
	return cost, err
}
