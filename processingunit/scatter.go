package processingunit

import (
	"cmp"
	"context"
	"fmt"
	"iter"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/service/catalog"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
	"github.com/spacegrid/spacegrid/internal/service/scatter"
)

// Scatter names a handler that runs once in every partition (scatter/gather), and the types of its
// request and result. Declare it once, in a package that the unit and its callers share.
//
// Each part reads a snapshot of its partition. That delays no writer, and a transaction's limits on
// reads and routing values do not apply. The partitions are read at different moments.
type Scatter[Request, Result any] struct {
	Unit, Name string
	// Writes makes each part a transaction, like a call of a [Method] and with its limits. The parts
	// commit independently of each other.
	Writes bool
}

// Part is the result of a scatter in one partition.
type Part[Result any] struct {
	Partition int
	Result    Result
}

// Handle adds the scatter to its unit. part sees one partition through tx. It may be run several times
// for one partition, so it must have no side effects except through tx. reduce merges two results; it
// must be associative and commutative, and may modify and return its first argument. A result is at
// most 1 MiB. Handle panics if u's name is not s.Unit.
func (s Scatter[Request, Result]) Handle(u *Unit, part func(ctx context.Context, tx *grid.Tx, request Request) (Result, error), reduce func(a, b Result) Result) {
	if s.Unit != u.name {
		panic(fmt.Sprintf("processingunit: scatter %q of unit %q is added to unit %q", s.Name, s.Unit, u.name))
	}
	h := typedHandler[Request, Result]{unit: u, timeout: cmp.Or(u.config.Timeout, defaultTimeout), serve: func(ctx context.Context, tx *grid.Txn, r Request) (Result, error) {
		if !scatter.IsPartKey(tx.Key()) {
			var none Result
			return none, Refuse("malformed request: %s runs in every partition, so call it without a key", s.Name)
		}
		hosting.RunOf(ctx).Scatter = true
		return part(context.WithValue(ctx, inHandler{}, true), tx.Tx, r)
	}}
	u.add("handler", s.Name, func() {
		u.handlers[s.Name] = scatterHandler[Request, Result]{h, s.Writes, reduce}
		u.signatures = append(u.signatures, signatureOf[Request, Result](s.Name, catalog.Scatter))
	})
}

// Call runs the scatter and returns the reduced result of all partitions, each counted once. It blocks
// until then, or until ctx ends (10 seconds if it has no deadline). If partitions are missing, the error
// is a *grid.PartialError. If a part of a read-only scatter fails, Call returns its error. Calling it
// with the context of a method's or a scatter's handler is grid.ErrInvalid.
func (s Scatter[Request, Result]) Call(ctx context.Context, g *grid.Grid, request Request) (Result, error) {
	return s.call(ctx, g, "", &request)
}

// CallOnce is Call with an idempotency key, for a scatter that writes. Of all calls with the same id,
// one takes effect in each partition and the others get its result, so repeating a call completes it.
// See grid.Grid.CallOnce.
func (s Scatter[Request, Result]) CallOnce(ctx context.Context, g *grid.Grid, id string, request Request) (Result, error) {
	if id == "" {
		var none Result
		return none, &space.Error{Code: space.CodeInvalid, Detail: "the request id is empty", Hint: "give each request its own, or use Call"}
	}
	return s.call(ctx, g, id, &request)
}

func (s Scatter[Request, Result]) call(ctx context.Context, g *grid.Grid, id string, request *Request) (result Result, err error) {
	body, err := s.encode(ctx, request)
	if err == nil {
		body, err = g.Scatter(ctx, id, s.Unit, s.Name, body)
	}
	if err != nil {
		return result, err
	}
	return s.decode(body)
}

// Each runs the scatter and yields the result of each partition once, in the order of arrival. An error
// is the last thing that it yields, and is one that Call would return. Breaking out of the loop cancels
// the parts that are left.
func (s Scatter[Request, Result]) Each(ctx context.Context, g *grid.Grid, request Request) iter.Seq2[Part[Result], error] {
	return func(yield func(Part[Result], error) bool) {
		body, err := s.encode(ctx, &request)
		if err == nil {
			var unfit error
			err = g.ScatterEach(ctx, "", s.Unit, s.Name, body, func(partition int, response []byte) bool {
				part := Part[Result]{Partition: partition}
				part.Result, unfit = s.decode(response)
				return unfit == nil && yield(part, nil)
			})
			err = cmp.Or(err, unfit)
		}
		if err != nil {
			yield(Part[Result]{}, err)
		}
	}
}

func (s Scatter[Request, Result]) encode(ctx context.Context, request *Request) ([]byte, error) {
	if ctx.Value(inHandler{}) != nil {
		return nil, &space.Error{Code: space.CodeInvalid, Detail: fmt.Sprintf("a handler calls scatter %q", s.Name), Hint: "call it from a service or a job"}
	}
	return grid.Marshal(request)
}

func (s Scatter[Request, Result]) decode(response []byte) (result Result, err error) {
	if err := grid.Unmarshal(response, &result); err != nil {
		//nolint:errorlint // the reason is a refusal, and would say that nothing has happened
		return result, fmt.Errorf("processingunit: scatter %q has run, but its result does not fit %T: %v", s.Name, result, err)
	}
	return result, nil
}

// scatterHandler implements scatter.Handler.
type scatterHandler[Request, Result any] struct {
	typedHandler[Request, Result]
	writes bool
	reduce func(a, b Result) Result
}

func (h scatterHandler[Request, Result]) Writes() bool { return h.writes }

func (h scatterHandler[Request, Result]) Reduce(results [][]byte) ([]byte, error) {
	var total Result
	for i, b := range results {
		var next Result
		if err := grid.Unmarshal(b, &next); err != nil {
			return nil, err
		}
		if i > 0 {
			next = h.reduce(total, next)
		}
		total = next
	}
	return grid.Marshal(total)
}
