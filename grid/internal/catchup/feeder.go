package catchup

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/backup/repo"
	"github.com/spacegrid/spacegrid/internal/encoding/order"
	"github.com/spacegrid/spacegrid/internal/service/merge"
)

// changeOverhead is about what a change takes in memory beside its key and values.
const changeOverhead = 256

var errNoSnapshot = errors.New("a backup's log has no snapshot for it")

// feeder holds the changes between the backup and the pump, and stands in for the leaders of all partitions.
//
// An ordered sink gets a commit only when all that may precede it have been read. The log proves that for the stamps up to
// the mark before the last one: a mark is a cut of all partitions, and the next one has the rest of its transactions.
type feeder struct {
	pump    atomic.Pointer[datapump.Pump]
	sources []*source // nil for a partition that the sink holds nothing of
	empty   bool      // there is such a partition
	started bool

	mu    sync.Mutex // guards the rest, and the changes of the sources
	bytes int
	// marks are the last two, and due the seqs that the pump can deliver without more changes.
	marks [2]cut
	due   []space.Seq
}

// cut is the seqs of a mark, and the highest stamp up to them.
type cut struct {
	seqs  []space.Seq
	stamp order.Stamp
}

// source is a datapump.Source for the undelivered changes of one partition.
type source struct {
	f *feeder
	// description names the restored history, and the sink's position as its origin. So a fence moves the sink there.
	description datapump.Description
	changes     []space.Change
	zero        int64
	delivered   space.Seq
	fenced      bool
}

// newFeeder also returns the seqs after which changes are needed.
func newFeeder(forks []repo.Fork, stored []space.Position, epoch space.Epoch) (f *feeder, after []space.Seq) {
	f = &feeder{sources: make([]*source, len(forks))}
	for p, at := range stored {
		end := forks[p].Position()
		if at.History.IsZero() {
			f.empty, after = true, append(after, end.Seq)
			continue
		}
		// The old leaders' epochs began at the first seq of their history, which may be far ahead of this member's clock.
		above := epoch + space.Epoch(end.Seq)
		f.sources[p] = &source{f: f, description: datapump.Description{History: end.History, Origin: at, Epoch: above, Last: at.Seq}}
		after = append(after, at.Seq)
	}
	return f, after
}

// add makes the changes of a step available to the pump.
func (f *feeder) add(step *repo.Step) error {
	f.mu.Lock()
	next := cut{step.Mark, f.marks[1].stamp}
	for p, s := range f.sources {
		if s == nil {
			continue
		}
		for _, c := range step.Changes[p] {
			s.changes, s.description.Last, s.zero = append(s.changes, c), c.Seq, step.Zeros[p]
			f.bytes += sizeOf(&c)
		}
		for i := 0; step.Mark != nil && i < len(s.changes) && s.changes[i].Seq <= step.Mark[p]; i++ {
			mark, _ := order.MarkOf(s.changes[i].Extra)
			next.stamp = order.Max(next.stamp, mark.Stamp)
		}
	}
	if step.Mark != nil {
		f.marks = [2]cut{f.marks[1], next}
		f.due = f.marks[0].seqs
	}
	f.mu.Unlock()
	return f.notify()
}

// finish says that all changes have been added.
func (f *feeder) finish() error {
	f.mu.Lock()
	f.due, f.marks[0].stamp = slices.Repeat([]space.Seq{math.MaxUint64}, len(f.sources)), lastStamp()
	f.mu.Unlock()
	return f.notify()
}

func lastStamp() order.Stamp { return order.Stamp{Term: math.MaxUint64} }

func (f *feeder) notify() error {
	pump := f.pump.Load()
	for p, s := range f.sources {
		if s != nil && !f.started {
			if err := pump.Add(space.PartitionID(p), s); err != nil {
				return err
			}
		}
		pump.Notify(space.PartitionID(p))
	}
	f.started = true
	return nil
}

// trim drops the changes that the sink has.
func (f *feeder) trim() {
	marks := f.pump.Load().Watermarks()
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, w := range marks {
		s := f.sources[w.Partition]
		n := s.index(w.Seq)
		for i := range n {
			f.bytes -= sizeOf(&s.changes[i])
		}
		s.changes, s.delivered, s.fenced = s.changes[n:], w.Seq, true
	}
}

func (f *feeder) buffered() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.bytes
}

// drained reports whether the sink has all changes that are due.
func (f *feeder) drained() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	for p, seq := range f.due {
		if s := f.sources[p]; s != nil && (!s.fenced || len(s.changes) > 0 && s.changes[0].Seq <= seq) {
			return false
		}
	}
	return true
}

// Hosting implements merge.Leaders. It reports remote leaders, so that the pump polls.
func (*feeder) Hosting() (hosts, remote bool) { return true, true }

// Partitions implements merge.Leaders.
func (f *feeder) Partitions() int { return len(f.sources) }

// Collect implements merge.Leaders. It holds back the later commits as a prepared transaction would.
func (f *feeder) Collect(_ context.Context, q *merge.Request) (*merge.Reply, error) {
	f.mu.Lock()
	ends, bound := make([]merge.End, len(f.sources)), f.marks[0].stamp
	bound.Sub++
	if bound.Term == 0 {
		bound = order.Stamp{Term: 1} // changes without a stamp come before all others
	}
	for p, s := range f.sources {
		ends[p] = merge.End{Partition: space.PartitionID(p), Last: s.description.Last, Prepared: bound, Zero: s.zero}
	}
	f.mu.Unlock()
	reply := &merge.Reply{Stamp: lastStamp()}
	if pump := f.pump.Load(); pump != nil {
		reply.Offers = pump.Offer(q, ends)
	}
	return reply, nil
}

// Describe implements datapump.Source.
func (s *source) Describe() datapump.Description {
	s.f.mu.Lock()
	defer s.f.mu.Unlock()
	d := s.description
	d.Kept = uint64(len(s.changes))
	return d
}

// Read implements datapump.Source.
func (s *source) Read(dst []space.Change, after space.Seq, maxBytes int) ([]space.Change, error) {
	s.f.mu.Lock()
	defer s.f.mu.Unlock()
	switch {
	case after < s.delivered:
		return dst, space.ErrTrimmed
	case after > s.description.Last:
		return dst, space.ErrAhead
	}
	for _, c := range s.changes[s.index(after):] {
		if dst, maxBytes = append(dst, c), maxBytes-sizeOf(&c); maxBytes <= 0 && c.More == 0 {
			break
		}
	}
	return dst, nil
}

// Cut implements datapump.Source.
func (*source) Cut(context.Context) (datapump.Cut, error) { return datapump.Cut{}, errNoSnapshot }

// index returns the number of changes up to a seq.
func (s *source) index(seq space.Seq) int {
	n, _ := slices.BinarySearchFunc(s.changes, seq+1, func(c space.Change, seq space.Seq) int { return cmp.Compare(c.Seq, seq) })
	return n
}

func sizeOf(c *space.Change) int {
	return len(c.Key) + len(c.Value) + len(c.Before) + len(c.Element) + changeOverhead
}
