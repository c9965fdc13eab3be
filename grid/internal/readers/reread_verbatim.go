package readers

import (
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
)

// This file has the pure rules by which a key of a followed table is settled by the sink's watermark alone.
//
// The replication stream names every row that another writer changes. So a row equals its entry once the sink has written
// it, if the database stores the values as they are, nothing else touches the row in the sink's transaction, and the write
// was not refused. Such a key still waits, because a row that the stream names must not be read before the key's writes.

// standing is how far the sink has come with one table.
type standing struct {
	watermarks map[space.PartitionID]space.Position
	letters    bool
	generation string
	verbatim   func(value []byte) bool
}

func standingOf(all *source.Standings, table int, id space.ID) *standing {
	s := &standing{letters: all.Letters[id], generation: all.Generation}
	if t := all.Tables[table]; t.Written {
		s.watermarks, s.verbatim = all.Watermarks, t.Verbatim
	}
	return s
}

// verbatimState is the part of waitingKeys that decides which rows need not be read.
type verbatimState struct {
	// verbatim and generation are those of the last standing. The former is nil if all rows are read.
	verbatim   func(value []byte) bool
	generation string
	// doubted has a change of each partition, up to which the rows of all writes are read.
	doubted []space.Seq
	// skipped says that a key has stopped waiting although its entry may differ from its row. An update writes only the
	// fields that it changes, so it would leave that difference.
	skipped bool
	// urgent says that a key whose row has to be read has changed since the rereader was last woken.
	urgent bool
}

// writesVerbatim reports whether the row of a client's change will have the entry's value.
func (w *waitingKeys) writesVerbatim(c *space.Change) bool {
	return w.verbatim != nil && (c.Op == space.Written || c.Op == space.Updated) && c.Kind == space.KindFields && w.verbatim(c.Value)
}

// needRow has the row of a key read.
func (w *waitingKeys) needRow(k *waitingKey) { k.verbatim, w.urgent = false, true }

// needsRows reports whether any key waits for its row.
func (w *waitingKeys) needsRows() bool {
	for _, k := range w.keys {
		if !k.verbatim {
			return true
		}
	}
	return false
}

// settleVerbatim takes in a standing, and settles the keys that it has passed, unless their rows have to be read. If
// anything but plain writes may have happened since the last one, all keys so far need their rows, also those that the
// stream has yet to deliver.
func (w *waitingKeys) settleVerbatim(s *standing) {
	verbatim := s.verbatim
	if s.letters || w.skipped || !w.policy.follows || w.policy.migrating() || len(s.watermarks) < len(w.at) {
		verbatim = nil
	}
	doubt := verbatim == nil || w.verbatim == nil || s.generation != w.generation
	w.verbatim, w.generation = verbatim, s.generation
	for p := 0; doubt && p < len(w.doubted); p++ {
		w.doubted[p] = max(w.doubted[p], s.watermarks[space.PartitionID(p)].Seq)
	}
	for key, k := range w.keys {
		k.verbatim = k.verbatim && !doubt && k.due > w.doubted[k.partition]
		if k.verbatim && w.written(k, s.watermarks) {
			w.settle(key, k, s.watermarks[k.partition].Seq, true)
		}
	}
}
