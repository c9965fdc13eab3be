package workload

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/proof/check"
)

const (
	// The lists in use are one generation: keysPerTag keys for each of generationTags hash tags.
	// They are few, so that requests meet each other's locks.
	generationTags = 3
	keysPerTag     = 2
	// Each tag has as many records again, with the numbers that follow. See isRecord.
	listsPerTag = 2 * keysPerTag
	// generationAppends is after how many appends the next generation begins, since every read
	// returns a whole list. No request spans two generations.
	generationAppends = 150
	// maxSteps bounds the steps of a request.
	maxSteps = 5
	// refusedAnswer is Op.Got of a transaction that its own code has refused.
	refusedAnswer = "refused"
	// finalKind is the kind of the final reads.
	finalKind = "transact"
	// finalOrders is how many order keys one final read covers.
	finalOrders = 24
	// orderPrefix begins every order key. An order key has a hash tag of its own and gets one element.
	orderPrefix = "{order"
	// queuePrefix begins the key of a generation's queue, which is a Redis list with a hash tag of its own.
	queuePrefix = "{queue"
	// A record has its list in recordField, and its key in nameField.
	recordField, nameField = "list", "name"
)

// requestKind is one way to send reads and appends to the grid.
type requestKind struct {
	name      string
	weight    int // relative frequency
	isolation check.Isolation
	level     space.Level // below it the kind is not sent
	hot       bool        // bursts send it too
	draw      func(*rand.Rand) []stepDraft
	// One of these sends the request and fills in the answers.
	byGo   func(context.Context, *grid.Grid, *Op) error
	byRESP func(context.Context, *doorConn, *Op) error
}

// The observer of a burst sends these kinds.
var (
	popKind     = requestKind{name: "pop", weight: 1, isolation: check.Pipelined, level: space.LevelStructures, draw: drawPop, byRESP: sendPipeline}
	hotReadKind = requestKind{name: "hot-read", weight: 1, isolation: check.Pipelined, draw: drawHotRead, byRESP: sendPipeline}
)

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
		{name: finalKind, weight: 2, draw: drawAcrossPartitions, byGo: listProgram{}.transact},
		{name: "transact-local", weight: 1, draw: drawInPartition, byGo: listProgram{}.transact},
		{name: "transact-guarded", weight: 1, draw: drawGuardedAcross, byGo: listProgram{Guarded: true}.transact},
		{name: "call", weight: 2, draw: drawInPartition, byGo: listProgram{}.call},
		{name: "call-guarded", weight: 3, draw: drawGuardedInPartition, byGo: listProgram{Guarded: true}.call},

		{name: "transact-sale", weight: 1, hot: true, draw: drawSale, byGo: listProgram{}.transact},
		{name: "transact-record-sale", weight: 1, hot: true, draw: onRecords(drawSale), byGo: listProgram{}.transact},
		{name: "transact-read", weight: 1, hot: true, draw: oneOf(onRecords(drawAudit), drawAudit), byGo: listProgram{}.transact},
		{name: "record-change", weight: 1, draw: onRecords(drawHotAppend), byGo: changeRecord},
		{name: "pipeline-pair", weight: 4, isolation: check.Pipelined, hot: true, draw: drawHotPair, byRESP: sendPipeline},
		{name: "multi-sale", weight: 1, hot: true, draw: drawSale, byRESP: sendMulti},
		{name: "multi-read", weight: 1, hot: true, draw: oneOf(onRecords(drawAudit), drawAudit), byRESP: sendMulti},
		{name: "multi-push", weight: 1, level: space.LevelStructures, hot: true, draw: drawPush, byRESP: sendMulti},
		popKind,
		hotReadKind,
		{name: "mget-snapshot", weight: 1, level: space.LevelSnapshots, hot: true, draw: drawAudit, byRESP: sendMGet},
		{name: "call-sale", weight: 1, level: space.LevelSnapshots, hot: true, draw: drawSale, byGo: listProgram{Across: true}.call},
		{name: "call-record-sale-once", weight: 1, level: space.LevelSnapshots, hot: true, draw: onRecords(drawSale), byGo: listProgram{Across: true}.callTwice},
		{name: "call-across", weight: 1, level: space.LevelSnapshots, draw: drawAcrossPartitions, byGo: listProgram{Across: true}.call},
		{name: "call-across-guarded", weight: 1, level: space.LevelSnapshots, draw: drawGuardedAcross, byGo: listProgram{Across: true, Guarded: true}.call},
		{name: "call-across-guarded-once", weight: 1, level: space.LevelSnapshots, draw: drawGuardedAcross, byGo: listProgram{Across: true, Guarded: true}.callTwice},
		{name: "call-ordered", weight: 1, level: space.LevelMethods, draw: onRecords(drawGuardedAcross), byGo: listProgram{Across: true, Ordered: true}.call},
		{name: "call-ordered-own-writes", weight: 1, level: space.LevelMethods, draw: onRecords(drawAcrossPartitions), byGo: listProgram{Across: true, Ordered: true}.call},
	}
}

// Atomicity mixes plain commands, pipelines, batches, MULTI in one partition and over several,
// Transact and handlers on the same few keys. Each key is a list, kept as a string of the default
// space so that every port can read it and append to it. [check.Atomicity] judges the history.
//
// Now and then a client sends a burst from several concurrent callers, which fills the queues and
// batches at hot keys. Where the place is a [CallerKiller], some bursts end with the client's death.
//
// From level 18, workers run some of the calls across partitions, and are killed or replaced meanwhile.
//
// Members need a Redis port and the handlers of [Host]. A history in which some kind of request
// never succeeded is undecided at best.
type Atomicity struct {
	// HotCalls sends only bursts, most of them of calls that write hot keys and unrelated ones. See hotCallKinds.
	HotCalls bool

	workerCrew
	level space.Level // of the grid, when it was prepared

	mu       sync.Mutex
	deck     []*requestKind // the kinds that are sent next; nil stands for a burst
	orders   [][]string     // the order keys of each generation; the last generation is in use
	appends  int            // drawn in this generation
	elements int64          // drawn in all
}

// Name implements Workload.
func (a *Atomicity) Name() string {
	if a.HotCalls {
		return "hot-calls"
	}
	return "atomicity"
}

// kinds returns the kinds of request that a history may have.
func (a *Atomicity) kinds() []requestKind {
	if a.HotCalls {
		return hotCallKinds()
	}
	return requestKinds()
}

// Steps implements Transactional.
func (a *Atomicity) Steps() int { return (1 + maxSteps) / 2 }

// Prepare implements Workload.
func (a *Atomicity) Prepare(ctx context.Context, p Place) error {
	return prepare(ctx, p, func(ctx context.Context, g *grid.Grid) error {
		_, err := g.Describe(ctx, grid.DefaultSpace)
		a.level = g.Router().State().Level
		return err
	})
}

// Run implements Workload.
func (a *Atomicity) Run(ctx context.Context, p Place, h *History, o Options) error {
	deck, hot := a.decks()
	if a.level >= space.LevelMethods {
		defer a.startWorkers(ctx, p)()
	}
	return newCrew(p, h, o).run(ctx, func(ctx context.Context, c *client) {
		if k := a.deal(c.rand, deck); k != nil {
			a.send(ctx, c, k)
		} else {
			a.burst(ctx, c, hot)
		}
	})
}

// decks returns what clients draw from, with nil for a burst, and what the callers of a burst draw from.
func (a *Atomicity) decks() (deck, hot []*requestKind) {
	deck = slices.Repeat([]*requestKind{nil}, burstWeight)
	for _, k := range a.kinds() {
		if k.level > a.level {
			continue
		}
		weighted := slices.Repeat([]*requestKind{&k}, k.weight)
		switch {
		case !a.HotCalls && k.hot:
			deck, hot = append(deck, weighted...), append(hot, &k)
		case !a.HotCalls:
			deck = append(deck, weighted...)
		case k.hot:
			hot = append(hot, weighted...)
		}
	}
	return deck, hot
}

// deal draws from the deck without replacement, so that a short run sends every kind too.
func (a *Atomicity) deal(r *rand.Rand, deck []*requestKind) *requestKind {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.deck) == 0 {
		a.deck = slices.Clone(deck)
	}
	i := r.IntN(len(a.deck))
	k := a.deck[i]
	a.deck = slices.Delete(a.deck, i, i+1)
	return k
}

// send draws a request of a kind, sends it and records it.
func (a *Atomicity) send(ctx context.Context, c *client, k *requestKind) {
	op := Op{Kind: k.name, Steps: a.assign(c.history, k.draw(c.rand))}
	if k.byGo != nil {
		c.do(ctx, op, k.byGo)
	} else {
		c.door(ctx, DoorRESP, op, k.byRESP)
	}
}

// assign gives drafted steps the keys of the current generation, and unique elements.
func (a *Atomicity) assign(h *History, drafts []stepDraft) []ListStep {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.orders == nil || a.appends >= generationAppends {
		a.orders, a.appends = append(a.orders, nil), 0
	}
	generation := len(a.orders) - 1
	orders := &a.orders[generation]
	var steps []ListStep
	for _, d := range drafts {
		var s ListStep
		if d.appends {
			a.appends++
			a.elements++
			s.Append = a.elements
		}
		switch {
		case d.queue:
			s.Key = fmt.Sprintf("%s%d}%s", queuePrefix, generation, h.Mark())
		case !d.order:
			s.Key = listKey(h, generation, d.tag, d.key)
		case d.appends:
			s.Key = fmt.Sprintf("%s%d}%s", orderPrefix, s.Append, h.Mark())
			*orders = append(*orders, s.Key)
		case d.key < len(*orders):
			s.Key = (*orders)[len(*orders)-1-d.key]
		default:
			continue
		}
		steps = append(steps, s)
	}
	return steps
}

// listKey keeps the history's mark out of the hash tag, so that the partitions do not depend on it.
func listKey(h *History, generation, tag, key int) string {
	return fmt.Sprintf("{%d%c}%d-%s", generation, 'a'+rune(tag), key, h.Mark())
}

// isRecord reports whether a list is kept in the field recordField of a hash instead of a string.
// Only Go can append to it, but it can do so without reading the entry's version, and only such
// transactions run on the uncommitted writes of their batch.
func isRecord(key string) bool {
	return !strings.HasPrefix(key, orderPrefix) && key[len(hashTag(key))] >= '0'+keysPerTag
}

func isQueue(key string) bool { return strings.HasPrefix(key, queuePrefix) }

// hashTag returns the part of a list's key that decides its partition.
func hashTag(key string) string { return key[:strings.IndexByte(key, '}')+1] }

// Finish implements Workload. It reads the lists of each generation in one transaction with its
// orders, which shows all or nothing of every transaction whose outcome is unknown.
func (a *Atomicity) Finish(ctx context.Context, p Place, h *History) error {
	return finish(ctx, p, h, func(ctx context.Context, c *client) {
		for generation, orders := range a.orders {
			for first := 0; first == 0 || first < len(orders); first += finalOrders {
				op := Op{Kind: finalKind}
				for i := range generationTags * listsPerTag {
					op.Steps = append(op.Steps, ListStep{Key: listKey(h, generation, i/listsPerTag, i%listsPerTag)})
				}
				for _, key := range orders[first:min(first+finalOrders, len(orders))] {
					op.Steps = append(op.Steps, ListStep{Key: key})
				}
				c.insist(ctx, op, listProgram{}.transact)
			}
		}
	})
}

// Judge implements Workload.
func (a *Atomicity) Judge(h *History) *Verdict {
	v := tally(h)
	var requests []check.Request
	var untried []string
	for _, k := range a.kinds() {
		sent, succeeded := false, false
		for op := range h.of(k.name) {
			requests = append(requests, requestOf(op, k.isolation))
			sent, succeeded = true, succeeded || op.Outcome == check.Done
		}
		if !succeeded && (sent || k.level == 0) {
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
		v.complainf("no request of these kinds succeeded (members need a Redis port and the workload's handlers): %s", strings.Join(untried, ", "))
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
			Partition: hashTag(s.Key), Outcome: s.Outcome, Length: s.Length, Queue: isQueue(s.Key),
		})
	}
	return r
}
