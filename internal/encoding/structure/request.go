package structure

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
)

// Request is an operation on one structure: a pointer to one of the types in [requestTypes]. The comment of
// each says what its [Result] holds, and why it may be refused beyond WrongKind.
type Request interface {
	// code is the request's index in requestTypes.
	code() uint8
	kind() Kind
	fields(c *codec)
	run(e *Editor, r *Result) Refusal
}

// The codes of requests. They are part of the log format. Reads come before firstWrite.
const (
	codeGet uint8 = iota + 1
	codeRead
	codeCount
	codeSample
	codeScan
	codeFind
	codeDump
	codeGroups
	codeConsumers
	codePending

	firstWrite = 32
)

// The codes of requests that write.
const (
	codePut uint8 = iota + firstWrite
	codeRemove
	codePop
	codeRemoveRange
	codePopRandom
	codeLoad
	codePush
	codeSetAt
	codeInsert
	codeRemoveValue
	codeTrimList
	codeAppend
	codeTrimStream
	codeDeleteEntries
	codeSetLast
	codeSetGroup
	codeDropGroup
	codeSetConsumer
	codeReadGroup
	codeAck
	codeClaim
	codeSequence
	codeDrainConsumer
)

// requestTypes makes an empty request for each code.
var requestTypes = [...]func() Request{
	codeGet: empty[Get], codeRead: empty[Read], codeCount: empty[Count], codeSample: empty[Sample], codeScan: empty[Scan],
	codeFind: empty[Find], codeDump: empty[Dump], codeGroups: empty[Groups], codeConsumers: empty[Consumers], codePending: empty[Pending],

	codePut: empty[Put], codeRemove: empty[Remove], codePop: empty[Pop], codeRemoveRange: empty[RemoveRange],
	codePopRandom: empty[PopRandom], codeLoad: empty[Load], codePush: empty[Push], codeSetAt: empty[SetAt], codeInsert: empty[Insert],
	codeRemoveValue: empty[RemoveValue], codeTrimList: empty[TrimList], codeAppend: empty[Append], codeTrimStream: empty[TrimStream],
	codeDeleteEntries: empty[DeleteEntries], codeSetLast: empty[SetLast], codeSetGroup: empty[SetGroup], codeDropGroup: empty[DropGroup],
	codeSetConsumer: empty[SetConsumer], codeReadGroup: empty[ReadGroup], codeAck: empty[Ack], codeClaim: empty[Claim],
	codeSequence: empty[Sequence], codeDrainConsumer: empty[DrainConsumer],
}

func empty[T any, P interface {
	*T
	Request
}]() Request {
	return P(new(T))
}

// Writes reports whether a request may modify its structure.
func Writes(r Request) bool { return r.code() >= firstWrite }

// KindOf returns the kind of structure that a request is for.
func KindOf(r Request) Kind { return r.kind() }

// IsRead reports whether an encoded request changes nothing.
func IsRead(encoded []byte) bool { return len(encoded) > 0 && encoded[0] < firstWrite }

// ReadsMap reports whether an encoded request is a read of a map. Those that can be start with their kind.
func ReadsMap(encoded []byte) bool {
	return len(encoded) > 1 && Kind(encoded[1]) == Map &&
		slices.Contains([]uint8{codeGet, codeRead, codeCount, codeSample, codeScan, codeDump}, encoded[0])
}

// Consumes reports whether an encoded request is that of a consumer, for which the right to take is enough.
func Consumes(encoded []byte) bool {
	return len(encoded) > 0 && slices.Contains([]uint8{codePop, codePopRandom, codeReadGroup, codeAck, codeClaim}, encoded[0])
}

// NeedsLevel16 reports whether a valid request uses ByRisingMember or [DrainConsumer], which members below that
// level of the grid do not know.
func NeedsLevel16(r Request) bool {
	switch r := r.(type) {
	case *Read:
		return r.Span.By == ByRisingMember
	case *Count:
		return r.Span.By == ByRisingMember
	case *RemoveRange:
		return r.Span.By == ByRisingMember
	case *DrainConsumer:
		return true
	case *Sequence:
		return slices.ContainsFunc(r.decoded, NeedsLevel16)
	}
	return false
}

// Errors of Validate and Decode.
var (
	ErrMalformed = errors.New("a malformed request for a structure")
	ErrTooLarge  = fmt.Errorf("a request changes at most %d elements of at most %d bytes each", MaxEdits, MaxElementBytes)
)

// Validate checks the arguments of a request. It fails with ErrMalformed or ErrTooLarge.
func Validate(r Request) error {
	if !r.kind().Valid() {
		return ErrMalformed
	}
	if v, ok := r.(interface{ validate() error }); ok {
		return v.validate()
	}
	return nil
}

// require is the error of a validate method.
func require(wellFormed, fits bool) error {
	switch {
	case !fits:
		return ErrTooLarge
	case !wellFormed:
		return ErrMalformed
	}
	return nil
}

func fitting(values ...[]byte) bool {
	return len(values) <= MaxEdits && !slices.ContainsFunc(values, func(v []byte) bool { return len(v) > MaxElementBytes })
}

func validateElements(kind Kind, elements []Element) error {
	for _, x := range elements {
		if err := require(kind.accepts(x), fitting(x.ID, x.Value)); err != nil {
			return err
		}
	}
	return require(true, len(elements) <= MaxEdits)
}

// Encode appends the binary form of a request, which Decode reads.
func Encode(dst []byte, r Request) []byte { return new(Coder).Encode(dst, r) }

// Decode reads and validates a request, which aliases b.
func Decode(b []byte) (Request, error) { return new(Coder).Decode(b) }

// Coder is [Encode] and [Decode] for a caller that handles one request after another, and reuses their memory. The
// zero value is ready. It is not safe for concurrent use.
type Coder struct {
	encoder, decoder codec
	last             Request
	room             sliceRoom
}

// Encode is [Encode].
func (k *Coder) Encode(dst []byte, r Request) []byte {
	k.encoder = codec{b: append(dst, r.code())}
	r.fields(&k.encoder)
	dst, k.encoder.b = k.encoder.b, nil
	return dst
}

// Decode is [Decode]. The request is valid until the next Decode or Reset.
func (k *Coder) Decode(b []byte) (Request, error) {
	if len(b) == 0 || int(b[0]) >= len(requestTypes) || requestTypes[b[0]] == nil {
		return nil, ErrMalformed
	}
	if k.Reset(); k.last == nil || k.last.code() != b[0] {
		k.last = requestTypes[b[0]]()
	}
	k.decoder = codec{b: b[1:], reading: true, room: &k.room}
	if k.last.fields(&k.decoder); !k.decoder.done() {
		return nil, ErrMalformed
	}
	return k.last, Validate(k.last)
}

// Reset drops all references to the bytes that were decoded last.
func (k *Coder) Reset() {
	if k.decoder.reading {
		reflect.ValueOf(k.last).Elem().SetZero()
		k.decoder, k.room = codec{}, sliceRoom{}
	}
}

// Refusal says why a request had no effect. The numbers are those of space.Code, as which callers see it.
type Refusal uint8

// The refusals.
const (
	Accepted   Refusal = 0
	NotFound   Refusal = 1
	Exists     Refusal = 2
	WrongKind  Refusal = 4 // the key has an entry of another kind
	Invalid    Refusal = 5
	TooLarge   Refusal = 6
	OutOfRange Refusal = 14
	Unmet      Refusal = 15
)

// Result is the outcome of a request.
type Result struct {
	Existed bool // there was a structure before the request
	Changed bool // the request has modified it
	// More means that Elements was cut at PageBytes, or that a request has stopped at MaxEdits. Package grid
	// fetches the remaining pages of a read by itself.
	More bool
	Len  int // of the structure after the request

	Count    int
	Numbers  []int64
	Elements []Element

	Work Work // not encoded

	skip, bytes int
}

// elementOverhead is what an element counts beyond its bytes, so that a page of empty ones is bounded too.
const elementOverhead = 8

// add appends an element, and reports whether the page has taken it.
func (r *Result) add(x Element) bool {
	switch {
	case r.skip > 0:
		r.skip--
	case r.bytes >= PageBytes:
		r.More = true
	default:
		r.Elements, r.bytes = append(r.Elements, x), r.bytes+len(x.ID)+len(x.Value)+elementOverhead
	}
	return !r.More
}

// addRange appends the elements of a range of ranks, and returns how many the page has taken.
func (r *Result) addRange(s *Structure, lo, hi int, reverse bool) int {
	if reverse {
		hi -= r.skip
	} else {
		lo += r.skip
	}
	had := len(r.Elements)
	r.skip, r.Elements = 0, slices.Grow(r.Elements, min(max(hi-lo, 0), MaxEdits))
	for x := range s.walk(s.ordered(), lo, hi, reverse) {
		if !r.add(x) {
			break
		}
	}
	return len(r.Elements) - had
}

// Append appends the binary form of r, which DecodeResult reads.
func (r *Result) Append(dst []byte) []byte {
	c := codec{b: slices.Grow(dst, r.bytes+elementOverhead)}
	r.fields(&c)
	return c.b
}

// DecodeResult reads a result, which aliases b.
func DecodeResult(b []byte) (r Result, err error) {
	c := codec{b: b, reading: true}
	if r.fields(&c); !c.done() {
		return Result{}, errors.New("structure: a damaged result")
	}
	return r, nil
}

func (r *Result) fields(c *codec) {
	c.flags(&r.Existed, &r.Changed, &r.More)
	c.int(&r.Len)
	c.int(&r.Count)
	for i := range sized(c, &r.Numbers, nil) {
		c.int64(&r.Numbers[i])
	}
	c.elements(&r.Elements)
}
