package grid

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/entry/structop"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

// structurePage is the number of elements that an iterator fetches at a time.
const structurePage = 256

// structureRef is what the typed structures have in common: where they are, and how a request gets
// there. It is a value, so In and Reversed return modified copies.
type structureRef struct {
	g     *Grid
	tx    *Tx // if set, requests run in it
	space string
	key   []byte
	kind  structure.Kind
	// reversed lets a list or sorted set work from its other end.
	reversed bool
}

// Len returns the number of elements. A structure that does not exist has none.
func (s structureRef) Len(ctx context.Context) (int, error) {
	r, err := s.do(ctx, &structure.Count{Kind: s.kind, Span: structure.Everything()})
	return r.Len, err
}

// Renew makes the whole structure expire after lease, or never if that is [Forever]. It returns
// ErrNotFound if the structure does not exist.
func (s structureRef) Renew(ctx context.Context, lease time.Duration) error {
	_, err := s.run(ctx, space.Op{Code: space.OpRenew, Key: s.key, Lease: lease})
	return err
}

// Delete removes the entry under the structure's key, with all elements. It is not an error if
// there is none.
func (s structureRef) Delete(ctx context.Context) (err error) {
	if s.tx != nil {
		_, err = s.tx.Delete(s.space, s.key)
	} else if _, err = s.run(ctx, space.Op{Code: space.OpTake, Key: s.key}); errors.Is(err, ErrNotFound) {
		return nil
	}
	return err
}

func (s structureRef) run(ctx context.Context, op space.Op) (_ space.Result, err error) {
	if s.tx != nil {
		return s.tx.Do(s.space, op)
	}
	if op.Space, err = s.spaceID(ctx); err != nil {
		return space.Result{}, err
	}
	return s.g.do(ctx, op)
}

func (s structureRef) spaceID(ctx context.Context) (space.ID, error) {
	if s.g == nil {
		return 0, errNoGrid
	}
	if def, ok := s.g.router.State().Space(s.space); ok {
		return def.ID, nil
	}
	def, err := s.g.Describe(ctx, s.space)
	return def.ID, err
}

// do runs a request. The elements of its result may alias the grid's memory.
func (s structureRef) do(ctx context.Context, req structure.Request) (structure.Result, error) {
	r, err := s.run(ctx, structop.Op(s.key, req))
	if errors.Is(err, ErrWrongKind) {
		err = &space.Error{
			Code: space.CodeWrongKind, Detail: fmt.Sprintf("the entry %.64q of space %q is not a %v", s.key, s.space, s.kind),
			Hint: "nothing was changed; use another key, or delete the entry",
		}
	}
	if err != nil {
		return structure.Result{}, err
	}
	return structop.Result(req, &r)
}

// consume runs a request that removes or delivers elements. The end of ctx does not interrupt it,
// because the elements would be lost with the reply. The router's own timeout still applies.
func (s structureRef) consume(ctx context.Context, req structure.Request) ([]structure.Element, error) {
	if s.tx == nil && ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	r, err := s.do(context.WithoutCancel(ctx), req)
	return r.Elements, err
}

// await calls try until it returns elements, and blocks in between until the structure may have new
// ones. woken is false in the first call. It waits out outages, but returns ErrIndeterminate. In a
// transaction it tries once, and may return no elements.
func (s structureRef) await(ctx context.Context, try func(woken bool) ([]structure.Element, error)) (found []structure.Element, err error) {
	if s.tx != nil {
		return try(false)
	}
	id, err := s.spaceID(ctx)
	if err != nil {
		return nil, err
	}
	woken := false
	err = s.g.structureWaiters().Wait(ctx, id, [][]byte{s.key}, func() (done bool, err error) {
		for {
			found, err = try(woken)
			if woken = true; !errors.Is(err, ErrUnavailable) || errors.Is(err, ErrClosed) {
				return len(found) > 0, err
			}
			if !backoff.Pause(ctx, backoff.Max) {
				return false, context.Cause(ctx)
			}
		}
	})
	return found, err
}

// pop removes the first element of a list or sorted set, or returns ErrNotFound.
func (s structureRef) pop(ctx context.Context, wait bool) (structure.Element, error) {
	try := func(woken bool) ([]structure.Element, error) {
		if woken { // another consumer may have been faster, and a read is cheaper than an empty pop
			if n, err := s.Len(ctx); n == 0 {
				return nil, err
			}
		}
		return s.consume(ctx, &structure.Pop{Kind: s.kind, Span: structure.Span{Reverse: s.reversed}})
	}
	if wait {
		return firstElement(s.await(ctx, try))
	}
	return firstElement(try(false))
}

func firstElement(elements []structure.Element, err error) (structure.Element, error) {
	if err == nil && len(elements) == 0 {
		err = ErrNotFound
	}
	if err != nil {
		return structure.Element{}, err
	}
	return elements[0], nil
}

// get looks up an element of a set, sorted set or map, or returns ErrNotFound. rank is 0 unless ranked is set.
func (s structureRef) get(ctx context.Context, id []byte, ranked bool) (value []byte, rank int, err error) {
	r, err := s.do(ctx, &structure.Get{Kind: s.kind, IDs: [][]byte{id}, Ranked: ranked})
	if err != nil {
		return nil, 0, err
	}
	if rank = int(r.Numbers[0]); rank < 0 {
		return nil, 0, ErrNotFound
	}
	if s.reversed {
		rank = r.Len - 1 - rank
	}
	return r.Elements[0].Value, rank, nil
}

// remove removes elements of a set, sorted set or map, and returns how many were there.
func (s structureRef) remove(ctx context.Context, ids [][]byte) (int, error) {
	r, err := s.do(ctx, &structure.Remove{Kind: s.kind, IDs: ids})
	return r.Count, err
}

// pager returns the next page of an iteration, and whether another may follow. It keeps its position
// as a key and not as an index, so that concurrent writes neither repeat nor hide other elements.
type pager func() (page []structure.Element, more bool, err error)

// paged yields the decoded elements of all pages. An element that does not decode is yielded with
// its error, and the iteration goes on. Any other error ends it.
func paged[T any](start func() pager, decode func(structure.Element) (T, error)) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		for next := start(); ; {
			page, more, err := next()
			if err != nil {
				var none T
				yield(none, err)
				return
			}
			for _, x := range page {
				if !yield(decode(x)) {
					return
				}
			}
			if !more {
				return
			}
		}
	}
}

// pagesByID pages through a list or stream, from a bound on the IDs of its elements.
func (s structureRef) pagesByID(ctx context.Context, from structure.Bound) pager {
	return func() ([]structure.Element, bool, error) {
		span := structure.Span{By: structure.ByID, Min: from, Reverse: s.reversed, Limit: structurePage}
		if s.reversed {
			span.Min, span.Max = span.Max, span.Min
		}
		r, err := s.do(ctx, &structure.Read{Kind: s.kind, Span: span})
		if n := len(r.Elements); n > 0 {
			from = structure.Bound{Type: structure.Exclusive, Value: r.Elements[n-1].ID}
		}
		return r.Elements, len(r.Elements) == structurePage, err
	}
}

// pagesByHash pages through a set or map.
func (s structureRef) pagesByHash(ctx context.Context) pager {
	var cursor uint64
	return func() ([]structure.Element, bool, error) {
		r, err := s.do(ctx, &structure.Scan{Kind: s.kind, Cursor: cursor, Count: structurePage})
		if err != nil {
			return nil, false, err
		}
		cursor = uint64(r.Numbers[0])
		return r.Elements, cursor != 0, nil
	}
}

// lazyWaiters are the callers of a handle that wait for elements. The first one sets them up.
type lazyWaiters struct {
	once sync.Once
	structop.Waiters
}

func (g *Grid) structureWaiters() *structop.Waiters {
	g.waiters.once.Do(func() { g.waiters.Poll = g.unguarded.PollStructure })
	return &g.waiters.Waiters
}
