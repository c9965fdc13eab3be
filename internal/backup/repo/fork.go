package repo

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/backup"
)

// ErrNotKept means that some changes are older than the oldest snapshot of their span.
var ErrNotKept = errors.New("backup: the changes are older than the backup")

// Fork is where a restored partition leaves the history that was backed up.
type Fork struct {
	// History is that of the backup. The partition has all its changes up to Seq, and lacks the next one.
	History space.History
	Seq     space.Seq
	// beyond has the later changes that complete transactions, ascending.
	beyond []space.Seq
}

// Position returns where the restored partition stands. If it has skipped changes, that is in a history of its own, which
// is derived from the changes so that every restore of them names it alike.
func (f *Fork) Position() space.Position {
	if len(f.beyond) == 0 {
		return space.Position{History: f.History, Seq: f.Seq}
	}
	b := binary.AppendUvarint(slices.Clone(f.History[:]), uint64(f.Seq))
	for _, seq := range f.beyond {
		b = binary.AppendUvarint(b, uint64(seq))
	}
	at, sum := space.Position{Seq: f.beyond[len(f.beyond)-1]}, sha256.Sum256(b)
	copy(at.History[:], sum[:])
	return at
}

func (f *Fork) has(seq space.Seq) bool {
	_, found := slices.BinarySearch(f.beyond, seq)
	return found || seq <= f.Seq
}

// normalize moves Seq past the changes that follow it without a gap.
func (f *Fork) normalize() {
	for slices.Sort(f.beyond); len(f.beyond) > 0 && f.beyond[0] <= f.Seq+1; f.beyond = f.beyond[1:] {
		f.Seq = max(f.Seq, f.beyond[0])
	}
}

// Restored is the part of a log that a restore has applied, for the sinks that lack some of it.
type Restored struct {
	// Forks has an element for each partition.
	Forks []Fork

	r    *Repository
	span *Span
}

// Step is the changes of one log object that a restore has applied.
type Step struct {
	// Changes are by partition, and consist of whole commands. Zeros has for each partition with changes the wall-clock time
	// at which its clock read zero, in Unix nanoseconds.
	Changes [][]space.Change
	Zeros   []int64
	// Mark is the seqs of the object's mark, or nil.
	Mark []space.Seq
}

// Retrace finds out what a restore has applied. It reads the log from that restore's snapshot on.
func (r *Repository) Retrace(ctx context.Context, p backup.Point) (*Restored, error) {
	head, err := r.head(ctx, p.Head)
	if err != nil {
		return nil, err
	}
	if head.Cluster != p.Cluster {
		return nil, fmt.Errorf("backup: %s is not the backup that was restored", r.Place)
	}
	span, from, _, err := head.Spans.find(p.At)
	if err != nil {
		return nil, err
	}
	index, err := r.readIndex(ctx, from)
	if err != nil {
		return nil, err
	}
	cut := newCutter(index, p.At.UnixNano(), func(space.PartitionID, *space.Change, int64) {})
	if err := r.cutLog(ctx, cut, span, from, func(*logObject) error { return nil }); err != nil {
		return nil, err
	}
	return &Restored{Forks: forksOf(cut, index), r: r, span: span}, nil
}

// forksOf returns the forks of a cutter that has finished.
func forksOf(cut *cutter, index []space.SnapshotInfo) []Fork {
	forks := make([]Fork, len(index))
	for p := range forks {
		forks[p] = cut.parts[p].fork
		forks[p].History = index[p].Position.History
	}
	return forks
}

// Replay passes fn the restored changes after a seq of each partition, until fn fails. fn may keep them. If the backup does
// not reach back that far, Replay fails with ErrNotKept before the first call.
func (x *Restored) Replay(ctx context.Context, after []space.Seq, fn func(*Step) error) error {
	passed := slices.Clone(after)
	if x.complete(passed) {
		return nil
	}
	first, err := x.firstLog(ctx, after)
	if err != nil {
		return err
	}
	for o, err := range x.r.logs(ctx, first, x.span.Last) {
		if err != nil {
			return err
		}
		step, err := x.step(o, passed)
		if err != nil {
			return x.r.damaged(logName(o.Number), err.Error())
		}
		if err := fn(step); err != nil || x.complete(passed) {
			return err
		}
	}
	return ErrNotKept // the snapshot has changes that no log object followed
}

func (x *Restored) complete(passed []space.Seq) bool {
	for p := range x.Forks {
		if passed[p] < x.Forks[p].Position().Seq {
			return false
		}
	}
	return true
}

// firstLog returns the log object of the newest snapshot that has none of the wanted changes.
func (x *Restored) firstLog(ctx context.Context, after []space.Seq) (uint64, error) {
	for _, s := range slices.Backward(x.span.Snapshots) {
		index, err := x.r.readIndex(ctx, s)
		if err != nil {
			return 0, err
		}
		early := len(index) == len(after)
		for p := 0; early && p < len(index); p++ {
			early = index[p].Position.Seq <= after[p] || after[p] >= x.Forks[p].Position().Seq
		}
		if early {
			return s.Log, nil
		}
	}
	return 0, ErrNotKept
}

// step returns the restored changes of an object that have not been passed, and advances passed.
func (x *Restored) step(o *logObject, passed []space.Seq) (*Step, error) {
	if len(o.Seqs) != len(passed) {
		return nil, errBrokenLog
	}
	step := &Step{Changes: make([][]space.Change, len(passed)), Zeros: make([]int64, len(passed))}
	if o.Mark != nil {
		step.Mark = o.Mark.Seqs
	}
	for _, s := range o.sections {
		p := s.Partition
		if passed[p] >= x.Forks[p].Position().Seq {
			continue
		}
		part := cutPartition{passed: passed[p], pending: []Section{s}}
		err := part.pass(func(*datedChange) bool { return true }, func(c *datedChange) {
			if x.Forks[p].has(c.Seq) {
				step.Changes[p], step.Zeros[p] = append(step.Changes[p], c.Change), c.zero
			}
		})
		if err != nil {
			return nil, err
		}
		passed[p] = part.passed
	}
	return step, nil
}
