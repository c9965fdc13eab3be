// Package unitload reads the load of units from a grid, in the form that package autoscale decides by.
package unitload

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/autoscale"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/service/dispatch"
)

// Signal is the load of one unit and of the members.
type Signal struct {
	Load      autoscale.Load // its Instances leaves out those that are stopping
	Members   autoscale.MemberLoad
	Instances []dispatch.Instance
	Functions []dispatch.Function
	Missing   []string // members that did not answer, whose part of the load is not counted
}

// Read returns the signal of a unit, which may have no instances. It fails with grid.ErrUnavailable unless
// most members answer. In a secured grid it takes the right to monitor.
func Read(ctx context.Context, g *grid.Grid, unit string) (Signal, error) {
	loads, err := engine.Host(g).Dispatcher().Loads(ctx)
	if err != nil {
		return Signal{}, err
	}
	return signalOf(g, &loads, unit), nil
}

// All is Read for every unit that has instances or recent calls.
func All(ctx context.Context, g *grid.Grid) (map[string]Signal, error) {
	loads, err := engine.Host(g).Dispatcher().Loads(ctx)
	if err != nil {
		return nil, err
	}
	all := map[string]Signal{}
	for unit := range loads.Units {
		all[unit] = signalOf(g, &loads, unit)
	}
	return all, nil
}

func signalOf(g *grid.Grid, loads *dispatch.Loads, unit string) Signal {
	l := loads.Units[unit]
	s := Signal{
		Load: autoscale.Load{
			Running: l.Running, Waiting: l.Waiting, Rejected: l.Rejected, Completed: l.Completed + l.JobRate + l.RoomRate, RoomRate: l.RoomRate,
			Duration: l.Duration().Seconds(), CPU: l.CPU, Jobs: l.Jobs,
			MethodLimit: string(l.MethodLimit), MethodAdvice: methodAdvice(l.MethodLimit), Blocked: l.Blocked,
		},
		Members:   autoscale.MemberLoad{Count: len(loads.Members) + len(loads.Missing), Copies: engine.Router(g).State().Copies},
		Instances: append([]dispatch.Instance{}, l.Instances...), Functions: l.Functions, Missing: loads.Missing,
	}
	for _, in := range l.Instances {
		if in.State == dispatch.Stopping {
			continue
		}
		if s.Load.Instances++; !in.Worker {
			s.Load.OnMembers++
		}
	}
	for _, m := range loads.Members {
		s.Members.Memory += m.Memory
		s.Members.CPU += m.CPU
		s.Members.Workers += m.Workers
	}
	return s
}

// methodAdvice explains a limit, and says what to do.
func methodAdvice(limit dispatch.MethodLimit) string {
	const because = "more workers would not help, because "
	switch limit {
	case dispatch.LimitHotKey:
		return because + "most calls wait for the same entries, and their leader runs them in turn; " +
			"to carry more, shorten the method, or split such an entry into several"
	case dispatch.LimitShort:
		return because + "most runs compute for less time than passing them on and serving their reads would take; to carry more, give the members more processors"
	case dispatch.LimitMember:
		return because + "a member is fully used by receiving and committing calls; to carry more, give the members more processors"
	}
	return ""
}

// Declaration returns the stored declaration of a unit, and false if it has none.
func Declaration(ctx context.Context, g *grid.Grid, unit string) (d autoscale.Declaration, declared bool, err error) {
	value, err := read(ctx, g, autoscale.DeclarationKey(unit))
	switch {
	case errors.Is(err, grid.ErrNoSpace), errors.Is(err, grid.ErrNotFound):
		return d, false, nil
	case err != nil:
		return d, false, err
	}
	if err := json.Unmarshal(value, &d); err != nil {
		return d, false, fmt.Errorf("the declaration of unit %q is damaged (spacegrid unit apply replaces it): %w", unit, err)
	}
	return d, true, nil
}

func read(ctx context.Context, g *grid.Grid, key string) ([]byte, error) {
	def, err := g.Describe(ctx, autoscale.Space)
	if err != nil {
		return nil, err
	}
	b := g.NewBatch()
	at := b.Get(def.ID, []byte(key))
	if err := g.Run(ctx, b); err != nil {
		return nil, err
	}
	e, err := b.Entry(at)
	return e.Value, err
}
