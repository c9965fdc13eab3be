package space_test

import (
	"bytes"
	"strconv"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// A write over an entry whose lease has ended makes a new one, also where more have ended than one
// command removes.
func TestAWriteOverAnEndedEntryIsNoUpdate(t *testing.T) {
	const entries = 1000
	p := newPartition(t)
	for i := range entries {
		o := put(strconv.Itoa(i), "old")
		o.Lease = time.Second
		apply(t, p, 0, command(o))
	}
	r := apply(t, p, space.Time(time.Minute), command(put(strconv.Itoa(entries-1), "new")))
	last, err := p.Changelog().Read(nil, r.Seq-2, 1<<20)
	if err != nil || len(last) != 2 || last[0].Cause != space.Expired || last[1].Op != space.Written || last[1].Order <= entries {
		t.Errorf("the last changes are %+v, %v", last, err)
	}
}

// An entry that nobody reads is written over in place. Its change still tells what was there.
func TestAWriteOverAnUnreadEntryTellsWhatWasThere(t *testing.T) {
	p := newPartition(t)
	old, next := fieldsEntry("key", 1), fieldsEntry("key", 2)
	first := apply(t, p, 0, command(old))
	apply(t, p, 0, command(next))
	changes, err := p.Changelog().Read(nil, first.Seq, 1<<20)
	if err != nil || len(changes) != 1 {
		t.Fatalf("the changes are %+v, %v", changes, err)
	}
	if c := changes[0]; c.Previous != first.Seq || !bytes.Equal(c.Before, old.Value) || !bytes.Equal(c.Value, next.Value) {
		t.Errorf("the change is %+v", c)
	}
	for a, want := range map[int64]space.Code{1: space.CodeNotFound, 2: space.OK} {
		if r := apply(t, p, 0, command(takeWith(a))); r.Results[0].Code != want {
			t.Errorf("a take of %d: %v, want %v", a, r.Results[0].Code, want)
		}
	}
}
