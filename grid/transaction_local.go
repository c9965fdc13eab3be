package grid

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/handle"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/service/pubsub"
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

	Level() space.Level
	// Elements returns the structure under a key as it is now, or nil.
	Elements(id space.ID, key []byte) *structure.Structure
	FindJob(id space.ID, key []byte) (rpc.FoundJob, error)
	Bus() *pubsub.Bus
	PublishOnCommit(messages []*pubsub.Message) space.Op
}

// localTxBuffer is pooled storage for the first entries of a handler's transaction.
type localTxBuffer struct {
	entries [4]txEntry
	order   [4]*txEntry
}

var localTxBuffers = sync.Pool{New: func() any { return new(localTxBuffer) }}

// partitionSource is the source of a local transaction.
type partitionSource struct {
	tx     Tx
	run    handlerRun
	view   leaderView
	member *Grid      // the handle of the member; nil in a port's transaction
	ops    []space.Op // the command that commit has built
}

func newPartitionSource(ctx context.Context, call *cluster.Invocation, v leaderView, member *Grid) *partitionSource {
	s := &partitionSource{view: v, member: member}
	s.tx = Tx{ctx: ctx, source: s}
	s.run.attach(&s.tx, call)
	return s
}

// borrowBuffer gives a new transaction a buffer, which the caller must release.
func borrowBuffer(tx *Tx) *localTxBuffer {
	buf := localTxBuffers.Get().(*localTxBuffer)
	tx.spare, tx.order = buf.entries[:], buf.order[:0]
	return buf
}

// release detaches the buffer from a finished transaction and returns it to the pool. A handler
// that has kept the Tx then cannot reach another transaction's entries.
func (r *localTxBuffer) release(tx *Tx) {
	clear(r.entries[:min(len(tx.order), len(r.entries))])
	clear(r.order[:])
	tx.spare, tx.order, tx.seen = nil, nil, nil
	localTxBuffers.Put(r)
}

func (s *partitionSource) asGrid() *gridSource { return nil }

func (s *partitionSource) forPort() bool { return s.member == nil }

func (s *partitionSource) level() space.Level { return s.view.Level() }

func (s *partitionSource) definition(name string) (*space.Definition, error) {
	return definitionIn(s.view, name)
}

func definitionIn(v cluster.View, name string) (*space.Definition, error) {
	if def := v.Definition(name); def != nil {
		return def, nil
	}
	return nil, noSpace(name)
}

func (s *partitionSource) checkKey(def *space.Definition, key []byte) error {
	return s.run.checkPartition(def, key, s.view.Partitions())
}

// checkLimits applies the limits of one command.
func (s *partitionSource) checkLimits() error {
	if len(s.tx.order) <= space.MaxOps && s.tx.bytes <= space.MaxCommandBytes {
		return nil
	}
	s.tx.broken = &space.Error{
		Code: space.CodeTooLarge, Detail: fmt.Sprintf("a handler uses more than %d keys or %d bytes", space.MaxOps, space.MaxCommandBytes), Hint: "split the request",
	}
	return s.tx.broken
}

func (s *partitionSource) keptLease(x *txEntry) time.Duration {
	if x.entry.Deadline == space.Never {
		return Forever
	}
	// Apply ignores this lease, but later calls in the same batch see it.
	return max(x.entry.Deadline.Sub(s.view.Now()), 1)
}

func (s *partitionSource) fetch(x *txEntry, _ bool) error { return s.tx.fetchFrom(s.view, x) }

// fetchFrom reads an entry from the view of a partition.
func (tx *Tx) fetchFrom(v cluster.View, x *txEntry) error {
	e, code := v.Get(x.key.space, x.entry.Key)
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

// search searches the partition. In a space with a routing field it refuses a filter whose matches may lie elsewhere.
func (s *partitionSource) search(def *space.Definition, q txQuery, one bool) ([]Entry, error) {
	s.tx.noteMemoryOnly(def)
	q.partition = s.run.call.Partition
	p, routed := handle.RoutedAmong(s.view.Partitions(), def, q.template, q.condition)
	if (def.Routing != "" || def.Together) && (!routed || p != q.partition) && !s.run.scope.Scatter {
		return nil, s.tx.failed(s.run.foreignSearch(def))
	}
	s.warnOfPartialSearch(def)
	stored, seq, err := s.view.Search(def.ID, q.template, q.condition, s.tx.wanted(def.ID, one, space.MaxOps))
	if err != nil {
		if _, refused := errors.AsType[*space.Error](err); !refused {
			s.tx.broken = err
		}
		return nil, s.tx.failed(err)
	}
	q.seq = seq
	return s.tx.matches(q, stored, []txQuery{q}, one)
}

// commit builds the command in s.ops, for the member to propose. If the run is discarded, it returns the reason, and the
// command only checks the reads.
func (s *partitionSource) commit(writes bool) error {
	s.ops = s.command(writes && s.tx.broken == nil)
	return s.tx.broken
}

// command returns the operations that commit a local transaction; without writes they only
// check what it has read. All checks come first, because Apply reports the first operation that
// fails: a write that is refused must not hide that the handler has to run again.
func (s *partitionSource) command(writes bool) []space.Op {
	ops := slices.Grow(s.view.Room(), len(s.tx.queries)+2*len(s.tx.order)+1)
	for _, x := range s.tx.order {
		ops = x.appendCheck(ops, writes)
	}
	for i := range s.tx.queries {
		ops = append(ops, s.tx.queries[i].check())
	}
	placed := s.tx.sendsPlaces()
	for _, x := range s.tx.order {
		first := len(ops)
		ops = x.appendWrite(ops, writes)
		x.setPlace(ops[first:], placed)
	}
	if writes {
		return s.appendMessages(ops)
	}
	return ops
}
