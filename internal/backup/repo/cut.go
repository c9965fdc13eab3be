package repo

import (
	"errors"
	"math"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
)

var errBrokenLog = errors.New("does not continue the changes before it")

// cutter decides which changes after a snapshot belong to the state at a time. It is pure: sections and
// marks go in, and the changes to apply come out, in order within each partition.
//
// The members' clocks differ, and the parts of a transaction commit one after another, so a cut by time
// alone would split transactions. The cutter therefore adds the missing parts of every transaction that it
// has begun, and the earlier changes that those rest on. A prefix of each partition would not do: under
// steady load it begins further transactions without end.
type cutter struct {
	to    int64 // Unix nanoseconds
	emit  func(p space.PartitionID, c *space.Change, zero int64)
	parts []cutPartition
	// begun has the transactions that may lack parts. Those of earlier marks are complete: see Mark.
	begun map[space.TxnID]bool
	// through is that of the snapshot: the marks up to this log object are before the time, whatever they say.
	through uint64
	// next is the header with the next mark, once that is known. Until then, unmarked counts the bytes that wait for it.
	next     *Head
	unmarked int
}

// cutPartition is the part of a partition's log that has not been passed yet.
type cutPartition struct {
	passed   space.Seq
	included []space.Seq // changes after the snapshot's position that it has already
	pending  []Section
	// fork is set by finish, without its History.
	fork Fork
}

// datedChange is a change with the zero point of its clock.
type datedChange struct {
	space.Change
	zero int64
}

func newCutter(index []space.SnapshotInfo, to int64, emit func(space.PartitionID, *space.Change, int64)) *cutter {
	c := &cutter{to: to, emit: emit, parts: make([]cutPartition, len(index)), begun: map[space.TxnID]bool{}}
	for p := range index {
		c.parts[p] = cutPartition{passed: index[p].Position.Seq, included: index[p].Included}
	}
	return c
}

// object takes the next object of the log. After the first mark that is not before the time, call finish.
func (c *cutter) object(h *Head, sections []Section) error {
	if len(h.Seqs) != len(c.parts) {
		return errBrokenLog
	}
	for _, s := range sections {
		c.parts[s.Partition].pending = append(c.parts[s.Partition].pending, s)
	}
	if c.next == nil && h.Mark != nil {
		c.expect(h)
	}
	if c.next == nil {
		c.unmarked += sizeOf(sections)
		return nil
	}
	return c.advance(h.Mark != nil)
}

// expect names the next mark, so that its changes are emitted as they come.
func (c *cutter) expect(h *Head) {
	if c.next, c.unmarked = h, 0; c.includes(h) {
		clear(c.begun)
	}
}

// includes reports whether an object has a mark that is not later than the time.
func (c *cutter) includes(h *Head) bool {
	return h.Mark != nil && (h.Mark.At.UnixNano() <= c.to || c.through != 0 && h.Number <= c.through)
}

// advance emits the changes of the next mark that are not later than the time. reached says that all of them must be there.
func (c *cutter) advance(reached bool) error {
	m, until := c.next.Mark, c.to
	if c.includes(c.next) {
		until = math.MaxInt64
	}
	if reached {
		c.next = nil
	}
	for p := range c.parts {
		err := c.parts[p].pass(func(x *datedChange) bool { return x.Seq <= m.Seqs[p] && x.zero+int64(x.At) <= until }, func(x *datedChange) {
			if x.Txn != (space.TxnID{}) {
				c.begun[x.Txn] = true
			}
			c.emit(space.PartitionID(p), &x.Change, x.zero)
		})
		if err != nil {
			return err
		}
		if reached && until == math.MaxInt64 && c.parts[p].passed < m.Seqs[p] {
			return errBrokenLog
		}
	}
	return nil
}

// finish emits what completes the transactions that have been begun.
func (c *cutter) finish() error {
	rest := make([][]datedChange, len(c.parts))
	for p := range c.parts {
		c.parts[p].fork = Fork{Seq: c.parts[p].passed, beyond: slices.Clone(c.parts[p].included)}
		if err := c.parts[p].pass(func(*datedChange) bool { return true }, func(x *datedChange) { rest[p] = append(rest[p], *x) }); err != nil {
			return err
		}
	}
	for p, needed := range closure(rest, c.begun) {
		for i := range needed {
			if needed[i] {
				c.emit(space.PartitionID(p), &rest[p][i].Change, rest[p][i].zero)
				c.parts[p].fork.beyond = append(c.parts[p].fork.beyond, rest[p][i].Seq)
			}
		}
		c.parts[p].fork.normalize()
	}
	return nil
}

// pass consumes changes while they are inside, and calls fn for those that the snapshot lacks.
func (p *cutPartition) pass(inside func(*datedChange) bool, fn func(*datedChange)) error {
	var x datedChange
	for ; len(p.pending) > 0; p.pending = p.pending[1:] {
		for s := &p.pending[0]; len(s.changes) > 0; {
			change, rest, err := space.DecodeChange(s.changes)
			if x = (datedChange{change, s.zero}); err != nil || x.Seq > p.passed+1 {
				return errBrokenLog
			}
			if x.Seq > p.passed {
				if !inside(&x) {
					return nil
				}
				p.passed = x.Seq
				if _, has := slices.BinarySearch(p.included, x.Seq); !has {
					fn(&x)
				}
			}
			s.changes = rest
		}
		p.pending[0] = Section{} // frees its object
	}
	return nil
}

// changeRef is a change by its partition and its index there.
type changeRef struct{ partition, index int }

// closure returns which changes the begun transactions need. A change needs the rest of its transaction and
// of its command, the previous change of its key, and the previous definition of its space.
func closure(rest [][]datedChange, begun map[space.TxnID]bool) (needed [][]bool) {
	needed = make([][]bool, len(rest))
	parts, earlier := map[space.TxnID][]changeRef{}, make([][][2]int, len(rest))
	var work []changeRef
	for p, changes := range rest {
		needed[p], earlier[p] = make([]bool, len(changes)), predecessors(changes)
		for i := range changes {
			if txn := changes[i].Txn; begun[txn] {
				work = append(work, changeRef{p, i})
			} else if txn != (space.TxnID{}) {
				parts[txn] = append(parts[txn], changeRef{p, i})
			}
		}
	}
	for len(work) > 0 {
		p, i := work[len(work)-1].partition, work[len(work)-1].index
		if work = work[:len(work)-1]; i < 0 || i == len(rest[p]) || needed[p][i] {
			continue
		}
		needed[p][i] = true
		x := &rest[p][i]
		work = append(append(work, parts[x.Txn]...), changeRef{p, earlier[p][i][0]}, changeRef{p, earlier[p][i][1]})
		delete(parts, x.Txn)
		if x.More > 0 {
			work = append(work, changeRef{p, i + 1})
		}
		if i > 0 && rest[p][i-1].More > 0 {
			work = append(work, changeRef{p, i - 1})
		}
	}
	return needed
}

// predecessors returns for each change the index of the previous change of its key, and that of the previous
// definition of its space, or -1.
func predecessors(changes []datedChange) [][2]int {
	type entry struct {
		space space.ID
		key   string // empty for a definition
	}
	after := map[entry]int{} // the index plus one
	earlier := make([][2]int, len(changes))
	for i := range changes {
		x := &changes[i]
		own := entry{x.Space, string(x.Key)}
		earlier[i] = [2]int{after[own] - 1, after[entry{space: x.Space}] - 1}
		after[own] = i + 1
	}
	return earlier
}
