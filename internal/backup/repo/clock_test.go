package repo

import (
	"context"
	"io/fs"
	"path"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// namesBucket keeps its objects in a map, and lists no directories.
type namesBucket map[string][]byte

func (b namesBucket) Put(_ context.Context, name string, data []byte) error {
	b[name] = data
	return nil
}

func (b namesBucket) Get(_ context.Context, name string) ([]byte, error) {
	if b[name] == nil {
		return nil, fs.ErrNotExist
	}
	return b[name], nil
}

func (b namesBucket) List(_ context.Context, dir string) (names []string, _ error) {
	for name := range b {
		if path.Dir(name) == dir {
			names = append(names, path.Base(name))
		}
	}
	return names, nil
}

func (b namesBucket) Delete(_ context.Context, name string) error {
	delete(b, name)
	return nil
}

// clockLog writes a mark for each second of true time, and remembers the object of each.
type clockLog struct {
	*Writer
	t       *testing.T
	bucket  namesBucket
	now     time.Time
	last    Reading
	objects map[time.Time]uint64
}

func newClockLog(t *testing.T) *clockLog {
	l := &clockLog{t: t, bucket: namesBucket{partName(1, 0): {0}}, now: time.Unix(1e9, 0), objects: map[time.Time]uint64{}}
	l.Writer = (&Repository{bucket: l.bucket}).Append(Head{}, "", 1)
	l.Begin(make([]space.Position, 1))
	l.last = l.Catalog().FirstReading(l.now)
	l.mark(&Snapshot{Log: 1, At: l.now, Steady: l.now})
	return l
}

func (l *clockLog) mark(s *Snapshot) {
	if _, err := l.Mark(l.t.Context(), Mark{Seqs: l.Seqs()}, l.last, s, time.Time{}); err != nil {
		l.t.Fatal(err)
	}
}

// run writes for some seconds with a clock that is off. With handover, another writer begins after a pause.
func (l *clockLog) run(seconds int, off time.Duration, handover bool) {
	for i := range seconds {
		l.now = l.now.Add(time.Second)
		if l.last = (Reading{Wall: l.now.Add(off), Steady: l.last.Steady.Add(time.Second), Continued: true}); handover && i == 0 {
			l.now = l.now.Add(5 * time.Second)
			l.last = l.Catalog().FirstReading(l.now.Add(off))
		}
		if l.mark(nil); off == 0 {
			l.objects[l.now] = l.Last()
		}
	}
}

// After a clock was wrong for a while, each time at which it was right selects the span with the mark of that moment, whether the
// clock was set or another member has taken over.
func TestTimesAfterAWrongClock(t *testing.T) {
	for _, off := range []time.Duration{-time.Hour, -40 * time.Second, 40 * time.Second, time.Hour} {
		for handovers := range 4 {
			l := newClockLog(t)
			l.run(60, 0, false)
			l.run(50, off, handovers&1 != 0)
			l.run(60, 0, handovers&2 != 0)
			for at, object := range l.objects {
				if span, from, _, err := l.Catalog().find(at); err != nil || object < from.Through || object > span.Last {
					t.Fatalf("off by %s, handovers %02b: the time of object %d selects %+v: %v", off, handovers, object, span, err)
				}
			}
		}
	}
}

// A clock that keeps jumping leaves a limited number of spans, and the long ones among them.
func TestStepsAreLimited(t *testing.T) {
	l := newClockLog(t)
	l.run(2, time.Hour, false)
	l.run(10, 0, false)
	long := l.now
	for range maxStepSpans {
		l.run(1, time.Hour, false)
		l.run(1, 0, false)
	}
	if _, _, _, err := l.Catalog().find(long); err != nil || len(l.Catalog()) > maxStepSpans+2 {
		t.Errorf("%d spans: %v", len(l.Catalog()), err)
	}
}

// A span after a step needs the log since its snapshot, so an audit drops it if an object before the step is missing.
func TestAuditAfterAStep(t *testing.T) {
	l := newClockLog(t)
	l.run(5, 0, false)
	l.run(5, time.Hour, false)
	delete(l.bucket, logName(3))
	intact, missing, err := l.r.Audit(t.Context(), l.Catalog())
	if left := intact.Restorable(); err != nil || missing != logName(3) || len(left) != 1 || left[0].Last != 2 || intact.Open() == nil {
		t.Errorf("%+v, %s, %v", intact, missing, err)
	}
}
