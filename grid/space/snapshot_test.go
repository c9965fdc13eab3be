package space_test

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/proof/sweeptest"
)

func snapshotOf(p *space.Partition) *space.Snapshot {
	return p.Snapshot(nil, func(fn func()) error { fn(); return nil })
}

func describeEntry(e *space.Entry) string {
	return fmt.Sprintf("%s=%x@%d#%d", e.Key, e.Value, e.Version, e.Order)
}

func describeEntries(es []space.Entry) (all []string) {
	for i := range es {
		all = append(all, describeEntry(&es[i]))
	}
	return all
}

func filterOf(t *testing.T, template []byte) *space.Filter {
	t.Helper()
	f, err := space.NewFilter(template, nil)
	if err != nil {
		t.Fatal(err)
	}
	return &f
}

func scanSnapshot(s *space.Snapshot, id space.ID, f *space.Filter, from uint64) (found []space.Entry) {
	s.Scan(id, f, from, false, func(e *space.Entry) bool {
		found = append(found, *e)
		return true
	})
	return found
}

// expectInSnapshot compares the entry of a key in a snapshot with one of those wanted, or with none.
func expectInSnapshot(t *testing.T, s *space.Snapshot, id space.ID, key []byte, current space.Entry, all []space.Entry) {
	t.Helper()
	i := slices.IndexFunc(all, func(e space.Entry) bool { return bytes.Equal(e.Key, key) })
	if e, found, err := s.Get(id, key, current); err != nil || found != (i >= 0) || found && describeEntry(&e) != describeEntry(&all[i]) {
		t.Fatalf("%s is %s, %v, %v; it was entry %d at the cut", key, describeEntry(&e), found, err, i)
	}
}

// A snapshot answers reads by key, by index and by scan as the partition did at the cut, whatever is
// written, removed, claimed, expired or trimmed afterwards.
func TestASnapshotStaysAtItsCut(t *testing.T) {
	const id, keys = 2, 600
	for seed := range uint64(6) {
		r, s := rand.New(rand.NewPCG(seed, 1)), newestStage(t)
		change := func(n int) {
			for range n {
				s.now++
				o := fields(fmt.Sprint("k", r.IntN(keys)), map[string]any{"a": r.IntN(8), "b": r.IntN(100)})
				switch r.IntN(8) {
				case 0:
					o = space.Op{Code: space.OpTake, Space: id, Key: o.Key}
				case 1:
					o = space.Op{Code: space.OpClaim, Space: id, Key: o.Key, Lease: 60}
				case 2:
					o.Lease = 80
				}
				apply(t, s.p, s.now, command(o))
			}
		}
		change(1500)
		snap, templates := snapshotOf(s.p), [][]byte{nil, encode(map[string]any{"a": 3}), encode(map[string]any{"b": 7})}
		var want [][]space.Entry
		for _, template := range templates {
			es, _, _ := s.p.Match(nil, id, template, nil, 0, keys+1, 1<<30, true)
			want = append(want, es)
		}
		for round, changes := range []int{0, 100, 10, 1000} {
			if change(changes); round == 2 {
				s.must(space.TrimCommand(space.Trim{Floor: s.p.Changelog().Last()}))
			}
			for i, template := range templates {
				for _, skipped := range []int{0, len(want[i]) / 2} {
					from := uint64(0)
					if skipped > 0 {
						from = want[i][skipped].Order
					}
					if got := describeEntries(scanSnapshot(snap, id, filterOf(t, template), from)); !slices.Equal(got, describeEntries(want[i][skipped:])) {
						t.Fatalf("seed %d, round %d, template %d: %d matches, and %d at the cut", seed, round, i, len(got), len(want[i])-skipped)
					}
				}
			}
			for k := range keys {
				key := fmt.Append(nil, "k", k)
				current, _ := s.p.Get(id, key)
				expectInSnapshot(t, snap, id, key, current, want[0])
			}
		}
	}
}

// A snapshot includes the final writes of the transactions that it is told of, with their versions,
// and no other change after the cut.
func TestASnapshotIncludesFinishedTransactions(t *testing.T) {
	s := newestStage(t)
	s.must(command(put("changed", "0"), put("removed", "0"), put("undecided", "0"), put("plain", "0")))
	s.must(prepareOps(1, put("changed", "x"), put("new", "1"), space.Op{Code: space.OpStep}, put("changed", "1"), on(space.OpTake, "removed")))
	s.must(prepareOps(2, put("undecided", "2")))
	snap := snapshotOf(s.p)
	s.must(command(put("plain", "3")))
	s.must(finishTxn(txn(2), true))
	s.must(finishTxn(txn(1), true))
	changed, _ := s.p.Get(1, []byte("changed"))
	s.must(command(put("changed", "4"), put("removed", "4"), on(space.OpTake, "new")))
	if err := snap.Include(map[space.TxnID]bool{txn(1): true}); err != nil {
		t.Fatal(err)
	}
	all, got := scanSnapshot(snap, 1, filterOf(t, nil), 0), ""
	for _, e := range all {
		got += fmt.Sprintf("%s=%s ", e.Key, e.Value)
	}
	if got != "changed=1 undecided=0 plain=0 new=1 " || all[0].Version != changed.Version || len(snap.Info.Included) != 4 {
		t.Fatalf("the snapshot has %s: %v, and the changes %v", got, describeEntries(all), snap.Info.Included)
	}
	for key := range strings.FieldsSeq("changed removed undecided plain new") {
		current, _ := s.p.Get(1, []byte(key))
		expectInSnapshot(t, snap, 1, []byte(key), current, all)
	}
}

// An entry whose lease has ended is in a snapshot for as long as a transaction's lock keeps it alive.
func TestASnapshotKeepsALockedEntryPastItsLease(t *testing.T) {
	s, locked, free := newestStage(t), put("locked", "0"), put("free", "0")
	locked.Lease, free.Lease = 5, 5
	s.must(command(locked, free))
	s.must(prepareOps(1, on(space.OpRead, "locked")))
	s.now = 10
	s.must(space.TickCommand())
	if got := scanSnapshot(snapshotOf(s.p), 1, filterOf(t, nil), 0); len(got) != 1 || string(got[0].Key) != "locked" {
		t.Fatalf("the snapshot has %v", describeEntries(got))
	}
}

// A snapshot of a space with a memory limit has the entries that were archived at the cut, also after
// they have been loaded, changed and archived again.
func TestASnapshotKeepsArchivedEntries(t *testing.T) {
	kept := 0
	for seed := range sweeptest.Count(uint64(40)) {
		a := newArchivePair(t, rand.New(rand.NewPCG(seed, 2)))
		for range 150 {
			a.step()
		}
		a.system(a.p, space.TickCommand())
		a.system(a.twin, space.TickCommand())
		p, snap, everything := a.p, snapshotOf(a.p), filterOf(t, nil)
		want, _, _ := a.twin.Match(nil, archivedSpace, nil, nil, 0, 99, 1<<30, true)
		for range 80 {
			a.step()
			a.p = p // a step may replace it with an equal copy
		}
		for a.states[len(a.states)-1].at < p.Changelog().Last() {
			a.store()
		}
		rows := a.states[len(a.states)-1].rows
		got := scanSnapshot(snap, archivedSpace, everything, 0)
		for _, page := range [][2]string{{"", "k2"}, {"k2", ""}} {
			stored := slices.DeleteFunc(slices.Collect(maps.Values(rows)), func(e space.Entry) bool {
				return string(e.Key) <= page[0] || page[1] != "" && string(e.Key) > page[1]
			})
			archived, err := snap.Archived(archivedSpace, everything, stored, []byte(page[0]), []byte(page[1]))
			if err != nil {
				t.Fatal(err)
			}
			got, kept = append(got, archived...), kept+len(archived)
		}
		if !slices.Equal(slices.Sorted(slices.Values(describeEntries(got))), slices.Sorted(slices.Values(describeEntries(want)))) {
			t.Fatalf("seed %d: the snapshot has\n%v\nand the partition had\n%v", seed, describeEntries(got), describeEntries(want))
		}
		for k := range 24 {
			key := fmt.Append(nil, "k", k)
			current, _ := a.twin.Get(archivedSpace, key)
			expectInSnapshot(t, snap, archivedSpace, key, current, want)
		}
	}
	if kept == 0 {
		t.Fatal("no entry was archived at a cut")
	}
}

// A snapshot pins nothing until entries are overwritten, at most its size afterwards, and nothing once
// it is released.
func TestASnapshotReportsWhatItPins(t *testing.T) {
	s := newestStage(t)
	fill := func() {
		for k := range 500 {
			s.must(command(put(fmt.Sprint(k), strings.Repeat("v", 2000))))
		}
	}
	fill()
	snap := snapshotOf(s.p)
	fresh, size := snap.Bytes()
	fill()
	fill()
	overwritten, _ := snap.Bytes()
	snap.Release()
	if released, _ := snap.Bytes(); fresh != 0 || overwritten < size/2 || overwritten > size || released != 0 {
		t.Fatalf("of %d bytes it pins %d, then %d, then %d", size, fresh, overwritten, released)
	}
}

// An observation shows the write locks, the commits across partitions and the removals of a partition.
func TestObservations(t *testing.T) {
	s, key := newestStage(t), []byte("k")
	last := s.p.Observe(key)
	for _, x := range []struct {
		c                          space.Command
		locked, committed, removed bool
	}{
		{c: command(put("k", "0"))},
		{c: prepareOps(1, put("k", "1")), locked: true},
		{c: finishTxn(txn(1), true), committed: true},
		{c: prepareOps(2, put("k", "2")), locked: true},
		{c: finishTxn(txn(2), false)},
		{c: commitOps(3, []space.PartitionID{4}, put("k", "3")), committed: true},
		{c: commitOps(4, nil, put("k", "4"))},
		{c: command(on(space.OpTake, "k")), removed: true},
	} {
		s.must(x.c)
		o := s.p.Observe(key)
		if o.Locked != x.locked || s.p.Observe(nil).Locked != x.locked || (o.Commits != last.Commits) != x.committed || (o.Removed == o.Seq) != x.removed {
			t.Errorf("after %+v: %+v, and before %+v", x.c.Ops[0], o, last)
		}
		last = o
	}
}
