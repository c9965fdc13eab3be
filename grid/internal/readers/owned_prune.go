package readers

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
)

// An operator who keeps the grid has the rows without an entry deleted, once the reader runs again. Following would give
// them entries first, so a marker announces the deletion.

// pruneLease ends the marker of an operator's command that was interrupted and not repeated.
const pruneLease = 24 * time.Hour

// pruneOrAnnounce answers source.DoPrune.
func (m *Manager) pruneOrAnnounce(ctx context.Context, q *Request) (result source.Pruned, err error) {
	op := space.Op{Code: space.OpPutRow, Kind: space.KindBytes, Value: []byte{0}, Lease: pruneLease}
	if !q.Announce {
		if result, err = m.prune(ctx, q.Reader); err != nil {
			return result, err
		}
		op = space.Op{Code: space.OpDeleteRow}
	}
	reader, err := m.named(q.Reader)
	if err != nil || !m.followsWritten(reader) {
		return result, err
	}
	op.Space, op.Key = m.pruneMarker(reader)
	call := &cluster.Call{Ops: []space.Op{op}}
	if m.router.Do(ctx, []*cluster.Call{call}); call.Err != nil {
		return result, call.Err
	}
	return result, call.Reply.Err()
}

func (m *Manager) followsWritten(reader *cluster.Reader) bool {
	kind, known := m.Kinds[reader.Kind]
	if !known {
		return false
	}
	tables, err := kind.Tables(reader.Config)
	return err == nil && slices.ContainsFunc(tables, func(t source.Table) bool { return t.Follow })
}

// pruneMarker returns the space and the key of the marker, which is in partition 0.
func (m *Manager) pruneMarker(reader *cluster.Reader) (id space.ID, key []byte) {
	state := m.router.State()
	if def, ok := state.Space(source.StateSpace); ok {
		id = def.ID
	}
	return id, fmt.Appendf(nil, "%s%d/prune", newPositions(len(state.Table))[0].tag, reader.Number)
}

func (m *Manager) pruneAnnounced(ctx context.Context, reader *cluster.Reader) (bool, error) {
	id, key := m.pruneMarker(reader)
	entries, err := readEntries(ctx, m.router, id, [][]byte{key})
	return err == nil && entries[0].Version != 0, err
}
