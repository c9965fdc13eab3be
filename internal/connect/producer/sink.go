package producer

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/broker"
	"github.com/spacegrid/spacegrid/internal/connect/connector"
)

const (
	// callTimeout limits one call of the Log. It is below datapump.DefaultCallTimeout, so that the
	// pump hears the reason.
	callTimeout = 20 * time.Second
	// pollEvery is the interval between calls of Log.Poll.
	pollEvery = time.Second
)

// Config configures a Sink. Log and Encoder are required.
type Config struct {
	Log     Log
	Encoder *broker.Encoder
	// Partitions is how many the grid has.
	Partitions int
	Logger     *slog.Logger
	// Refence makes the pumps ask for all watermarks again. It is called when the broker has failed
	// between batches, or has come back with less than it had. It must not block.
	Refence func()
	// Superseded is called when a host with a higher term has written. It must not block.
	Superseded func(term uint64)
}

// Sink sends the changes of all partitions to a Log. Its methods may be called concurrently, and are
// serialized. It connects on first use.
type Sink struct {
	cfg      Config
	life     context.Context // ends with Close
	end      context.CancelFunc
	polling  sync.WaitGroup
	closeLog func() error
	warnings atomic.Pointer[[]string]

	// lock guards the fields below and the calls of the Log. It is a channel so that waiting for it
	// can be canceled.
	lock   chan struct{}
	state  state
	loaded bool // state is that of the Log, plus deferred
	// deferred are marks that only a fence has changed. They join the next commit, so that a new
	// leader does not cost a commit for each partition. Losing them is safe: an earlier leader can
	// only offer committed changes, and the watermark filters out those that were sent.
	deferred map[string][]byte
	resyncs  map[space.PartitionID]*resync
	// rejected are the entries of snapshots that the broker has rejected in a commit.
	rejected map[datapump.LetterID]error
}

// Open returns a sink that owns cfg.Log. It does not block.
func Open(cfg Config) *Sink {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if cfg.Refence == nil {
		cfg.Refence = func() {}
	}
	s := &Sink{cfg: cfg, lock: make(chan struct{}, 1), closeLog: sync.OnceValue(cfg.Log.Close)}
	s.life, s.end = context.WithCancel(context.Background())
	s.polling.Go(s.pollLoop)
	return s
}

// Close cancels the call in progress, waits for it and closes the Log.
func (s *Sink) Close() error {
	s.end()
	s.polling.Wait()
	s.lock <- struct{}{}
	defer s.unlock()
	return s.closeLog()
}

// Warnings returns those of the latest poll. It does not block.
func (s *Sink) Warnings() []string {
	if w := s.warnings.Load(); w != nil {
		return *w
	}
	return nil
}

// Fence implements datapump.Sink.
func (s *Sink) Fence(ctx context.Context, f datapump.Fence) (datapump.Standing, error) {
	if err := s.acquire(ctx); err != nil {
		return datapump.Standing{}, err
	}
	defer s.unlock()
	p := s.state.partition(f.Partition)
	if r := s.resyncs[f.Partition]; r != nil && r.target.History == f.History && r.target.Epoch < f.Epoch {
		delete(s.resyncs, f.Partition)
	}
	m, err := p.bind(&f)
	switch {
	case err != nil:
	case p.History.IsZero(), p.History == m.History:
		s.deferMark(f.Partition, m)
	default: // the next history can only continue from this one if it is stored
		err = s.commit(commit{updates: map[string][]byte{markKey(f.Partition): m.encode()}})
	}
	if err != nil {
		return datapump.Standing{}, err
	}
	standing := datapump.Standing{Seq: p.Seq, Settled: p.settled}
	for i := range p.letters {
		standing.Hold(&p.letters[i])
	}
	return standing, nil
}

// Apply implements datapump.Sink.
func (s *Sink) Apply(ctx context.Context, b *datapump.Batch) error {
	if err := s.acquire(ctx); err != nil {
		return err
	}
	defer s.unlock()
	plan, changes := s.newPlan(), 0
	for i := range b.Sections {
		changes += len(b.Sections[i].Changes)
	}
	plan.open.messages = make([]Message, 0, min(changes, s.cfg.Log.MaxMessages()))
	for i := range b.Sections {
		if err := plan.addSection(&b.Sections[i]); err != nil {
			return &datapump.PartitionError{Partition: b.Sections[i].Partition, Err: err}
		}
	}
	for i := range b.Sections {
		delete(s.resyncs, b.Sections[i].Partition)
	}
	err := s.commit(plan.commits()...)
	if refused, ok := errors.AsType[*datapump.RefusedError](err); ok {
		return &datapump.PartitionError{Partition: refused.Partition, Err: err}
	}
	return err
}

// VerifyWatermarks stores all fences and checks that the broker still has what it had. If it has not,
// this fails or Config.Refence has been called.
func (s *Sink) VerifyWatermarks(ctx context.Context, _ []datapump.Watermark) error {
	if err := s.acquire(ctx); err != nil {
		return err
	}
	defer s.unlock()
	return s.poll()
}

// acquire takes the lock and loads the state if necessary. After an error the lock is not held.
func (s *Sink) acquire(ctx context.Context) error {
	select {
	case s.lock <- struct{}{}:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	err := ctx.Err()
	if s.life.Err() != nil {
		err = datapump.ErrClosed
	}
	if err == nil && !s.loaded {
		err = s.load()
	}
	if err != nil {
		s.unlock()
	}
	return err
}

func (s *Sink) unlock() { <-s.lock }

// call makes one call of the Log. It does not use a caller's context, because a member that gives up
// would otherwise force a reload on all others.
func (s *Sink) call(do func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(s.life, callTimeout)
	defer cancel()
	err := do(ctx)
	if _, rejected := errors.AsType[*RejectedError](err); err != nil && !rejected {
		s.loaded = false
		s.warnings.Store(nil) // the error says more, and they would be stale
	}
	if superseded, ok := errors.AsType[*connector.SupersededError](err); ok && s.cfg.Superseded != nil {
		s.cfg.Superseded(superseded.Term)
	}
	return err
}

// load replaces the state by that of the Log.
func (s *Sink) load() error {
	var records map[string][]byte
	err := s.call(func(ctx context.Context) (err error) {
		records, err = s.cfg.Log.Load(ctx)
		return err
	})
	if err != nil {
		return err
	}
	before, loaded := s.state, state{partitions: map[space.PartitionID]*partition{}}
	if err := loaded.update(records); err != nil {
		return err
	}
	s.state, s.loaded = loaded, true
	s.deferred, s.resyncs, s.rejected = map[string][]byte{}, map[space.PartitionID]*resync{}, map[datapump.LetterID]error{}
	if len(records[LostKey]) > 0 {
		s.cfg.Logger.Warn("producer: the broker has messages but no record of how far this sink has come; every partition is sent again as a reset and a snapshot")
		for id := range space.PartitionID(s.cfg.Partitions) {
			s.deferMark(id, mark{settled: s.state.partition(id).settled, incomplete: true, lost: true})
		}
		s.deferred[LostKey] = nil
	}
	for id, p := range before.partitions {
		if s.state.partition(id).Seq < p.Seq {
			s.cfg.Refence()
			break
		}
	}
	return nil
}

func (s *Sink) deferMark(id space.PartitionID, m mark) {
	if p := s.state.partition(id); p.mark != m {
		p.mark, s.deferred[markKey(id)] = m, m.encode()
	}
}

// commit executes commits in order, the first one with the deferred updates, and applies each to the
// state. A message that the broker rejects is reported as a *datapump.RefusedError.
func (s *Sink) commit(commits ...commit) error {
	for _, c := range commits {
		updates := maps.Clone(s.deferred)
		if maps.Copy(updates, c.updates); len(updates) == 0 {
			continue // messages always come with a mark
		}
		err := s.call(func(ctx context.Context) error { return s.cfg.Log.Commit(ctx, c.messages, updates) })
		if rejected, ok := errors.AsType[*RejectedError](err); ok {
			m := &c.messages[rejected.Index]
			return &datapump.RefusedError{Partition: m.Partition, Seq: m.seq, Err: rejected.Err}
		}
		if err != nil {
			return err
		}
		clear(s.deferred)
		if err := s.state.update(updates); err != nil {
			s.loaded = false
			return err
		}
	}
	return nil
}

// pollLoop polls until the sink is closed. A failure is passed to the pumps, which retry, show it in
// their status and raise the alarm.
func (s *Sink) pollLoop() {
	ticker := time.NewTicker(pollEvery)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
		case <-s.life.Done():
			return
		}
		s.lock <- struct{}{}
		failed := s.loaded && s.poll() != nil
		s.unlock()
		if failed && s.life.Err() == nil {
			s.cfg.Refence()
		}
	}
}

func (s *Sink) poll() error {
	if err := s.commit(commit{}); err != nil {
		return err
	}
	return s.call(func(ctx context.Context) error {
		warnings, err := s.cfg.Log.Poll(ctx)
		s.warnings.Store(&warnings)
		return err
	})
}

// Progress returns how far a partition has been sent, and the spaces that it has at that point.
func (s *Sink) Progress(ctx context.Context, id space.PartitionID) (space.Position, []space.Definition, error) {
	if err := s.acquire(ctx); err != nil {
		return space.Position{}, nil, err
	}
	defer s.unlock()
	p := s.state.partition(id)
	var defs []space.Definition
	for _, known := range p.spaces {
		defs = append(defs, *known.def)
	}
	return p.Position, defs, nil
}
