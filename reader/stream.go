package reader

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/disk/store"
)

// streamFormat is the version of the stream; another one is refused.
const streamFormat = 1

// Frames of a stream, in this order; space and entries alternate.
const (
	frameHeader  = 1 // format u8, partition, seq, epoch, clock as varints, history
	frameSpace   = 2 // a definition
	frameEntries = 3 // entries of the space before it, one after the other
	frameEnd     = 4 // number of entries as varint
	// frameTxns holds unfinished transactions, if there are any: right behind the header,
	// and cut where a frame is full.
	frameTxns = 5
	// frameElements holds elements of structures, after all spaces and entries.
	frameElements = 6
)

const (
	framePrefix = 9        // kind u8, length u32, CRC-32C over both and the content u32; little-endian
	frameCut    = 64 << 10 // entries are cut into frames of about this size
	// frameMax bounds one frame: an entry or an element beyond the usual cut, and nothing more.
	frameMax = 2*frameCut + 2*space.MaxValueBytes + space.MaxKeyBytes
	// maxTxns bounds the unfinished transactions of one partition: what a partition may
	// keep of them stays below it.
	maxTxns = 128 << 20
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

var (
	// ErrDamaged is returned by Import for a stream that is not what Export wrote.
	ErrDamaged = errors.New("reader: damaged stream (send it again)")
	// ErrNewer is returned by Import for a stream that verifies and has what this program does
	// not know: a later release wrote it, and nothing is damaged.
	ErrNewer = errors.New("reader: a newer version wrote this stream (read it with the program that wrote it, or a later one)")
)

// Export writes a stored partition to w, to be read by Import, and returns the
// position that was written. It blocks as w does; the store goes on meanwhile.
func (r *Reader) Export(ctx context.Context, p space.PartitionID, w io.Writer) (at space.Position, err error) {
	err = r.viewPartition(p, func(n *store.Snapshot, m store.Mark) error {
		at = m.Position()
		return export(ctx, n, m, p, w)
	})
	return at, err
}

func export(ctx context.Context, n *store.Snapshot, m store.Mark, p space.PartitionID, w io.Writer) error {
	out := frameWriter{w: bufio.NewWriterSize(w, frameCut)}
	left, err := n.Unfinished(p, &m)
	if err != nil {
		return err
	}
	header := []byte{streamFormat}
	for _, v := range []uint64{uint64(p), uint64(m.Seq), uint64(m.Epoch), uint64(max(m.Clock, left.Clock))} {
		header = binary.AppendUvarint(header, v)
	}
	out.write(frameHeader, append(header, m.History[:]...))
	for chunk := range slices.Chunk(left.Transactions, frameCut) {
		out.write(frameTxns, chunk)
	}
	spaces, err := n.Spaces(p, m.Generation)
	if err != nil {
		return err
	}
	// Spaces and rows are in the same order, so that one walk over both does.
	open := func(upTo space.ID) {
		for len(spaces) > 0 && spaces[0].Definition.ID <= upTo {
			out.flush()
			out.write(frameSpace, space.AppendDefinition(nil, &spaces[0].Definition))
			spaces = spaces[1:]
		}
	}
	err = n.Scan(ctx, p, m.Generation, func(id space.ID, key []byte, row *store.Row) error {
		open(id)
		e := row.Entry(key)
		out.entry(&e)
		return out.err
	})
	if err != nil {
		return err
	}
	open(^space.ID(0))
	out.flush()
	if err := n.ScanElements(ctx, p, m.Generation, out.element); err != nil {
		return err
	}
	out.flush()
	out.write(frameEnd, binary.AppendUvarint(nil, out.entries))
	if out.err != nil {
		return out.err
	}
	return out.w.Flush()
}

// frameWriter writes frames; the first error stays.
type frameWriter struct {
	w       *bufio.Writer
	open    []byte // entries or elements that are not in a frame yet
	kind    byte   // of that frame
	entries uint64
	err     error
}

func (f *frameWriter) entry(e *space.Entry) {
	f.open, f.kind = space.AppendEntry(f.open, e), frameEntries
	f.entries++
	if len(f.open) >= frameCut {
		f.flush()
	}
}

func (f *frameWriter) flush() {
	if len(f.open) > 0 {
		f.write(f.kind, f.open)
		f.open = f.open[:0]
	}
}

func (f *frameWriter) write(kind byte, content []byte) {
	if f.err != nil {
		return
	}
	var head [framePrefix]byte
	head[0] = kind
	binary.LittleEndian.PutUint32(head[1:], uint32(len(content)))
	binary.LittleEndian.PutUint32(head[5:], frameSum(head[:5], content))
	if _, f.err = f.w.Write(head[:]); f.err == nil {
		_, f.err = f.w.Write(content)
	}
}

func frameSum(head, content []byte) uint32 {
	return crc32.Update(crc32.Checksum(head, castagnoli), castagnoli, content)
}

// Import reads a stream that Export wrote and makes a partition of it, which
// begins a new history as Load's does, above the stream's epoch too. It reads exactly the
// stream, blocks as r does, and allocates what arrives, never what is announced. It fails,
// nothing made, with ErrDamaged if a byte is wrong or missing, and with ErrNewer if a later
// release wrote the stream.
func Import(r io.Reader, b space.Beginning) (*space.Partition, error) {
	var loader *space.Loader
	im := importer{
		begin: func(from space.Loaded) (err error) {
			loader, err = begin(b, from)
			return err
		},
		resume: func(txns []byte) error { return damagedBy(loader.Resume(txns)) },
		define: func(def *space.Definition) error { return damagedBy(loader.Define(*def)) },
		add:    func(id space.ID, e *space.Entry) error { return damagedBy(loader.Add(id, *e)) },
		addElement: func(c *space.Change) error {
			return damagedBy(loader.AddElement(c.Space, c.Order, c.Kind, c.Element, c.Value))
		},
	}
	if err := im.read(r); err != nil {
		return nil, err
	}
	p, err := loader.Partition()
	return p, damagedBy(err)
}

// ReadEntries reads a stream that Export wrote and calls fn for every entry, after begin
// with the position that they were read at. It stops at the first error of either, which
// it returns. The entry may be used during the call only.
func ReadEntries(r io.Reader, begin func(space.Position) error, fn func(space.ID, *space.Entry) error) error {
	im := importer{
		begin:      func(from space.Loaded) error { return begin(from.Origin) },
		resume:     func([]byte) error { return nil },
		define:     func(*space.Definition) error { return nil },
		add:        fn,
		addElement: func(*space.Change) error { return nil },
	}
	return im.read(r)
}

func damagedBy(err error) error {
	if err != nil {
		return fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	return nil
}

// newer is the error about a frame that verifies and does not read.
func newer(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrNewer, fmt.Sprintf(format, args...))
}

func readFrame(r io.Reader) (kind byte, content []byte, err error) {
	var head [framePrefix]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return 0, nil, fmt.Errorf("%w: it ends early: %w", ErrDamaged, err)
	}
	size := binary.LittleEndian.Uint32(head[1:])
	if size > frameMax {
		return 0, nil, fmt.Errorf("%w: a frame of %d bytes", ErrDamaged, size)
	}
	var b bytes.Buffer
	if _, err := io.CopyN(&b, r, int64(size)); err != nil {
		return 0, nil, fmt.Errorf("%w: it ends early: %w", ErrDamaged, err)
	}
	if binary.LittleEndian.Uint32(head[5:]) != frameSum(head[:5], b.Bytes()) {
		return 0, nil, fmt.Errorf("%w: checksum", ErrDamaged)
	}
	return head[0], b.Bytes(), nil
}

// importer takes a stream apart.
type importer struct {
	begin      func(space.Loaded) error
	resume     func(txns []byte) error // before any define
	define     func(*space.Definition) error
	add        func(space.ID, *space.Entry) error
	addElement func(*space.Change) error

	id      space.ID // of the space whose entries come; 0 before the first
	begun   bool
	last    byte
	txns    []byte // so far
	entries uint64
}

func (im *importer) read(r io.Reader) error {
	for im.last != frameEnd {
		kind, content, err := readFrame(r)
		if err != nil {
			return err
		}
		if kind == frameTxns && im.last == frameHeader && len(im.txns) <= maxTxns {
			im.txns = append(im.txns, content...)
			continue
		}
		if kind < im.last || im.begun == (kind == frameHeader) {
			return fmt.Errorf("%w: frames out of order", ErrDamaged)
		}
		if im.last == frameHeader {
			if err := im.resume(im.txns); err != nil {
				return err
			}
		}
		if kind != frameEntries && kind != frameElements {
			im.last = kind
		}
		if err := im.frame(kind, content); err != nil {
			return err
		}
	}
	return nil
}

func (im *importer) frame(kind byte, content []byte) error {
	switch kind {
	case frameHeader:
		im.begun = true
		return im.header(content)
	case frameSpace:
		def, err := space.DecodeDefinition(content)
		if err != nil {
			return newer("%v", err)
		}
		im.id = def.ID
		return im.define(&def)
	case frameEntries:
		for len(content) > 0 {
			e, rest, err := space.DecodeEntry(content)
			if err != nil {
				return newer("%v", err)
			}
			if err := im.add(im.id, &e); err != nil {
				return err
			}
			content = rest
			im.entries++
		}
	case frameElements:
		return im.elements(content)
	case frameEnd:
		if n, used := binary.Uvarint(content); used != len(content) || n != im.entries {
			return fmt.Errorf("%w: not complete", ErrDamaged)
		}
	default:
		return newer("frame %d is unknown", kind)
	}
	return nil
}

func (im *importer) header(b []byte) error {
	if len(b) < 1 || b[0] < streamFormat {
		return fmt.Errorf("%w: header", ErrDamaged)
	}
	if b[0] > streamFormat {
		return newer("format %d, this program knows %d", b[0], streamFormat)
	}
	b = b[1:]
	var v [4]uint64
	for i := range v {
		x, n := binary.Uvarint(b)
		if n <= 0 {
			return fmt.Errorf("%w: header", ErrDamaged)
		}
		v[i], b = x, b[n:]
	}
	from := space.Loaded{ID: space.PartitionID(v[0]), Epoch: space.Epoch(v[2]), Clock: space.Time(v[3]), Origin: space.Position{Seq: space.Seq(v[1])}}
	if copy(from.Origin.History[:], b); len(b) != len(from.Origin.History) || v[0] >= space.MaxPartitions || v[2] == math.MaxUint64 || from.Clock < 0 {
		return fmt.Errorf("%w: header", ErrDamaged)
	}
	return im.begin(from)
}
