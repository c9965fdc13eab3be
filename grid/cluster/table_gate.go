package cluster

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/status/overview"
)

// disconnectedTables finds the spaces that a running unit declares as tables, and whose reader is gone or being removed. A write to
// one would be acknowledged and never reach its table. It caches the result until the control state or the declarations change.
type disconnectedTables struct {
	last atomic.Pointer[tableRefusals]
}

type tableRefusals struct {
	state    *State
	declared *overview.DeclaredTables
	bySpace  map[space.ID]error
}

// refusals returns the error for each such space, and nil if there is none. declared may be nil.
func (t *disconnectedTables) refusals(s *State, declared *overview.DeclaredTables) map[space.ID]error {
	if declared == nil {
		return nil
	}
	if last := t.last.Load(); last != nil && last.state == s && last.declared == declared {
		return last.bySpace
	}
	next := &tableRefusals{state: s, declared: declared}
	for name, unit := range *declared {
		def, ok := s.Space(name)
		if !ok || slices.ContainsFunc(s.Readers, func(r Reader) bool { return r.Number == def.Source.Number && !r.Removing }) {
			continue
		}
		if next.bySpace == nil {
			next.bySpace = map[space.ID]error{}
		}
		next.bySpace[def.ID] = &space.Error{
			Code:   space.CodeReadOnly,
			Detail: fmt.Sprintf("unit %q declares space %q as a table, and no reader connects it with the database any more; nothing was changed", unit, name),
			Hint:   "to connect the table again, drop the space and restart the processes that run the unit",
		}
	}
	t.last.Store(next)
	return next.bySpace
}

func (n *localNode) tableRefusals() map[space.ID]error {
	return n.tables.refusals(n.Cluster.State(), n.monitor.Tables.Load())
}

// tableGate refuses a command that writes one of the disconnectedTables.
func tableGate(_ context.Context, h *groupReplica, w checkedWrite) error {
	refusals := h.n.tableRefusals()
	if refusals == nil {
		return nil
	}
	readOnly := space.Definition{Source: space.Source{ReadOnly: true}}
	for _, part := range group.PartsOf(w.home, &w.command) {
		for i := range part.Ops {
			if err := refusals[part.Ops[i].Space]; err != nil && readOnly.Refusal(&part.Ops[i]) != nil {
				return err
			}
		}
	}
	return nil
}
