package readers

import (
	"context"
	"fmt"
	"maps"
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
	if q.Announce {
		return result, m.writePruneMarker(ctx, q.Reader, space.Op{Code: space.OpPutRow, Kind: space.KindBytes, Value: []byte{0}, Lease: pruneLease})
	}
	if result, err = m.prune(ctx, q); err != nil {
		return result, err
	}
	return result, m.withdrawPrune(ctx, q.Reader)
}

// withdrawPrune lets the rows without an entry get one again.
func (m *Manager) withdrawPrune(ctx context.Context, name string) error {
	return m.writePruneMarker(ctx, name, space.Op{Code: space.OpDeleteRow})
}

func (m *Manager) writePruneMarker(ctx context.Context, name string, op space.Op) error {
	reader, err := m.named(name)
	if err != nil || !m.hasTable(reader, func(t source.Table) bool { return t.Follow }) {
		return err
	}
	op.Space, op.Key = m.pruneMarker(reader)
	call := &cluster.Call{Ops: []space.Op{op}}
	if m.router.Do(ctx, []*cluster.Call{call}); call.Err != nil {
		return call.Err
	}
	return call.Reply.Err()
}

// SharesTables reports whether a reader of that name has a table that SQL writes too.
func (m *Manager) SharesTables(name string) bool {
	reader, err := m.named(name)
	return err == nil && m.hasTable(reader, func(t source.Table) bool { return t.Shared })
}

func (m *Manager) hasTable(reader *cluster.Reader, match func(source.Table) bool) bool {
	kind, known := m.Kinds[reader.Kind]
	if !known {
		return false
	}
	tables, err := kind.Tables(reader.Config)
	return err == nil && slices.ContainsFunc(tables, match)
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

// refuseCascade fails if deleting the rows with these keys would delete or change a row that has an entry. It is a
// breadth-first search along the foreign keys, through the rows that have none.
func (v *verifier) refuseCascade(ctx context.Context, keys [][]byte) error {
	cascader, ok := v.db.Source.(source.Cascader)
	if !ok {
		return nil
	}
	type row struct {
		table int
		key   string
	}
	seen := map[row]bool{}
	for level := map[int][][]byte{v.table: keys}; len(level) > 0; {
		next := map[int][][]byte{}
		for _, table := range slices.Sorted(maps.Keys(level)) {
			for chunk := range slices.Chunk(level[table], verifyKeys) {
				found, err := cascader.Referrers(ctx, table, chunk)
				if err == nil {
					err = v.refuseEntries(ctx, found)
				}
				if err != nil {
					return err
				}
				for _, r := range found {
					if id := (row{r.Table, string(r.Key)}); r.Deleted && !seen[id] {
						next[r.Table], seen[id] = append(next[r.Table], r.Key), true
					}
				}
			}
		}
		level = next
	}
	return nil
}

// refuseEntries fails if one of the rows has an entry.
func (v *verifier) refuseEntries(ctx context.Context, rows []source.Referrer) error {
	byTable := map[int][][]byte{}
	for _, r := range rows {
		byTable[r.Table] = append(byTable[r.Table], r.Key)
	}
	for _, table := range slices.Sorted(maps.Keys(byTable)) {
		def, _ := v.router.State().Space(v.db.tables[table].Space)
		for keys := range slices.Chunk(byTable[table], verifyKeys) {
			entries, err := readEntries(ctx, v.router, def.ID, keys)
			if err != nil {
				return err
			}
			if at := slices.IndexFunc(entries, func(e space.Entry) bool { return e.Version != 0 }); at >= 0 {
				return &space.Error{
					Code: space.CodeConflict,
					Detail: fmt.Sprintf("deleting its rows without an entry would cascade to entry %.64q of space %s; the tables have got the entries, "+
						"but not all of those rows are deleted", keys[at], def.Name),
					Hint: "write entries for the rows that must stay and repeat, or accept the cascade with --force",
				}
			}
		}
	}
	return nil
}
