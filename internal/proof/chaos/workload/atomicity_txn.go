package workload

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/proof/check"
	"github.com/spacegrid/spacegrid/internal/service/dispatch"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
)

// Unit names the handlers of [Host]. A member lists it in grid.Config.Units, so that calls wait
// while it starts.
const Unit = "chaos"

const (
	listHandlerName   = "lists"
	acrossHandlerName = "lists-across"
	// duplicateDelay bounds how long after a request with an id its duplicate is sent.
	duplicateDelay = 20 * time.Millisecond
	// handlerPause follows the first read of a guarded handler, so that others commit between its
	// reads. Transact needs none: each of its reads is a round trip.
	handlerPause = 40 * time.Millisecond
	// handlerWork makes a run long enough to be passed to a worker.
	handlerWork = 200 * time.Microsecond
	// guardModulus makes a guarded transaction refuse unless the lengths of the lists that it read
	// add up to a multiple of it. The decision depends on the state, so a retry may decide otherwise
	// than the attempt that took effect.
	guardModulus = 4
	// refusalPrefix marks the message of a guard's refusal. The steps follow as JSON.
	refusalPrefix = "refused after "
)

// errGuard is the refusal of a guarded transaction.
var errGuard = errors.New("workload: the guard refuses")

// Host adds the handlers that [Atomicity] and [Phantoms] call to a member. Every member needs them.
func Host(g *grid.Grid) error {
	workers := dispatch.NewMethods(Unit)
	return errors.Join(
		g.Handle(Unit, listHandlerName, listHandler{}), g.Handle(Unit, acrossHandlerName, listHandler{across: true, workers: workers}),
		g.Handle(Unit, limitHandlerName, limitHandler{workers: workers}),
	)
}

// listProgram is the body of a transaction, for Transact and for the handlers. Its methods that send
// a request take the steps from that request.
type listProgram struct {
	Steps   []ListStep `json:"steps"`
	Guarded bool       `json:"guarded,omitempty"`
	// Ordered reads records by a query with an order and a limit. Its calls are routed by a key that they do not use.
	Ordered bool `json:"ordered,omitempty"`
	// Across selects the handler that may use any partition.
	Across bool `json:"-"`
}

// run executes the steps and returns them with their answers, also with errGuard.
func (p listProgram) run(ctx context.Context, tx *grid.Tx, afterFirst time.Duration) ([]ListStep, error) {
	steps := slices.Clone(p.Steps)
	total := 0
	for i := range steps {
		s := &steps[i]
		value, err := p.runStep(tx, s)
		if err != nil {
			return nil, err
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

// runStep executes one step and returns its list as it is afterwards.
func (p listProgram) runStep(tx *grid.Tx, s *ListStep) (list string, err error) {
	var e grid.Entry
	switch {
	case s.Append != 0 && strings.HasPrefix(s.Key, orderPrefix): // a blind write of a new list
	case s.Append != 0 && isRecord(s.Key):
		if e, err = tx.Change(grid.DefaultSpace, []byte(s.Key), appendToRecord(s)...); err != nil {
			return "", err
		}
		return listOf(e)
	case p.Ordered && isRecord(s.Key):
		return queryRecord(tx, s.Key)
	default:
		if e, err = tx.Read(grid.DefaultSpace, []byte(s.Key)); err == nil {
			list, err = listOf(e)
		}
		if err != nil && !errors.Is(err, grid.ErrNotFound) {
			return "", err
		}
	}
	if s.Append == 0 {
		return list, nil
	}
	list += encodeElement(s.Append)
	return list, tx.Write(grid.DefaultSpace, grid.Entry{Key: []byte(s.Key), Value: []byte(list), Kind: grid.Bytes})
}

// appendToRecord returns the mutations of a step that appends to a record.
func appendToRecord(s *ListStep) []grid.ChangePart {
	return []grid.ChangePart{grid.Append(recordField, encodeElement(s.Append)), grid.Set(nameField, s.Key), grid.OrCreate()}
}

// queryRecord reads a record as the first of those from its name on, in all partitions. If that is another one, only the
// validation of the query keeps the record from having been created meanwhile.
func queryRecord(tx *grid.Tx, key string) (list string, err error) {
	from := grid.Where(nameField+" >= ?", key)
	found, err := tx.QueryWith(grid.DefaultSpace, from, grid.QueryOptions{OrderBy: nameField, Limit: 1, AllowScan: true})
	if err != nil || len(found) == 0 || string(found[0].Key) != key {
		return "", err
	}
	return listOf(found[0])
}

// listOf returns the list in a string or a record.
func listOf(e grid.Entry) (string, error) {
	if e.Kind == grid.Bytes {
		return string(e.Value), nil
	}
	var record map[string]string
	err := grid.Unmarshal(e.Value, &record)
	return record[recordField], err
}

// changeRecord appends to a record with a plain write.
func changeRecord(ctx context.Context, g *grid.Grid, op *Op) error {
	return answerSteps(op, func(_ int, s *ListStep) error {
		changed, err := g.Change(ctx, grid.DefaultSpace, s.Key, appendToRecord(s)...)
		if err != nil {
			return err
		}
		list, err := listOf(changed.Value)
		if err != nil {
			op.Bad = "the changed entry is no record: " + err.Error()
			return unknownf("%s", op.Bad)
		}
		s.succeed(list)
		return nil
	})
}

// transact runs a request with Transact.
func (p listProgram) transact(ctx context.Context, g *grid.Grid, op *Op) error {
	p.Steps = op.Steps
	var steps []ListStep
	err := g.Transact(ctx, func(tx *grid.Tx) (err error) {
		steps, err = p.run(ctx, tx, 0)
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

// listHandler runs a listProgram. Its response, or the message of its refusal, has the answers.
type listHandler struct {
	across  bool
	workers *dispatch.Methods // nil unless workers may run it
	runs    *atomic.Int64     // counts the runs on a worker
}

// Bounds implements hosting.Bounded.
func (h listHandler) Bounds() hosting.Bounds {
	b := hosting.Bounds{Remember: hosting.DefaultRemember, Across: h.across, Workers: h.workers}
	if h.workers != nil {
		b.Timeout = time.Hour // a frozen process must not turn into a refusal that the history cannot judge
	}
	return b
}

// Serve implements grid.Handler.
func (h listHandler) Serve(ctx context.Context, tx *grid.Txn, request []byte) ([]byte, error) {
	if h.runs != nil {
		h.runs.Add(1)
	}
	if h.workers != nil {
		defer pause(ctx, handlerWork)
	}
	var p listProgram
	if err := json.Unmarshal(request, &p); err != nil {
		return nil, fmt.Errorf("workload: decode the request: %w", err)
	}
	return handlerAnswer(p.run(ctx, tx.Tx, handlerPause))
}

// handlerAnswer returns the answer of a run as the response or, after errGuard, in the message of a refusal.
func handlerAnswer(answer any, refusal error) ([]byte, error) {
	if refusal != nil && !errors.Is(refusal, errGuard) {
		return nil, refusal
	}
	response, err := json.Marshal(answer)
	switch {
	case err != nil:
		return nil, fmt.Errorf("workload: encode the response: %w", err)
	case refusal != nil:
		return nil, &grid.HandlerError{Message: refusalPrefix + string(response)}
	}
	return response, nil
}

// call runs a request in a handler.
func (p listProgram) call(ctx context.Context, g *grid.Grid, op *Op) error {
	return p.callWithID(ctx, g, "", op)
}

// callTwice sends a request and a duplicate with the same id. If both are answered, the answers must
// be equal. The checker finds an element that was appended twice.
func (p listProgram) callTwice(ctx context.Context, g *grid.Grid, op *Op) error {
	// The routing key belongs to one history, and an element to one request of it.
	id := strconv.FormatInt(op.Steps[len(op.Steps)-1].Append, 10)
	duplicate := *op
	var duplicateErr error
	var sending sync.WaitGroup
	sending.Go(func() {
		pause(ctx, rand.N(duplicateDelay))
		duplicateErr = p.callWithID(ctx, g, id, &duplicate)
	})
	err := p.callWithID(ctx, g, id, op)
	sending.Wait()
	switch {
	case duplicate.Bad != "", err != nil && outcomeOf(duplicateErr) != check.Refused && op.Bad == "":
		*op = duplicate
		return duplicateErr
	case err == nil && duplicateErr == nil && !reflect.DeepEqual(*op, duplicate):
		op.Bad = fmt.Sprintf("two calls with one id got different answers: %.100s %v, and %.100s %v", op.Got, op.Steps, duplicate.Got, duplicate.Steps)
	}
	return err
}

// callWithID sends one call, without a request id if id is empty.
func (p listProgram) callWithID(ctx context.Context, g *grid.Grid, id string, op *Op) error {
	p.Steps = op.Steps
	request, err := json.Marshal(p)
	if err != nil {
		return refusedf("encode the request: %w", err)
	}
	handler, key := listHandlerName, []byte(op.Steps[0].Key)
	if p.Across {
		handler = acrossHandlerName
	}
	if p.Ordered {
		key = []byte(strings.Trim(hashTag(op.Steps[0].Key), "{}") + "-elsewhere")
	}
	var response []byte
	if id == "" {
		response, err = g.Call(ctx, Unit, handler, key, request)
	} else {
		response, err = g.CallOnce(ctx, id, Unit, handler, key, request)
	}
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
