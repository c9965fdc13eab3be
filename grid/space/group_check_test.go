package space_test

import (
	"bytes"
	"fmt"
	"sync"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

const groupPartitions = 3

// groupRig is two replicas of a group, and a copy of each partition that belongs to no group, as during a move. The
// second replica is restored from snapshots now and then, so its group indexes have come less far.
type groupRig struct {
	t                     *rapid.T
	first, second, copies []*space.Partition
	now                   space.Time
	sequence              uint64
	// prepared has the field a of each prepared write, by transaction and partition.
	prepared map[[2]int]int
}

func groupDefinition(indexes ...space.Index) *space.Definition {
	return &space.Definition{ID: 2, Name: "fields", Shape: space.ShapeFields, Indexes: indexes}
}

var (
	byValue = space.Index{Name: "a", Fields: []string{"a"}}
	byRange = space.Index{Name: "ab", Fields: []string{"a", "b"}, Ordered: true}
)

func newGroupRig(t *rapid.T, filler int) *groupRig {
	r := &groupRig{t: t, now: 1, prepared: map[[2]int]int{}}
	for i := range groupPartitions {
		id := space.PartitionID(i)
		r.first, r.second, r.copies = append(r.first, space.New(id, testHistory)), append(r.second, space.New(id, testHistory)), append(r.copies, space.New(id, testHistory))
		r.apply(i, space.LevelCommand(space.LevelIndexChecks))
		r.apply(i, space.DefineCommand(groupDefinition(byValue, byRange)))
		// More entries than one search copies come before those that the test uses.
		ops := make([]space.Op, filler)
		for n := range ops {
			ops[n] = fields(fmt.Sprint("filler", n), map[string]any{"a": 100 + n, "b": 0})
		}
		if filler > 0 {
			r.apply(i, command(ops...))
		}
	}
	private.Space.FormGroup(r.first, new(sync.Mutex))
	private.Space.FormGroup(r.second, new(sync.Mutex))
	return r
}

// apply applies a command to one partition of each replica and to its copy, and requires the same reply of all.
func (r *groupRig) apply(i int, c space.Command) space.Reply {
	b := c.Append(nil)
	want := r.first[i].ApplyBytes(r.now, b)
	second := r.second[i].ApplyBytes(r.now, b)
	copied := r.copies[i].ApplyBytes(r.now, append(private.Space.AppendCheckResults(nil, r.first[i]), b...))
	if !bytes.Equal(second, want) || !bytes.Equal(copied, want) {
		r.t.Fatalf("the replies to %+v differ: %x, %x on the other replica, %x on the copy", c.Ops, want, second, copied)
	}
	reply, err := space.DecodeReply(want)
	if err != nil {
		r.t.Fatal(err)
	}
	return reply
}

func (r *groupRig) inSession(ops ...space.Op) space.Command {
	r.sequence++
	return session(r.sequence, r.sequence, r.now.Add(time.Minute), ops...)
}

func (r *groupRig) drawPartition() int {
	return rapid.IntRange(0, groupPartitions-1).Draw(r.t, "partition")
}

func (r *groupRig) drawWrite() (o space.Op, a int) {
	a = rapid.IntRange(0, 2).Draw(r.t, "a")
	key := rapid.SampledFrom([]string{"k", "l", "m", "n"}).Draw(r.t, "key")
	return fields(key, map[string]any{"a": a, "b": rapid.IntRange(0, 2).Draw(r.t, "b")}), a
}

// change makes one drawn change that a search depends on.
func (r *groupRig) change() {
	i := r.drawPartition()
	o, a := r.drawWrite()
	switch rapid.IntRange(0, 10).Draw(r.t, "change") {
	case 0:
		r.apply(i, command(space.Op{Code: space.OpTake, Space: 2, Key: o.Key}))
	case 1:
		o.Lease = 3
		r.apply(i, command(o))
	case 2:
		r.apply(i, command(space.Op{Code: space.OpClaim, Space: 2, Key: o.Key, Lease: 4}))
	case 3:
		n := int(r.sequence) + 1
		prepare := space.Op{Code: space.OpPrepare, Txn: txn(uint64(n)), Home: 4, Target: 1 << 40, Lease: time.Hour}
		if r.apply(i, r.inSession(prepare, o)).Code == space.OK {
			r.prepared[[2]int{n, i}] = a
		}
	case 4:
		for at := range r.prepared {
			r.apply(at[1], command(space.Op{Code: space.OpFinish, Txn: txn(uint64(at[0])), Flags: space.FlagCommit}))
		}
		clear(r.prepared)
	case 5:
		for j, p := range r.second {
			r.second[j] = exported(r.t, p)
		}
		private.Space.FormGroup(r.second, new(sync.Mutex))
	case 6: // with filler, the index takes several commands to build
		r.apply(i, space.DefineCommand(groupDefinition(byValue)))
		r.apply(i, space.DefineCommand(groupDefinition(byValue, byRange)))
	default:
		r.apply(i, command(o))
	}
}

// scan counts the visible and the hidden matches without any index.
func (r *groupRig) scan(condition []byte) (visible, hidden int) {
	for _, p := range r.first {
		p.Scan(2, 0, func(e space.Entry) bool {
			switch {
			case !space.MatchesBoth(nil, condition, e.Kind, e.Value):
			case e.Claimed:
				hidden++
			default:
				visible++
			}
			return true
		})
	}
	return visible, hidden
}

// check sends a drawn count check, and compares its result with a scan.
func (r *groupRig) check() {
	home, a, index := r.drawPartition(), rapid.IntRange(0, 2).Draw(r.t, "value"), rapid.IntRange(0, 1).Draw(r.t, "index")
	condition, err := predicate.Parse(fmt.Sprintf("a = %d and b >= 0", a))
	if err != nil {
		r.t.Fatal(err)
	}
	o := space.Op{Code: space.OpCheckMatch, Space: 2, Predicate: condition.Append(nil), Target: uint64(rapid.IntRange(0, 1).Draw(r.t, "hidden counts"))}
	r.apply(home, space.TickCommand())
	visible, hidden := r.scan(o.Predicate)
	claimed := max(0, visible-rapid.IntRange(0, 1).Draw(r.t, "missed"))
	private.Space.CountCheck(&o, groupPartitions, index, claimed)

	reply := r.apply(home, r.inSession(o))
	want := space.OK
	for _, value := range r.prepared {
		if value == a {
			want = space.CodeLocked
		}
	}
	if want == space.OK && o.Target != 0 && hidden > 0 || claimed < visible {
		want = space.CodeConflict
	}
	for _, p := range r.first {
		if index == 1 && p.Building() {
			want = space.CodeConflict
		}
	}
	if got := reply.Results[0].Code; got != want {
		r.t.Fatalf("a check for %d of %d matches, and %d hidden ones: %v, want %v", claimed, visible, hidden, got, want)
	}
	if found, _, ok := private.Space.SearchGroup(r.second[home], groupPartitions, 2, nil, o.Predicate, false); ok && len(found) != visible {
		r.t.Fatalf("a search finds %d of %d matches", len(found), visible)
	}
}

// A count check fails if the group has a match that its transaction has not seen, or is about to get one, and otherwise
// only while the index is being built. Every replica and the copy of a moving partition decide alike.
func TestACountCheckEqualsAScan(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		r := newGroupRig(t, rapid.SampledFrom([]int{0, 0, 0, 1100}).Draw(t, "filler"))
		for range rapid.IntRange(1, 40).Draw(t, "steps") {
			r.now++
			if r.change(); rapid.Bool().Draw(t, "checks") {
				r.check()
			}
		}
	})
}

// A count check is a conflict if its group lacks a partition, and is refused where its result could not be kept.
func TestACountCheckNeedsItsWholeGroup(t *testing.T) {
	var partitions []*space.Partition
	for id := range space.PartitionID(2) {
		p := space.New(id, testHistory)
		apply(t, p, 1, space.LevelCommand(space.LevelIndexChecks))
		apply(t, p, 1, space.DefineCommand(groupDefinition(byValue)))
		partitions = append(partitions, p)
	}
	check := space.Op{Code: space.OpCheckMatch, Space: 2, Template: encode(map[string]any{"a": 1})}
	private.Space.CountCheck(&check, 2, 0, 0)
	want := func(what string, c space.Command, code space.Code) {
		t.Helper()
		if results := apply(t, partitions[0], 1, c).Results; results[len(results)-1].Code != code {
			t.Errorf("%s: %v, want %v", what, results[len(results)-1].Code, code)
		}
	}
	want("without a group", command(check), space.CodeConflict)
	private.Space.FormGroup(partitions, new(sync.Mutex))
	want("in the whole group", command(check), space.OK)
	want("prepared", prepareOps(1, check), space.CodeInvalid)
	want("independent", space.Command{Independent: true, Ops: []space.Op{check}}, space.CodeInvalid)
	private.Space.FormGroup(partitions[:1], new(sync.Mutex))
	want("after a partition has left", command(check), space.CodeConflict)
}

// The check of a foreign key counts a child that has been claimed since an earlier check, which no index has any more.
func TestACountCheckSeesAClaimedEntry(t *testing.T) {
	var partitions []*space.Partition
	for id := range space.PartitionID(2) {
		p := space.New(id, testHistory)
		apply(t, p, 1, space.LevelCommand(space.LevelIndexChecks))
		apply(t, p, 1, space.DefineCommand(groupDefinition(byValue)))
		partitions = append(partitions, p)
	}
	private.Space.FormGroup(partitions, new(sync.Mutex))
	check := func(alsoHidden uint64) space.Code {
		o := space.Op{Code: space.OpCheckMatch, Space: 2, Template: encode(map[string]any{"a": 1}), Target: alsoHidden}
		private.Space.CountCheck(&o, 2, 0, 0)
		return apply(t, partitions[0], 1, command(o)).Results[0].Code
	}
	before := check(1)
	apply(t, partitions[1], 1, command(fields("child", map[string]any{"a": 1})))
	apply(t, partitions[1], 1, command(space.Op{Code: space.OpClaim, Space: 2, Key: []byte("child"), Lease: time.Minute}))
	if visible, all := check(0), check(1); before != space.OK || visible != space.OK || all != space.CodeConflict {
		t.Errorf("before the child: %v; then for visible entries: %v; and for all: %v", before, visible, all)
	}
}
