package repo

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/backup"
	"github.com/spacegrid/spacegrid/internal/encoding/order"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

const (
	logDir      = "log"
	snapshotDir = "snapshots"
	// logsPerDir spreads the log over directories, so that two short listings find its head.
	logsPerDir = 1000
)

// Head is the header of a log object.
type Head struct {
	Number  uint64  `json:"number"` // from 1; 0 in an empty repository
	Cluster string  `json:"cluster"`
	Term    uint64  `json:"term"` // of the writer
	Spans   Catalog `json:"spans"`
	// Histories and Seqs are where each partition stands after this object. They are empty without an open span.
	Histories [][]byte    `json:"histories,omitempty"`
	Seqs      []space.Seq `json:"seqs,omitempty"`
	Mark      *Mark       `json:"mark,omitempty"`
	Loss      *Loss       `json:"loss,omitempty"`
	Primary   Primary     `json:"primary,omitzero"`
	// Claims are those of each partition, as space.Partition.EncodeClaims returns them. Only the object of a planned promotion
	// has them.
	Claims [][]byte `json:"claims,omitempty"`
}

// Mark is a cut of all partitions at one moment. The log, up to and including the mark's object, has all
// parts of every transaction that has a part in the cut. All of them are inside the next mark.
type Mark struct {
	At   time.Time   `json:"at"`
	Seqs []space.Seq `json:"seqs"` // the last change of each partition
	// Zeros has for each partition the wall-clock time at which its clock read zero, in Unix nanoseconds, or 0 if that is
	// unknown. A leader corrects it without a change. Earlier releases leave it out.
	Zeros []int64 `json:"zeros,omitempty"`
	// Account is the grid's metadata. It is left out if it is that of the mark before.
	Account []byte `json:"account,omitempty"`
}

// Section is some consecutive, whole commands of one partition.
type Section struct {
	Partition space.PartitionID
	Through   space.Seq
	zero      int64  // the wall-clock time at which the partition's clock read zero, in Unix nanoseconds
	changes   []byte // encoded
}

// NewSection copies changes, of which there is at least one. wall is the time of the last one, in Unix
// nanoseconds, or 0 if that is unknown.
func NewSection(p space.PartitionID, changes []space.Change, wall int64) Section {
	last := &changes[len(changes)-1]
	s := Section{Partition: p, Through: last.Seq}
	if wall != 0 {
		s.zero = wall - int64(last.At)
	}
	size := 0
	for i := range changes {
		const overhead = 40 // most changes have less beside key and value
		size += overhead + len(changes[i].Key) + len(changes[i].Value)
	}
	s.changes = make([]byte, 0, size)
	for _, c := range changes {
		// A restore does not need the value before. An ordered sink that catches up tells the changed fields by it.
		if _, ordered := order.MarkOf(c.Extra); !ordered {
			c.Before = nil
		}
		s.changes = c.Append(s.changes)
	}
	return s
}

// Bytes returns the size of the encoded changes.
func (s *Section) Bytes() int { return len(s.changes) }

func (s *Section) append(dst []byte) []byte {
	for _, n := range []uint64{uint64(s.Partition), uint64(s.Through), uint64(s.zero)} {
		dst = binary.AppendUvarint(dst, n)
	}
	return wire.AppendBytes(dst, s.changes)
}

func logName(n uint64) string { return fmt.Sprintf("%s/%03d", logDirName(n/logsPerDir), n%logsPerDir) }

func logDirName(dir uint64) string { return fmt.Sprintf("%s/%09d", logDir, dir) }

// logObject is a log object that has been read.
type logObject struct {
	Head
	sections []Section
}

// logs yields the log objects from first to last. It ends after an error.
func (r *Repository) logs(ctx context.Context, first, last uint64) iter.Seq2[*logObject, error] {
	return func(yield func(*logObject, error) bool) {
		number := first
		for content, err := range r.getAll(ctx, last+1-first, func(i uint64) string { return logName(first + i) }) {
			var o logObject
			if err == nil {
				o.Head, o.sections, err = r.decodeLog(number, content)
			}
			if number++; !yield(&o, err) || err != nil {
				return
			}
		}
	}
}

// decodeLog reads a log object. The sections alias its content.
func (r *Repository) decodeLog(number uint64, content []byte) (h Head, sections []Section, err error) {
	in := wire.NewParser(content)
	valid := json.Unmarshal(in.Bytes(MaxObjectBytes), &h) == nil && h.Number == number && h.valid()
	for valid && in.Err() == nil && in.Len() > 0 {
		p := in.Uvarint()
		valid = p < uint64(len(h.Seqs))
		sections = append(sections, Section{space.PartitionID(p), space.Seq(in.Uvarint()), int64(in.Uvarint()), in.Bytes(MaxObjectBytes)})
	}
	if !valid || in.Err() != nil {
		return Head{}, nil, r.damaged(logName(number), "does not read")
	}
	return h, sections, nil
}

func (h *Head) valid() bool {
	return len(h.Histories) == len(h.Seqs) && (h.Mark == nil || len(h.Mark.Seqs) == len(h.Seqs) && len(h.Mark.Zeros) <= len(h.Seqs)) &&
		!slices.ContainsFunc(h.Histories, func(b []byte) bool { return len(b) != len(space.History{}) }) &&
		(h.Spans.Open() != nil) == (len(h.Seqs) > 0) &&
		!slices.ContainsFunc(h.Spans.Restorable(), func(s Span) bool {
			return len(s.Snapshots) == 0 || s.Last > h.Number || slices.ContainsFunc(s.Snapshots, func(x Snapshot) bool { return x.Log > s.Last+1 })
		})
}

// Head returns the header of the newest log object, or the zero Head if there is none.
func (r *Repository) Head(ctx context.Context) (Head, error) {
	dirs, err := r.numbers(ctx, logDir)
	if err != nil {
		return Head{}, err
	}
	for _, dir := range slices.Backward(dirs) {
		objects, err := r.numbers(ctx, logDirName(dir))
		if err != nil {
			return Head{}, err
		}
		if len(objects) > 0 {
			h, err := r.head(ctx, dir*logsPerDir+objects[len(objects)-1])
			if errors.Is(err, backup.ErrDamaged) {
				err = fmt.Errorf("%w; it is the newest object, and if you delete it, the backup ends with the one before", err)
			}
			return h, err
		}
	}
	return Head{}, nil
}

func (r *Repository) head(ctx context.Context, number uint64) (h Head, err error) {
	content, err := r.get(ctx, logName(number))
	if err == nil {
		h, _, err = r.decodeLog(number, content)
	}
	return h, err
}

// numbers lists the names in a directory that are numbers, ascending.
func (r *Repository) numbers(ctx context.Context, dir string) ([]uint64, error) {
	names, err := r.bucket.List(ctx, dir)
	if err != nil {
		return nil, fmt.Errorf("backup: list %s: %w", r.Place, err)
	}
	var numbers []uint64
	for _, name := range names {
		if n, err := strconv.ParseUint(name, 10, 48); err == nil {
			numbers = append(numbers, n)
		}
	}
	slices.Sort(numbers)
	return numbers, nil
}
