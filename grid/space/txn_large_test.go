package space_test

import (
	"errors"
	"strconv"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
)

func manyPuts(n int) []space.Op {
	ops := make([]space.Op, n)
	for i := range ops {
		ops[i] = put(strconv.Itoa(i), "v")
	}
	return ops
}

// Only a command that prepares or commits may have more than MaxOps operations, and none more than MaxCommitOps.
func TestLimitsOfOperations(t *testing.T) {
	for _, x := range []struct {
		c     space.Command
		valid bool
	}{
		{command(manyPuts(space.MaxOps + 1)...), false},
		{commitOps(1, nil, manyPuts(space.MaxCommitOps-1)...), true},
		{commitOps(1, nil, manyPuts(space.MaxCommitOps)...), false},
	} {
		invalid, undecoded := x.c.Validate(), space.DecodeCommand(&space.Command{}, x.c.Append(nil))
		if (invalid == nil) != x.valid || (undecoded == nil) != x.valid {
			t.Errorf("%d operations: %v; %v", len(x.c.Ops), invalid, undecoded)
		}
	}
}

// A large transaction commits from LevelOnePhase on. It is prepared only if a snapshot can hold its keys.
func TestALargeTransaction(t *testing.T) {
	s, ops := stage{t, newPartition(t), 1}, manyPuts(space.MaxLockedKeys+1)
	tooLarge := func(c space.Command) {
		t.Helper()
		if r := apply(t, s.p, s.now, c); !errors.Is(r.Err(), space.ErrTooLarge) {
			t.Fatalf("%d operations: %v", len(c.Ops), r.Err())
		}
	}
	s.must(space.LevelCommand(space.LevelStrict))
	tooLarge(commitOps(1, nil, ops[:space.MaxOps]...))
	s.must(space.LevelCommand(space.LevelOnePhase))
	tooLarge(prepareOps(2, ops...))
	s.must(prepareOps(3, ops[1:]...))
	s.p = exported(t, s.p)
	s.must(finishTxn(txn(3), true))
	s.must(commitOps(4, nil, ops...))
	if changes := s.p.Changelog().Last(); changes < 2*space.MaxLockedKeys+1 {
		t.Errorf("%d changes", changes)
	}
}

// The copy of a moving partition repeats its part of a large one-phase commit, which has no OpPrepare.
func TestALargeDecidedPart(t *testing.T) {
	s := stage{t, newPartition(t), 1}
	s.must(space.LevelCommand(space.LevelOnePhase))
	c := commitOps(1, nil, manyPuts(space.MaxOps+2)...)
	c.Parts = []space.Part{{Partition: 1, Start: 2}}
	s.p.ApplyBytes(s.now, space.AppendDecided(nil, &c, 1, nil, true))
	if _, code := s.p.Get(1, c.Ops[len(c.Ops)-1].Key); code != space.OK {
		t.Errorf("the last write: %v; %v", code, s.p.Unread())
	}
}
