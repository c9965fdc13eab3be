package main

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/status/overview"
)

// reachTime is how long doctor tries to connect to an address.
const reachTime = 2 * time.Second

// finding is the result of one check of doctor.
type finding struct {
	Check  string `json:"check"`
	Result string `json:"result"`
	Says   string `json:"says"`
}

// The results of a check.
const (
	foundOK      = "ok"
	foundWarning = "warning"
	foundGrave   = "grave"
)

func (f finding) isGrave() bool { return f.Result == foundGrave }

func (a *app) doctorCommand() *cobra.Command {
	var dir string
	var portBase int
	c := &cobra.Command{
		Use:   "doctor",
		Short: "Diagnose problems with the grid or this machine, and suggest fixes",
		Long: `Doctor lists the grid's alarms with advice for each, and checks that the addresses the
members advertise to clients are reachable from here. It says whether the number of raft
groups suits the members, how much of the data each holds, and what another would add.
With several groups, it names the methods whose commits span them, and the spaces that
cause it. It also works before the cluster has formed.

With --dir or --port-base it checks this machine instead and needs no member: the
directory's free space and fsync time, the open file limit, and whether the ports are
free.

The exit status is 1 if any finding is grave, and 6 if no member responds.`,
		Example: "  spacegrid doctor\n  spacegrid doctor --dir /var/lib/spacegrid --port-base 7379",
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if portBase < 0 || portBase > 65535-3 {
				return cli.Usagef("--port-base %d is out of range", portBase)
			}
			v := &overview.View{Alarms: []overview.Alarm{}}
			if dir != "" || portBase != 0 {
				return a.diagnose(v, checkMachine(c.Context(), dir, portBase))
			}
			if err := a.inquire(c.Context(), "overview", v); err != nil {
				return err
			}
			v.LogInBy(a.Flags.Login())
			found := []finding{checkCluster(v), checkAddresses(c.Context(), v), checkAlarms(v)}
			if v.Formed {
				found = append(found, checkGroups(v), checkData(v), checkGrowth(v))
			}
			if v.Level >= int(space.LevelGroups) && sizeOf(v).Groups > 1 && !slices.ContainsFunc(found, finding.isGrave) {
				found = append(found, a.inquireSpans(c.Context())...)
			}
			return a.diagnose(v, found)
		},
	}
	c.Flags().StringVar(&dir, "dir", "", "data directory to check; it need not exist yet")
	c.Flags().IntVar(&portBase, "port-base", 0, "first of four ports that should be free")
	return c
}

func (a *app) diagnose(v *overview.View, found []finding) error {
	t := &cli.Table{Header: []string{"CHECK", "RESULT", "FOUND"}}
	for _, f := range found {
		t.Add(f.Check, f.Result, f.Says)
	}
	if err := a.Show(map[string]any{"checks": found, "alarms": v.Alarms}, t); err != nil {
		return err
	}
	if a.Flags.Output == cli.OutputTable {
		writeAlarms(a.Out, v)
	}
	if slices.ContainsFunc(found, finding.isGrave) {
		return cli.Exit(cli.ExitError)
	}
	return nil
}

func checkCluster(v *overview.View) finding {
	if !v.Formed {
		return finding{"cluster", foundGrave, "not formed: " + v.Waiting}
	}
	ready, result := len(v.Members), foundOK
	for _, m := range v.Members {
		if m.State != "ready" {
			ready, result = ready-1, foundWarning
		}
	}
	if ready == 0 {
		result = foundGrave
	}
	return finding{"cluster", result, fmt.Sprintf("%d of %d members are ready, says %s", ready, len(v.Members), v.By)}
}

func checkAlarms(v *overview.View) finding {
	if len(v.Alarms) == 0 {
		return finding{"alarms", foundOK, "none"}
	}
	f := finding{"alarms", foundWarning, fmt.Sprintf("%d raised", len(v.Alarms))}
	if v.Alarms[0].Grave {
		f.Result = foundGrave
	}
	return f
}

// checkAddresses connects to every port of the members that run: they may well reach each other
// where clients do not reach them.
func checkAddresses(ctx context.Context, v *overview.View) finding {
	var mu sync.Mutex
	var trying sync.WaitGroup
	var failed []string
	for _, m := range v.Members {
		for _, addr := range []string{m.Peer, m.RESP, m.HTTP} {
			if addr == "" || m.Error != "" {
				continue
			}
			trying.Go(func() {
				if conn, err := (&net.Dialer{Timeout: reachTime}).DialContext(ctx, "tcp", addr); err == nil {
					conn.Close()
					return
				}
				mu.Lock()
				defer mu.Unlock()
				failed = append(failed, m.Name+" at "+addr)
			})
		}
	}
	if trying.Wait(); len(failed) == 0 {
		return finding{"addresses", foundOK, "all responding members are reachable from here"}
	}
	slices.Sort(failed)
	return finding{"addresses", foundWarning, "clients here cannot reach " + strings.Join(failed, ", ") + ": look at the firewall and at --advertise"}
}
