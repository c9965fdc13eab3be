package rdb

import (
	"encoding/binary"
	"fmt"
	"hash"
	"io"
	"math"

	"github.com/hdt3213/rdb/crc64jones"

	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

// RedisOnlyBytes is the size of which [Writer.RedisOnly] warns.
const RedisOnlyBytes = 1<<14 - 1 - 5

// writtenTypes are the types that need no packed nodes where there is a choice. A server packs them as it loads them.
var writtenTypes = [...]valueType{
	String: typeString, structure.List: typeList, structure.Set: typeSet, structure.SortedSet: typeSortedSet,
	structure.Map: typeHash, structure.Stream: typeStream2,
}

// Writer writes a dump file. It is not safe for concurrent use, and not usable after an error.
type Writer struct {
	out io.Writer
	sum hash.Hash64
	e   encoder
}

// NewWriter returns a writer that starts in database 0.
func NewWriter(out io.Writer) *Writer {
	return &Writer{out: out, sum: crc64jones.New(), e: encoder{b: appendHeader(nil)}}
}

// Library ends the current key, and adds the source of a library of functions.
func (w *Writer) Library(source []byte) error {
	if err := w.e.end(); err != nil {
		return err
	}
	w.e.b = appendText(append(w.e.b, codeLibrary), source)
	return w.flush(windowBytes)
}

// Select ends the current key, and makes the following ones those of a database.
func (w *Writer) Select(database int) error {
	err := w.e.end()
	w.e.b = appendLength(append(w.e.b, codeDatabase), uint64(database))
	return err
}

// Begin ends the current key and begins another. expiresAt is in milliseconds since 1970, or 0 for never. root is as
// for [NewPayloadWriter]. It fails with structure.ErrDamaged if the current key did not get the elements of its root.
func (w *Writer) Begin(key []byte, expiresAt int64, kind structure.Kind, root structure.Root) error {
	if err := w.e.end(); err != nil {
		return err
	}
	if expiresAt != 0 {
		w.e.b = binary.LittleEndian.AppendUint64(append(w.e.b, codeExpiryMillis), uint64(expiresAt))
	}
	w.e.b = appendText(append(w.e.b, byte(writtenTypes[kind])), key)
	w.e.begin(kind, root)
	return w.flush(windowBytes)
}

// Add is [PayloadWriter.Add] for the current key.
func (w *Writer) Add(elements ...structure.Element) error {
	for _, x := range elements {
		w.e.add(x)
	}
	return w.flush(windowBytes)
}

// RedisOnly reports whether the current key is a stream with a name or value of [RedisOnlyBytes]. Redis 7 and Valkey 9
// encode that size differently, and neither form suits both. The file has that of Redis.
func (w *Writer) RedisOnly() bool { return w.e.kind == structure.Stream && w.e.stream.node.redisOnly }

// Close ends the current key and the file. It does not close the underlying writer.
func (w *Writer) Close() error {
	if err := w.e.end(); err != nil {
		return err
	}
	w.e.b = append(w.e.b, codeEnd)
	if err := w.flush(0); err != nil {
		return err
	}
	w.e.b = binary.LittleEndian.AppendUint64(w.e.b, w.sum.Sum64())
	return w.flush(0)
}

func (w *Writer) flush(atLeast int) error {
	if len(w.e.b) < atLeast {
		return nil
	}
	_, err := io.MultiWriter(w.sum, w.out).Write(w.e.b)
	w.e.b = w.e.b[:0]
	return err
}

// encoder appends one value after another to b, which its owner may empty at any time.
type encoder struct {
	b       []byte
	kind    structure.Kind
	missing int // elements, or entries of a stream
	stream  streamEncoder
	text    []byte // scratch
}

func (e *encoder) begin(kind structure.Kind, root structure.Root) {
	switch e.kind, e.missing = kind, root.Len; kind {
	case String:
		e.missing = 1
	case structure.Stream:
		e.b = e.stream.begin(e.b, root.StreamState)
	default:
		e.b = appendLength(e.b, uint64(root.Len))
	}
}

func (e *encoder) add(x structure.Element) {
	switch e.kind {
	case String, structure.List:
		e.b = appendText(e.b, x.Value)
	case structure.Set:
		e.b = appendText(e.b, x.ID)
	case structure.SortedSet:
		e.b = binary.LittleEndian.AppendUint64(appendText(e.b, x.ID), math.Float64bits(structure.ScoreOf(x.Value)))
	case structure.Map:
		e.text = AppendFieldText(e.text[:0], x.Value)
		e.b = appendText(appendText(e.b, x.ID), e.text)
	case structure.Stream:
		id, isEntry := structure.EntryID(x.ID)
		if !isEntry {
			e.stream.addToGroup(x)
			return
		}
		e.b = e.stream.addEntry(e.b, id, x.Value)
	}
	e.missing--
}

func (e *encoder) end() error {
	whole := e.missing == 0
	if e.kind == structure.Stream && whole {
		e.b, whole = e.stream.end(e.b)
	}
	if e.kind = String; !whole {
		return structure.ErrDamaged
	}
	return nil
}

func appendHeader(dst []byte) []byte { return fmt.Appendf(dst, "REDIS%04d", writtenVersion) }

func appendLength(dst []byte, n uint64) []byte {
	switch {
	case n < 1<<6:
		return append(dst, byte(n))
	case n < 1<<14:
		return append(dst, lengthTwoBytes|byte(n>>8), byte(n))
	case n <= math.MaxUint32:
		return binary.BigEndian.AppendUint32(append(dst, lengthLong), uint32(n))
	}
	return binary.BigEndian.AppendUint64(append(dst, lengthLongest), n)
}

func appendText(dst, text []byte) []byte {
	return append(appendLength(dst, uint64(len(text))), text...)
}
