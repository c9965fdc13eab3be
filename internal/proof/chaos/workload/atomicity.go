package workload

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/proof/check"
)

const (
	// The lists in use are one generation: keysPerTag keys for each of generationTags hash tags.
	// They are few, so that requests meet each other's locks.
	generationTags = 3
	keysPerTag     = 2
	// generationAppends is after how many appends the next generation begins, since every read
	// returns a whole list. No request spans two generations.
	generationAppends = 150
	// maxSteps bounds the steps of a request.
	maxSteps = 5
	// refusedAnswer is Op.Got of a transaction that its own code has refused.
	refusedAnswer = "refused"
	// finalKind is the kind of the final reads.
	finalKind = "transact"
)

// requestKind is one way to send reads and appends to the grid.
type requestKind struct {
	name      string
	weight    int // relative frequency
	isolation check.Isolation
	draw      func(*rand.Rand) []stepDraft
	// One of these sends the request and fills in the answers.
	byGo   func(context.Context, *grid.Grid, *Op) error
	byRESP func(context.Context, *doorConn, *Op) error
}

func requestKinds() []requestKind {
	return []requestKind{
		{name: "command", weight: 2, isolation: check.Pipelined, draw: drawOneStep, byRESP: sendPipeline},
		{name: "mget", weight: 1, isolation: check.Unordered, draw: drawReads, byRESP: sendMGet},
		{name: "pipeline", weight: 4, isolation: check.Pipelined, draw: drawPipeline, byRESP: sendPipeline},
		{name: "batch", weight: 2, isolation: check.Pipelined, draw: drawPipeline, byGo: runBatch},
		{name: "atomic-batch", weight: 1, draw: drawInPartition, byGo: runAtomicBatch},
		{name: "multi", weight: 4, draw: drawInPartition, byRESP: sendMulti},
		{name: "multi-watch", weight: 1, draw: drawPipeline, byRESP: sendWatchedMulti},
		{name: "multi-across", weight: 2, draw: drawAcrossPartitions, byRESP: sendMulti},
		{name: finalKind, weight: 2, draw: drawAcrossPartitions, byGo: transactSteps(false)},
		{name: "transact-local", weight: 1, draw: drawInPartition, byGo: transactSteps(false)},
		{name: "transact-guarded", weight: 1, draw: drawGuardedAcross, byGo: transactSteps(true)},
		{name: "call", weight: 2, draw: drawInPartition, byGo: callHandler(false)},
		{name: "call-guarded", weight: 3, draw: drawGuardedInPartition, byGo: callHandler(true)},
	}
}

// Atomicity mixes plain commands, pipelines, batches, MULTI in one partition and over several,
// Transact and handlers on the same few keys. Each key is a list, kept as a string of the default
// space so that every port can read it and append to it. [check.Atomicity] judges the history.
//
// Members need a Redis port and the handler of [Host]. A history in which some kind of request
// never succeeded is undecided at best.
type Atomicity struct {
	mu         sync.Mutex
	generation int
	appends    int   // drawn in this generation
	elements   int64 // drawn in all
}

// Name implements Workload.
func (a *Atomicity) Name() string { return "atomicity" }

// Steps implements Transactional.
func (a *Atomicity) Steps() int { return (1 + maxSteps) / 2 }

// Prepare implements Workload.
func (a *Atomicity) Prepare(ctx context.Context, p Place) error {
	return prepare(ctx, p, func(ctx context.Context, g *grid.Grid) error {
		_, err := g.Describe(ctx, grid.DefaultSpace)
		return err
	})
}

// Run implements Workload.
func (a *Atomicity) Run(ctx context.Context, p Place, h *History, o Options) error {
	var weighted []requestKind
	for _, k := range requestKinds() {
		weighted = append(weighted, slices.Repeat([]requestKind{k}, k.weight)...)
	}
	return newCrew(p, h, o).run(ctx, func(ctx context.Context, c *client) {
		k := weighted[c.rand.IntN(len(weighted))]
		op := Op{Kind: k.name, Steps: a.assign(h, k.draw(c.rand))}
		if k.byGo != nil {
			c.do(ctx, op, k.byGo)
		} else {
			c.door(ctx, DoorRESP, op, k.byRESP)
		}
	})
}

// assign gives drafted steps the keys of the current generation, and unique elements.
func (a *Atomicity) assign(h *History, drafts []stepDraft) []ListStep {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.appends >= generationAppends {
		a.generation, a.appends = a.generation+1, 0
	}
	steps := make([]ListStep, len(drafts))
	for i, d := range drafts {
		steps[i].Key = listKey(h, a.generation, d.tag, d.key)
		if d.appends {
			a.appends++
			a.elements++
			steps[i].Append = a.elements
		}
	}
	return steps
}

// listKey keeps the history's mark out of the hash tag, so that the partitions do not depend on it.
func listKey(h *History, generation, tag, key int) string {
	return fmt.Sprintf("{%d%c}%d-%s", generation, 'a'+rune(tag), key, h.Mark())
}

// hashTag returns the part of a list's key that decides its partition.
func hashTag(key string) string { return key[:strings.IndexByte(key, '}')+1] }

// Finish implements Workload. It reads each generation in one transaction, which shows all or
// nothing of every transaction whose outcome is unknown.
func (a *Atomicity) Finish(ctx context.Context, p Place, h *History) error {
	return finish(ctx, p, h, func(ctx context.Context, c *client) {
		for generation := range a.generation + 1 {
			op := Op{Kind: finalKind}
			for i := range generationTags * keysPerTag {
				op.Steps = append(op.Steps, ListStep{Key: listKey(h, generation, i/keysPerTag, i%keysPerTag)})
			}
			c.insist(ctx, op, transactSteps(false))
		}
	})
}

// Judge implements Workload.
func (a *Atomicity) Judge(h *History) *Verdict {
	v := tally(h)
	var requests []check.Request
	var untried []string
	for _, k := range requestKinds() {
		succeeded := false
		for op := range h.of(k.name) {
			requests = append(requests, requestOf(op, k.isolation))
			succeeded = succeeded || op.Outcome == check.Done
		}
		if !succeeded {
			untried = append(untried, k.name)
		}
	}
	slices.SortFunc(requests, func(x, y check.Request) int { return x.Line - y.Line })
	found := check.Atomicity(requests)
	v.AckedLost, v.DoubleApplies, v.Phantom, v.Stale = found.Lost, found.Duplicated, found.Phantom, found.MissedWrites
	v.Wrong += found.Torn + found.Cycles + found.Partial + found.Reordered + found.FalseRefusals + found.Misplaced
	v.Unknown = found.Unread + len(untried)
	if !found.OK() {
		v.complainf("in %d requests: %d partial transactions, %d missed own writes, %d reordered writes, %d false refusals, %d cycles",
			len(requests), found.Partial, found.MissedWrites, found.Reordered, found.FalseRefusals, found.Cycles)
	}
	if len(untried) > 0 {
		v.complainf("no request of these kinds succeeded (members need a Redis port and the workload's handler): %s", strings.Join(untried, ", "))
	}
	v.complain(found.Complaints...)
	return v
}

// requestOf translates a line of the history for the checker.
func requestOf(op *Op, isolation check.Isolation) check.Request {
	r := check.Request{Line: op.N, Kind: op.Kind, Isolation: isolation, Call: op.Call, Return: op.Return, Refusal: op.Got == refusedAnswer}
	for _, s := range op.Steps {
		// The commands of a pipeline that were answered keep their outcomes when a later one fails.
		if op.Outcome != check.Done && (isolation != check.Pipelined || op.Outcome == check.Refused) {
			s.Outcome = op.Outcome
		}
		r.Steps = append(r.Steps, check.Step{
			ListOp:    check.ListOp{Key: s.Key, Append: s.Append != 0, Element: s.Append, Read: s.Read},
			Partition: hashTag(s.Key), Outcome: s.Outcome, Length: s.Length,
		})
	}
	return r
}
