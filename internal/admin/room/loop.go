package room

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/sys/admission"
)

const (
	// tick is the time between two reads of the room's state.
	tick = 250 * time.Millisecond
	// drawEvery is the least time between two writes that draw numbers, which bounds the work that a process gives the members.
	drawEvery = 40 * time.Millisecond
	// takeOverAfter is how long the room must stand still before another process advances it.
	takeOverAfter = 2 * tick
	// idleAfter is how long the loop goes on after the last request. It covers the longest time that a visitor is told to stay away.
	idleAfter = maxRetry + 2*time.Second
	// roundTimeout outlasts a failover.
	roundTimeout = 10 * time.Second
	// lastRecordTimeout is how long a process that stops tries to record who has come in.
	lastRecordTimeout = time.Second
	// maxDrawing limits the visitors who wait for their numbers in one process.
	maxDrawing = 1 << 16
)

var errTooManyDrawing = errors.New("too many visitors are waiting for a number")

// round is one exchange with the grid, which draws the numbers of all visitors who have joined it.
type round struct {
	visitors int64
	done     chan struct{}
	// These are set when done is closed.
	first int64
	after *snapshot
	err   error
}

// rounds collects the requests for the next round. It is group commit for tickets.
type rounds struct {
	wake chan struct{}

	mu   sync.Mutex
	next *round
}

// join adds visitors, who may be none, to the next round, and returns the index of the first of them.
func (q *rounds) join(visitors int64) (_ *round, index int64, _ error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.next == nil {
		q.next = &round{done: make(chan struct{})}
		select {
		case q.wake <- struct{}{}:
		default:
		}
	}
	if index = q.next.visitors; index+visitors > maxDrawing {
		return nil, 0, errTooManyDrawing
	}
	q.next.visitors += visitors
	return q.next, index, nil
}

// pending returns the number of visitors in the next round.
func (q *rounds) pending() int64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.next == nil {
		return 0
	}
	return q.next.visitors
}

func (q *rounds) take() *round {
	q.mu.Lock()
	defer q.mu.Unlock()
	r := q.next
	q.next = nil
	if r == nil {
		r = &round{done: make(chan struct{})}
	}
	return r
}

// loop is the one goroutine of a process that talks to the grid for a room.
type loop struct {
	room *Room
	// stepped is when this process first saw the present step, and mine says that it has made that step.
	stepped time.Time
	mine    bool
	// failing and unrecorded say that the last exchange and the last record have failed.
	failing, unrecorded bool
}

// run makes rounds until ctx ends: one for each tick while there are requests, and more while visitors arrive.
func (l *loop) run(ctx context.Context) {
	r := l.room
	for began := time.Now(); ; {
		var ticked <-chan time.Time
		if time.Since(r.epoch)-time.Duration(r.lastRequest.Load()) < idleAfter {
			ticked = time.After(tick - time.Since(began))
		}
		select {
		case <-ctx.Done():
			last, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastRecordTimeout)
			l.record(last)
			cancel()
			return
		case <-ticked:
		case <-r.rounds.wake:
			time.Sleep(drawEvery - time.Since(began))
		}
		began = time.Now()
		next := r.rounds.take()
		next.err = l.exchange(ctx, next)
		close(next.done)
		if next.err != nil && !l.failing && ctx.Err() == nil {
			r.log.Warn("a waiting room cannot reach the grid, so it gives no new places; visitors keep theirs", "error", next.err)
		}
		if l.failing = next.err != nil; !l.failing {
			l.record(ctx)
		}
	}
}

// roundContext bounds the room's own requests to the grid, which are never shed.
func roundContext(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(admission.WithoutShedding(ctx), roundTimeout)
}

// record writes the admissions that visitors have collected here.
func (l *loop) record(ctx context.Context) {
	bounded, cancel := roundContext(ctx)
	defer cancel()
	more, err := l.room.collections.write(bounded, l.room.store.Load())
	if more {
		_, _, _ = l.room.rounds.join(0) // only a visitor can be one too many
	}
	if err != nil && !l.unrecorded && ctx.Err() == nil {
		l.room.log.Warn("a waiting room cannot record who has come in, so it may admit more than Active", "error", err)
	}
	l.unrecorded = err != nil
}

// exchange reads the room and advances it if that is due, and then draws. In this order, nobody who arrives after the
// start is shuffled, and nobody who arrives at an idle room is judged by its old state.
func (l *loop) exchange(ctx context.Context, next *round) error {
	ctx, cancel := roundContext(ctx)
	defer cancel()
	s := *l.room.snapshot.Load()
	if time.Since(s.read) >= tick-drawEvery || next.visitors == 0 || l.mustStep(&s) {
		if err := l.refresh(ctx, &s); err != nil {
			return err
		}
	}
	if next.visitors > 0 {
		p, err := l.room.store.Load().count(ctx, report{drawn: next.visitors})
		if errors.Is(err, grid.ErrNotFound) { // the room was removed since the last read
			if err = l.refresh(ctx, &s); err == nil {
				p, err = l.room.store.Load().count(ctx, report{drawn: next.visitors})
			}
		}
		if err != nil {
			return err
		}
		l.publish(&s, &p)
		next.first = p.Drawn - next.visitors
	}
	next.after = &s
	return nil
}

// refresh reports the load, reads the room into s, and makes a step if one is due. It creates a room again that was removed.
func (l *loop) refresh(ctx context.Context, s *snapshot) error {
	err := l.read(ctx, s)
	if errors.Is(err, grid.ErrNotFound) || errors.Is(err, grid.ErrNoSpace) {
		if err = l.room.open(ctx, l.room.store.Load().g); err == nil {
			*s = *l.room.snapshot.Load()
		}
	}
	if err != nil {
		return err
	}
	if !l.mustStep(s) && (time.Since(l.stepped) < tick/2 || !l.mine && time.Since(l.stepped) < takeOverAfter) {
		return nil
	}
	p, err := l.room.store.Load().advance(ctx, &s.settings, &s.progress)
	if errors.Is(err, grid.ErrUnmet) {
		return l.read(ctx, s)
	} else if err != nil {
		return err
	}
	stepped := p.Step != s.progress.Step
	l.publish(s, &p)
	l.mine = l.mine || stepped
	return nil
}

func (l *loop) read(ctx context.Context, s *snapshot) (err error) {
	st, began := l.room.store.Load(), time.Now()
	s.settings, err = st.settings.Read(ctx, st.key)
	l.room.meter.observe("", time.Since(began), err)
	if err != nil {
		return err
	}
	l.room.followPerAddress(&s.settings)
	p, err := st.count(ctx, l.room.meter.take())
	if err == nil {
		s.read = began
		l.publish(s, &p)
	}
	return err
}

// mustStep reports whether the settings have changed in a way that the next draw must not miss.
func (l *loop) mustStep(s *snapshot) bool {
	wall, p, limits := l.room.store.Load().g.Wall(), &s.progress, s.settings.limits()
	ahead := p.Serving - p.Drawn
	return p.Early != s.settings.early(p, wall) || ahead > 0 && s.settings.phase(p, wall) != Open ||
		limits.Active > 0 && ahead > limits.Active || float64(ahead) > max(p.usedRate(&limits)*burst.Seconds(), 1)
}

// publish puts p into s, and gives the requests a copy of that.
func (l *loop) publish(s *snapshot, p *progress) {
	if p.Step != s.progress.Step {
		l.mine = false
		if time.Since(l.room.snapshot.Load().read) < staleAfter { // a step that was made while this process was idle may be old
			l.stepped = time.Now()
		}
	}
	s.progress = *p
	l.room.snapshot.Store(new(*s))
}
