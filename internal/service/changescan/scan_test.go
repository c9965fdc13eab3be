package changescan

import (
	"errors"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// logOf has count changes of the keys "0" and "1" in turn. With each read, trim more of them are gone.
func logOf(count, trim int) *Log {
	first := 0
	return &Log{
		Extent: func() (space.Seq, uint64) { return space.Seq(count), uint64(count - first) },
		Read: func(dst []space.Change, after space.Seq, _ int) ([]space.Change, error) {
			if first, trim = first+trim, 0; int(after) < first {
				return dst, space.ErrTrimmed
			}
			for seq := after + 1; int(seq) <= count && len(dst) < 7; seq++ {
				dst = append(dst, space.Change{Seq: seq, Op: space.Updated, Space: 1, Key: []byte{'0' + byte(seq%2)}})
			}
			return dst, nil
		},
		Time:       func(c *space.Change) time.Time { return time.Unix(int64(c.Seq), 0) },
		Definition: func(space.ID) *space.Definition { return new(space.Definition) },
	}
}

// A search returns the last changes of a busy key, and says how many it has left out and where the changelog begins, also if a trim
// overtakes it.
func TestSearchSaysWhereItEnds(t *testing.T) {
	q := &Query{Keys: []Key{{1, []byte("0")}}}
	for _, c := range []struct{ count, trim, found, skipped int }{{0, 0, 0, 0}, {10, 0, 5, 0}, {10, 4, 3, 0}, {1000, 0, MaxChanges, 300}} {
		got, err := logOf(c.count, c.trim).Search(t.Context(), q)
		if err != nil || len(got.Changes) != c.found || got.Skipped != c.skipped || got.Whole != (c.trim == 0) {
			t.Errorf("%+v: %d changes, %d skipped, whole %v, %v", c, len(got.Changes), got.Skipped, got.Whole, err)
		}
		if c.count > 0 && (got.Since.Unix() != int64(c.trim+1) || int(got.Changes[c.found-1].Seq) != c.count) {
			t.Errorf("%+v: from %v to %+v", c, got.Since, got.Changes[c.found-1])
		}
	}
	if _, err := logOf(1, 0).Search(t.Context(), &Query{Transactions: make([]string, MaxCriteria+1)}); !errors.Is(err, space.CodeTooLarge.Err()) {
		t.Errorf("too many criteria: %v", err)
	}
}

// The text of a transaction's id is read back, and no other text panics.
func FuzzTransactionID(f *testing.F) {
	f.Add(transactionID{space.TxnID{Session: 1 << 63, Number: 11}, 3, 1 << 40, 10}.text())
	f.Fuzz(func(t *testing.T, text string) {
		if id := parseTransaction(text); parseTransaction(id.text()) != id || text == "8000000000000000.b.3.10000000000.a" && id.number != 10 {
			t.Errorf("%q is read as %+v", text, id)
		}
	})
}
