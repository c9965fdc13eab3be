package timers

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/entry/jobstate"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
	"github.com/spacegrid/spacegrid/internal/sys/admission"
	"github.com/spacegrid/spacegrid/internal/sys/stack"
)

const (
	// lookahead is how far ahead one pass reads, and so the time between two passes. A timer that is set for a nearer time
	// may be late by as much.
	lookahead = 250 * time.Millisecond
	// pageSize limits the timers of one read.
	pageSize = 2048
)

// Config says which timers a poller fires, and how. All fields are required.
type Config struct {
	Queue Queue
	// Unit and Handler name the handler that takes a timer. It returns a refusal of the method through [Refused].
	Unit, Handler string
	// Route returns the routing key of an encoded request.
	Route func(request []byte) ([]byte, error)
	// Calls limits the calls in progress, and Attempts those of one timer that may fail.
	Calls, Attempts int
	// Backoff returns the pause after a failed attempt, given the number of earlier ones.
	Backoff func(earlier int) time.Duration
	// Task gets the lines for the log.
	Task *hosting.Task
}

// Poller fires the timers of a queue in the partitions that its member leads.
//
// It works in passes over the index, from the earliest timer to a little after now, and starts each timer's call at its
// time. A pass does not wait for the calls, and the next one skips those that are in progress. So a slow timer delays no
// other while there are free calls.
type Poller struct {
	config Config
	g      *grid.Grid
	slots  chan struct{} // one item for each call in progress
	calls  stack.Pool

	mu     sync.Mutex
	firing map[string]bool // the keys of the calls in progress
}

// NewPoller returns a poller for the handle of a member.
func NewPoller(g *grid.Grid, c Config) *Poller {
	return &Poller{config: c, g: g, slots: make(chan struct{}, c.Calls), firing: map[string]bool{}}
}

// Run starts calls until taking ends, and then waits for them. They run under working.
func (p *Poller) Run(taking, working context.Context) {
	defer p.calls.Wait()
	working = admission.WithoutShedding(working) // the calls are bounded, and a refused one would only come again
	for taking.Err() == nil {
		next := time.Now().Add(lookahead)
		if err := p.pass(taking, working, p.g.Wall().Add(lookahead)); err != nil && taking.Err() == nil {
			p.config.Task.Log(hosting.Failed, "timers cannot be read, and are tried again", "queue", p.config.Queue, "error", err)
		}
		sleep(taking, time.Until(next))
	}
}

// pass starts the calls of the timers that are due by end.
func (p *Poller) pass(taking, working context.Context, end time.Time) error {
	for after, more := []byte(nil), true; more; more = after != nil {
		// The copy is from before the read, which may still find a timer whose call ends meanwhile.
		skip := p.inProgress()
		page, next, err := p.read(taking, end, after)
		if err != nil {
			return err
		}
		for i := range page {
			if !skip[string(page[i].Key)] && !p.start(taking, working, &page[i]) {
				return nil
			}
		}
		after = next
	}
	return nil
}

func (p *Poller) inProgress() map[string]bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return maps.Clone(p.firing)
}

// read returns a page of the timers that are due by end, earliest first, and the position of the next page or nil. It reads
// the member's own replicas without asking a quorum, because each call validates its timer.
func (p *Poller) read(ctx context.Context, end time.Time, after []byte) (page []space.Entry, next []byte, err error) {
	led := p.ledPartitions(ctx)
	if len(led) == 0 {
		return nil, nil, nil
	}
	def, ok := engine.Router(p.g).State().Space(string(p.config.Queue))
	if !ok {
		p.config.Task.Notify(slog.LevelWarn, "a queue of timers was dropped with its timers, and is created again", "queue", p.config.Queue)
		return nil, nil, p.config.Queue.Prepare(ctx, p.g, p.config.Attempts)
	}
	sort := space.Sort{By: jobstate.TimerDueField, After: after, Limit: pageSize}
	ranking, err := space.NewRanking(sort)
	due, unfit := jobstate.TimersDueBy(end)
	if err := errors.Join(err, unfit); err != nil {
		return nil, nil, err
	}
	m, err := engine.Router(p.g).Match(ctx, cluster.Local, cluster.Match{Space: def.ID, Predicate: due, Partitions: led, Sort: &sort})
	for i := range m.Entries {
		ranking.Add(m.Entries[i])
	}
	page, next = ranking.Page()
	return page, next, cmp.Or(err, m.Code.Err())
}

// ledPartitions returns the partitions of the groups that this member leads.
func (p *Poller) ledPartitions(ctx context.Context) (led []space.PartitionID) {
	state := engine.Router(p.g).State()
	for i := range state.Groups {
		greetings, _ := p.g.Node().Hello(ctx, state.Groups[i].ID) // only the leader answers
		for _, g := range greetings {
			if int(g.Partition) < len(state.Table) && state.Table[g.Partition] == state.Groups[i].ID { // a moving one is in two groups
				led = append(led, g.Partition)
			}
		}
	}
	return led
}

// start waits for the time of a timer and for a free call, and starts that. It returns false if taking ends first.
func (p *Poller) start(taking, working context.Context, e *space.Entry) bool {
	if !sleep(taking, min(jobstate.TimerDue(e.Value).Sub(p.g.Wall()), lookahead)) {
		return false
	}
	select {
	case p.slots <- struct{}{}:
	case <-taking.Done():
		return false
	}
	key := string(e.Key)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.firing[key] = true
	p.calls.Go(func() {
		if err := p.fire(working, e); err != nil && working.Err() == nil {
			p.config.Task.Log(hosting.Transient, "a timer cannot be fired now, and stays due", "key", key, "error", err)
			sleep(taking, unavailablePause)
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.firing, key)
		<-p.slots
	})
	return true
}

// sleep waits for d, and reports whether ctx is still alive.
func sleep(ctx context.Context, d time.Duration) bool {
	if d > 0 {
		select {
		case <-time.After(d):
		case <-ctx.Done():
		}
	}
	return ctx.Err() == nil
}
