package workload

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/proof/check"
)

// Unit names the handlers of [Host]. A member lists it in grid.Config.Units, so that calls wait
// while it starts.
const Unit = "chaos"

const (
	listHandlerName = "lists"
	// handlerPause follows the first read of a guarded handler, so that others commit between its
	// reads. Transact needs none: each of its reads is a round trip.
	handlerPause = 40 * time.Millisecond
	// guardModulus makes a guarded transaction refuse unless the lengths of the lists that it read
	// add up to a multiple of it. The decision depends on the state, so a retry may decide otherwise
	// than the attempt that took effect.
	guardModulus = 4
	// refusalPrefix marks the message of a guard's refusal. The steps follow as JSON.
	refusalPrefix = "refused after "
)

// errGuard is the refusal of a guarded transaction.
var errGuard = errors.New("workload: the guard refuses")

// Host adds the handler that [Atomicity] calls to a member. Every member needs it.
func Host(g *grid.Grid) error { return g.Handle(Unit, listHandlerName, listHandler{}) }

// listProgram is the body of a transaction, for Transact and for the handler.
type listProgram struct {
	Steps   []ListStep `json:"steps"`
	Guarded bool       `json:"guarded,omitempty"`
}

// run executes the steps and returns them with their answers, also with errGuard.
func (p listProgram) run(ctx context.Context, tx *grid.Tx, afterFirst time.Duration) ([]ListStep, error) {
	steps := slices.Clone(p.Steps)
	total := 0
	for i := range steps {
		s := &steps[i]
		e, err := tx.Read(grid.DefaultSpace, []byte(s.Key))
		if err != nil && !errors.Is(err, grid.ErrNotFound) {
			return nil, err
		}
		value := string(e.Value)
		if s.Append != 0 {
			value += encodeElement(s.Append)
			if err := tx.Write(grid.DefaultSpace, grid.Entry{Key: []byte(s.Key), Value: []byte(value), Kind: grid.Bytes}); err != nil {
				return nil, err
			}
		}
		if i == 0 && p.Guarded {
			pause(ctx, afterFirst)
		}
		s.succeed(value)
		total += len(s.Read)
	}
	if !p.Guarded || total%guardModulus == 0 {
		return steps, nil
	}
	for i := range steps {
		if s := &steps[i]; s.Append != 0 {
			s.Outcome, s.Length = check.Refused, 0
		}
	}
	return steps, errGuard
}

// transactSteps returns the function that runs a request with Transact.
func transactSteps(guarded bool) func(context.Context, *grid.Grid, *Op) error {
	return func(ctx context.Context, g *grid.Grid, op *Op) error {
		var steps []ListStep
		err := g.Transact(ctx, func(tx *grid.Tx) (err error) {
			steps, err = listProgram{op.Steps, guarded}.run(ctx, tx, 0)
			return err
		})
		switch {
		case errors.Is(err, errGuard):
			op.Got = refusedAnswer
		case err != nil:
			return err
		}
		op.Steps = steps
		return nil
	}
}

// listHandler runs a listProgram. Its response, or the message of its refusal, has the answers.
type listHandler struct{}

// Serve implements grid.Handler.
func (listHandler) Serve(ctx context.Context, tx *grid.Txn, request []byte) ([]byte, error) {
	var p listProgram
	if err := json.Unmarshal(request, &p); err != nil {
		return nil, fmt.Errorf("workload: decode the request: %w", err)
	}
	steps, refusal := p.run(ctx, tx.Tx, handlerPause)
	if refusal != nil && !errors.Is(refusal, errGuard) {
		return nil, refusal
	}
	response, err := json.Marshal(steps)
	switch {
	case err != nil:
		return nil, fmt.Errorf("workload: encode the response: %w", err)
	case refusal != nil:
		return nil, &grid.HandlerError{Message: refusalPrefix + string(response)}
	}
	return response, nil
}

// callHandler returns the function that runs a request in the handler.
func callHandler(guarded bool) func(context.Context, *grid.Grid, *Op) error {
	return func(ctx context.Context, g *grid.Grid, op *Op) error {
		request, err := json.Marshal(listProgram{op.Steps, guarded})
		if err != nil {
			return refusedf("encode the request: %w", err)
		}
		response, err := g.Call(ctx, Unit, listHandlerName, []byte(op.Steps[0].Key), request)
		if refusal, ok := errors.AsType[*grid.HandlerError](err); ok {
			report, byGuard := strings.CutPrefix(refusal.Message, refusalPrefix)
			if !byGuard {
				return refusedf("%w", err)
			}
			op.Got, response = refusedAnswer, []byte(report)
		} else if err != nil {
			return err
		}
		var steps []ListStep
		asked := func(x, y ListStep) bool { return x.Key == y.Key && x.Append == y.Append }
		if json.Unmarshal(response, &steps) != nil || !slices.EqualFunc(steps, op.Steps, asked) {
			op.Got, op.Bad = "", fmt.Sprintf("the answer is not that of the request: %.200s", response)
			return unknownf("%s", op.Bad)
		}
		op.Steps = steps
		return nil
	}
}
