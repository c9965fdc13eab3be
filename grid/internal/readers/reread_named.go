package readers

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/sys/wake"
)

const (
	// namedPatience is how long the replication stream waits for rows before the reader's status says so.
	namedPatience = 5 * time.Second
	// maxRecordedKeys limits the sink's records that one look finds.
	maxRecordedKeys = 16384
)

// readNamed reads the rows that other writers have changed, and blocks until their entries have them. It does not wait for
// keys with writes on their way, which are read afterwards in any case. So the stream's position never passes a row that
// a new host would not find by its sweep over the entries.
func (x *rereader) readNamed(ctx context.Context, keys [][]byte) error {
	for len(keys) > 0 {
		var epoch uint64
		x.withKeys(func(w *waitingKeys) {
			epoch = w.epoch
			for _, key := range keys {
				w.name(key, true)
			}
		})
		wake.Signal(x.planned)
		moved := x.awaitStream(ctx, namedPatience, func(w *waitingKeys) bool {
			for len(keys) > 0 && w.epoch == epoch && (w.keys[string(keys[0])] == nil || !w.keys[string(keys[0])].owed) {
				keys = keys[1:]
			}
			return len(keys) == 0 || w.epoch != epoch
		})
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if !moved {
			x.progress.fail(fmt.Errorf("changed rows of table %s are not read until the database has the grid's earlier writes (spacegrid pump status %s)", x.name, x.reader.Name))
		}
	}
	return nil
}

// sweepAgain has all entries compared with their rows. A wait for the reader covers that.
func (x *rereader) sweepAgain() {
	x.withKeys(func(w *waitingKeys) { w.epoch++ })
	wake.Signal(x.planned)
}

// nameRecorded makes the keys wait of which the sink has records. That finds those that an earlier host has left.
func (x *rereader) nameRecorded(ctx context.Context, now bool) error {
	if x.records == nil || !now && time.Since(x.looked) < probeEvery {
		return nil
	}
	stamp := x.db.Load().stamps(ctx).Rows
	if !now && x.noRecordsAt.covers(stamp) {
		return nil
	}
	keys, err := x.records.RecordedKeys(ctx, x.def.ID, maxRecordedKeys)
	if x.noRecordsAt.record(stamp, err == nil && len(keys) == 0); err != nil {
		return databaseError{err}
	}
	x.looked = time.Now()
	x.withKeys(func(w *waitingKeys) {
		for _, key := range keys {
			w.name(key, false)
			w.keys[string(key)].early = true // the writes that rest on a rejected one are lost until it is undone
		}
	})
	return nil
}

// forgetObsolete removes the sink's records of entries that have their rows, and has new rejections handed over.
func (x *rereader) forgetObsolete(ctx context.Context) error {
	var obsolete map[string]source.RowRecord
	x.withKeys(func(w *waitingKeys) {
		if w.rejections > 0 {
			wake.Signal(x.owned.outbox.wake)
		}
		obsolete, w.obsolete, w.rejections = w.obsolete, map[string]source.RowRecord{}, 0
	})
	if x.records != nil && len(obsolete) > 0 {
		if err := x.records.ForgetRows(ctx, x.def.ID, obsolete); err != nil {
			return databaseError{err}
		}
	}
	return nil
}

// readFollowed is readEntries for a followed table. It loads no entry on a miss. When it returns, the stream has the
// deletes of the keys that were not found.
func (x *rereader) readFollowed(ctx context.Context, keys [][]byte) ([]space.Entry, error) {
	missed, err := x.findMissed(ctx, keys)
	if err != nil {
		return nil, err
	}
	read, err := readEntries(ctx, x.router, x.def.ID, slices.DeleteFunc(slices.Clone(keys), func(key []byte) bool { return missed[string(key)] }))
	if err != nil {
		return nil, err
	}
	entries, count := make([]space.Entry, len(keys)), len(x.router.State().Table)
	for i, key := range keys {
		if !missed[string(key)] {
			entries[i], read = read[0], read[1:]
		}
	}
	if err := x.readHidden(ctx, keys, entries); err != nil {
		return nil, err
	}
	var partitions []space.PartitionID
	for i, key := range keys {
		if p := space.PartitionOf(key, count); entries[i].Version == 0 && !slices.Contains(partitions, p) {
			partitions = append(partitions, p)
		}
	}
	if partitions == nil {
		return entries, nil
	}
	heads, err := x.skipAhead(ctx, partitions)
	if err != nil {
		return nil, err
	}
	return entries, x.catchUp(ctx, heads)
}

// findMissed returns the keys that are not in memory, if the table is loaded on a miss. It asks by a delete on the
// condition that there is no entry, which also voids the look-ups that are under way.
func (x *rereader) findMissed(ctx context.Context, keys [][]byte) (map[string]bool, error) {
	missed := map[string]bool{}
	if !x.def.Source.OnMiss {
		return missed, nil
	}
	byPartition := map[space.PartitionID]*cluster.Call{}
	var calls []*cluster.Call
	x.withKeys(func(w *waitingKeys) {
		for _, key := range keys {
			if k := w.keys[string(key)]; k != nil && k.inMemory && k.named == 0 {
				continue
			}
			p := space.PartitionOf(key, len(w.at))
			if byPartition[p] == nil {
				byPartition[p] = &cluster.Call{Partition: p, Independent: true}
				calls = append(calls, byPartition[p])
			}
			byPartition[p].Ops = append(byPartition[p].Ops, space.Op{Code: space.OpDeleteRow, Mode: space.ModeInsert, Space: x.def.ID, Target: x.def.Source.Number, Key: key})
		}
	})
	x.router.Do(ctx, slices.Clone(calls))
	for _, c := range calls {
		if c.Err == nil {
			c.Err = c.Reply.Err()
		}
		if c.Err != nil {
			return nil, c.Err
		}
		for i := range c.Ops {
			err := c.Reply.Results[i].Err()
			if err != nil && !errors.Is(err, space.ErrConflict) && !errors.Is(err, space.ErrClaimed) {
				return nil, err
			}
			missed[string(c.Ops[i].Key)] = err == nil
			if errors.Is(err, space.ErrClaimed) {
				x.withKeys(func(w *waitingKeys) { w.noteHidden(string(c.Ops[i].Key)) })
			}
		}
	}
	return missed, nil
}
