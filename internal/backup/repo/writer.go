package repo

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// Writer appends to the log. It is used by one goroutine. After an error, discard it and read the head
// again: the put may have taken effect, or another writer may have taken the number.
type Writer struct {
	r        *Repository
	head     Head   // with the number of the last object written, and the rest for the next one
	sections []byte // of the next object
	released []TailID
	unmarked int    // bytes of changes since the last mark
	stepped  uint64 // the log object with the first mark after the last step of the clock
}

// Append returns a writer that continues after head, in the name of a cluster and with a host's term.
func (r *Repository) Append(head Head, cluster string, term uint64) *Writer {
	head.Cluster, head.Term, head.Seqs, head.Claims = cluster, term, slices.Clone(head.Seqs), nil
	return &Writer{r: r, head: head}
}

// Last returns the number of the last object written.
func (w *Writer) Last() uint64 { return w.head.Number }

// Catalog returns the catalog as the next object will have it.
func (w *Writer) Catalog() Catalog { return w.head.Spans }

// Seqs returns the last change added for each partition. It is valid until the next call of a method.
func (w *Writer) Seqs() []space.Seq { return w.head.Seqs }

// Positions returns where each partition continues. It is empty without an open span.
func (w *Writer) Positions() []space.Position {
	at := make([]space.Position, len(w.head.Seqs))
	for p := range at {
		at[p] = space.Position{History: space.History(w.head.Histories[p]), Seq: w.head.Seqs[p]}
	}
	return at
}

// Begin opens a span whose changes follow the given positions. No span may be open.
func (w *Writer) Begin(at []space.Position) {
	w.head.Spans = append(slices.Clone(w.head.Spans), Span{})
	for _, x := range at {
		w.head.Histories, w.head.Seqs = append(w.head.Histories, x.History[:]), append(w.head.Seqs, x.Seq)
	}
}

// Add adds the next changes of a partition to the open span. It blocks for a put when an object is full.
func (w *Writer) Add(ctx context.Context, s *Section) error {
	w.sections, w.head.Seqs[s.Partition] = s.append(w.sections), s.Through
	if w.unmarked += s.Bytes(); len(w.sections) < objectBytes {
		return nil
	}
	return w.commit(ctx, nil)
}

// Unmarked returns the size of the changes that have been added since the last mark.
func (w *Writer) Unmarked() int { return w.unmarked }

// Mark writes the changes added so far with a mark of a time, which makes them restorable. It enters a snapshot that
// has been completed since the last mark, unless that is nil. It also drops from the catalog what only steady times
// before cutoff need, and reports whether there was any: see Repository.Sweep.
func (w *Writer) Mark(ctx context.Context, m Mark, now Reading, s *Snapshot, cutoff time.Time) (pruned bool, err error) {
	number, step := w.head.Number+1, w.head.Spans.Step(now)
	if step != 0 {
		if w.stepped = number; len(w.head.Spans.Open().Snapshots) > 0 {
			w.head.Spans = w.head.Spans.split(step, now, number)
		}
	}
	open := w.editSpan()
	if step == 0 && now.Wall.Before(open.Until) { // by ClockSlack at most
		now.Wall = open.Until
	}
	if s != nil {
		dated := w.dated(s, now, number)
		if open.Snapshots = append(slices.Clone(open.Snapshots), dated); now.Wall.Before(dated.At) {
			now.Wall = dated.At
		}
	}
	m.At, open.Until, open.Steady, open.Last, w.unmarked = now.Wall, now.Wall, now.Steady, number, 0
	before := len(w.head.Spans.Snapshots())
	w.head.Spans = w.head.Spans.pruned(cutoff, w.heldForks()...)
	pruned = len(w.head.Spans.Snapshots()) < before
	if loss := w.head.Loss; loss != nil && cmp.Or(loss.Steady, loss.At).Before(cutoff) {
		w.head.Loss, pruned = nil, true
	}
	return pruned, w.commit(ctx, &m)
}

// dated returns a new snapshot as it is, or with the time of a mark if the clock has been set since its cut.
func (w *Writer) dated(s *Snapshot, mark Reading, log uint64) Snapshot {
	if s.Log > w.stepped {
		return *s
	}
	return s.datedBy(mark, log)
}

// Repair replaces the catalog by what Repository.Audit has left of it. The next object records that.
func (w *Writer) Repair(intact Catalog, loss Loss) {
	loss.Steady = w.head.Spans.FirstReading(loss.At).Steady
	w.head.Spans, w.head.Loss = intact, &loss
}

// Loss returns the last loss of objects, or nil if there has been none in the time that is kept.
func (w *Writer) Loss() *Loss { return w.head.Loss }

// End closes the open span at its last mark, because of a gap. A span without a snapshot is forgotten. s is
// as for Mark; if no mark has followed its cut, it becomes a span of one moment.
func (w *Writer) End(ctx context.Context, gap string, s *Snapshot) error {
	open := w.editSpan()
	if open.Gap = gap; s != nil {
		s = new(w.dated(s, Reading{Wall: open.Until, Steady: open.Steady}, open.Last))
	}
	covered := s != nil && s.Log <= open.Last && !s.At.After(open.Until)
	if covered {
		open.Snapshots = append(slices.Clone(open.Snapshots), *s)
	}
	if w.head.Spans = w.head.Spans.Restorable(); s != nil && !covered {
		w.head.Spans = append(w.head.Spans, Span{Snapshots: []Snapshot{*s}, Until: s.At, Steady: s.Steady, Last: s.Log - 1, Gap: gap})
	}
	w.head.Histories, w.head.Seqs, w.sections = nil, nil, nil
	return w.commit(ctx, nil)
}

func (w *Writer) editSpan() *Span {
	w.head.Spans = slices.Clone(w.head.Spans)
	return w.head.Spans.Open()
}

func (w *Writer) commit(ctx context.Context, m *Mark) error {
	next := w.head
	next.Number, next.Mark = next.Number+1, m
	header, err := json.Marshal(next)
	if err != nil {
		return fmt.Errorf("backup: %w", err)
	}
	if err := w.r.put(ctx, logName(next.Number), append(wire.AppendBytes(nil, header), w.sections...)); err != nil {
		return err
	}
	w.head.Number, w.sections = next.Number, w.sections[:0]
	return nil
}

// Sweep deletes the objects that a catalog does not need, as it was written in log object last. It spares
// the snapshots that were begun after that object, so a writer that has been replaced does no harm.
func (r *Repository) Sweep(ctx context.Context, c Catalog, last uint64) error {
	kept := c.Snapshots()
	snapshots, err := r.numbers(ctx, snapshotDir)
	for _, n := range snapshots {
		if err == nil && n <= last && !slices.ContainsFunc(kept, func(s Snapshot) bool { return s.Log == n }) {
			err = r.deleteIn(ctx, snapshotDirName(n), func(part uint64) (string, bool) { return partName(n, part), true })
		}
	}
	if err != nil || len(kept) == 0 {
		return err
	}
	dirs, err := r.numbers(ctx, logDir)
	for _, dir := range dirs {
		if first := dir * logsPerDir; err == nil && c.sweepable(first, first+logsPerDir-1) {
			err = r.deleteIn(ctx, logDirName(dir), func(i uint64) (string, bool) { return logName(first + i), c.sweepable(first+i, first+i) })
		}
	}
	return err
}

// deleteIn deletes the numbered objects of a directory that unneeded names.
func (r *Repository) deleteIn(ctx context.Context, dir string, unneeded func(uint64) (name string, ok bool)) error {
	numbers, err := r.numbers(ctx, dir)
	for _, n := range numbers {
		if name, ok := unneeded(n); ok {
			if err := r.bucket.Delete(ctx, name); err != nil {
				return fmt.Errorf("backup: delete %s/%s: %w", r.Place, name, err)
			}
		}
	}
	return err
}

// Probe tests that the bucket can be written, refuses to overwrite, and can be read and deleted from. It
// calls visit with the name of its test object while that exists.
func (r *Repository) Probe(ctx context.Context, visit func(name string) error) (err error) {
	name := "probe-" + rand.Text()
	if err := r.put(ctx, name, nil); err != nil {
		return err
	}
	defer func() {
		if failed := r.bucket.Delete(ctx, name); err == nil && failed != nil {
			err = fmt.Errorf("backup: delete %s/%s: %w", r.Place, name, failed)
		}
	}()
	switch err := r.put(ctx, name, []byte("other content")); {
	case err == nil:
		return fmt.Errorf("backup: %s has no conditional put: it overwrote an object despite If-None-Match, so a stale writer could damage the backup (use a storage that has it)", r.Place)
	case !errors.Is(err, fs.ErrExist):
		return err
	}
	if err := r.SeesProbe(ctx, name); err != nil {
		return err
	}
	return visit(name)
}

// SeesProbe checks that this repository is the one in which a Probe has put its test object.
func (r *Repository) SeesProbe(ctx context.Context, name string) error {
	b, err := r.bucket.Get(ctx, name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("backup: a test object in %s is not visible (any member may write the backup, so all must reach the same storage)", r.Place)
	case err != nil:
		return fmt.Errorf("backup: read %s/%s: %w", r.Place, name, err)
	}
	_, err = r.unseal(name, b)
	return err
}
