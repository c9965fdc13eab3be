package grid

import (
	"cmp"
	"context"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/backoff"
	"github.com/spacegrid/spacegrid/internal/wake"
)

// Transactions that read and write one entry undo each other's work: of those that have read it, one
// commits. So once that has happened, the transactions of a handle wait in line for the entry, inside
// the read that asks for it, and are served in rows as calls of handlers are on a leader: see txRow.
// Nothing but speed and order rests on a line. Each commit checks what it has read, as ever.

const (
	// maxTxLine bounds the transactions that wait for one entry, as for calls of handlers.
	maxTxLine = 16384
	// txLineLingers is how long a line of several stays when it is empty: those who have just been
	// answered tend to come back.
	txLineLingers = 100 * time.Millisecond
	// txRowTime is how long a row takes further transactions after its first one, and txRunTime how long
	// it waits for them at most. Then the line goes on without the one that is running.
	txRowTime = 5 * time.Millisecond
	txRunTime = 100 * time.Millisecond
)

// txLines are the lines of a handle. The zero value is ready.
type txLines struct {
	came  atomic.Uint64 // transactions so far
	count atomic.Int32  // lines: where there are none, reads pass by without the lock
	wg    sync.WaitGroup

	mu struct {
		sync.Mutex
		by     map[txnKey]*txLine
		closed bool
	}
}

// txLine is the transactions that wait for an entry.
type txLine struct {
	key       txnKey
	partition space.PartitionID
	wake      chan struct{} // somebody has come; one slot
	cancel    context.CancelFunc
	waiting   []*txTurn // by number; it belongs to the lock of the lines
}

// txTurn is a transaction in line.
type txTurn struct {
	number uint64 // it goes before all who came after it
	end    time.Time
	called chan *txRow // one slot; nil: the line is over
}

func turnOrder(t *txTurn, number uint64) int { return cmp.Compare(t.number, number) }

// open makes sure that there is a line for an entry.
func (ls *txLines) open(r routes, key txnKey, p space.PartitionID) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if ls.mu.closed || ls.mu.by[key] != nil {
		return
	}
	if ls.mu.by == nil {
		ls.mu.by = map[txnKey]*txLine{}
	}
	ctx, cancel := context.WithCancel(context.Background())
	ln := &txLine{key: key, partition: p, wake: make(chan struct{}, 1), cancel: cancel}
	ls.mu.by[key] = ln
	ls.count.Add(1)
	ls.wg.Go(func() {
		defer ls.end(ln)
		ls.serve(ctx, r, ln)
	})
}

// stand waits in the line for an entry, and returns the row in which it is the caller's turn: nil if
// there is no such line, or none any more. ctx has a deadline.
func (ls *txLines) stand(ctx context.Context, key txnKey, number uint64) (*txRow, error) {
	if ls.count.Load() == 0 {
		return nil, nil //nolint:nilnil // no line
	}
	ln, t, err := ls.join(ctx, key, number)
	if t == nil {
		return nil, err
	}
	return ls.await(ctx, ln, t)
}

// await is stand for one who has joined.
func (ls *txLines) await(ctx context.Context, ln *txLine, t *txTurn) (*txRow, error) {
	select {
	case r := <-t.called:
		return r, nil
	case <-ctx.Done():
	}
	if !ls.leave(ln, t) {
		(<-t.called).pass()
	}
	return nil, errLeftLine(ctx)
}

// join puts a transaction where its number belongs. Without a line it returns no turn.
func (ls *txLines) join(ctx context.Context, key txnKey, number uint64) (*txLine, *txTurn, error) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	ln := ls.mu.by[key]
	if ln == nil {
		return nil, nil, nil
	}
	if len(ln.waiting) >= maxTxLine {
		return nil, nil, ErrLineFull
	}
	t := &txTurn{number: number, called: make(chan *txRow, 1)}
	t.end, _ = ctx.Deadline()
	at, _ := slices.BinarySearchFunc(ln.waiting, number, turnOrder)
	ln.waiting = slices.Insert(ln.waiting, at, t)
	wake.Signal(ln.wake)
	return ln, t, nil
}

// leave takes a transaction out of its line; false if it has been called.
func (ls *txLines) leave(ln *txLine, t *txTurn) bool {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	at, found := slices.BinarySearchFunc(ln.waiting, t.number, turnOrder)
	if found {
		ln.waiting = slices.Delete(ln.waiting, at, at+1)
	}
	return found
}

// call gives the first in line its turn in a row, and reports whether there was one that fits in.
func (ls *txLines) call(ln *txLine, r *txRow) bool {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if len(ln.waiting) == 0 || !r.admit(ln.waiting[0].end) {
		return false
	}
	ln.waiting[0].called <- r
	ln.waiting[0], ln.waiting = nil, ln.waiting[1:]
	return true
}

// serve commits row after row, for as long as the line is of use.
func (ls *txLines) serve(ctx context.Context, r routes, ln *txLine) {
	pace := newTxPace(time.Now())
	for lingers := true; ; {
		row := newTxRow(ln)
		if !ls.awaitFirst(ctx, ln, row, lingers) {
			return
		}
		began := time.Now()
		ls.fill(ctx, ln, row)
		end := row.commit(ctx, r)
		pause, goesOn := pace.after(end, began, time.Now())
		if !goesOn {
			return
		}
		if lingers = end.calls > 1 || end.beaten; pause > 0 {
			backoff.Pause(ctx, pause)
		}
	}
}

// awaitFirst calls the first transaction of a row, and reports whether one has come.
func (ls *txLines) awaitFirst(ctx context.Context, ln *txLine, row *txRow, lingers bool) bool {
	over := time.NewTimer(txLineLingers)
	defer over.Stop()
	for ctx.Err() == nil {
		if called := ls.call(ln, row); called || !lingers {
			return called
		}
		select {
		case <-ln.wake:
		case <-over.C:
			lingers = false
		case <-ctx.Done():
		}
	}
	return false
}

// fill waits for the transaction that has been called into a row, and calls the next ones.
func (ls *txLines) fill(ctx context.Context, ln *txLine, row *txRow) {
	patience := time.NewTimer(txRunTime)
	defer patience.Stop()
	var first time.Time // when it had run
	for {
		select {
		case <-row.passed:
		case <-patience.C:
			return
		case <-ctx.Done():
			return
		}
		if first.IsZero() {
			first = time.Now()
		}
		if row.full() || time.Since(first) >= txRowTime {
			return
		}
		if !ls.call(ln, row) {
			if runtime.Gosched(); !ls.call(ln, row) { // some are about to come
				return
			}
		}
	}
}

// end lets those who wait in a line go on by themselves.
func (ls *txLines) end(ln *txLine) {
	ln.cancel()
	ls.mu.Lock()
	defer ls.mu.Unlock()
	for _, t := range ln.waiting {
		t.called <- nil
	}
	ln.waiting = nil
	delete(ls.mu.by, ln.key)
	ls.count.Add(-1)
}

// close ends all lines, and waits for them.
func (ls *txLines) close() {
	ls.mu.Lock()
	ls.mu.closed = true
	for _, ln := range ls.mu.by {
		ln.cancel()
	}
	ls.mu.Unlock()
	ls.wg.Wait()
}
