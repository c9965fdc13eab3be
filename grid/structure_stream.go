package grid

import (
	"context"
	"iter"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/typed"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

// Stream is a handle to an append-only log of values with consumer groups, which Redis clients see as
// a stream. A struct or map becomes the fields of an entry, and any other value the single field
// "value". A stream exists until it is deleted, even without entries. See [List] for what all
// structures have in common.
type Stream[T any] struct{ structureRef }

// StreamID identifies an entry of a stream: the time at which it was appended, in milliseconds since
// 1970, and a sequence number. IDs only grow, also if clocks go back. The zero ID is before all entries.
type StreamID struct{ Ms, Seq uint64 }

// String returns the ID as Redis writes it.
func (id StreamID) String() string { return structure.StreamID(id).String() }

// StreamEntry is an entry of a [Stream]. If its value does not decode, the ID comes with the error.
type StreamEntry[T any] struct {
	ID    StreamID
	Value T
}

// StreamOf returns a handle to the stream under a key of a space. It sends no request.
func StreamOf[T any](g *Grid, spaceName, key string) Stream[T] {
	return Stream[T]{structureRef{g: g, space: spaceName, key: []byte(key), kind: structure.Stream}}
}

// In returns the stream as a transaction sees it. There Follow and Consume end instead of waiting.
func (s Stream[T]) In(tx *Tx) Stream[T] {
	s.tx = tx
	return s
}

// Append adds an entry, and returns its ID.
func (s Stream[T]) Append(ctx context.Context, v T) (StreamID, error) {
	value, err := typed.EncodeStreamEntry(v)
	if err != nil {
		return StreamID{}, err
	}
	r, err := s.do(ctx, &structure.Append{ID: structure.StreamID{Ms: uint64(s.nowMillis())}, Value: value})
	x, err := firstElement(r.Elements, err)
	return streamIDOf(x), err
}

func (s Stream[T]) nowMillis() int64 {
	if s.g == nil { // a handler needs no handle
		return time.Now().UnixMilli()
	}
	return s.g.Wall().UnixMilli()
}

func streamIDOf(x structure.Element) StreamID {
	id, _ := structure.EntryID(x.ID)
	return StreamID(id)
}

// LastID returns the ID of the newest entry, or the zero ID if there is none.
func (s Stream[T]) LastID(ctx context.Context) (StreamID, error) {
	r, err := s.do(ctx, &structure.Read{Kind: s.kind, Span: structure.Span{Reverse: true}})
	if len(r.Elements) == 0 {
		return StreamID{}, err
	}
	return streamIDOf(r.Elements[0]), nil
}

// Trim keeps only the newest entries, and returns how many it has removed. It also removes entries that
// a consumer group has not read or acknowledged yet.
func (s Stream[T]) Trim(ctx context.Context, keep int) (int, error) {
	r, err := s.do(ctx, &structure.TrimStream{By: structure.KeepLast, MaxLen: keep})
	return r.Count, err
}

// Range yields the entries after an ID, oldest first, and ends with the newest.
func (s Stream[T]) Range(ctx context.Context, after StreamID) iter.Seq2[StreamEntry[T], error] {
	return paged(func() pager { return s.pagesByID(ctx, boundAfter(after)) }, decodeStreamEntry[T])
}

// Follow is Range that blocks for new entries, also through failovers. It ends with the cause of ctx.
func (s Stream[T]) Follow(ctx context.Context, after StreamID) iter.Seq2[StreamEntry[T], error] {
	return paged(func() pager {
		next := s.pagesByID(ctx, boundAfter(after))
		return func() ([]structure.Element, bool, error) {
			page, err := s.await(ctx, func(bool) ([]structure.Element, error) {
				page, _, err := next()
				return page, err
			})
			return page, len(page) > 0, err
		}
	}, decodeStreamEntry[T])
}

func boundAfter(id StreamID) structure.Bound {
	return structure.Bound{Type: structure.Exclusive, Value: structure.StreamID(id).Element()}
}

func decodeStreamEntry[T any](x structure.Element) (StreamEntry[T], error) {
	v, err := typed.DecodeStreamEntry[T](x.Value)
	return StreamEntry[T]{streamIDOf(x), v}, err
}
