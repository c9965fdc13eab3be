package view

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/pending"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/sys/wake"
)

// MaxPendingBytes bounds the pending writes of one space at which this process's own writes wait
// (backpressure). Writes of others are taken up to twice as much, so that two full sides of a split
// can join.
const MaxPendingBytes = 64 << 20

// eventual is the part of a view that holds the pending writes of an eventual space.
type eventual struct {
	v        *View
	origin   space.OriginID
	instance []byte
	added    wake.Notifier // signals new writes in the log
	copied   wake.Notifier // signals that copiedTo has advanced
	saver    *saver        // nil without a data directory

	pendingBytes atomic.Int64          // log.Bytes, for a check without the lock
	denied       atomic.Pointer[error] // why the member does not accept this client's writes
	linked       atomic.Bool           // a link that this process opened has been answered
	heldAt       atomic.Int64          // when a link last brought a stamp from the future; 0: never

	mu                  sync.Mutex
	log                 *pending.Log
	own                 []*pending.Write // this process's writes from the oldest pending one on
	copiedTo            space.Stamp      // another process has confirmed the own writes up to here
	estimator           pending.Estimator
	collisions, dropped int64         // reported by this member's commits
	droppedAt           time.Duration // when dropped last grew, on the process clock
}

func newEventual(v *View) *eventual {
	name := v.set.cfg.Instance
	e := &eventual{
		v: v, origin: space.OriginID(rand.Uint64()), instance: []byte(name[:min(len(name), space.MaxNameBytes)]),
		log: pending.NewLog(len(v.parts)),
	}
	if v.set.cfg.Dir.Path != "" {
		e.saver = &saver{e: e, dir: v.set.cfg.Dir, name: strconv.FormatUint(uint64(v.def.ID), 10), turn: make(chan struct{}, 1)}
	}
	return e
}

// start starts the goroutines that spread and commit the writes. They end with the view.
func (e *eventual) start(wg *sync.WaitGroup) {
	if e.v.uplink != nil {
		wg.Go(e.linkToMember)
		return
	}
	e.v.set.syncClock(e.v.def.ID)
	if e.saver != nil {
		e.saver.restore()
		wg.Go(e.saver.run)
	}
	wg.Go(e.linkToParent)
	wg.Go(e.antiEntropy)
	wg.Go(newCommitter(e).run)
}

// Do runs an operation on an eventual space in this process, and returns its result as a partition
// would, with version 0 for entries that have pending writes. A write is pending when Do returns. Do
// blocks only while the view loads, or while there are MaxPendingBytes of pending writes.
//
// Unless expected is nil, a write is a compare-and-swap within this process: it fails with
// space.CodeConflict if the process sees another value.
func (v *View) Do(ctx context.Context, op *space.Op, expected []byte) (space.Result, error) {
	if op.Code == space.OpRead {
		e, ok, err := v.Get(ctx, op.Key, Consistency{})
		if err != nil || !ok {
			return space.Result{Code: space.CodeNotFound}, err
		}
		return space.Result{Version: e.Version, Entries: []space.Entry{e}}, nil
	}
	e := v.eventual
	if err := v.ready(ctx); err != nil {
		return space.Result{}, err
	}
	if err := v.def.CheckMode(op); err != nil {
		return space.Result{}, err
	}
	if err := e.denied.Load(); err != nil {
		return space.Result{}, *err
	}
	if err := e.awaitRoom(ctx, MaxPendingBytes); err != nil {
		return space.Result{}, err
	}
	return e.write(op, expected)
}

// awaitRoom blocks while the pending writes take the given bytes or more.
func (e *eventual) awaitRoom(ctx context.Context, limit int64) error {
	if e.pendingBytes.Load() < limit {
		return nil
	}
	ctx, cancel := bounded(ctx)
	defer cancel()
	what := fmt.Sprintf("has %d MiB of writes that are not committed, and takes no more until a quorum is back", limit>>20)
	return e.v.await(ctx, what, func() bool { return e.pendingBytes.Load() < limit })
}

// write applies an operation to what this process sees, and makes it a pending write unless it fails there.
func (e *eventual) write(op *space.Op, expected []byte) (space.Result, error) {
	v, id := e.v, space.PartitionOf(op.Key, len(e.v.parts))
	p, elapsed, full := &v.parts[id], v.set.clock.elapsed(), v.full()
	now := v.set.clock.stampAt(elapsed)
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := v.Err(); err != nil {
		return space.Result{}, err
	}
	var seen *space.Entry
	if entry, ok := v.lookup(p, op.Key, elapsed); ok {
		seen = &entry
	}
	if expected != nil && (seen == nil || !bytes.Equal(seen.Value, expected)) {
		return space.Result{Code: space.CodeConflict}, nil
	}
	u := space.NewUpdate(op, seen)
	u.Origin, u.Stamp, u.Instance = e.origin, now, e.instance
	if err := u.Validate(&v.def); err != nil {
		return space.Result{}, err
	}
	m := u.Merge(&v.def, seen, p.now(elapsed))
	switch grows := m.Exists && (seen == nil || len(m.Entry.Value) > len(seen.Value)); {
	case m.Code != space.OK:
		return space.Result{Code: m.Code}, nil
	case grows && full:
		return space.Result{}, v.errFull()
	case grows && v.set.cfg.NoRoom != nil:
		if err := v.set.cfg.NoRoom(); err != nil {
			return space.Result{}, err
		}
	}
	w := &pending.Write{Origin: e.origin, Partition: id, Key: bytes.Clone(op.Key)}
	room := make([]byte, 0, updateBytes(&u))
	e.mu.Lock()
	u.Stamp = e.log.NextStamp(now)
	w.Stamp, w.Body = u.Stamp, u.Append(room)
	e.add(w, &u, now)
	e.own = append(e.own, w)
	e.mu.Unlock()
	p.overlay.Add(w)
	e.added.Notify()
	return resultOf(op, seen, &m), nil
}

// updateBytes estimates the size of an encoded update.
func updateBytes(u *space.Update) int {
	size := 48 + len(u.Instance) + len(u.Op.Key) + len(u.Op.Value)
	for i := range u.Op.Mutations {
		size += 8 + len(u.Op.Mutations[i].Field) + len(u.Op.Mutations[i].Arg)
	}
	return size
}

func resultOf(op *space.Op, before *space.Entry, m *space.Merged) space.Result {
	r := space.Result{Count: m.Count}
	switch {
	case op.Flags&space.FlagReturn == 0:
	case op.Code == space.OpChange:
		r.Entries = []space.Entry{m.Entry}
	case op.Code == space.OpWrite && before != nil:
		r.Entries = []space.Entry{*before}
	}
	return r
}

// add adds a write to the log, and reports whether it is new. The caller holds e.mu.
func (e *eventual) add(w *pending.Write, u *space.Update, now space.Stamp) bool {
	if !e.log.Add(w, now) {
		return false
	}
	e.pendingBytes.Store(e.log.Bytes())
	if e.v.relay != nil {
		e.estimator.Observe(w, u.Overwrites(), now)
	}
	return true
}

// receive adds a batch of writes that came over a link, or from the member's file if link is 0. It
// keeps the batch. After an error, the writes before the offending one have been added.
func (e *eventual) receive(batch []byte, link pending.LinkID) error {
	defer e.added.Notify()
	v, now := e.v, e.v.set.clock.now()
	var u space.Update
	for len(batch) > 0 {
		rest, err := u.Decode(batch)
		if err == nil && v.relay != nil { // a client trusts its member
			err = u.Validate(&v.def)
		}
		if err != nil {
			return err
		}
		if link != 0 && pending.TooNew(u.Stamp, now) {
			return e.hold(&u, now)
		}
		size := len(batch) - len(rest)
		w := &pending.Write{
			Origin: u.Origin, Stamp: u.Stamp, Partition: space.PartitionOf(u.Op.Key, len(v.parts)), Key: u.Op.Key, Body: batch[:size:size], From: link,
		}
		p := &v.parts[w.Partition]
		p.mu.Lock()
		e.mu.Lock()
		added := e.add(w, &u, now)
		e.mu.Unlock()
		if added {
			p.overlay.Add(w)
		}
		p.mu.Unlock()
		batch = rest
	}
	return nil
}

// hold refuses a write from the future for now. Its link offers it again later.
func (e *eventual) hold(u *space.Update, now space.Stamp) error {
	ahead := time.Duration(u.Stamp - now).Round(time.Second)
	if !e.holding() {
		e.v.set.cfg.Logger.Warn("writes are held back because their clock is ahead", "space", e.v.def.Name, "instance", string(u.Instance), "ahead", ahead)
	}
	e.heldAt.Store(max(1, int64(e.v.set.clock.elapsed())))
	return fmt.Errorf("view: the clock of %q is %v ahead, so its writes wait", u.Instance, ahead)
}

// holding reports whether a link has been held in the last seconds.
func (e *eventual) holding() bool {
	at := e.heldAt.Load()
	return at != 0 && e.v.set.clock.elapsed()-time.Duration(at) < 5*maxLinkPause
}

// committed applies watermarks to the log, and appends the writes that it drops to dst.
func (e *eventual) committed(dst []*pending.Write, id space.PartitionID, watermarks []pending.Watermark, replace bool) []*pending.Write {
	e.mu.Lock()
	defer e.mu.Unlock()
	dst = e.log.Commit(dst, id, watermarks, replace)
	e.pendingBytes.Store(e.log.Bytes())
	for len(e.own) > 0 && e.own[0].Committed() {
		e.own[0], e.own = nil, e.own[1:]
	}
	return dst
}

func (e *eventual) watermarks(id space.PartitionID) []pending.Watermark {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.log.Watermarks(id)
}

// SyncWrites blocks until the writes that this process has made to an eventual space so far are
// committed. After an error they stay pending.
func (v *View) SyncWrites(ctx context.Context) error {
	e := v.eventual
	ctx, cancel := bounded(ctx)
	defer cancel()
	e.mu.Lock()
	var last space.Stamp
	if n := len(e.own); n > 0 {
		last = e.own[n-1].Stamp
	}
	e.mu.Unlock()
	var denied *error
	err := v.await(ctx, "has writes that are not committed yet; they stay pending", func() bool {
		e.mu.Lock()
		defer e.mu.Unlock()
		if len(e.own) == 0 || e.own[0].Stamp > last {
			return true
		}
		denied = e.denied.Load()
		return denied != nil
	})
	if denied != nil {
		return *denied
	}
	return err
}

// drain waits for the process's own writes before the view is closed. The error counts those that
// neither are committed nor will be saved in a file.
func (v *View) drain(ctx context.Context) error {
	e := v.eventual
	if e == nil {
		return nil
	}
	err := v.SyncWrites(ctx)
	saved := e.saver != nil && v.Err() == nil && e.saver.save(true) == nil // also the writes of others
	left := e.ownPending()
	switch {
	case left == 0, err == nil, errors.Is(err, space.ErrNoSpace):
		return nil
	case saved:
		v.set.cfg.Logger.Warn("writes are not committed yet, and are saved for the next start", "space", v.def.Name, "writes", left)
		return nil
	}
	v.set.cfg.Logger.Error("writes are not committed, and may be lost", "space", v.def.Name, "writes", left)
	return fmt.Errorf("grid: %d writes to the eventual space %q were not committed in time, and are lost unless another instance has them", left, v.def.Name)
}

func (e *eventual) ownPending() (n int) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, w := range e.own {
		if !w.Committed() {
			n++
		}
	}
	return n
}
