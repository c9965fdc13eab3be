package readers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
)

// An existing space is tied to a reader in two steps: the control group commits that, and each group's leader then applies
// it to its partitions. Until then a partition accepts writes that are not marked for the reader's sink, and that the load
// would remove. Two rules keep such a write from being lost:
//
//   - Adding or altering a reader returns only when every partition has applied it: see awaitPartitions.
//   - The host looks for entries again before the first load, when the partitions refuse writes: see checkNewSpaces.

// probeCalls returns a command for each partition that changes nothing. It fails with ErrUnavailable until the partition has
// tied all the spaces to the reader. The Count of each result is then 1 if that space has an entry there, even a hidden one.
func probeCalls(partitions int, reader uint64, spaces []space.ID) []*cluster.Call {
	calls := make([]*cluster.Call, partitions)
	for p := range calls {
		calls[p] = &cluster.Call{Partition: space.PartitionID(p)}
		for _, id := range spaces {
			calls[p].Ops = append(calls[p].Ops, space.Op{Code: space.OpSweepRows, Space: id, Target: reader, Limit: 1})
		}
	}
	return calls
}

// awaitPartitions blocks until every partition has tied the spaces of a reader to it. After probeTimeout it returns ErrUnavailable.
func (m *Manager) awaitPartitions(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	if err := m.router.Agree(ctx); err != nil {
		return err
	}
	state := m.router.State()
	at := slices.IndexFunc(state.Readers, func(r cluster.Reader) bool { return r.Name == name })
	if at < 0 { // it has been removed again
		return nil
	}
	reader := state.Readers[at].Number
	spaces := m.spacesWithoutRecord(ctx, state, reader)
	if len(spaces) == 0 {
		return nil
	}

	calls := probeCalls(len(state.Table), reader, spaces)
	m.router.Do(ctx, slices.Clone(calls))
	for _, c := range calls {
		if err := cmp.Or(c.Err, c.Reply.Err()); err != nil {
			return fmt.Errorf("%w: partition %d: %s", cluster.ErrUnavailable, c.Partition, err.Error())
		}
	}
	return nil
}

// spacesWithoutRecord returns the spaces of a reader for which it finds no tableRecord. The others are tied to it everywhere, and
// must not be probed: the backlog of their sink could hold the probe back.
func (m *Manager) spacesWithoutRecord(ctx context.Context, state *cluster.State, reader uint64) (spaces []space.ID) {
	keys := &writer{reader: reader, positions: newPositions(len(state.Table))}
	var all []space.ID
	var records []*cluster.Lookup
	for i := range state.Spaces {
		if def := &state.Spaces[i]; def.Source.Number == reader {
			all = append(all, def.ID)
			records = append(records, &cluster.Lookup{Get: cluster.Get{Space: def.Source.State, Key: keys.recordKey(def.ID)}})
		}
	}
	m.router.Read(ctx, cluster.Linearizable, slices.Clone(records))
	for i, record := range records {
		if record.Err != nil || record.Found.Code != space.OK {
			spaces = append(spaces, all[i])
		}
	}
	return spaces
}

// checkNewSpaces fails if a space that the reader has never begun to load has entries. Clients have written those after the
// check of the reader's settings. It marks the spaces that pass, because an interrupted load leaves entries too.
func (w *writer) checkNewSpaces(ctx context.Context) error {
	var spaces []space.ID
	var tables []int
	for i, id := range w.spaces {
		// A host of an earlier release leaves no marker, but it records a table's layout before it loads it.
		begun := w.checked[id] || w.records[id] != nil || slices.Contains(w.unloaded(i), false)
		if !begun {
			spaces, tables = append(spaces, id), append(tables, i)
		}
	}
	if len(spaces) == 0 {
		return nil
	}

	calls := probeCalls(len(w.positions), w.reader, spaces)
	if err := w.send(ctx, calls); err != nil {
		return err
	}
	var problems error
	for i, table := range tables {
		if slices.ContainsFunc(calls, func(c *cluster.Call) bool { return c.Reply.Results[i].Count > 0 }) {
			problems = errors.Join(problems, fmt.Errorf("table %s is not loaded, because the load would remove entries that space %q got "+
				"before it was tied to the reader. They are kept, and are not in the table. Remove the reader or leave the table out, "+
				"move the entries to the table or delete them, and add it again", w.tables[table].Name, w.tables[table].Space))
		}
	}
	if problems != nil {
		return problems
	}

	b := w.newBatch()
	for _, id := range spaces {
		w.checked[id] = true
		b.add(0, space.Op{
			Code: space.OpPutRow, Space: w.state, Kind: space.KindFields, Key: w.emptyMarkerKey(id),
			Value: w.encode(map[string]any{"kind": kindEmpty, "space_id": uint64(id)}),
		})
	}
	_, err := w.commit(ctx, b, unchanged)
	return err
}

func (w *writer) emptyMarkerKey(id space.ID) []byte {
	return w.stateKey(0, fmt.Sprintf("/%s/%d", kindEmpty, id))
}
