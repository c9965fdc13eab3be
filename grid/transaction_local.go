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
	"github.com/spacegrid/spacegrid/internal/status/cost"
)

// A handler's transaction is local: it reads the memory of a group's replica, usually on the leader, and the member
// commits it with one command. The home is the partition of the request's key.

// leaderView is the group as a local transaction sees it. The views of a cluster.Node implement it.
type leaderView interface {
	cluster.View
	groupReader
	// Queued reports whether later calls read the writes of this run, and Delays whether any calls wait for it.
	Queued() bool
	Delays() bool
	// Room returns an empty slice to which the operations of the run may be appended.
	Room() []space.Op
	// Abandon answers the call while its handler still runs. Any goroutine may call it.
	Abandon(err error)
	// CountConflictIn names the meter that counts a conflict if this run has to be repeated.
	CountConflictIn(m *cost.Meter)

	Level() space.Level
	Bus() *pubsub.Bus
	PublishOnCommit(messages []*pubsub.Message) space.Op
}

// groupReader reads any partition of a group.
type groupReader interface {
	// Reach reports whether a partition is in the group. After another one than the home was reached, the run's
	// operations must have their partitions in Home.
	Reach(in space.PartitionID) bool
	// GetIn is Get for any partition. The code is CodeUnprepared if that is not in the group.
	GetIn(in space.PartitionID, id space.ID, key []byte) (space.Entry, space.Code)
	// Now returns the time on a partition's clock.
	Now(in space.PartitionID) space.Time
	// Search returns at most limit matches. If it returns fewer, they are all the matches as of change
	// seq.
	Search(in space.PartitionID, id space.ID, template, condition []byte, limit int) (found []space.Entry, seq space.Seq, err error)
	// SearchGroup returns all matches of the grid, or false if its partitions must be searched one by one.
	SearchGroup(q rpc.GroupSearch) (rpc.GroupMatches, bool)
	// Rank answers a Match that has a Sort, whose limit it may raise. Entries that are Overwritten do not count.
	Rank(q rpc.Match) (rpc.Matched, error)
	// Overwritten reports whether a call before this one has changed an entry, and not committed yet.
	Overwritten(id space.ID, key []byte) bool
	// Elements returns the structure under a key as it is now, or nil.
	Elements(in space.PartitionID, id space.ID, key []byte) *structure.Structure
	FindJob(in space.PartitionID, id space.ID, key []byte) (rpc.FoundJob, error)
}

// localTxBuffer is pooled storage for the first entries of a handler's transaction.
type localTxBuffer struct {
	entries [fewKeys]txEntry
	order   [fewKeys]*txEntry
}

var localTxBuffers = sync.Pool{New: func() any { return new(localTxBuffer) }}

// groupSource is the source of a local transaction.
type groupSource struct {
	tx     Tx
	run    handlerRun
	view   leaderView
	member *Grid      // the handle of the member; nil in a port's transaction
	ops    []space.Op // the command that commit has built
}

func newGroupSource(ctx context.Context, call *cluster.Invocation, v leaderView, member *Grid) *groupSource {
	s := &groupSource{view: v, member: member}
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

func (s *groupSource) asGrid() *gridSource { return nil }

func (s *groupSource) forPort() bool { return s.member == nil }

func (s *groupSource) level() space.Level { return s.view.Level() }

func (s *groupSource) definition(name string) (*space.Definition, error) {
	return definitionIn(s.view, name)
}

func definitionIn(v cluster.View, name string) (*space.Definition, error) {
	if def := v.Definition(name); def != nil {
		return def, nil
	}
	return nil, noSpace(name)
}

// confined reports whether the run may use only its home: a port's, a part of a scatter, and any below LevelMethods.
func (s *groupSource) confined() bool {
	return s.forPort() || s.run.scope.Scatter || s.level() < space.LevelMethods
}

func (s *groupSource) locate(def *space.Definition, key []byte) (space.PartitionID, error) {
	p := def.PartitionOf(key, s.view.Partitions())
	switch {
	case p == s.run.call.Partition:
	case s.confined():
		return p, s.run.foreignKey(def, key)
	case !s.view.Reach(p):
		s.tx.broken = rpc.ErrOtherGroup
	}
	return p, s.tx.broken
}

// checkLimits applies the limits of one command.
func (s *groupSource) checkLimits() error {
	if len(s.tx.order) <= space.MaxOps && s.tx.bytes <= space.MaxCommandBytes {
		return nil
	}
	s.tx.broken = &space.Error{
		Code: space.CodeTooLarge, Detail: fmt.Sprintf("a handler uses more than %d keys or %d bytes", space.MaxOps, space.MaxCommandBytes), Hint: "split the request, or narrow its queries",
	}
	return s.tx.broken
}

func (s *groupSource) keptLease(x *txEntry) time.Duration {
	if x.entry.Deadline == space.Never {
		return Forever
	}
	// Apply ignores this lease, but later calls in the same batch see it.
	return max(x.entry.Deadline.Sub(s.view.Now(x.partition)), 1)
}

func (s *groupSource) fetch(x *txEntry, _ bool) error {
	defer s.tx.endRead(s.tx.beginRead())
	e, code := s.view.GetIn(x.partition, x.key.space, x.entry.Key)
	return s.tx.fetched(x, &e, code)
}

// fetched records the result of a read from the memory of a partition.
func (tx *Tx) fetched(x *txEntry, e *space.Entry, code space.Code) error {
	if code == space.CodeUnprepared {
		tx.broken = rpc.ErrOtherGroup
		return tx.broken
	}
	if code == space.CodeArchived {
		tx.broken = fmt.Errorf("%w: an entry does not come back from the archive", ErrUnavailable)
		return tx.broken
	}
	if code != space.OK && code != space.CodeNotFound && code != space.CodeNoSpace {
		tx.broken = code.Err() // a reader's space cannot tell whether there is a row
		return tx.broken
	}
	x.found(e, code == space.OK)
	return nil
}

func (s *groupSource) search(def *space.Definition, q txQuery, one bool) ([]Entry, error) {
	defer s.tx.endRead(s.tx.beginRead())
	s.tx.noteMemoryOnly(def)
	partitions, err := s.narrowed(def, &q)
	if err != nil {
		return nil, s.tx.failed(err)
	}
	if partitions == nil {
		if m, check, ok := s.searchGroup(&q, false); ok {
			if one {
				m.Entries = s.homeFirst(def, m.Entries)
			}
			return s.tx.matches(q, m.Entries, []txQuery{check}, one)
		}
		partitions = s.allPartitions(one)
	}

	var stored []space.Entry
	queries, limit := make([]txQuery, 0, len(partitions)), s.tx.wanted(def.ID, one, space.MaxOps)
	for _, q.partition = range partitions {
		var found []space.Entry
		if found, q.seq, err = s.view.Search(q.partition, def.ID, q.template, q.condition, limit-len(stored)); err != nil {
			return nil, s.searchFailed(err)
		}
		if stored, queries = append(stored, found...), append(queries, q); len(stored) >= limit {
			break
		}
	}
	return s.tx.matches(q, stored, queries, one)
}

// searchFailed discards the run, unless a partition has refused the search.
func (s *groupSource) searchFailed(err error) error {
	if _, refused := errors.AsType[*space.Error](err); !refused {
		s.tx.broken = err
	}
	return s.tx.failed(err)
}

// narrowed returns the one partition that a search visits, or nil if it visits all. A confined run cannot search by a
// routing field that selects another partition.
func (s *groupSource) narrowed(def *space.Definition, q *txQuery) ([]space.PartitionID, error) {
	home, count := s.run.call.Partition, s.view.Partitions()
	p, routed := handle.RoutedAmong(count, def, q.template, q.condition)
	switch confined := s.confined(); {
	case confined && (def.Routing != "" || def.Together) && (!routed || p != home) && !s.run.scope.Scatter:
		return nil, s.run.foreignSearch(def)
	case confined:
		s.warnOfPartialSearch(def)
		return []space.PartitionID{home}, nil
	case routed:
		return []space.PartitionID{p}, nil
	case s.tx.searchesHomeOnly(def):
		return []space.PartitionID{home}, nil
	}
	return nil, nil
}

// allPartitions returns the order in which a search visits them. One match is looked for in the home first, which may
// keep the call in one partition.
func (s *groupSource) allPartitions(one bool) []space.PartitionID {
	home, count := s.run.call.Partition, s.view.Partitions()
	all := make([]space.PartitionID, count)
	for i := range all {
		if all[i] = space.PartitionID(i); one {
			all[i] = space.PartitionID((i + int(home)) % count)
		}
	}
	return all
}

// commit builds the command in s.ops, for the member to propose. If the run is discarded, it returns the reason, and the
// command only checks the reads.
func (s *groupSource) commit(writes bool) error {
	s.ops = s.command(writes && s.tx.broken == nil)
	return s.tx.broken
}

// command returns the operations that commit a local transaction; without writes they only
// check what it has read.
func (s *groupSource) command(writes bool) []space.Op {
	ops := s.tx.appendOps(s.view.Room(), writes)
	if writes {
		return s.appendMessages(ops)
	}
	return ops
}

// appendOps appends the checks of a transaction and, if writes is set, its writes, with their partitions in Home. All
// checks come first, because Apply reports the first operation that fails: a write that is refused must not hide that the
// handler has to run again.
func (tx *Tx) appendOps(ops []space.Op, writes bool) []space.Op {
	ops = slices.Grow(ops, len(tx.queries)+len(tx.imported)+2*len(tx.order)+1)
	for _, x := range tx.order {
		first := len(ops)
		ops = x.appendCheck(ops, writes)
		setPartition(ops[first:], x.partition)
	}
	for i := range tx.queries {
		ops = append(ops, tx.queries[i].check())
	}
	for i := range tx.imported { // their checks come first too
		if writes || !opWrites(tx.imported[i]) {
			ops = append(ops, tx.imported[i])
		}
	}
	placed := tx.completePlaces()
	for _, x := range tx.order {
		first := len(ops)
		ops = x.appendWrite(ops, writes)
		x.setPlace(ops[first:], placed)
		setPartition(ops[first:], x.partition)
	}
	return ops
}

func setPartition(ops []space.Op, p space.PartitionID) {
	for i := range ops {
		ops[i].Home = p
	}
}
