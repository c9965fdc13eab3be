package grid

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/handle"
	"github.com/spacegrid/spacegrid/grid/space"
)

// A handler's transaction is local: it reads one partition's memory, usually on the leader, and the member
// commits it.

// leaderView is the partition as a local transaction sees it. The views of a cluster.Node implement
// it.
type leaderView interface {
	cluster.View
	// Now returns the time on the partition's clock.
	Now() space.Time
	// Search returns at most limit matches. If it returns fewer, they are all the matches as of change
	// seq.
	Search(id space.ID, template, condition []byte, limit int) (found []space.Entry, seq space.Seq, err error)
	// Room returns an empty slice to which the operations of the run may be appended.
	Room() []space.Op
	// Abandon answers the call while its handler still runs. Any goroutine may call it.
	Abandon(err error)
}

// localTxBuffer is pooled storage for the first entries of a handler's transaction.
type localTxBuffer struct {
	entries [4]txEntry
	order   [4]*txEntry
}

var localTxBuffers = sync.Pool{New: func() any { return new(localTxBuffer) }}

// newLocal returns a handler's transaction and its buffer, which the caller must release.
func newLocal(ctx context.Context, call *cluster.Invocation, v leaderView) (*Tx, *localTxBuffer) {
	buf := localTxBuffers.Get().(*localTxBuffer)
	return &Tx{ctx: ctx, call: call, view: v, spare: buf.entries[:], order: buf.order[:0]}, buf
}

// release detaches the buffer from a finished transaction and returns it to the pool. A handler
// that has kept the Tx then cannot reach another transaction's entries.
func (r *localTxBuffer) release(tx *Tx) {
	clear(r.entries[:min(len(tx.order), len(r.entries))])
	clear(r.order[:])
	tx.spare, tx.order, tx.seen = nil, nil, nil
	localTxBuffers.Put(r)
}

func (tx *Tx) local() bool { return tx.view != nil }

// fetchLocal is fetch in a handler.
func (tx *Tx) fetchLocal(x *txEntry) error {
	e, code := tx.view.Get(x.key.space, x.entry.Key)
	if code == space.CodeArchived {
		tx.broken = fmt.Errorf("%w: an entry does not come back from the archive", ErrUnavailable)
		return tx.broken
	}
	if code != space.OK && code != space.CodeNotFound && code != space.CodeNoSpace {
		tx.broken = code.Err() // a reader's space cannot tell whether there is a row
		return tx.broken
	}
	x.found(&e, code == space.OK)
	return nil
}

// searchLocal is search in a handler. In a space with a routing field it refuses a filter
// whose matches may lie elsewhere.
func (tx *Tx) searchLocal(def *space.Definition, q txQuery, limit int) ([]space.Entry, []txQuery, error) {
	q.partition = tx.call.Partition
	if p, ok := handle.RoutedAmong(tx.view.Partitions(), def, q.template, q.condition); (def.Routing != "" || def.Together) && (!ok || p != q.partition) && !tx.scope.Scatter {
		return nil, nil, tx.foreignSearch(def)
	}
	tx.warnOfPartialSearch(def)
	found, seq, err := tx.view.Search(def.ID, q.template, q.condition, limit)
	if _, refused := errors.AsType[*space.Error](err); err != nil && !refused {
		tx.broken = err
	}
	q.seq = seq
	return found, []txQuery{q}, err
}

// command returns the operations that commit a local transaction; without writes they only
// check what it has read. All checks come first, because Apply reports the first operation that
// fails: a write that is refused must not hide that the handler has to run again.
func (tx *Tx) command(writes bool) []space.Op {
	ops := slices.Grow(tx.view.Room(), len(tx.queries)+2*len(tx.order)+1)
	for _, x := range tx.order {
		ops = x.appendCheck(ops, writes)
	}
	for i := range tx.queries {
		ops = append(ops, tx.queries[i].check())
	}
	placed := tx.sendsPlaces()
	for _, x := range tx.order {
		first := len(ops)
		ops = x.appendWrite(ops, writes)
		x.setPlace(ops[first:], placed)
	}
	if writes {
		return tx.appendMessages(ops)
	}
	return ops
}
