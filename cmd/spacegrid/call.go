package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/unitcall"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/service/scatter"
)

func (a *app) callCommand() *cobra.Command {
	var id string
	var each bool
	c := &cobra.Command{
		Use:   "call UNIT HANDLER [KEY] JSON",
		Short: "Call a handler of a processing unit and print its response",
		Long: `Call a handler of a processing unit, and print the response as JSON. A method runs as one
transaction, routed by its key. KEY may be left out if the request has it, in the field that
its Go type tags as routing or key. A service takes no key, and runs on any instance. A
scatter takes none either, and runs in every partition.

The exit status is 5 if the handler rejects the call, and 3 if the handler is unknown.
/openapi.json on a member's HTTP port lists the handlers with their types.`,
		Example: `  spacegrid call tickets sell '{"id":"A1","buyer":"ann"}' --id order-17
  spacegrid call shop quote '{"item":"tea"}'`,
		Args: cobra.RangeArgs(3, 4),
		RunE: func(c *cobra.Command, args []string) error {
			var key []byte
			if len(args) == 4 {
				key = []byte(args[2])
			}
			text := []byte(args[len(args)-1])
			request, err := msgp.FromJSON(nil, text)
			if err != nil {
				return cli.Usagef("the request is not JSON that the grid can store: %v", err)
			}
			if each && len(key) > 0 {
				return cli.Usagef("--each is for a scatter, which takes no key")
			}
			return a.WithGrid(c.Context(), func(ctx context.Context, g *grid.Grid) error {
				call := &unitcall.Call{Unit: args[0], Handler: args[1], Key: key, Request: request}
				if err := call.KeepDecimals(ctx, g, text); err != nil {
					return err
				}
				if each {
					return a.showParts(ctx, g, id, call)
				}
				return a.showResponse(call.Do(ctx, g, func(key []byte) ([]byte, error) {
					if c.Flags().Changed("id") {
						return g.CallOnce(ctx, id, call.Unit, call.Handler, key, call.Request)
					}
					return g.Call(ctx, call.Unit, call.Handler, key, call.Request)
				}))
			})
		},
	}
	c.Flags().StringVar(&id, "id", "", "idempotency key: a retry with the same id has no effect and returns the first response; a service gets it as its request id")
	c.Flags().BoolVar(&each, "each", false, "for a scatter: print a line for each partition, instead of the reduced result")
	return c
}

// showParts prints the results of a scatter as they arrive.
func (a *app) showParts(ctx context.Context, g *grid.Grid, id string, call *unitcall.Call) error {
	var shown error
	err := g.ScatterEach(ctx, id, call.Unit, call.Handler, call.Request, func(partition int, response []byte) bool {
		var line []byte
		if line, shown = scatter.JSONLine(partition, response); shown == nil {
			_, shown = a.Out.Write(line)
		}
		return shown == nil
	})
	if err != nil {
		return a.showResponse(nil, call.Explain(ctx, g, err))
	}
	return shown
}

func (a *app) showResponse(response []byte, err error) error {
	refusal, refused := errors.AsType[*grid.HandlerError](err)
	switch {
	case errors.Is(err, grid.ErrPartial): // a refusal in it does not mean that nothing has changed
		return err
	case errors.Is(err, grid.ErrServiceInterrupted):
		a.Notef("error: %s", cli.Printable(err.Error()))
		return cli.Exit(cli.ExitUnavailable)
	case refused && a.Flags.Output == cli.OutputJSON:
		if err := a.JSON(map[string]string{"refusal": refusal.Code, "message": refusal.Message}); err != nil {
			return err
		}
		return cli.Exit(cli.ExitConflict)
	case refused:
		a.Notef("refused: %s", cli.Printable(refusal.Message))
		return cli.Exit(cli.ExitConflict)
	case errors.Is(err, grid.ErrUnknownHandler):
		a.Notef("error: %v", err)
		return cli.Exit(cli.ExitNotFound)
	case err != nil:
		return err
	}
	text := []byte("null")
	if len(response) > 0 {
		if text, err = msgp.AppendJSON(nil, response); err != nil {
			return fmt.Errorf("the call took effect, but its response cannot be shown as JSON: %w", err)
		}
	}
	_, err = fmt.Fprintf(a.Out, "%s\n", text)
	return err
}
