package repo

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"iter"

	"github.com/spacegrid/spacegrid/grid/space"
)

// Part 0 of a snapshot is its index, a space.SnapshotInfo for each partition. The parts from 1 on are a
// backup stream, cut into pieces.
func partName(snapshot, part uint64) string {
	return fmt.Sprintf("%s/%06d", snapshotDirName(snapshot), part)
}

func snapshotDirName(snapshot uint64) string { return fmt.Sprintf("%s/%012d", snapshotDir, snapshot) }

// WriteSnapshot stores the backup stream that write produces, and returns the snapshot's entry for the
// catalog. after is the last log object written before the cut. It blocks as the bucket does.
func (r *Repository) WriteSnapshot(ctx context.Context, after uint64, at Reading, index []space.SnapshotInfo, write func(io.Writer) error) (Snapshot, error) {
	w := &partWriter{ctx: ctx, r: r, Snapshot: Snapshot{Log: after + 1, At: at.Wall, Steady: at.Steady}}
	b, err := json.Marshal(index) //nolint:musttag // the names of its fields are public, and so fixed
	if err == nil {
		err = r.put(ctx, partName(w.Log, 0), b)
	}
	if err == nil {
		err = write(w)
	}
	if err == nil && len(w.buf) > 0 {
		err = w.flush()
	}
	return w.Snapshot, err
}

// partWriter cuts a stream into the parts of a snapshot.
type partWriter struct {
	Snapshot
	ctx context.Context
	r   *Repository
	buf []byte
}

func (w *partWriter) Write(b []byte) (int, error) {
	if w.buf = append(w.buf, b...); len(w.buf) < objectBytes {
		return len(b), nil
	}
	return len(b), w.flush()
}

func (w *partWriter) flush() error {
	w.Parts, w.Bytes = w.Parts+1, w.Bytes+int64(len(w.buf))
	err := w.r.put(w.ctx, partName(w.Log, w.Parts), w.buf)
	w.buf = w.buf[:0]
	return err
}

func (r *Repository) readIndex(ctx context.Context, s Snapshot) (index []space.SnapshotInfo, err error) {
	b, err := r.get(ctx, partName(s.Log, 0))
	if err == nil && json.Unmarshal(b, &index) != nil { //nolint:musttag // as in WriteSnapshot
		err = r.damaged(partName(s.Log, 0), "does not read")
	}
	return index, err
}

// readSnapshot passes the backup stream of a snapshot to read.
func (r *Repository) readSnapshot(ctx context.Context, s Snapshot, read func(io.Reader) error) error {
	next, stop := iter.Pull2(r.getAll(ctx, s.Parts, func(i uint64) string { return partName(s.Log, i+1) }))
	defer stop()
	in := &partReader{next: next}
	err := read(in)
	switch {
	case in.err != nil:
		return in.err
	case err != nil:
		return fmt.Errorf("%w (at %s/%s)", err, r.Place, partName(s.Log, in.parts))
	}
	return nil
}

// partReader joins the parts of a snapshot.
type partReader struct {
	next  func() ([]byte, error, bool)
	rest  []byte
	parts uint64 // begun so far
	err   error
}

func (p *partReader) Read(b []byte) (int, error) {
	for len(p.rest) == 0 && p.err == nil {
		var more bool
		if p.rest, p.err, more = p.next(); !more {
			return 0, io.EOF
		}
		p.parts++
	}
	n := copy(b, p.rest)
	p.rest = p.rest[n:]
	return n, p.err
}
