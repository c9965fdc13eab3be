package harness

import (
	"context"
	"errors"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
)

// NoDisks leaves the members' folders on the file system that there is: a value of
// [lab.Config].DiskBytes.
const NoDisks = -1

// InLab does something inside of private namespaces, in a second run of this
// program, or right here if there can be none: then what needs them is skipped by
// name.
func InLab(ctx context.Context, a *cli.App, do func(context.Context, lab.Rights) error) error {
	in, status, err := lab.Enter(ctx)
	var rights *lab.RightsError
	switch {
	case errors.As(err, &rights):
		a.Notef("no private network and no disks: %v", err)
	case err != nil:
		return err
	case !in && status != cli.ExitOK:
		return cli.Exit(status)
	case !in:
		return nil
	}
	return do(ctx, lab.Possible())
}
