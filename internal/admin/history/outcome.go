package history

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/service/changescan"
)

// outcome returns the state of the subject, and why. A watermark also passes what the sink has refused, so nothing counts as stored
// unless its rows have been compared.
func (f *facts) outcome() (State, string) {
	if def := f.definition(f.entry.Space); f.entry.Space != 0 && def.Source.Number == 0 {
		return InGrid, fmt.Sprintf("Space %s is not the table of a reader.", def.Name)
	}
	last := f.lastTransaction()
	if r := f.rejectionOf(last); r != nil {
		return Rejected, "The database has rejected the transaction, and the grid has undone it: " + r.Reason
	}
	if l := f.letterOf(last); l != nil {
		return DeadLetter, "The grid has it, and the table has refused it: " + l.Reason
	}
	for i := range last {
		reader := f.definition(last[i].Space).Source.Reader
		if watermark, known := f.watermarks[last[i].Partition][reader]; last[i].ForTable && known && watermark < last[i].Seq {
			return Waiting, fmt.Sprintf("The sink of reader %s has not written it yet. If that lasts, see spacegrid pump status.", reader)
		}
	}
	switch {
	case f.incomplete:
		return Unknown, "A source has not answered."
	case len(f.rows) == 0:
		return Unknown, "No source knows of it. Look for one of its entries instead, or for the key of a typed route, give spacegrid history --route."
	}
	return f.compareRows(last)
}

// rejectionOf returns the rejection of a transaction, or nil. Without one, it returns the last of a request, or of an entry that
// exists nowhere.
func (f *facts) rejectionOf(transaction []changescan.Change) *source.TracedRejection {
	exists := slices.ContainsFunc(f.rows, func(r source.TracedRow) bool { return r.HasRow || r.Version != 0 })
	for i := len(f.rejections) - 1; i >= 0; i-- {
		if transaction == nil && !exists || slices.ContainsFunc(transaction, func(c changescan.Change) bool {
			return strings.HasSuffix(f.rejections[i].ID, fmt.Sprintf("-%d-%d", c.Partition, c.Seq))
		}) {
			return &f.rejections[i]
		}
	}
	return nil
}

// letterOf returns a dead letter that holds up the entry or a transaction, or nil. It prefers one that has a reason of its own.
func (f *facts) letterOf(transaction []changescan.Change) (found *grid.DeadLetter) {
	for i := range f.letters {
		l := &f.letters[i]
		holds := l.Space == f.definition(f.entry.Space).Name && bytes.Equal(l.Key, f.entry.Key) ||
			slices.ContainsFunc(transaction, func(c changescan.Change) bool { return c.Partition == l.Partition && c.Seq == l.Seq })
		if holds && (found == nil || found.Parked && !l.Parked) {
			found = l
		}
	}
	return found
}

// compareRows judges by what the tables have, when the sink has passed the last known transaction.
func (f *facts) compareRows(last []changescan.Change) (State, string) {
	for _, row := range f.rows {
		name, def := fmt.Sprintf("%s %q", row.Space, keyText(row.Key)), f.named(row.Space)
		partition := def.PartitionOf(row.Key, f.partitions)
		watermark, known := f.watermarks[partition][def.Source.Reader]
		agrees := len(row.Differs) == 0 && (row.HasRow == (row.Version != 0) || row.HasRow && (row.Partial || holdsSomeRows(def)))
		switch {
		case f.entry.Space == 0 && !row.HasRow && leavesEntry(last, def.ID, row.Key): // both may lack it after a dropped letter
			return Differs, fmt.Sprintf("The table lacks the row of %s. Its dead letter may have been dropped, or it has been deleted since.", name)
		case agrees:
		case known && row.Version > uint64(watermark) && f.entry.Space == 0: // a later transaction has written it
		case known && row.Version > uint64(watermark):
			return Waiting, fmt.Sprintf("Entry %s has a write that the sink has not written yet.", name)
		case !row.HasRow:
			return Differs, fmt.Sprintf("The table lacks the row of %s. Its dead letter may have been dropped, or SQL has deleted it.", name)
		case row.Version == 0:
			return Differs, fmt.Sprintf("The table has a row for %s, and the grid has no entry. If that lasts, run spacegrid reader verify.", name)
		default:
			return Differs, fmt.Sprintf("The row of %s has other values in %s. If that lasts, run spacegrid reader verify.", name, strings.Join(row.Differs, ", "))
		}
	}
	switch row := f.rows[0]; {
	case f.entry.Space == 0:
		return Stored, "The sink has written its transaction."
	case row.HasRow:
		return Stored, "The table has its row."
	case row.Hidden:
		return Absent, "The grid has no entry, and the table has no such row that meets the reader's where."
	case last != nil:
		return Absent, "It has been removed from the grid and from the table."
	}
	return Absent, "Neither the grid nor the table has it."
}

// leavesEntry reports whether a transaction has written an entry, and not removed it.
func leavesEntry(transaction []changescan.Change, id space.ID, key []byte) bool {
	return slices.ContainsFunc(transaction, func(c changescan.Change) bool {
		return c.Op != space.Removed && sameKey(c.Key, changescan.Key{Space: id, Key: key})
	})
}
