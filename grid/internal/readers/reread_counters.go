package readers

import (
	"bytes"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/encoding/columnrule"
	"github.com/spacegrid/spacegrid/internal/encoding/counter"
	"github.com/spacegrid/spacegrid/internal/encoding/decimal"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// This file has the pure rules by which the counters of a shared table follow their rows.
//
// The invariant is entry = row + pending, where pending is the sum of the clients' differences that the sink has neither
// written nor rejected. Clients and the sink's writes preserve it. SQL, rejections and resyncs disturb it, and one correction
// repairs all of them: it adds row + pending - entry. That commutes with later sales, where a compare-and-set would starve.

// maxAdditions limits the pending differences of one table, which take 64 bytes each. Beyond it they are forgotten, and
// no row is read until the sink has passed them.
const maxAdditions = 500_000

// addition is what one change of a client has added to a counter.
type addition struct {
	seq        space.Seq
	counter    int // its position in counterState.counters
	difference decimal.Number
}

// counterState is the part of waitingKeys that only a table with counters has.
type counterState struct {
	counters  []string // the fields
	additions int      // of all keys
}

// countedKey is the part of a waitingKey that only a table with counters has.
type countedKey struct {
	// additions has all that are pending, in the order of their changes.
	additions []addition
	// corrected is the last change by which any host has corrected a counter, and judged the version of the entry that this
	// one has last compared with its row. A former host may have corrected it from an older row.
	corrected, judged space.Seq
}

// noteCounters takes in an update of an entry, and has the key read if a reader has changed a counter.
func (w *waitingKeys) noteCounters(p space.PartitionID, c *space.Change) {
	if w.counters == nil || c.Before == nil || c.Op != space.Updated && c.Op != space.Released {
		return
	}
	for i, name := range w.counters {
		before, after := field(c.Before, name), field(c.Value, name)
		if bytes.Equal(before, after) {
			continue
		}
		if !w.source.WritesBack(c) {
			if k := w.add(p, string(c.Key), 0); c.Seq > k.judged {
				k.corrected, k.early, k.inMemory = c.Seq, true, true
				w.needRow(k)
			}
			return
		}
		k := w.keys[string(c.Key)]
		if difference, ok := counter.Difference(before, after); ok {
			k.additions, w.additions = append(k.additions, addition{c.Seq, i, difference}), w.additions+1
		} else {
			k.created = c.Seq // the sink rejects it, and the counter waits for that
		}
	}
	if w.additions > maxAdditions {
		w.forget()
	}
}

// correct returns what makes each counter of an entry its row plus what is pending. needed says that any differs. The result
// is nil while an insert or a delete is pending, since the row is then not the one that the clients have added to.
func (w *waitingKeys) correct(v *verdict, e *space.Entry, found *source.Reread) (corrections []counter.Correction, needed bool) {
	k, row := v.waiting, found.Rows[v.key]
	delivered, exact := found.Delivered[k.partition]
	if !exact || k.created > v.watermark {
		return nil, false
	}
	w.dropAdditions(k, delivered.Through)
	for i, name := range w.counters {
		column := field(row.Value, name)
		if column == nil { // it has been renamed or dropped
			continue
		}
		c := counter.Correction{Field: name, Old: field(e.Value, name), New: column}
		pending, waits := k.pending(i, delivered.Ahead, e.Version)
		shortfall, finite := counter.Difference(c.Old, column)
		if sum, err := shortfall.Add(pending); finite && err == nil {
			c.Difference = sum
		}
		switch {
		case waits && counter.IsZero(c.Difference), c.Old == nil && !waits && msgp.KindOf(column) == msgp.Nil && !slices.Contains(w.policy.awaited, name):
			c.New = c.Old
		case waits:
			c.New = counter.Add(c.Old, c.Difference)
		}
		corrections, needed = append(corrections, c), needed || !bytes.Equal(c.Old, c.New)
	}
	return corrections, needed
}

// dropAdditions forgets the additions that a watermark has passed.
func (w *waitingKeys) dropAdditions(k *waitingKey, watermark space.Seq) {
	n := slices.IndexFunc(k.additions, func(a addition) bool { return a.seq > watermark })
	if n < 0 {
		n = len(k.additions)
	}
	k.additions, w.additions, k.passed = k.additions[n:], w.additions-n, max(k.passed, watermark)
}

// pending returns the sum of the additions to a counter that a version of the entry has and the row lacks, and whether there
// are any. ahead has the changes that the sink has written beyond its watermark.
func (k *countedKey) pending(position int, ahead []space.Seq, version space.Seq) (total decimal.Number, waits bool) {
	var sum decimal.Sum
	for i := range k.additions {
		a := &k.additions[i]
		if _, written := slices.BinarySearch(ahead, a.seq); a.counter == position && a.seq <= version && !written {
			_, waits = sum.Add(a.difference), true // it is the result of a subtraction, so it can be computed with
		}
	}
	return sum.Total(), waits
}

// patchOp returns the operation that applies patches to an entry and corrects its counters, or none if nothing differs.
func (w *waitingKeys) patchOp(def *space.Definition, v *verdict, e *space.Entry, found *source.Reread, patches []columnrule.Patch) space.Op {
	patches = slices.DeleteFunc(patches, func(p columnrule.Patch) bool { return p.New != nil && slices.Contains(w.counters, p.Field) })
	corrections, needed := w.correct(v, e, found)
	switch {
	case needed:
		v.corrects = true
		return private.Space.CorrectionOp(def, e, corrections, patches)
	case len(patches) > 0:
		return private.Space.PatchOp(def, e, patches)
	}
	return space.Op{}
}
