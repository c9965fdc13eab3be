package workload

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/proof/check"
	"github.com/spacegrid/spacegrid/internal/service/dispatch"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
)

const (
	holderSpace      = "chaos-holders"
	limitHandlerName = "limits"
	// unlimitedValue is what a plain change gives an entry. Nobody searches for it.
	unlimitedValue = "none"
	// maxSearchPause bounds the pause between a transaction's searches and its write, in which others commit.
	maxSearchPause = 10 * time.Millisecond
)

// holder is an entry of [Phantoms].
type holder struct {
	ID    string `grid:"id,key"`
	Value string `grid:"value,index"`
	Token string `grid:"token"`
}

// searchForm is a way to search for a value. Each has its own path to the commit.
type searchForm int

const (
	byTemplate searchForm = iota
	byPredicate
	byFirst // for a limit of 1, and for the entry to move or remove; otherwise byTemplate
	byOrder
	searchForms
)

// limitProgram is the body of a transaction of [Phantoms], for Transact and for the handler. Its methods that send a
// request take the fields from Action to Lease from that request.
type limitProgram struct {
	Action string        `json:"action"`
	From   string        `json:"from,omitempty"`
	To     string        `json:"to,omitempty"`
	Token  string        `json:"token,omitempty"`
	Lease  time.Duration `json:"lease,omitempty"`

	Form  searchForm    `json:"form"`
	Pause time.Duration `json:"pause,omitempty"`
	// Refuses makes a run without an effect end with an error, whose reads are validated in another way.
	Refuses bool `json:"refuses,omitempty"`
	// ByValue routes a call by its value, so that its rivals wait in the same queue. Otherwise its key is its own.
	ByValue bool `json:"-"`
}

// limitAnswer is what a run has found, and the key of the entry that it has written or removed.
type limitAnswer struct {
	Searches []check.Search `json:"searches"`
	Key      string         `json:"key,omitempty"`
}

func drawLimitProgram(r *rand.Rand) limitProgram {
	p := limitProgram{Form: searchForm(r.IntN(int(searchForms))), Refuses: r.IntN(2) == 0, ByValue: r.IntN(2) == 0}
	if r.IntN(2) == 0 {
		p.Pause = time.Duration(r.Int64N(int64(maxSearchPause)))
	}
	return p
}

func (p limitProgram) of(op *Op) limitProgram {
	p.Action, p.From, p.To, p.Token, p.Lease = actionOf(op.Kind), op.Expect, op.Key, op.Value, time.Duration(op.Number)
	return p
}

// run searches and writes. It returns its answer also with errGuard.
func (p limitProgram) run(ctx context.Context, tx *grid.Tx) (a limitAnswer, err error) {
	key, possible := p.Token, p.Action != actionAudit
	if p.From != "" {
		if key, err = p.search(tx, &a, p.From, true); err != nil {
			return a, err
		}
		possible = key != ""
	}
	if p.To != "" {
		if _, err = p.search(tx, &a, p.To, limitOf(p.To) == 1 && p.Action != actionAudit); err != nil {
			return a, err
		}
		possible = possible && len(a.Searches[len(a.Searches)-1].Found) < limitOf(p.To)
	}
	pause(ctx, p.Pause)
	switch {
	case !possible && p.Refuses:
		return a, errGuard
	case !possible:
		return a, nil
	case p.To == "":
		a.Key = key
		_, err = tx.Delete(holderSpace, []byte(key))
		return a, err
	}
	value, err := grid.Marshal(holder{ID: key, Value: p.To, Token: p.Token})
	if err != nil {
		return a, err
	}
	a.Key = key
	return a, tx.Write(holderSpace, grid.Entry{Key: []byte(key), Value: value, Kind: grid.Fields, Lease: p.Lease})
}

// search adds a search to the answer, and returns the key of its first match. If one is set, that match is enough.
func (p limitProgram) search(tx *grid.Tx, a *limitAnswer, value string, one bool) (first string, err error) {
	s, template := check.Search{Value: value, Limit: limitOf(value)}, grid.Template{"value": value}
	var found []grid.Entry
	switch {
	case p.Form == byFirst && one:
		var e grid.Entry
		if e, err = tx.First(holderSpace, template); err == nil {
			found, s.Partial = append(found, e), true
		} else if errors.Is(err, grid.ErrNotFound) {
			err = nil
		}
	case p.Form == byOrder:
		found, err = tx.QueryWith(holderSpace, template, grid.QueryOptions{OrderBy: "token", Limit: s.Limit + 1})
		s.Partial = len(found) > s.Limit
	case p.Form == byPredicate:
		found, err = tx.Query(holderSpace, grid.Where("value = ?", value))
	default:
		found, err = tx.Query(holderSpace, template)
	}
	for i := 0; i < len(found) && err == nil; i++ {
		var h holder
		err = grid.Unmarshal(found[i].Value, &h)
		first, s.Found = string(found[0].Key), append(s.Found, h.Token)
	}
	a.Searches = append(a.Searches, s)
	return first, err
}

// transact runs a request with Transact.
func (p limitProgram) transact(ctx context.Context, g *grid.Grid, op *Op) error {
	var a limitAnswer
	err := g.Transact(ctx, func(tx *grid.Tx) (err error) {
		a, err = p.of(op).run(ctx, tx)
		return err
	})
	if err != nil && !errors.Is(err, errGuard) {
		return err
	}
	op.Searches, op.Got = a.Searches, a.Key
	return nil
}

// call runs a request in the handler.
func (p limitProgram) call(ctx context.Context, g *grid.Grid, op *Op) error {
	request, err := json.Marshal(p.of(op))
	if err != nil {
		return refusedf("encode the request: %w", err)
	}
	key := op.Value
	if p.ByValue && op.Key != "" {
		key = op.Key
	}
	response, err := g.Call(ctx, Unit, limitHandlerName, []byte(key), request)
	if refusal, ok := errors.AsType[*grid.HandlerError](err); ok {
		report, byGuard := strings.CutPrefix(refusal.Message, refusalPrefix)
		if !byGuard {
			return refusedf("%w", err)
		}
		response = []byte(report)
	} else if err != nil {
		return err
	}
	var a limitAnswer
	if json.Unmarshal(response, &a) != nil || len(a.Searches) == 0 {
		op.Bad = fmt.Sprintf("the answer is not that of the request: %.200s", response)
		return unknownf("%s", op.Bad)
	}
	op.Searches, op.Got = a.Searches, a.Key
	return nil
}

// limitHandler runs a limitProgram. Its response, or the message of its refusal, is the answer.
type limitHandler struct {
	workers *dispatch.Methods
	runs    *atomic.Int64 // counts the runs on a worker
}

// Bounds implements hosting.Bounded.
func (h limitHandler) Bounds() hosting.Bounds { return listHandler{workers: h.workers}.Bounds() }

// Serve implements grid.Handler.
func (h limitHandler) Serve(ctx context.Context, tx *grid.Txn, request []byte) ([]byte, error) {
	if h.runs != nil {
		h.runs.Add(1)
	}
	var p limitProgram
	if err := json.Unmarshal(request, &p); err != nil {
		return nil, fmt.Errorf("workload: decode the request: %w", err)
	}
	return handlerAnswer(p.run(ctx, tx.Tx))
}

// writeHolder deletes an entry, or takes its value away, with a plain write.
func writeHolder(ctx context.Context, g *grid.Grid, op *Op) error {
	holders, err := grid.OpenSpace[holder](ctx, g, holderSpace)
	if err != nil {
		return refusedf("open: %w", err)
	}
	if op.Kind == kindChange {
		_, err = holders.Change(ctx, op.Value, grid.Set("value", unlimitedValue))
	} else {
		_, err = holders.Take(ctx, op.Value)
	}
	if err == nil {
		op.Got = op.Value
	}
	return err
}
