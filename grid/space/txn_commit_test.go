package space_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/spacegrid/spacegrid/grid/space"
)

var errUnprepared = &space.Error{Code: space.CodeUnprepared}

func newestStage(t *testing.T) stage {
	t.Helper()
	s := stage{t, newPartition(t), 1}
	s.must(space.LevelCommand(space.LevelSnapshots))
	return s
}

// commitOps returns the command that commits transaction n in its home, after others have prepared.
func commitOps(n uint64, others []space.PartitionID, ops ...space.Op) space.Command {
	c := prepareOps(n, ops...)
	if c.Ops[0].Flags = space.FlagCommit; others != nil {
		c.Ops[0].Value = space.AppendPartitions(nil, others)
	}
	return c
}

// TestTheHomeCommitsWithOneCommand: the writes and the outcome take effect together, or neither does.
func TestTheHomeCommitsWithOneCommand(t *testing.T) {
	s, others := newestStage(t), []space.PartitionID{4}
	committed := func(n uint64) bool { return s.must(decideTxn(n, false, 100)).Results[0].Count == 1 }

	s.must(commitOps(1, others, put("k", "1")))
	if e, _ := s.p.Get(1, []byte("k")); string(e.Value) != "1" || s.p.Locked(1, []byte("k")) || !committed(1) {
		t.Fatalf("after the commit the value is %q, or it is locked, or there is no outcome", e.Value)
	}
	if open := s.p.Unsettled(100, 9); len(open) != 1 || !slices.Equal(open[0].Participants, others) {
		t.Fatalf("the commits to finish are %v", open)
	}

	s.refused(space.ErrConflict, commitOps(2, others, on(space.OpCheck, "k"), put("k", "2")))
	if committed(2) {
		t.Fatal("a transaction with a stale read is committed")
	}

	committed(3) // a participant gives up
	s.refused(errUnprepared, commitOps(3, others, put("k", "3")))

	s.must(prepareOps(4, put("k", "4")))
	s.refused(space.ErrLocked, commitOps(5, others, on(space.OpRead, "k")))
	s.must(finishTxn(txn(4), false))

	s.now = 100
	s.refused(errUnprepared, commitOps(6, others, put("k", "6")))
	if e, _ := s.p.Get(1, []byte("k")); string(e.Value) != "1" {
		t.Fatalf("the value is %q after transactions that failed", e.Value)
	}
}

// TestStepsEqualCommands: a transaction with steps makes the changes that one command for each step
// would make, whether it commits at once or is prepared, exported and finished later.
func TestStepsEqualCommands(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		apart, together := newestStage(t), newestStage(t)
		keys, present := []string{"a", "b", "c"}, map[string]bool{"a": true}
		leased := put("a", "0")
		leased.Lease = time.Hour
		apart.must(command(leased))
		together.must(command(leased))
		from := apart.p.Changelog().Last()

		var steps [][]space.Op
		var all []space.Op
		for i := range rapid.IntRange(1, 6).Draw(rt, "steps") {
			var step []space.Op
			for _, key := range rapid.SliceOfNDistinct(rapid.SampledFrom(keys), 1, 3, rapid.ID).Draw(rt, "keys") {
				o := put(key, fmt.Sprint(i))
				o.Lease = rapid.SampledFrom([]time.Duration{0, time.Minute}).Draw(rt, "lease")
				o.Flags = rapid.SampledFrom([]space.OpFlags{0, space.FlagKeepLease}).Draw(rt, "flags")
				if present[key] && rapid.Bool().Draw(rt, "take") {
					o = on(space.OpTake, key)
					o.Flags = rapid.SampledFrom([]space.OpFlags{0, space.FlagReturn}).Draw(rt, "returns")
				}
				step, present[key] = append(step, o), o.Code == space.OpWrite
			}
			steps, all = append(steps, step), append(append(all, step...), space.Op{Code: space.OpStep})
		}

		apart.now = 7
		for _, step := range steps {
			apart.must(command(step...))
		}
		if rapid.Bool().Draw(rt, "at once") {
			together.now = 7
			together.must(commitOps(1, nil, all...))
		} else {
			together.must(prepareOps(1, all...))
			together.p, together.now = exported(t, together.p), 7
			for _, o := range slices.Concat(steps...) {
				together.refused(space.ErrLocked, command(put(string(o.Key), "x")))
				if !together.p.AboutToChange(1, o.Key) {
					rt.Fatalf("%s is written by a step, and not locked for writing", o.Key)
				}
			}
			together.must(finishTxn(txn(1), true))
		}
		if got, want := changesAfter(t, together.p, from), changesAfter(t, apart.p, from); !slices.Equal(got, want) {
			rt.Fatalf("the steps make\n%q, and the commands\n%q", got, want)
		}
	})
}

func changesAfter(t *testing.T, p *space.Partition, from space.Seq) (described []string) {
	t.Helper()
	changes, err := p.Changelog().Read(nil, from, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range changes {
		described = append(described, fmt.Sprint(c.Seq, c.Op, c.Cause, string(c.Key), string(c.Value), c.Deadline, c.Previous, c.More))
	}
	return described
}

// TestNoLeaseEndsBetweenSteps: an entry whose lease ran out under the lock is there for every step.
func TestNoLeaseEndsBetweenSteps(t *testing.T) {
	s := newestStage(t)
	leased, kept := put("k", "0"), put("k", "1")
	leased.Lease, kept.Flags = 5, space.FlagKeepLease
	s.must(command(leased))
	s.must(prepareOps(1, kept, space.Op{Code: space.OpStep}, kept))
	from := s.p.Changelog().Last()
	s.now = 20
	s.must(finishTxn(txn(1), true))
	changes, _ := s.p.Changelog().Read(nil, from, 1<<20)
	if len(changes) != 2 || changes[0].Op != space.Updated || changes[1].Op != space.Updated || changes[1].Deadline != 6 {
		t.Fatalf("the changes are %+v, want two updates that keep the lease", changes)
	}
}
