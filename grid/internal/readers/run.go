package readers

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/connector"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/status/overview"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
	"github.com/spacegrid/spacegrid/internal/sys/wake"
)

const (
	// The pause after a failed attempt doubles from minRetry to maxRetry.
	minRetry = 100 * time.Millisecond
	maxRetry = 10 * time.Second
	// probeEvery is the interval at which a host measures its lag and looks for restored partitions.
	// probeTimeout limits one measurement.
	probeEvery   = time.Second
	probeTimeout = 2 * time.Second
	// flushTimeout is how long a reader waits for a sink before it reports that as trouble.
	flushTimeout = 15 * time.Second
)

// errRestored ends an attempt whose partitions may have gone back in time.
var errRestored = errors.New("a group of partitions has been started again from the stores")

// run is one term of a member as a reader's host. It is a sequence of attempts, each of which starts
// from what the partitions have, so nothing but the progress is carried over a failure.
type run struct {
	*Manager
	reader   cluster.Reader
	pause    pause
	term     uint64
	log      *slog.Logger
	progress progress
	db       atomic.Pointer[database] // nil until it is open
	owned    *ownedTables
	refilled chan struct{} // closed when the reserves of ids have been filled once, or that has failed
	// lost is why the database cannot continue from the positions. It forces a load.
	lost error
}

func newRun(m *Manager, reader cluster.Reader, term uint64) *run {
	r := &run{Manager: m, reader: reader, term: term, refilled: make(chan struct{}), log: m.Logger.With("reader", reader.Name)}
	r.progress.status = overview.Reader{Name: reader.Name, Host: string(m.Node.Name()), Term: term, State: overview.ReaderStarting}
	r.owned = newOwnedTables(r)
	return r
}

// loop makes attempts until ctx ends, or a later host is found.
func (r *run) loop(ctx context.Context) error {
	var probing sync.WaitGroup
	ctx, cancel := context.WithCancel(ctx)
	defer func() {
		cancel()
		probing.Wait()
		if db := r.db.Load(); db != nil {
			r.close(db)
		}
	}()
	probing.Go(func() { r.probeChanges(ctx) })
	probing.Go(func() { r.owned.loop(ctx) })
	if !r.pause.paused {
		probing.Go(func() { r.followLimits(ctx) })
		probing.Go(func() { r.refillIDs(ctx) })
		probing.Go(func() { r.unloadStored(ctx) })
	}
	for pause, logged := minRetry, ""; ; pause = min(2*pause, maxRetry) {
		began := time.Now()
		err := r.attempt(ctx)
		if _, superseded := errors.AsType[*connector.SupersededError](err); superseded || ctx.Err() != nil {
			return err
		}
		if r.progress.setMigrating(true); errors.Is(err, source.ErrTablesChanged) {
			pause = minRetry
			if !backoff.Pause(ctx, pause) {
				return ctx.Err()
			}
			continue
		}
		if errors.Is(err, source.ErrPositionLost) {
			r.lost = err
		}
		if r.progress.fail(err); err.Error() != logged {
			logged = err.Error()
			r.log.Warn("a reader has failed, and is retried", "err", err)
		}
		if time.Since(began) > maxRetry {
			pause = minRetry
		}
		if !backoff.Pause(ctx, pause) {
			return ctx.Err()
		}
	}
}

// probeChanges reads the stamps of the database until ctx ends, and probes what has changed.
func (r *run) probeChanges(ctx context.Context) {
	var log, layouts lastStamp
	for backoff.Pause(ctx, probeEvery) {
		db := r.db.Load()
		if db == nil || r.reader.Removing || r.pause.paused {
			continue
		}
		stamps := db.stampsWithin(ctx, 0)
		if !log.covers(stamps.Log) {
			log.record(stamps.Log, r.probeLog(ctx, db) == nil)
		}
		if stamp := r.definitionsStamp(stamps); !layouts.covers(stamp) {
			wake.Signal(r.owned.wake)
			layouts.record(stamp, r.probeLayouts(ctx, db) == nil)
			log = lastStamp{} // a failure has made the head unknown
		}
	}
}

// probe measures how far the reader is behind the database, and looks for altered tables. Errors go into the status.
func (r *run) probe(ctx context.Context) {
	db := r.db.Load()
	if db == nil || r.reader.Removing || r.pause.paused {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	_ = r.probeLog(ctx, db)
	_ = r.probeLayouts(ctx, db)
}

func (r *run) probeLog(ctx context.Context, db *database) error {
	if !db.followed() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	log, err := db.Log(ctx)
	r.progress.measured(log, err, time.Now())
	return err
}

func (r *run) probeLayouts(ctx context.Context, db *database) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	seen, err := readLayouts(ctx, db)
	r.progress.observe(seen, false)
	if err != nil && db.followed() {
		r.progress.measured(source.Log{}, err, time.Now()) // without a head, no wait ends before the layouts are known
	}
	return err
}

// visibleHead returns 0 if the Head of the database's log needs no correction.
func (r *run) visibleHead(ctx context.Context) (source.Position, error) {
	db := r.db.Load()
	if db == nil || r.reader.Removing || r.pause.paused || !db.followed() {
		return 0, nil
	}
	async, ok := db.Source.(source.AsyncCommitter)
	if !ok {
		return 0, nil
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	return async.VisibleHead(ctx)
}

// attempt loads what is missing, and then follows. It always ends with an error.
func (r *run) attempt(ctx context.Context) error {
	if r.pause.paused && !r.pause.reload && !r.reader.Removing {
		return r.idle(ctx)
	}
	db := r.db.Load()
	if db == nil {
		var err error
		if db, err = r.open(r.reader.Name, r.reader.Kind, r.reader.Config); err != nil {
			return err
		}
		r.progress.setTables(db.tables)
		r.db.Store(db)
	}
	if r.reader.Removing {
		return r.remove(ctx, db)
	}
	if r.pause.reload {
		return r.unload(ctx, db)
	}
	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	groups := r.router.State().Groups
	watching.Go(func() {
		// An idle reader writes nothing, so its compare-and-set would not notice a restored partition.
		for backoff.Pause(ctx, probeEvery) {
			before := groups
			if groups = r.router.State().Groups; bootstrappedAgain(before, groups) {
				cancel(errRestored)
			} else if r.progress.outdated() {
				cancel(source.ErrTablesChanged)
			}
		}
	})
	err := r.work(ctx, db)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// bootstrappedAgain reports whether a group that served has been given a new first state. A group that is added has none to lose.
func bootstrappedAgain(before, after []cluster.Group) bool {
	for i := range min(len(before), len(after)) {
		if before[i].Stage == cluster.Serving && before[i].Bootstrap.Attempt != after[i].Bootstrap.Attempt {
			return true
		}
	}
	return false
}

func (r *run) work(ctx context.Context, db *database) error {
	w, err := r.takeOver(ctx, db.tables)
	if err != nil {
		return err
	}
	if !db.followed() {
		if err := r.releaseDatabase(ctx, db, w); err != nil {
			return err
		}
	}
	if err := w.checkNewSpaces(ctx); err != nil {
		return err
	}
	if err := r.adoptLayouts(ctx, db, w); err != nil {
		return err
	}
	for i, t := range db.tables {
		if t.Owner == source.OwnerGrid && slices.Contains(w.unloaded(i), true) {
			r.owned.awaitRound(ctx)
			break
		}
	}
	if err := r.load(ctx, db, w); err != nil {
		return err
	}
	select {
	case <-r.refilled:
	case <-ctx.Done():
		return ctx.Err()
	}
	if db.followed() {
		return r.follow(ctx, db, w)
	}
	fills := w.pendingFills()
	r.progress.setMigrating(len(fills) > 0)
	r.progress.update(func(s *overview.Reader) { s.State, s.Trouble = overview.ReaderLoaded, "" })
	withWriter := func(_ context.Context, fn func(*writer) error) error { return fn(w) }
	if err := r.fillAll(ctx, db, fills, withWriter); err != nil {
		return err
	}
	return r.reviewLetters(ctx, db, withWriter)
}

// releaseDatabase drops what following has created, if an alteration has taken away the last followed table.
func (r *run) releaseDatabase(ctx context.Context, db *database, w *writer) error {
	if !w.snapshot.stored {
		return nil
	}
	if err := db.Remove(ctx); err != nil {
		return err
	}
	b := w.newBatch()
	b.add(0, space.Op{Code: space.OpDeleteRow, Space: w.state, Key: w.stateKey(0, "/"+kindSnapshot)})
	_, err := w.commit(ctx, b, func(_ int, at *position) bool { at.load, at.at = 0, 0; return true })
	return err
}

// flushSink waits until the reader's sink has written everything.
func (r *run) flushSink(ctx context.Context, resync bool) (err error) {
	ctx, cancel := context.WithTimeout(ctx, flushTimeout)
	defer cancel()
	if resync {
		err = r.Grid.ResyncSink(source.WithOverwrite(ctx), r.reader.Name)
	}
	if err == nil {
		err = r.Grid.FlushSink(ctx, r.reader.Name)
	}
	if err != nil {
		return fmt.Errorf("the reader waits for its sink (spacegrid pump status %s shows why): %w", r.reader.Name, err)
	}
	return nil
}

// remove writes what the tables lack, releases the database, and has the reader forgotten.
func (r *run) remove(ctx context.Context, db *database) error {
	r.progress.update(func(s *overview.Reader) { s.State = overview.ReaderRemoving })
	if r.reader.Sink != 0 {
		if err := r.flushSink(ctx, false); err != nil {
			return err
		}
		if err := r.Grid.CheckDelivered(ctx, r.reader.Name); err != nil {
			return err
		}
		if err := r.restoreRejected(ctx, db); err != nil {
			return err
		}
		if _, err := r.owned.outbox.finishVerdicts(ctx, db); err != nil {
			return err
		}
	}
	if err := r.removeFromDatabase(ctx, db); err != nil {
		return err
	}
	if err := r.releaseTables(ctx, db); err != nil {
		return err
	}
	// The command ends ctx. The state goes afterwards, or the spaces would be loading meanwhile.
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), probeTimeout)
	defer cancel()
	if _, err := r.router.Control(last, &cluster.RemoveReader{Number: r.reader.Number, Finish: true}); err != nil {
		return err
	}
	if err := r.releaseTables(last, db); err != nil { // the sink claims them again if it has reconnected meanwhile
		r.log.Warn("the tables of a removed reader may still be recorded as those of its sink", "err", err)
	}
	if err := r.purge(last); err != nil {
		r.log.Warn("the state of a removed reader stays until the next one is removed", "err", err)
	}
	<-ctx.Done()
	return ctx.Err()
}

func (r *run) removeFromDatabase(ctx context.Context, db *database) error {
	if r.pause.paused {
		return nil // the slot may be in use by the grid that was backed up
	}
	if db.followed() {
		return db.Remove(ctx)
	}
	w, err := r.takeOver(ctx, db.tables)
	if err != nil {
		return err
	}
	return r.releaseDatabase(ctx, db, w)
}

// releaseTables lets another sink write the tables that the grid has owned.
func (r *run) releaseTables(ctx context.Context, db *database) error {
	claimer, ok := db.Source.(source.Claimer)
	if !ok || r.reader.Sink == 0 || r.pause.paused { // the grid that was backed up may be writing them
		return nil
	}
	return claimer.ReleaseClaims(ctx, r.reader.Name)
}

// purge deletes the entries of all readers that have been removed.
func (r *run) purge(ctx context.Context) error {
	state := r.router.State()
	def, ok := state.Space(source.StateSpace)
	if !ok {
		return nil
	}
	return scan(ctx, r.router, def.ID, nil, func(entries []space.Entry) (err error) {
		var calls []*cluster.Call
		for _, e := range entries {
			number := uintField(e.Value, "reader")
			if e.Kind == space.KindFields && number <= state.Version && !slices.ContainsFunc(state.Readers, func(x cluster.Reader) bool { return x.Number == number }) {
				calls = append(calls, &cluster.Call{
					Partition: space.PartitionOf(e.Key, len(state.Table)), Ops: []space.Op{{Code: space.OpDeleteRow, Space: def.ID, Key: e.Key}},
				})
			}
		}
		r.router.Do(ctx, slices.Clone(calls))
		for _, c := range calls {
			if c.Err != nil {
				return c.Err
			}
		}
		return nil
	})
}
