package transfer

import (
	"slices"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
)

// Of each entry the last change counts whose value is kept; that a later one is lost is
// known, until another comes.
func TestLetters(t *testing.T) {
	forgotten := func(key string, did space.ChangeOp) space.Change {
		return space.Change{Key: []byte(key), Op: space.Claimed, Cause: space.Cause(did)}
	}
	kept := func(key, value string, order uint64) space.Change {
		return space.Change{Key: []byte(key), Op: space.Updated, Value: []byte(value), Order: order}
	}
	all, at := letters{}, place{1, 2}
	for _, c := range []space.Change{
		forgotten("mended", space.Written), kept("mended", "m", 7),
		kept("older", "o", 3), forgotten("older", space.Updated),
		forgotten("unknown", space.Written),
		kept("gone", "g", 4), forgotten("gone", space.Removed),
		kept("claimed", "c", 5), forgotten("claimed", 0), // a claim
	} {
		all.add(at, &c)
	}
	written, lost := all.entries(at)
	var values []string
	for _, e := range written {
		values = append(values, string(e.Value))
	}
	if !slices.Equal(values, []string{"o", "c", "m"}) || lost != 2 {
		t.Errorf("%q are written, and %d are lost", values, lost)
	}
}
