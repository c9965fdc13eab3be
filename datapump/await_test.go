package datapump_test

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/datapump/sinktest"
	"github.com/spacegrid/spacegrid/grid/space"
)

var errMissing = errors.New("the row that this one refers to is missing")

// orders is a database that refuses what partition 1 writes until partition 2 has
// written a number of changes. Each of its transactions takes a tenth of a second.
type orders struct {
	*sinktest.Memory
	needs space.Seq
}

func (s *orders) Apply(ctx context.Context, b *datapump.Batch) error {
	time.Sleep(100 * time.Millisecond)
	_, at := s.Read(2)
	for i := range b.Sections {
		x := &b.Sections[i]
		for k := range x.Changes {
			if x.Partition == 1 && x.Changes[k].Op == space.Written && at.Seq < s.needs {
				return &datapump.PartitionError{Partition: 1, Err: &datapump.RefusedError{
					Partition: 1, Seq: x.Changes[k].Seq, Err: errMissing, Depends: true,
				}}
			}
		}
	}
	return s.Memory.Apply(ctx, b)
}

// A change that refers to one in another partition waits for that, however far behind
// the other partition is. What never comes is given up after a while, once for all that
// refer to it.
func TestAChangeWaitsForThoseBeforeIt(t *testing.T) {
	for _, c := range []struct {
		name    string
		missing space.Seq // changes of partition 2 that never come
		letters int
	}{
		{"it comes", 0, 0},
		{"it never comes", 1, 5},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				one, two := sinktest.NewSource(1, space.History{1}), sinktest.NewSource(2, space.History{1})
				one.Define(1)
				two.Define(1)
				for i := range 5 {
					one.Put(1, strconv.Itoa(i), "refers")
				}
				for i := range 3000 { // twenty seconds of work
					two.Put(1, strconv.Itoa(i), "x")
				}
				sink := &orders{sinktest.NewMemory(), two.Last() + c.missing}
				p := open(t, datapump.Config{Sink: sink, EveryChange: true, BatchChanges: 15})
				begun := time.Now()
				add(t, p, one, two)
				flush(t, p)
				if n := len(letters(t, sink.Memory, 1)); n != c.letters {
					t.Errorf("%d changes were refused for good, want %d", n, c.letters)
				}
				if took := time.Since(begun); took < 20*time.Second || took > time.Minute {
					t.Errorf("it took %v", took)
				}
				holds(t, sink.Memory, two)
			})
		})
	}
}

// mutual is a database that refuses what a partition writes until the other one has an
// entry "needed". An image it takes all the same.
type mutual struct{ *sinktest.Memory }

func (s *mutual) Apply(ctx context.Context, b *datapump.Batch) error {
	for i := range b.Sections {
		x := &b.Sections[i]
		has, _ := s.Read(3 - x.Partition)
		if strings.Contains(has.String(), "needed") {
			continue
		}
		for k := range x.Changes {
			if string(x.Changes[k].Key) == "refers" {
				return &datapump.PartitionError{Partition: x.Partition, Err: &datapump.RefusedError{
					Partition: x.Partition, Seq: x.Changes[k].Seq, Err: errMissing, Depends: true,
				}}
			}
		}
	}
	return s.Memory.Apply(ctx, b)
}

// Partitions that wait for what is behind the changes that they wait with would do so for
// good: they are resynced from snapshots. That holds too if one comes to the pump when the other waits already.
func TestPartitionsThatWaitForEachOtherGetImages(t *testing.T) {
	for _, gap := range []time.Duration{0, time.Millisecond, 5 * time.Second} {
		t.Run(gap.String(), func(t *testing.T) { waitForEachOther(t, gap) })
	}
}

func waitForEachOther(t *testing.T, gap time.Duration) {
	synctest.Test(t, func(t *testing.T) {
		sink := &mutual{sinktest.NewMemory()}
		p := open(t, datapump.Config{Sink: sink, EveryChange: true})
		one, two := sinktest.NewSource(1, space.History{1}), sinktest.NewSource(2, space.History{1})
		for _, src := range []*sinktest.Source{one, two} {
			src.Define(1)
			src.Put(1, "refers", "x")
			src.Put(1, "needed", "x")
		}
		add(t, p, one)
		time.Sleep(gap)
		add(t, p, two)
		flush(t, p)
		holds(t, sink.Memory, one)
		holds(t, sink.Memory, two)
		if s := p.Status().Stats; s.Resyncs == 0 || s.Dead > 0 {
			t.Errorf("there were %d resyncs, and %d changes were refused for good", s.Resyncs, s.Dead)
		}
	})
}

// contested is a database that refuses all entries because of other rows. It would settle the
// letters by itself, but for that of the key "refers".
type contested struct{ *sinktest.Memory }

func (s *contested) Apply(ctx context.Context, b *datapump.Batch) error {
	for _, x := range b.Sections {
		for _, c := range x.Changes {
			if c.Op == space.Written {
				return &datapump.RefusedError{Partition: x.Partition, Seq: c.Seq, Err: errMissing, Depends: true, Settles: string(c.Key) != "refers"}
			}
		}
	}
	return s.Memory.Apply(ctx, b)
}

// What the sink settles by itself is left to it soon, and without images. That does not shorten
// the wait of a change that it would not settle.
func TestBriefWaitForWhatTheSinkSettles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := open(t, datapump.Config{Sink: &contested{sinktest.NewMemory()}})
		one, two := sinktest.NewSource(1, space.History{1}), sinktest.NewSource(2, space.History{1})
		for _, src := range []*sinktest.Source{one, two} {
			src.Define(1)
			for i := range 100 {
				src.Put(1, strconv.Itoa(i), "x")
			}
		}
		begun := time.Now()
		add(t, p, one, two)
		flush(t, p)
		if s, took := p.Status().Stats, time.Since(begun); s.Dead != 200 || s.Resyncs > 0 || took < 2*time.Second || took > 6*time.Second {
			t.Errorf("%d letters and %d resyncs after %v", s.Dead, s.Resyncs, took)
		}
		begun = time.Now()
		one.Put(1, "refers", "x")
		p.Notify(1)
		flush(t, p)
		if took := time.Since(begun); took < 15*time.Second {
			t.Errorf("a change that refers to a missing row was given up after %v", took)
		}
	})
}
