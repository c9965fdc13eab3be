package gridtest

import (
	"bytes"
	"errors"
	"reflect"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/encoding/counter"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/rejected"
)

// Additions to counters commute, so a rejection spares those of other transactions, and undoes its own by subtracting them.

// countersOf returns the counters of the table that a space stands in for.
type countersOf func(space string) []string

// restsOn reports whether a shared table rejects a write because it has rejected an earlier one.
func (of countersOf) restsOn(later, earlier *rejected.Write) bool {
	return sameRow(later, earlier) && (!updates(later) || !updates(earlier) || !of.onlyAdds(later) && !of.onlyAdds(earlier))
}

func sameRow(a, b *rejected.Write) bool { return a.Space == b.Space && bytes.Equal(a.Key, b.Key) }

func updates(w *rejected.Write) bool { return w.Before != nil && w.After != nil }

// onlyAdds reports whether an update changes counters, and no other field.
func (of countersOf) onlyAdds(w *rejected.Write) bool {
	var before, after map[string]any
	if grid.Unmarshal(w.Before, &before) != nil || grid.Unmarshal(w.After, &after) != nil || reflect.DeepEqual(before, after) {
		return false
	}
	for _, name := range of(w.Space) {
		delete(before, name)
		delete(after, name)
	}
	return reflect.DeepEqual(before, after)
}

// undone returns the value of an entry without a write that has found it.
func (of countersOf) undone(tx *grid.Tx, w *rejected.Write) ([]byte, error) {
	if !updates(w) || len(of(w.Space)) == 0 {
		return w.Before, nil
	}
	e, err := tx.Read(w.Space, w.Key)
	if errors.Is(err, grid.ErrNotFound) || err == nil && bytes.Equal(e.Value, w.After) {
		return w.Before, nil
	}
	if err != nil {
		return nil, err
	}
	value := w.Before
	if of.onlyAdds(w) {
		value = e.Value
	}
	for _, name := range of(w.Space) {
		before, _ := msgp.Field(w.Before, name)
		after, _ := msgp.Field(w.After, name)
		now, given := msgp.Field(e.Value, name)
		difference, finite := counter.Difference(after, before)
		if sum := counter.Add(now, difference); given && finite && sum != nil {
			if value, err = msgp.SetField(nil, value, name, sum); err != nil {
				return nil, err
			}
		}
	}
	return value, nil
}
