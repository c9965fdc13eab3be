package space_test

import (
	"bytes"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
)

// A history begins at its base, above its origin in any case, and a snapshot keeps that. Without
// a base the snapshot has the format that every release reads.
func TestHistoryBeginsAtItsBase(t *testing.T) {
	for _, c := range []struct {
		given, base, first space.Seq
		format             byte
	}{
		{given: 0, base: 0, first: 100, format: 1},
		{given: 1 << 50, base: 1 << 50, first: 1 << 50, format: 3},
		{given: 100, base: 100 + 1<<32, first: 100 + 1<<32, format: 3},
	} {
		p, err := space.NewLoader(space.Loaded{
			History: space.History{2}, Origin: space.Position{History: space.History{1}, Seq: 100}, Clock: 7, Base: c.given,
		}).Partition()
		if err != nil {
			t.Fatal(err)
		}
		var export bytes.Buffer
		if err := p.Image().Export(&export); err != nil {
			t.Fatal(err)
		}
		const formatAt = 9 // behind the first section's kind, length and checksum
		format := export.Bytes()[formatAt]
		q, err := space.Restore(&export)
		if err != nil {
			t.Fatal(err)
		}
		if q.Base() != p.Base() || q.Base().Seq != c.base || q.Changelog().Last() != c.first || format != c.format {
			t.Errorf("%+v: base %+v, last change %d, format %d", c, q.Base(), q.Changelog().Last(), format)
		}
	}
}
