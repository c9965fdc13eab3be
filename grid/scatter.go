package grid

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/service/dispatch"
	"github.com/spacegrid/spacegrid/internal/service/scatter"
)

// scatterBytes is the size of results at which a leader ends its answer, and at which a caller has
// the results so far merged.
const scatterBytes = 4 << 20

// PartialError is returned by a scatter that has no result from some partitions. It matches
// [ErrPartial].
//
// If the scatter only reads, its time ended first, and the error also matches ErrUnavailable. If it
// writes, the other partitions have committed, and the error also matches ErrIndeterminate: repeat
// the call with the same id to complete it. If a handler refused its part, the error wraps that
// *HandlerError too.
type PartialError struct {
	// Missing lists the partitions without a result, in ascending order.
	Missing []int

	partitions int
	writes     bool
	cause      error // of the first failure
}

func (e *PartialError) Error() string {
	effect := "nothing was changed: retry, or allow more time"
	if e.writes {
		effect = "the others have committed: a call with the same id completes it"
	}
	return fmt.Sprintf("grid: a scatter lacks %d of %d partitions: %s (%s): %v", len(e.Missing), e.partitions, ranges(e.Missing), effect, e.cause)
}

func (e *PartialError) Unwrap() []error {
	if !e.writes {
		return []error{ErrPartial, e.cause}
	}
	// Other causes are left out, because they would say that nothing has happened.
	if refusal, ok := errors.AsType[*HandlerError](e.cause); ok {
		return []error{ErrPartial, ErrIndeterminate, refusal}
	}
	return []error{ErrPartial, ErrIndeterminate}
}

// ranges formats ascending numbers as in "0-3, 7".
func ranges(numbers []int) string {
	var parts []string
	for i := 0; i < len(numbers); i++ {
		part, first := strconv.Itoa(numbers[i]), i
		for i+1 < len(numbers) && numbers[i+1] == numbers[i]+1 {
			i++
		}
		if i > first {
			part += "-" + strconv.Itoa(numbers[i])
		}
		parts = append(parts, part)
	}
	return strings.Join(parts, ", ")
}

// Scatter runs a unit's scatter on every partition, and returns the reduced result. It is the untyped
// form of processingunit.Scatter. It blocks until all partitions have answered or ctx ends (10 seconds
// if it has no deadline), and never returns the result of only some: see [PartialError].
//
// If the scatter writes, a non-empty id is the idempotency key of each part, as in [Grid.CallOnce].
// Scatter needs a grid at level 9, and returns ErrInvalid below that.
func (g *Grid) Scatter(ctx context.Context, id, unit, name string, request []byte) ([]byte, error) {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	s := &scatterCall{g: g, id: id, unit: unit, name: name, request: request}
	var (
		results [][]byte
		size    int
		last    space.PartitionID // its leader has just answered, so it does the merging
		merging error
	)
	merge := func() {
		a, err := s.ask(ctx, last, &scatter.Request{Merge: results})
		if merging = err; err == nil {
			results, size = [][]byte{a.Results[0].Value}, len(a.Results[0].Value)
		}
	}
	err := s.gather(ctx, func(r scatter.Result) bool {
		if merging != nil {
			return s.writes // the parts that are left must still commit
		}
		results, size, last = append(results, r.Value), size+len(r.Value), r.Partitions[0]
		if size > scatterBytes {
			merge()
		}
		return true
	})
	if err == nil && merging == nil && len(results) > 1 {
		merge()
	}
	switch {
	case err != nil:
		return nil, err
	case merging != nil && s.writes:
		//nolint:errorlint // the reason would say that nothing has happened
		return nil, fmt.Errorf("grid: the scatter has committed in every partition, but its results could not be reduced: %v", merging)
	case merging != nil:
		return nil, merging
	}
	return results[0], nil
}

// ScatterEach is [Grid.Scatter] without the reduction. It calls each with the result of every
// partition, once, in the order of arrival and on the calling goroutine. If each returns false,
// ScatterEach returns nil, and parts that have not begun are not run.
func (g *Grid) ScatterEach(ctx context.Context, id, unit, name string, request []byte, each func(partition int, response []byte) bool) error {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	s := &scatterCall{g: g, id: id, unit: unit, name: name, request: request, each: true}
	return s.gather(ctx, func(r scatter.Result) bool { return each(int(r.Partitions[0]), r.Value) })
}

// callWithoutKey calls a service, or else a scatter. Only a member can tell which it is without asking.
func (g *Grid) callWithoutKey(ctx context.Context, id, unit, name string, request []byte) ([]byte, error) {
	if g.handlers != nil && g.handlers.hasScatter(unit, name) {
		return g.Scatter(ctx, id, unit, name, request)
	}
	response, err := g.host.Dispatcher().Call(ctx, unit, name, id, request)
	if errors.Is(err, ErrUnknownHandler) {
		if response, other := g.Scatter(ctx, id, unit, name, request); !errors.Is(other, ErrUnknownHandler) {
			return response, other
		}
	}
	return response, err
}

func withDefaultTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, ok := ctx.Deadline(); ok {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, cluster.DefaultTimeout)
}

// scatterCall coordinates one scatter. The partitions are divided once, by their groups at that time,
// among goroutines that each ask until their own are covered. No partition belongs to two of them, so
// none counts twice, wherever it moves.
type scatterCall struct {
	g              *Grid
	id, unit, name string
	request        []byte
	each           bool
	writes         bool // known from the first answer
}

// scatterOutcome is a result, or the reason why some partitions have none.
type scatterOutcome struct {
	scatter.Result
	err error
}

// errScatterWrites ends the attempt to read when a leader reports that the scatter writes.
var errScatterWrites = errors.New("grid: the scatter writes")

// gather passes results that together cover every partition once to take, until that returns false.
func (s *scatterCall) gather(ctx context.Context, take func(scatter.Result) bool) error {
	if s.g == nil {
		return errNoGrid
	}
	if err := cmp.Or(s.g.handle.CheckCall(scatter.ReadKey()), access.From(ctx).Ended()); err != nil {
		return err
	}
	if len(s.request) > space.MaxValueBytes || len(s.id) > maxIDBytes {
		return &space.Error{Code: space.CodeTooLarge, Detail: "the request of a scatter, or its id", Hint: fmt.Sprintf("at most 1 MiB and %d bytes", maxIDBytes)}
	}
	if err := s.g.needLevel(ctx, space.LevelSnapshots, "a scatter"); err != nil {
		return err
	}
	err := s.fanOut(ctx, s.read, take)
	if !errors.Is(err, errScatterWrites) {
		return err
	}
	s.writes = true
	keys := scatter.PartKeys(s.g.Partitions())
	return s.fanOut(ctx, func(ctx context.Context, partitions []space.PartitionID, out chan<- scatterOutcome) {
		s.write(ctx, keys, partitions, out)
	}, take)
}

// fanOut runs work for the partitions of each group concurrently, and collects the outcomes.
func (s *scatterCall) fanOut(ctx context.Context, work func(context.Context, []space.PartitionID, chan<- scatterOutcome), take func(scatter.Result) bool) error {
	ctx, cancel := context.WithCancel(ctx)
	out := make(chan scatterOutcome)
	var workers sync.WaitGroup
	for _, partitions := range s.g.router.Groups() {
		workers.Go(func() { work(ctx, slices.Clone(partitions), out) })
	}
	go func() {
		workers.Wait()
		close(out)
	}()
	defer func() {
		cancel()
		for range out { //nolint:revive // the workers end once their outcomes are taken
		}
	}()
	partial := &PartialError{partitions: s.g.Partitions(), writes: s.writes}
	covered, effect := make([]bool, partial.partitions), false
	for o := range out {
		effect = effect || o.err == nil || errors.Is(o.err, ErrIndeterminate)
		switch _, returned := errors.AsType[*dispatch.TransientError](o.err); {
		case o.err == nil:
			for _, p := range o.Partitions {
				covered[p] = true
			}
			if !take(o.Result) {
				return nil
			}
		case !s.writes && (returned || !errors.Is(o.err, ErrUnavailable) || errors.Is(o.err, ErrClosed)):
			return o.err
		case partial.cause == nil:
			partial.cause = o.err
		}
	}
	for p, done := range covered {
		if !done {
			partial.Missing = append(partial.Missing, p)
		}
	}
	switch {
	case partial.Missing == nil:
		return nil
	case partial.cause == nil:
		partial.cause = fmt.Errorf("%w: they are in no group", ErrUnavailable)
	case s.writes && !effect:
		return partial.cause
	}
	return partial
}

// read asks for partitions until all are covered. A request goes to the leader of its first partition,
// which answers for those that it has, so partitions that have moved are reached in later requests.
func (s *scatterCall) read(ctx context.Context, left []space.PartitionID, out chan<- scatterOutcome) {
	for len(left) > 0 {
		a, err := s.ask(ctx, left[0], &scatter.Request{Partitions: left, Each: s.each})
		if err != nil {
			out <- scatterOutcome{err: err}
			return
		}
		for _, r := range a.Results {
			had := len(left)
			left = slices.DeleteFunc(left, func(p space.PartitionID) bool { return slices.Contains(r.Partitions, p) })
			if had == len(left) || had-len(left) != len(r.Partitions) {
				out <- scatterOutcome{err: fmt.Errorf("grid: a member answered a scatter for partitions %v, which were not asked for", r.Partitions)}
				return
			}
			out <- scatterOutcome{Result: r}
		}
	}
}

// ask sends a request to the leader of a partition. The answer has at least one result.
func (s *scatterCall) ask(ctx context.Context, at space.PartitionID, q *scatter.Request) (scatter.Answer, error) {
	b, err := s.g.router.Scatter(ctx, cluster.Invocation{Partition: at, Unit: s.unit, Handler: s.name, Body: s.request, Scatter: q.Append(nil)})
	if err != nil {
		return scatter.Answer{}, router.CallerError(err)
	}
	a, err := scatter.ParseAnswer(b)
	switch {
	case err != nil:
		return a, fmt.Errorf("grid: a member's answer to a scatter is damaged: %w", err)
	case a.Writes:
		return a, errScatterWrites
	case len(a.Results) == 0:
		return a, errors.New("grid: a member's answer to a scatter is empty")
	}
	return a, nil
}

// write calls the handler in one partition after the other. A part that fails does not stop the rest.
func (s *scatterCall) write(ctx context.Context, keys [][]byte, partitions []space.PartitionID, out chan<- scatterOutcome) {
	for _, p := range partitions {
		o := scatterOutcome{Result: scatter.Result{Partitions: []space.PartitionID{p}}}
		if s.id == "" {
			o.Value, o.err = s.g.Call(ctx, s.unit, s.name, keys[p], s.request)
		} else {
			o.Value, o.err = s.g.CallOnce(ctx, s.id, s.unit, s.name, keys[p], s.request)
		}
		if out <- o; o.err != nil && (ctx.Err() != nil || access.Refused(o.err)) {
			return
		}
	}
}
