package bench

import (
	"context"
	"fmt"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
)

// mostlyReads is the share of reads where they are measured beside writes.
const mostlyReads = 0.999

// remoteReads measures linearizable reads from outside: by a Go client, and at the Redis port of
// one member.
func (c CompareConfig) remoteReads(ctx context.Context, report *Report) error {
	return c.withMembers(ctx, c.Members, func(m *members, g *grid.Grid) error {
		report.notef("reads: %s; linearizable, over TCP", m.where())
		w, l := c.Workload, c.Load
		w.Reads, l.Pipeline = 1, 1
		targets := append([]target{m.target(DialGrid(g))}, c.peers(ctx, report, "olric")...)
		for _, callers := range c.Callers {
			l.Clients = callers
			cells, err := c.plan(m).cell(ctx, fmt.Sprintf("remote-read-%d", callers), w, l, targets...)
			if err != nil {
				return err
			}
			report.compare(cells, 1)
		}
		l.Clients = c.Clients
		cells, err := c.plan(m).cell(ctx, "remote-resp-get", w, l, m.target(DialRESP(m.plans[0].RESP)))
		report.Cells = append(report.Cells, cells...)
		return err
	})
}

// embeddedReads measures reads of an application that carries one of the members.
func (c CompareConfig) embeddedReads(ctx context.Context, report *Report) error {
	c.Start = Start{Groups: c.Start.Groups}
	return c.withMembers(ctx, c.Members, func(m *members, _ *grid.Grid) error {
		report.notef("embedded reads: %s; one operation of a thousand is a write", m.where())
		w, l := c.Workload, c.Load
		w.Reads, l.Pipeline = mostlyReads, 1
		olric := c.peers(ctx, report, "olric-embedded")
		measure := func(kind string, callers int, dial Dial, atLeast float64) error {
			l.Clients = callers
			cells, err := c.plan(m).cell(ctx, fmt.Sprintf("embedded-%s-%d", kind, callers), w, l, append([]target{m.target(dial)}, olric...)...)
			if err == nil {
				report.compare(cells, atLeast)
			}
			return err
		}
		for _, callers := range c.Callers {
			if err := measure("linearizable", callers, DialGrid(m.grids[0]), byCallers(callers, 5, 20)); err != nil {
				return err
			}
		}
		return measure("local", c.Callers[0], dialLocal(m.grids[0]), 100)
	})
}

// localClient is a caller whose reads are answered by the replica in its own process.
type localClient struct {
	*gridClient
	lookups []*cluster.Lookup // one
}

func dialLocal(g *grid.Grid) Dial {
	return func(ctx context.Context, client int) (Client, error) {
		c, err := DialGrid(g)(ctx, client)
		if err != nil {
			return nil, err
		}
		return localClient{c.(*gridClient), []*cluster.Lookup{{}}}, nil
	}
}

// Do carries out one read, or writes.
func (c localClient) Do(ctx context.Context, ops []Op) (out Outcome, err error) {
	if !ops[0].Read {
		return c.gridClient.Do(ctx, ops)
	}
	r, l := c.g.Router(), c.lookups[0]
	l.Get = cluster.Get{Partition: space.PartitionOf(ops[0].Key, len(r.State().Table)), Space: c.space, Key: ops[0].Key}
	r.Read(ctx, cluster.Local, c.lookups)
	if l.Found.Code != space.OK {
		out.Missed++
	}
	return out, l.Err
}
