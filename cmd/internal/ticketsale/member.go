package ticketsale

import (
	"context"
	"fmt"
	"io"

	"github.com/spacegrid/spacegrid/grid"
)

// deployedLine is what a member prints when it can sell. Members of earlier releases print the same.
const deployedLine = "deployed"

// Deploy deploys the box office on a member, and then tells [Run] so through stdout. It blocks until the cluster
// has formed. It is no error if ctx ends first: the member was stopped.
func Deploy(ctx context.Context, g *grid.Grid, stdout io.Writer) error {
	if err := boxOffice().Deploy(ctx, g); err != nil {
		if ctx.Err() != nil {
			return nil //nolint:nilerr // a member that is stopped has not failed
		}
		return err
	}
	_, err := fmt.Fprintln(stdout, deployedLine)
	return err
}

// UntilEOF returns a context that also ends with a member's standard input. That is a pipe from the process
// that calls [Run], so a member stops even if that process is killed.
func UntilEOF(ctx context.Context, stdin io.Reader) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		defer cancel()
		_, _ = io.Copy(io.Discard, stdin) // an error means the same as the end
	}()
	return ctx, cancel
}
