package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/status/overview"
)

const (
	// overviewTime is how long one member may take to tell of the whole grid: it waits a second
	// for the others.
	overviewTime = 3 * time.Second
	// formingEvery is how often a command that waits for a cluster asks why there is none.
	formingEvery = time.Second
)

// inquire puts a question about the whole grid to some member, whether or not there is a cluster.
func (a *app) inquire(ctx context.Context, what string, answer any) error {
	ctx, cancel := context.WithTimeout(ctx, a.Flags.Timeout)
	defer cancel()
	if a.askNamed(ctx, what, answer) == nil {
		return nil
	}
	// The member may be starting, or of an older release. If it is neither, dialing says what is wrong.
	g, unformed, err := a.dialForming(ctx, func(*overview.View) bool { return false })
	switch {
	case unformed != nil:
		return a.askNamed(ctx, what, answer)
	case err != nil:
		return err
	}
	defer func() { _ = g.Close() }() // a remote handle: nothing is lost with it
	var names []string
	for _, m := range g.Members() {
		names = append(names, string(m.ID))
	}
	return askFirst(ctx, g, names, what, answer)
}

// askFirst asks one member after the other about the whole grid until one answers.
func askFirst(ctx context.Context, g *grid.Grid, members []string, what string, answer any) (err error) {
	for _, name := range members {
		one, cancel := context.WithTimeout(ctx, overviewTime)
		err = ask(one, g, grid.MemberID(name), what, answer)
		if cancel(); err == nil {
			return nil
		}
	}
	if errors.Is(err, grid.ErrInvalid) {
		return errors.New("the members run a release without alarms and events: use spacegrid status and pump status instead")
	}
	return err
}

// askNamed asks the members that the flags name, and no others, until one answers.
func (a *app) askNamed(ctx context.Context, what string, answer any) error {
	dial, err := a.Dialer()
	if err != nil {
		return err
	}
	err = grid.ErrUnavailable
	for _, addr := range a.Flags.Addrs {
		var b []byte
		if b, err = askAt(ctx, dial, addr, what); err == nil {
			return json.Unmarshal(b, answer)
		}
	}
	return err
}

func askAt(ctx context.Context, dial wire.Dialer, addr, what string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, overviewTime)
	defer cancel()
	conn, err := wire.Connect(ctx, dial, addr, wire.PurposeRequests, 0)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	return cluster.NewRemote(conn).Inspect(ctx, what)
}

// dialForming is Dial, and meanwhile hands the view of a member that has no cluster to wait,
// which says whether to go on. If no cluster comes, the last such view is returned with the error.
func (a *app) dialForming(ctx context.Context, wait func(*overview.View) bool) (g *grid.Grid, unformed *overview.View, err error) {
	ctx, stop := context.WithCancel(ctx)
	var asking sync.WaitGroup
	var last *overview.View
	asking.Go(func() {
		for pause := min(formingEvery, a.Flags.Timeout/2); cli.Sleep(ctx, pause); {
			if v := new(overview.View); a.askNamed(ctx, "overview", v) == nil && !v.Formed {
				if last = v; !wait(v) {
					stop()
				}
			}
		}
	})
	g, err = a.Dial(ctx)
	stop()
	if asking.Wait(); err != nil {
		return nil, last, err
	}
	return g, nil, nil
}

// writeAlarms writes alarms for people, each with its command on a line of its own.
func writeAlarms(w io.Writer, v *overview.View) {
	for _, x := range v.Alarms {
		weight := "warning"
		if x.Grave {
			weight = "grave"
		}
		for _, line := range []string{
			"", fmt.Sprintf("%s: %s, %s, for %s", weight, x.Name, x.Where, v.At.Sub(x.Since).Round(time.Second)),
			"  " + x.Says, "  " + x.Do, "    " + x.Command,
		} {
			fmt.Fprintln(w, cli.Printable(line))
		}
	}
}
