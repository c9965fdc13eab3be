// Package member turns processing units into a server program. The program has everything that
// spacegrid serve has: its flags, the Redis and HTTP ports, sinks, metrics, logging and graceful
// shutdown.
//
//	func main() {
//		u := processingunit.New("tickets")
//		…
//		member.Main(u)
//	}
//
// With --worker, the same program holds no data. It connects to the members at --addr and runs its
// units' services, routes, jobs, schedules and watches. You can start and stop any number of workers.
// With --app, a member or a worker serves the units' HTTP routes at that address. With --print-rules, the
// program prints the rules that a worker needs in a secured grid, and exits. With --print-fields, it prints the fields that
// its units store, which spacegrid unit update compares between versions.
//
// A program that needs a different lifecycle calls grid.Open and processingunit.Unit.Deploy itself.
package member

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/spacegrid/spacegrid/internal/server/serve"
	"github.com/spacegrid/spacegrid/processingunit"
)

// Main parses the command line and runs the program until SIGINT or SIGTERM, then returns. It exits
// the process with status 1 after a failure, and with status 2 after a usage error.
//
// A flag that is not given is read from the variable SPACEGRID_<FLAG>, or else from the YAML file
// that --config names.
//
// Main also parses the flags that the program has defined with package flag, before any function of
// a unit runs, so do not call flag.Parse. These flags take two hyphens, and override a member's
// flag of the same name. They are not read from the environment or the file.
func Main(units ...*processingunit.Unit) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	p := &serve.Program{Units: units}
	err := p.Command().ExecuteContext(ctx)
	stop()
	if err == nil {
		return
	}
	status, advice := 1, ""
	if _, usage := errors.AsType[serve.UsageError](err); usage || !p.Begun {
		status, advice = 2, "  --help lists the flags\n"
	}
	if !p.LogFailure(err) {
		fmt.Fprintf(os.Stderr, "error: %v\n%s", err, advice)
	}
	os.Exit(status) //nolint:revive // it stands for the program's main
}
