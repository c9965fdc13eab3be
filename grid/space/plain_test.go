package space_test

import (
	"bytes"
	"fmt"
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

// An entry that nobody reads is written over in place, also behind a check. Its change still tells what was there.
func TestAWriteOverAnUnreadEntryTellsWhatWasThere(t *testing.T) {
	for _, checked := range []bool{false, true} {
		p := newPartition(t)
		old, next := fieldsEntry("key", 1), fieldsEntry("key", 2)
		first := apply(t, p, 0, command(old))
		if checked {
			apply(t, p, 0, command(space.Op{Code: space.OpCheck, Space: 2, Key: old.Key, Match: first.Seq}, next))
		} else {
			apply(t, p, 0, command(next))
		}
		changes, err := p.Changelog().Read(nil, first.Seq, 1<<20)
		if err != nil || len(changes) != 1 {
			t.Fatalf("checked %t: the changes are %+v, %v", checked, changes, err)
		}
		if c := changes[0]; c.Previous != first.Seq || !bytes.Equal(c.Before, old.Value) || !bytes.Equal(c.Value, next.Value) {
			t.Errorf("checked %t: the change is %+v", checked, c)
		}
		for a, want := range map[int64]space.Code{1: space.CodeNotFound, 2: space.OK} {
			if r := apply(t, p, 0, command(takeWith(a))); r.Results[0].Code != want {
				t.Errorf("checked %t: a take of %d: %v, want %v", checked, a, r.Results[0].Code, want)
			}
		}
	}
}

// A command that returns an entry and writes it returns what was there.
func TestWhatIsReturnedIsNotWrittenOver(t *testing.T) {
	swap := put("key", "new")
	swap.Flags = space.FlagReturn
	for name, c := range map[string]space.Command{
		"write": command(swap),
		"read":  command(space.Op{Code: space.OpRead, Space: 1, Key: swap.Key}, put("key", "new")),
		"take":  command(space.Op{Code: space.OpTake, Space: 1, Key: swap.Key, Flags: space.FlagReturn}, put("key", "new")),
	} {
		p := newPartition(t)
		apply(t, p, 0, command(put("key", "old")))
		if r := apply(t, p, 0, c).Results[0]; len(r.Entries) != 1 || string(r.Entries[0].Value) != "old" {
			t.Errorf("a %s returns %+v", name, r)
		}
	}
}

// What a handler commits leaves no garbage behind.
func TestACheckedWriteTakesNoNewMemory(t *testing.T) {
	p := newPartition(t)
	versions := make([]space.Seq, 100)
	for i := range versions {
		versions[i] = apply(t, p, 0, command(put(fmt.Sprint(i), "old"))).Seq
	}
	before := p.Status().Bytes
	for i := 0; i < len(versions); i += 2 {
		write := put(fmt.Sprint(i), "new")
		r := apply(t, p, 0, command(space.Op{Code: space.OpCheck, Space: 1, Key: write.Key, Match: versions[i]}, write))
		if after := p.Status().Bytes; r.Code != space.OK || after != before {
			t.Fatalf("entry %d: %v, and %d bytes have become %d", i, r.Code, before, after)
		}
	}
}

// A counter is incremented in place. What an increment has returned, and what a reader holds, stay as
// they were.
func TestAnIncrementTakesNoNewMemory(t *testing.T) {
	p := newPartition(t)
	apply(t, p, 0, command(put("n", "10000")))
	held, _ := p.Get(1, []byte("n"))
	add := []space.Op{{
		Code: space.OpChange, Space: 1, Key: []byte("n"), Kind: space.KindBytes, Flags: space.FlagReturn,
		Mutations: []space.Mutation{{Code: space.MutAdd, Arg: []byte{1}}},
	}}
	results := make([]space.Result, 1000)
	for i := range results {
		if !p.Direct(0, add, results[i:i+1]) {
			t.Fatal("the increment was declined")
		}
	}
	for i, r := range results {
		if e := r.Entries[0]; string(e.Key) != "n" || string(e.Value) != fmt.Sprint(10001+i) {
			t.Fatalf("increment %d has returned %q = %q", i, e.Key, e.Value)
		}
	}
	if string(held.Value) != "10000" {
		t.Errorf("the reader holds %q", held.Value)
	}
	before := p.Status().Bytes
	for i := range results {
		if p.Direct(0, add, results[i:i+1]); p.Status().Bytes != before {
			t.Fatalf("%d bytes have become %d", before, p.Status().Bytes)
		}
	}
}
