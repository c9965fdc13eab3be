package grid

import (
	"bytes"
	"cmp"
	"context"
	"iter"
	"math"
	"slices"

	"github.com/spacegrid/spacegrid/grid/internal/typed"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

var errNaNScore = &space.Error{Code: space.CodeInvalid, Detail: "a score that is not a number", Hint: "use math.Inf for an open end"}

// SortedSet is a handle to a set of values in the order of their scores, which Redis clients see as
// a sorted set. Members with equal scores are ordered by their stored bytes. A score of NaN is
// ErrInvalid. See [List] for what all structures have in common.
type SortedSet[T any] struct{ structureRef }

// Scored is a member of a [SortedSet] with its score.
type Scored[T any] struct {
	Value T
	Score float64
}

// SortedOf returns a handle to the sorted set under a key of a space. It sends no request.
func SortedOf[T any](g *Grid, spaceName, key string) SortedSet[T] {
	return SortedSet[T]{structureRef{g: g, space: spaceName, key: []byte(key), kind: structure.SortedSet}}
}

// In returns the sorted set as a transaction sees it.
func (s SortedSet[T]) In(tx *Tx) SortedSet[T] {
	s.tx = tx
	return s
}

// Reversed returns the same set in descending order: Pop, Rank, Range and All begin at the highest score.
func (s SortedSet[T]) Reversed() SortedSet[T] {
	s.reversed = !s.reversed
	return s
}

// Put sets the score of a member, and reports whether the member is new.
func (s SortedSet[T]) Put(ctx context.Context, member T, score float64) (bool, error) {
	r, err := s.put(ctx, member, score, false)
	return r.Count > 0, err
}

// Add adds delta to the score of a member, which starts at 0, and returns the sum. Adding opposite
// infinities is ErrRange.
func (s SortedSet[T]) Add(ctx context.Context, member T, delta float64) (float64, error) {
	r, err := s.put(ctx, member, delta, true)
	if err != nil {
		return 0, err
	}
	return structure.ScoreOf(r.Elements[0].Value), nil
}

func (s SortedSet[T]) put(ctx context.Context, member T, score float64, add bool) (structure.Result, error) {
	if math.IsNaN(score) {
		return structure.Result{}, errNaNScore
	}
	id, err := typed.EncodeElement(member)
	if err != nil {
		return structure.Result{}, err
	}
	return s.do(ctx, &structure.Put{Kind: s.kind, Elements: []structure.Element{{ID: id, Value: structure.Score(score)}}, Add: add})
}

// Score returns the score of a member, or ErrNotFound.
func (s SortedSet[T]) Score(ctx context.Context, member T) (float64, error) {
	id, err := typed.EncodeElement(member)
	if err != nil {
		return 0, err
	}
	score, _, err := s.get(ctx, id, false)
	if err != nil {
		return 0, err
	}
	return structure.ScoreOf(score), nil
}

// Rank returns the number of members before a member, or ErrNotFound.
func (s SortedSet[T]) Rank(ctx context.Context, member T) (int, error) {
	id, err := typed.EncodeElement(member)
	if err != nil {
		return 0, err
	}
	_, rank, err := s.get(ctx, id, true)
	return rank, err
}

// Remove removes members, and returns how many were there.
func (s SortedSet[T]) Remove(ctx context.Context, members ...T) (int, error) {
	ids, err := typed.EncodeElements(members)
	if err != nil {
		return 0, err
	}
	return s.remove(ctx, ids)
}

// RemoveRange removes the members with scores from low to high, both included, and returns their
// number. If there are more than 65,536, it removes none and returns ErrTooLarge.
func (s SortedSet[T]) RemoveRange(ctx context.Context, low, high float64) (int, error) {
	span, err := scoreSpan(low, high)
	if err != nil {
		return 0, err
	}
	r, err := s.do(ctx, &structure.RemoveRange{Kind: s.kind, Span: span})
	return r.Count, err
}

func scoreSpan(low, high float64) (structure.Span, error) {
	if math.IsNaN(low) || math.IsNaN(high) {
		return structure.Span{}, errNaNScore
	}
	return structure.Span{
		By:  structure.ByScore,
		Min: structure.Bound{Type: structure.Inclusive, Value: structure.Score(low)},
		Max: structure.Bound{Type: structure.Inclusive, Value: structure.Score(high)},
	}, nil
}

// Pop removes and returns the member with the lowest score. It blocks and fails as [List.Pop] does.
func (s SortedSet[T]) Pop(ctx context.Context) (Scored[T], error) { return s.popped(s.pop(ctx, true)) }

// TryPop is Pop without waiting: an empty set is ErrNotFound.
func (s SortedSet[T]) TryPop(ctx context.Context) (Scored[T], error) {
	return s.popped(s.pop(ctx, false))
}

func (s SortedSet[T]) popped(x structure.Element, err error) (Scored[T], error) {
	if err != nil {
		return Scored[T]{}, err
	}
	v, err := typed.DecodePopped[T](s.key, x.ID)
	return Scored[T]{v, structure.ScoreOf(x.Value)}, err
}

// All yields all members in order: see [SortedSet.Range].
func (s SortedSet[T]) All(ctx context.Context) iter.Seq2[Scored[T], error] {
	return s.Range(ctx, math.Inf(-1), math.Inf(1))
}

// Range yields in order the members with scores from low to high, both included. A member whose
// score changes meanwhile may be yielded twice, or not at all.
func (s SortedSet[T]) Range(ctx context.Context, low, high float64) iter.Seq2[Scored[T], error] {
	return paged(func() pager { return s.pagesByScore(ctx, low, high) }, func(x structure.Element) (Scored[T], error) {
		v, err := typed.DecodeElement[T](x.ID)
		return Scored[T]{v, structure.ScoreOf(x.Value)}, err
	})
}

// pagesByScore resumes after the last member that it has returned. A span can begin only at a score,
// so an offset skips the earlier members with that score, and each page overlaps the one before by
// a member. Writes shift that offset. If the page begins too early, its first members are dropped. If it
// begins too late, it is read again from further back.
func (s SortedSet[T]) pagesByScore(ctx context.Context, low, high float64) pager {
	span, invalid := scoreSpan(low, high)
	span.Reverse, span.Limit = s.reversed, structurePage
	from, direction := &span.Min, 1
	if s.reversed {
		from, direction = &span.Max, -1
	}
	var last *structure.Element
	isNew := func(x structure.Element) bool {
		return last == nil || direction*cmp.Or(bytes.Compare(x.Value, last.Value), bytes.Compare(x.ID, last.ID)) > 0
	}
	return func() ([]structure.Element, bool, error) {
		if invalid != nil {
			return nil, false, invalid
		}
		r, err := s.do(ctx, &structure.Read{Kind: s.kind, Span: span})
		page := r.Elements
		switch {
		case err != nil:
			return nil, false, err
		case span.Offset > 0 && (len(page) == 0 || isNew(page[0])):
			span.Offset = max(span.Offset-structurePage+1, 0)
			return nil, true, nil
		case len(page) == 0:
			return nil, false, nil
		}
		end := page[len(page)-1]
		if !bytes.Equal(end.Value, from.Value) {
			from.Value, span.Offset = end.Value, 0
		}
		span.Offset += len(page) - 1 - slices.IndexFunc(page, func(x structure.Element) bool { return bytes.Equal(x.Value, end.Value) })
		first := slices.IndexFunc(page, isNew)
		if first < 0 {
			return nil, len(page) == structurePage, nil
		}
		last = &end
		return page[first:], len(page) == structurePage, nil
	}
}
