//go:build proof

package sites

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab/labtest"
)

// The spaces of the load. Structures are in the default space.
const (
	bankSpace     = "bank"
	counterSpace  = "counters"
	leaseSpace    = "leases"
	briefSpace    = "brief" // its leases end during the test
	jobSpace      = "jobs"
	largeSpace    = "large" // has a memory limit
	eventualSpace = "eventual"
	fillerSpace   = "filler"
)

const (
	accounts = 20
	// stepPause is the pause of each worker, and stepTime limits one of its steps.
	stepPause = 40 * time.Millisecond
	stepTime  = 10 * time.Second
	// removalLag is how many writes later a worker removes one, so that a tail also removes what the fork has.
	removalLag = 15
	// Every spaceEvery steps, a worker creates a space.
	spaceEvery = 25
)

// lastLabel numbers the writes of all loads.
var lastLabel atomic.Int64

// loadOptions vary a load.
type loadOptions struct {
	// far is a client that opens the eventual space, and counts in it. If it is nil, no write is pending when the load stops.
	far *grid.Grid
	// drops lets the load drop the spaces that it has created, which a tail would only list.
	drops bool
	// locked is called with the token of each lock.
	locked func(token uint64)
}

// load is the mixed load of one client, on keys of its own.
type load struct {
	loadOptions
	stage   *stage
	ledger  *ledger
	g       *grid.Grid
	prefix  string
	spaces  map[string]*grid.Space[item]
	workers *labtest.Load
	// calls ends the calls that are in flight.
	calls  context.Context
	cancel context.CancelFunc

	// claims has the *grid.Claim of each job, by "space/key".
	claims sync.Map
	// keepSpaces ends the drops.
	keepSpaces atomic.Bool

	eventual *grid.Eventual[item]
	unsynced []time.Time // when the pending writes began

	mu        sync.Mutex // guards what follows
	succeeded map[string]int
	lastError map[string]error
	// firstSuccess and lastSuccess are the times of acknowledgements.
	firstSuccess, lastSuccess time.Time
}

// startLoad begins a round, or with a ledger that is in use adds a client to it.
func (s *stage) startLoad(g *grid.Grid, ledger *ledger, o loadOptions) *load {
	s.rounds++
	l := &load{
		loadOptions: o, stage: s, ledger: ledger, g: g, prefix: fmt.Sprintf("r%d-", s.rounds), spaces: s.openSpaces(g),
		workers: labtest.NewLoad(s), succeeded: map[string]int{}, lastError: map[string]error{},
	}
	l.calls, l.cancel = context.WithCancel(s.Context())
	s.Cleanup(l.cancel)
	await(s, "write the counter", func(ctx context.Context) error {
		_, err := l.spaces[counterSpace].Write(ctx, item{ID: l.prefix + "n"})
		return err
	})
	l.firstSuccess = time.Now()
	l.startEntries()
	l.startStructures()
	l.work("locks", l.lock())
	l.work("counter", l.count)
	if o.far != nil {
		var err error
		l.eventual, err = grid.OpenEventual[item](s.Context(), o.far, eventualSpace)
		must(s, err)
		must(s, errors.Join(l.eventual.Write(s.Context(), item{ID: l.prefix + "n"}), l.eventual.Sync(s.Context())))
		l.work("eventual counter", l.countEventually)
	}
	return l
}

func (s *stage) openSpaces(g *grid.Grid) map[string]*grid.Space[item] {
	spaces := map[string]*grid.Space[item]{}
	await(s, "open the spaces", func(ctx context.Context) error {
		if _, err := g.Describe(ctx, eventualSpace); errors.Is(err, grid.ErrNoSpace) {
			created, err := grid.OpenEventual[item](ctx, g, eventualSpace)
			if err != nil {
				return err
			}
			must(s, created.Close())
		}
		for _, name := range []string{bankSpace, counterSpace, leaseSpace, briefSpace, jobSpace, largeSpace, eventualSpace} {
			var o grid.SpaceOptions
			if name == largeSpace {
				o.MemoryLimit = space.LeastMemoryLimit(partitions)
			}
			var err error
			if spaces[name], err = grid.OpenSpaceWith[item](ctx, g, name, o); err != nil {
				return err
			}
		}
		return nil
	})
	return spaces
}

// work repeats a step in the background. An error that no outage explains fails the test.
func (l *load) work(name string, step func(context.Context) error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.succeeded[name] = 0
	l.workers.Repeat(stepPause, func(int) error {
		ctx, cancel := context.WithTimeout(l.calls, stepTime)
		defer cancel()
		err := step(ctx)
		l.mu.Lock()
		defer l.mu.Unlock()
		if err == nil {
			l.succeeded[name]++
		}
		l.lastError[name] = err
		for _, passing := range []error{nil, errNoEffect, grid.ErrUnavailable, grid.ErrIndeterminate, grid.ErrOverloaded, context.DeadlineExceeded, context.Canceled} {
			if errors.Is(err, passing) && !strings.Contains(fmt.Sprint(err), "dial again") {
				return nil
			}
		}
		return fmt.Errorf("%s, at %s: %w", name, time.Now().UTC().Format(time.StampMilli), err)
	})
}

// record makes a write, and passes note what the client knows of it.
func (l *load) record(write func() error, note func(call)) error {
	begun := time.Now()
	err := write()
	c := callOf(begun, err)
	l.ledger.edit(func() { note(c) })
	if err == nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.lastSuccess = time.Now()
	}
	return err
}

// write adds or removes the fact of a label.
type write func(ctx context.Context, label string) error

// churn starts a worker that adds facts, and removes every second one later unless remove is nil.
func (l *load) churn(name string, fact func(label string) string, add, remove write) {
	var added []string
	l.work(name, func(ctx context.Context) error {
		if remove != nil && len(added) > removalLag {
			label := added[0]
			added = added[2:]
			return l.record(func() error { return remove(ctx, label) }, func(c call) { l.ledger.removed[fact(label)] = c })
		}
		label := fmt.Sprint("op", lastLabel.Add(1))
		err := l.record(func() error { return add(ctx, label) }, func(c call) { l.ledger.added[fact(label)] = c })
		if err == nil {
			added = append(added, label)
		}
		return err
	})
}

// removed is the outcome of a removal that reports whether it has found its target.
func removed(found bool, err error) error {
	if err == nil && !found {
		return errNoEffect
	}
	return err
}

func (l *load) startEntries() {
	in := func(name string) func(string) string { return func(label string) string { return name + "/" + label } }
	put := func(name, pad string, options ...grid.WriteOption) write {
		return func(ctx context.Context, label string) error {
			_, err := l.spaces[name].Write(ctx, item{ID: label, Pad: pad}, options...)
			return err
		}
	}
	remove := func(name string) write {
		return func(ctx context.Context, label string) error { return removed(l.spaces[name].Delete(ctx, label)) }
	}
	for i := range uint64(2) {
		l.churn(fmt.Sprint("transfers ", i), in(bankSpace), l.transfer(rand.New(rand.NewPCG(*seed, i))), nil)
	}
	l.churn("leases", in(leaseSpace), put(leaseSpace, "", grid.WithLease(24*time.Hour)), remove(leaseSpace))
	l.churn("large", in(largeSpace), put(largeSpace, strings.Repeat("x", 4<<10)), remove(largeSpace))
	l.churn("eventual entries", in(eventualSpace), put(eventualSpace, ""), nil)
	l.churn("jobs", in(jobSpace), put(jobSpace, ""), l.finishJob)
	brief := put(briefSpace, "", grid.WithLease(interval))
	l.work("brief leases", func(ctx context.Context) error { return brief(ctx, fmt.Sprint(lastLabel.Add(1))) })
	l.work("spaces", l.changeSpaces())
}

func (l *load) transfer(r *rand.Rand) write {
	return func(ctx context.Context, label string) error {
		bank, pair := l.spaces[bankSpace], r.Perm(accounts)
		receipt := item{ID: label, N: 1 + r.Int64N(1000), From: fmt.Sprint(l.prefix, pair[0]), To: fmt.Sprint(l.prefix, pair[1])}
		return l.g.Transact(ctx, func(tx *grid.Tx) error {
			for _, move := range []item{{ID: receipt.From, N: -receipt.N}, {ID: receipt.To, N: receipt.N}} {
				account, err := bank.In(tx).Read(move.ID)
				if err != nil && !errors.Is(err, grid.ErrNotFound) {
					return err
				}
				if err := bank.In(tx).Write(item{ID: move.ID, N: account.N + move.N}); err != nil {
					return err
				}
			}
			return bank.In(tx).Write(receipt)
		})
	}
}

func (l *load) finishJob(ctx context.Context, label string) error {
	claim, err := l.g.Claim(ctx, jobSpace, label, grid.ClaimOptions{Lease: time.Hour})
	if err == nil {
		l.claims.Store(jobSpace+"/"+label, claim)
		err = claim.Ack(ctx)
	}
	if errors.Is(err, grid.ErrNotFound) || errors.Is(err, grid.ErrFenced) { // the job was in a tail, or the claim is of the old site
		return errNoEffect
	}
	return err
}

// changeSpaces returns a step that sometimes creates a space with one entry, and drops the one before if it may.
func (l *load) changeSpaces() func(context.Context) error {
	var steps int
	var last string
	fact := func(label string) string { return "extra-" + label + "/x" }
	return func(ctx context.Context) error {
		if steps++; steps%spaceEvery != 1 {
			return nil
		}
		if label := last; l.drops && !l.keepSpaces.Load() && label != "" {
			last = ""
			return l.record(func() error { return l.g.DropSpace(ctx, "extra-"+label) }, func(c call) { l.ledger.removed[fact(label)] = c })
		}
		label := fmt.Sprint("op", lastLabel.Add(1))
		err := l.record(func() error {
			extra, err := grid.OpenSpace[item](ctx, l.g, "extra-"+label)
			if err == nil {
				_, err = extra.Write(ctx, item{ID: "x"})
			}
			if errors.Is(err, grid.ErrNoSpace) && !l.drops { // it was created in a tail
				return errNoEffect
			}
			return err
		}, func(c call) { l.ledger.added[fact(label)] = c })
		if err == nil {
			last = label
		}
		return err
	}
}

func (l *load) startStructures() {
	const d = grid.DefaultSpace
	in := func(name string) func(string) string {
		return func(label string) string { return d + "/" + l.prefix + name + " " + label }
	}
	one := func(n int, err error) error { return removed(n == 1, err) }
	list, set := grid.ListOf[string](l.g, d, l.prefix+"list"), grid.SetOf[string](l.g, d, l.prefix+"set")
	sorted, fields := grid.SortedOf[string](l.g, d, l.prefix+"sorted"), grid.MapOf[int](l.g, d, l.prefix+"map")
	stream := grid.StreamOf[item](l.g, d, l.prefix+"stream")
	l.churn("list", in("list"),
		func(ctx context.Context, x string) error { return failure(list.Push(ctx, x)) },
		func(ctx context.Context, x string) error { return removed(list.Remove(ctx, x)) })
	l.churn("set", in("set"),
		func(ctx context.Context, x string) error { return failure(set.Add(ctx, x)) },
		func(ctx context.Context, x string) error { return one(set.Remove(ctx, x)) })
	l.churn("sorted set", in("sorted"),
		func(ctx context.Context, x string) error { return failure(sorted.Put(ctx, x, 1.5)) },
		func(ctx context.Context, x string) error { return one(sorted.Remove(ctx, x)) })
	l.churn("map", in("map"),
		func(ctx context.Context, x string) error { return failure(fields.Put(ctx, x, 1)) },
		func(ctx context.Context, x string) error { return one(fields.Remove(ctx, x)) })
	l.churn("stream", in("stream"), func(ctx context.Context, x string) error { return failure(stream.Append(ctx, item{ID: x})) }, nil)
}

func failure[T any](_ T, err error) error { return err }

// lock returns a step that takes and releases a lock, whose tokens must rise.
func (l *load) lock() func(context.Context) error {
	var last uint64
	return func(ctx context.Context) error {
		lock, err := l.g.Lock(ctx, "printer", grid.LockOptions{Lease: time.Second, Manual: true})
		if err != nil {
			return err
		}
		if lock.Token <= last {
			return fmt.Errorf("token %d follows %d", lock.Token, last)
		}
		if last = lock.Token; l.locked != nil {
			l.locked(last)
		}
		if err := l.g.Unlock(ctx, lock.Name, lock.ID); !errors.Is(err, grid.ErrFenced) {
			return err
		}
		return nil
	}
}

func (l *load) count(ctx context.Context) error {
	key := counterSpace + "/" + l.prefix + "n"
	return l.record(func() error { return failure(l.spaces[counterSpace].Change(ctx, l.prefix+"n", grid.Add("n", 1))) },
		func(c call) { l.ledger.counted[key] = append(l.ledger.counted[key], c) })
}

func (l *load) eventualKey() string { return eventualSpace + "/" + l.prefix + "n" }

// countEventually adds 1 in this process. The write counts as acknowledged once a Sync has returned.
func (l *load) countEventually(ctx context.Context) error {
	begun := time.Now()
	if err := l.eventual.Change(ctx, l.prefix+"n", grid.Add("n", 1)); err != nil {
		return fmt.Errorf("a write to an eventual space needs no primary: %s", err.Error())
	}
	l.unsynced = append(l.unsynced, begun)
	ctx, cancel := context.WithTimeout(ctx, interval)
	defer cancel()
	return l.sync(ctx)
}

func (l *load) sync(ctx context.Context) error {
	if err := l.eventual.Sync(ctx); err != nil {
		return err
	}
	l.ledger.edit(func() {
		for _, begun := range l.unsynced {
			l.ledger.counted[l.eventualKey()] = append(l.ledger.counted[l.eventualKey()], callOf(begun, nil))
		}
	})
	l.unsynced = nil
	return nil
}

// awaitProgress waits until every worker has succeeded several times more.
func (l *load) awaitProgress() {
	l.stage.Helper()
	goals := map[string]int{}
	await(l.stage, "the load goes on", func(context.Context) (err error) {
		if l.stage.Failed() {
			l.stage.FailNow()
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		for name, n := range l.succeeded {
			if goals[name] == 0 {
				goals[name] = n + removalLag/2
			}
			if n < goals[name] {
				err = errors.Join(err, fmt.Errorf("%s lacks %d steps", name, goals[name]-n), l.lastError[name])
			}
		}
		return err
	})
}

// stop lets the calls in flight finish, and commits the pending writes.
func (l *load) stop() {
	l.stage.Helper()
	if l.workers.Stop(); l.eventual != nil {
		await(l.stage, "commit the pending writes", l.sync)
		must(l.stage, l.eventual.Close())
	}
}

// abort ends the calls in flight. The load must have no far client.
func (l *load) abort() {
	l.workers.Cancel()
	l.cancel()
	l.workers.Stop()
}

// fillChangelog writes more than the members' changelogs keep.
func (s *stage) fillChangelog() {
	filler, err := grid.OpenSpace[item](s.Context(), s.client, fillerSpace)
	must(s, err)
	pad := strings.Repeat("x", 512<<10)
	for i := range memberMemory / 16 * 5 / 4 / len(pad) {
		await(s, "fill the changelog", func(ctx context.Context) error {
			return failure(filler.Write(ctx, item{ID: fmt.Sprint("{f}", i%2), Pad: pad}))
		})
	}
	for i := range 2 {
		await(s, "delete the filler", func(ctx context.Context) error { return failure(filler.Delete(ctx, fmt.Sprint("{f}", i))) })
	}
}
