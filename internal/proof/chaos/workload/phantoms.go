package workload

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/proof/check"
)

const (
	// liveValues is how many values are in use. After every valueTurn requests a new one replaces the oldest, so that many
	// searches find nothing. The limits of the values go round from 1 to maxValueLimit.
	liveValues    = 4
	valueTurn     = 12
	maxValueLimit = 3
	// One step of a client in racePeriod is a race, in which raceCallers share its handle and want the same value.
	racePeriod  = 4
	raceCallers = 3
	// One placement in leasePeriod has a lease of at most maxHolderLease.
	leasePeriod    = 4
	maxHolderLease = 300 * time.Millisecond
	// recentHolders is how many of the newest keys the plain writes choose from.
	recentHolders = 16
)

// What a request of [Phantoms] does. Its kind is the route and the action, as in "call-move".
const (
	actionAdmit  = "admit"  // gives Op.Key to a new entry, if there is room
	actionMove   = "move"   // gives it to an entry that has Op.Expect, if there is room
	actionRemove = "remove" // deletes an entry that has Op.Expect
	actionAudit  = "audit"  // searches for Op.Key
	// These are plain writes of the entry Op.Value.
	kindDelete = "plain-delete"
	kindChange = "plain-change"

	routeTransact = "transact-"
	routeCall     = "call-"
)

// Phantoms keeps limits that rest on searches: at most k entries may have a value of an indexed field. A transaction
// searches for the value, and gives it to a new or an existing entry only if it has found fewer. Others delete entries or
// change their value, and some expire. Keys have no hash tag, so the matches are in any partitions, and only the
// validation of the search keeps two transactions apart. [check.Phantoms] judges the history.
//
// Requests run in Transact and in a handler, also on workers. Members need the handlers of [Host]. A history in which
// some kind of request never had its effect is undecided at best.
type Phantoms struct {
	workerCrew

	mu       sync.Mutex
	deck     []string // the kinds that are sent next
	requests int      // drawn in all
	keys     []string // of the last recentHolders entries that were admitted
	tried    []string // the kinds that have had their effect
}

// phantomKinds returns the kinds of request, each as often as it is to be sent.
func phantomKinds() []string {
	kinds := []string{kindDelete, kindChange}
	for _, action := range []string{actionAdmit, actionAdmit, actionAdmit, actionMove, actionMove, actionRemove, actionAudit} {
		kinds = append(kinds, routeTransact+action, routeCall+action)
	}
	return kinds
}

func actionOf(kind string) string { return kind[strings.IndexByte(kind, '-')+1:] }

// valueName returns the nth value of a history. Its first character is its limit.
func valueName(h *History, n int) string {
	return fmt.Sprintf("%d-%s-%d", 1+n%maxValueLimit, h.Mark(), n)
}

func limitOf(value string) int { return int(value[0] - '0') }

// Name implements Workload.
func (w *Phantoms) Name() string { return "phantoms" }

// Steps implements Transactional.
func (w *Phantoms) Steps() int { return 2 }

// Prepare implements Workload.
func (w *Phantoms) Prepare(ctx context.Context, p Place) error {
	return prepare(ctx, p, func(ctx context.Context, g *grid.Grid) error {
		_, err := grid.OpenSpace[holder](ctx, g, holderSpace)
		return err
	})
}

// Run implements Workload.
func (w *Phantoms) Run(ctx context.Context, p Place, h *History, o Options) error {
	defer w.startWorkers(ctx, p)()
	return newCrew(p, h, o).run(ctx, func(ctx context.Context, c *client) {
		if c.rand.IntN(racePeriod) == 0 {
			w.race(ctx, c)
		} else {
			w.send(ctx, c, w.draw(c, w.deal(c.rand)))
		}
	})
}

// deal draws a kind without replacement, so that a short run sends all of them.
func (w *Phantoms) deal(r *rand.Rand) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.deck) == 0 {
		w.deck = phantomKinds()
	}
	i := r.IntN(len(w.deck))
	kind := w.deck[i]
	w.deck = slices.Delete(w.deck, i, i+1)
	return kind
}

// draw returns a request on the values in use. Its Value is a new token, and its Number a lease in nanoseconds.
func (w *Phantoms) draw(c *client, kind string) Op {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.requests++
	oldest, to := w.requests/valueTurn, c.rand.IntN(liveValues)
	from := (to + 1 + c.rand.IntN(liveValues-1)) % liveValues
	op := Op{Kind: kind, Value: fmt.Sprintf("%s-%d", c.history.Mark(), w.requests)}
	action := actionOf(kind)
	switch {
	case kind == kindDelete || kind == kindChange:
		if len(w.keys) > 0 {
			op.Value = w.keys[c.rand.IntN(len(w.keys))]
		}
		return op
	case action == actionMove || action == actionRemove:
		op.Expect = valueName(c.history, oldest+from)
	}
	if action != actionRemove {
		op.Key = valueName(c.history, oldest+to)
	}
	if c.rand.IntN(leasePeriod) == 0 {
		op.Number = 1 + c.rand.Int64N(int64(maxHolderLease))
	}
	return op
}

func (w *Phantoms) send(ctx context.Context, c *client, op Op) {
	send := writeHolder
	if program := drawLimitProgram(c.rand); strings.HasPrefix(op.Kind, routeTransact) {
		send = program.transact
	} else if strings.HasPrefix(op.Kind, routeCall) {
		send = program.call
	}
	done := c.do(ctx, op, send)
	if done == nil || done.Outcome != check.Done || !hadEffect(done) {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if !slices.Contains(w.tried, op.Kind) {
		w.tried = append(w.tried, op.Kind)
	}
	if actionOf(op.Kind) == actionAdmit {
		w.keys = append(w.keys[max(len(w.keys)+1-recentHolders, 0):], done.Got)
	}
}

// hadEffect reports whether a request that was answered has done what its kind is for.
func hadEffect(op *Op) bool { return op.Got != "" || actionOf(op.Kind) == actionAudit }

// Covered implements Covering.
func (w *Phantoms) Covered() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return !slices.ContainsFunc(phantomKinds(), func(kind string) bool { return !slices.Contains(w.tried, kind) })
}

// race sends requests for one value at once. They share a handle, so that they also meet in its queues.
func (w *Phantoms) race(ctx context.Context, c *client) {
	g := c.connected(ctx)
	if g == nil {
		return
	}
	var callers sync.WaitGroup
	var first Op
	for i := range raceCallers {
		route := []string{routeTransact, routeCall}[c.rand.IntN(2)]
		op := w.draw(c, route+actionAdmit)
		if i == 0 {
			first = op
		}
		op.Key = first.Key
		caller := &client{
			crew: c.crew, id: c.id, label: fmt.Sprintf("%s/%d", c.name(), i), home: c.member, member: c.member,
			rand: rand.New(rand.NewPCG(c.rand.Uint64(), 0)), g: g,
		}
		callers.Go(func() { w.send(ctx, caller, op) })
	}
	callers.Wait()
	c.life++ // the callers of the next race have other names
	c.next = c.next.Add((raceCallers - 1) * c.every)
}

// Finish implements Workload. It searches for every value once more.
func (w *Phantoms) Finish(ctx context.Context, p Place, h *History) error {
	return finish(ctx, p, h, func(ctx context.Context, c *client) {
		for n := range w.requests/valueTurn + liveValues {
			c.insist(ctx, Op{Kind: routeTransact + actionAudit, Key: valueName(h, n)}, limitProgram{}.transact)
		}
	})
}

// Judge implements Workload.
func (w *Phantoms) Judge(h *History) *Verdict {
	v := tally(h)
	kinds := slices.Compact(slices.Sorted(slices.Values(phantomKinds())))
	untried, unread := slices.Clone(kinds), map[string]bool{}
	var requests []check.LimitRequest
	for op := range h.of(kinds...) {
		requests = append(requests, limitRequestOf(op))
		audit := actionOf(op.Kind) == actionAudit
		if op.Outcome == check.Done && hadEffect(op) {
			untried = slices.DeleteFunc(untried, func(kind string) bool { return kind == op.Kind })
		}
		if op.Outcome == check.Done && audit {
			delete(unread, op.Key)
		} else if op.Key != "" {
			unread[op.Key] = true
		}
	}
	found := check.Phantoms(requests)
	v.Phantom, v.Stale, v.Duplicated = found.Exceeded+found.WriteSkews+found.Invented, found.Stale, found.RemovedTwice
	if v.Unknown = len(untried) + len(unread); v.Unknown > 0 {
		v.complainf("%d values were not searched at the end, and no request of the kinds %v had an effect", len(unread), untried)
	}
	v.complain(found.Complaints...)
	return v
}

// limitRequestOf translates a line of the history for the checker.
func limitRequestOf(op *Op) check.LimitRequest {
	r := check.LimitRequest{Line: op.N, Kind: op.Kind, Call: op.Call, Return: op.Return, Outcome: op.Outcome, Searches: op.Searches}
	action, unknown := actionOf(op.Kind), op.Outcome == check.Unknown
	switch {
	case op.Kind == kindDelete || op.Kind == kindChange:
		r.MayRemoveKey = op.Value
	case unknown:
		r.MayRemoveValue = op.Expect
	case op.Got != "" && op.Expect != "" && len(op.Searches) > 0 && len(op.Searches[0].Found) > 0:
		r.Removed = op.Searches[0].Found[0]
	}
	if (action == actionAdmit || action == actionMove) && (unknown || op.Got != "") {
		r.Placed = check.Placement{Token: op.Value, Key: op.Got, Value: op.Key, Leased: op.Number > 0}
	}
	return r
}
