package grid

import (
	"bytes"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/order"
)

// A commit has the net effect on each entry. If a transaction writes one several times, the places of its writes also carry
// the history of that entry, so that an ordered sink can repeat every write.

const (
	// maxHistoryBytes limits the histories of one transaction, and maxOverwritten the writes in them. Beyond either it has none.
	maxHistoryBytes = 16 << 10
	maxOverwritten  = 1024
)

// txWrite is a write or removal that a later one of the same entry has replaced.
type txWrite struct {
	entry   *txEntry
	number  uint32
	removal bool
	value   []byte // nil unless the entry had fields
}

// noteWrite must be called before a write or removal of an entry is buffered, with its number in tx.writes.
func (tx *Tx) noteWrite(x *txEntry) {
	switch {
	case !x.written:
		x.storedFields, x.readAbsent = x.fields(), x.looked && !x.present && !x.acks() && !x.replaces
	case len(tx.overwritten) <= maxOverwritten:
		tx.overwritten = append(tx.overwritten, x.lastWrite())
	}
	x.lastNumber = tx.writes
}

func (x *txEntry) lastWrite() txWrite {
	return txWrite{entry: x, number: x.lastNumber, removal: !x.present, value: x.fields()}
}

// fields returns the value of an entry that has fields, and otherwise nil.
func (x *txEntry) fields() []byte {
	if !x.present || x.entry.Kind != Fields {
		return nil
	}
	return x.entry.Value
}

// setHistories gives each entry that was written several times its history, or none if they exceed a limit.
func (tx *Tx) setHistories() {
	if len(tx.overwritten) == 0 || len(tx.overwritten) > maxOverwritten {
		return
	}
	writes := map[*txEntry][]txWrite{}
	for _, w := range tx.overwritten {
		writes[w.entry] = append(writes[w.entry], w)
	}
	total, fits := 0, true
	for x, earlier := range writes {
		x.place.History = x.history(append(earlier, x.lastWrite()))
		total += len(x.place.History)
		fits = fits && len(x.place.History) <= order.MaxHistoryBytes
	}
	if fits && total <= maxHistoryBytes && tx.bytes+total <= space.MaxCommandBytes/2 {
		return
	}
	for x := range writes {
		x.place.History = ""
	}
}

// history encodes all writes of an entry, each as the smaller of its differences from the previous and the final value.
// It is empty unless they are all of fields.
func (x *txEntry) history(writes []txWrite) order.History {
	if x.job != nil || x.acks() || x.elements != nil || slices.ContainsFunc(writes, func(w txWrite) bool { return !w.removal && w.value == nil }) {
		return ""
	}
	var encoded []byte
	previous, final := x.storedFields, x.fields()
	for _, w := range writes {
		best := (&order.Write{Number: w.number, Kind: order.Removal}).Append(nil)
		if !w.removal {
			best = (&order.Write{Number: w.number, Kind: order.FromFinal, Fields: changedFields(final, w.value)}).Append(nil)
		}
		if !w.removal && previous != nil {
			if other := (&order.Write{Number: w.number, Kind: order.FromPrevious, Fields: changedFields(previous, w.value)}).Append(nil); len(other) < len(best) {
				best = other
			}
		}
		encoded, previous = append(encoded, best...), w.value
	}
	return order.History(encoded)
}

// changedFields returns what turns one value into another.
func changedFields(from, to []byte) (changed []order.Field) {
	for name, value := range msgp.EachField(to) {
		if old, _ := msgp.Field(from, string(name)); !bytes.Equal(old, value) {
			changed = append(changed, order.Field{Name: name, Value: value})
		}
	}
	for name := range msgp.EachField(from) {
		if _, kept := msgp.Field(to, string(name)); !kept {
			changed = append(changed, order.Field{Name: name})
		}
	}
	return changed
}
