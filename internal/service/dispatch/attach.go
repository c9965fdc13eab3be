package dispatch

import (
	"context"
	"encoding/json"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

const (
	// maxAttachPause is the longest pause between a worker's attempts to attach.
	maxAttachPause = time.Second
	// rebalanceEvery is about how often an attached worker checks whether another member has fewer
	// workers, as one has after its restart.
	rebalanceEvery = 10 * time.Second
	// censusTimeout bounds a census, and stragglerTime the wait for the others once a member has answered.
	censusTimeout = 5 * time.Second
	stragglerTime = 100 * time.Millisecond
)

// session is a worker's connection to a member. The worker has dialled it, and serves it.
type session struct {
	addr    string
	ended   chan struct{}
	leaving bool // guarded by d.mu
}

// censusAnswer is what a member tells a worker that looks for one.
type censusAnswer struct {
	Workers int      `json:"workers"`
	Denied  []string `json:"denied,omitempty"` // the units that the worker's user may not run

	addr string
}

func (d *Dispatcher) census(who *access.Who, units []string) Reply {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closing {
		return failure(statusDeclined, "the member is stopping")
	}
	denied := slices.DeleteFunc(units, func(unit string) bool { return !access.Refused(who.May(access.Need{Right: access.Run, Name: unit})) })
	return replyJSON(censusAnswer{Workers: d.workerCount(), Denied: denied})
}

// workerCount counts the workers that stay attached to this member. The caller holds d.mu.
func (d *Dispatcher) workerCount() (n int) {
	for l := range d.workers {
		if !l.leaving {
			n++
		}
	}
	return n
}

// keepAttached keeps a worker attached to a member with few workers, until it leaves. It moves by
// opening the new session before it retires the old one.
func (d *Dispatcher) keepAttached() {
	var current *session
	defer func() { d.retire(current) }()
	warned := map[string]bool{}
	for wait := backoff.Min; d.leaving.Err() == nil; wait = min(2*wait, maxAttachPause) {
		if addr := d.chooseMember(current, warned); addr != "" {
			if next := d.openSession(addr); next != nil {
				d.retire(current)
				current = next
			}
		}
		if current != nil {
			began, timer := time.Now(), time.NewTimer(backoff.Jittered(rebalanceEvery))
			select {
			case <-current.ended:
				current = nil
			case <-timer.C:
			case <-d.leaving.Done():
			}
			if timer.Stop(); time.Since(began) > maxAttachPause {
				wait = backoff.Min
			}
		}
		if backoff.Pause(d.leaving, wait) && (current != nil || wait > backoff.Max) {
			_ = d.cfg.Refresh(d.leaving) // the members that are known will do otherwise
		}
	}
}

// chooseMember returns the address of the member to attach to, or "" if there is no better one.
func (d *Dispatcher) chooseMember(current *session, warned map[string]bool) string {
	hosted := d.Hosted()
	var units []string
	for _, h := range hosted {
		units = append(units, h.spec.Unit)
	}
	warn := func(h *Hosted, hint string) {
		if key := h.spec.Unit + hint; !warned[key] {
			warned[key] = true
			h.spec.Logger.Warn("this worker runs jobs, but gets no calls and is not listed as an instance", "unit", h.spec.Unit, "hint", hint)
		}
	}
	if len(d.cfg.Members()) == 0 {
		for _, h := range hosted {
			warn(h, "the grid's level is too low: see spacegrid upgrade status")
		}
	}
	answers := d.takeCensus(units)
	if len(answers) == 0 {
		return ""
	}
	rand.Shuffle(len(answers), func(i, j int) { answers[i], answers[j] = answers[j], answers[i] })
	best := slices.MinFunc(answers, func(a, b censusAnswer) int { return a.Workers - b.Workers })
	for _, h := range hosted {
		if slices.Contains(best.Denied, h.spec.Unit) {
			warn(h, "grant its user the rule run:"+h.spec.Unit)
		}
	}
	if len(best.Denied) == len(units) {
		return ""
	}
	if current != nil && !slices.ContainsFunc(answers, func(a censusAnswer) bool { return a.addr == current.addr && a.Workers > best.Workers+1 }) {
		return ""
	}
	return best.addr
}

// takeCensus asks all members concurrently, and returns the answers that come in time.
func (d *Dispatcher) takeCensus(units []string) (answers []censusAnswer) {
	ctx, cancel := context.WithTimeout(d.leaving, censusTimeout)
	defer cancel()
	var mu sync.Mutex // guards answers and stragglers
	var stragglers *time.Timer
	var wg sync.WaitGroup
	for _, m := range d.cfg.Members() {
		wg.Go(func() {
			a := censusAnswer{addr: m.Addr}
			if r := d.ask(ctx, m.Addr, encodeJSON(kindCensus, units)); r.Status != OK || json.Unmarshal(r.Body, &a) != nil {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			if answers = append(answers, a); stragglers == nil {
				stragglers = time.AfterFunc(stragglerTime, cancel)
			}
		})
	}
	if wg.Wait(); stragglers != nil {
		stragglers.Stop()
	}
	return answers
}

// openSession connects to a member and starts to serve its requests. It returns nil after a failure.
func (d *Dispatcher) openSession(addr string) *session {
	ctx, cancel := context.WithTimeout(d.leaving, deadAfter)
	defer cancel()
	nc, err := wire.Open(ctx, d.cfg.Dial, addr, wire.PurposeWorker)
	if err != nil {
		return nil
	}
	s := &session{addr: addr, ended: make(chan struct{})}
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.start(func() { d.serveSession(s, nc) }) {
		nc.Close()
		return nil
	}
	d.sessions++
	return s
}

func (d *Dispatcher) serveSession(s *session, nc net.Conn) {
	defer context.AfterFunc(d.ctx, func() { nc.Close() })()
	wire.NewServer(wire.ServerConfig{
		Handle: func(ctx context.Context, _ uint8, request []byte) ([]byte, error) {
			return d.answer(ctx, request, nil, s).encode(), nil
		},
		Stream: func(ctx context.Context, _ uint8, request []byte, send func([]byte) error) error {
			return send(d.answer(ctx, request, send, s).encode())
		},
		MaxFrame: maxFrame, IdleTimeout: deadAfter,
	}).Serve(nc)
	close(s.ended)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.sessions--
	d.settled.Notify()
}

// retire asks the member of a session to hang up once its calls are answered. s may be nil.
func (d *Dispatcher) retire(s *session) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if s != nil {
		s.leaving = true
		d.announce()
	}
}
