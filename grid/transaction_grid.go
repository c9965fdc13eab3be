package grid

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/handle"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/internal/txqueue"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
)

// gridSource is the source of a run of Transact. It may use any partition, and waits in the handle's per-key queues.
type gridSource struct {
	tx    Tx
	g     *Grid
	queue txqueue.State
	// port is set in a port's transaction, and prefetched once its likely keys have been read.
	port       *hosting.PortTxn
	prefetched txPrefetch
	// steps has the writes of a transaction that runs in steps.
	steps *txqueue.MergedCommit
	// response is set in the run of a handler whose commit records the call's reply: see private.Space.SharedResponse.
	response *space.Op
	// unversioned lets Read and Take return uncommitted entries, whose Version is 0, as in a handler.
	unversioned bool
	// retried says that an earlier attempt has failed, and readView that this one has read from a view or a follower.
	retried, readView bool
	// writer means that this run or an earlier one had writes to commit, so a snapshot is of no use.
	writer bool
	// needsGuards means that an earlier run could not commit in one phase, so its searches must visit each partition.
	needsGuards bool
	// inTransact means that the retry loop of Transact commits the run, so that it can wait for the database.
	inTransact bool
	// locked is the backoff of a transaction that has met a lock in the database.
	locked lockWait
	// validated means that the run came as far as the validation of its reads.
	validated bool
}

func (s *gridSource) asGrid() *gridSource { return s }

func (s *gridSource) forPort() bool { return s.port != nil }

func (s *gridSource) level() space.Level { return s.g.router.State().Level }

// wrote reports whether the commit of the run changes anything.
func (s *gridSource) wrote() bool { return s.response != nil || s.tx.wrote() }

func (s *gridSource) keptLease(*txEntry) time.Duration { return Forever }

func (s *gridSource) definition(name string) (*space.Definition, error) {
	s.g.keepCurrent()
	if def, ok := s.g.unguarded.State().Space(name); ok && access.From(s.tx.ctx) == nil {
		return def, nil // without the copy that Describe makes
	}
	def, err := s.g.Describe(s.tx.ctx, name)
	return &def, err
}

func (s *gridSource) locate(def *space.Definition, key []byte) (space.PartitionID, error) {
	return s.g.partitionOf(def.ID, key), nil
}

// limits returns how many keys and bytes the transaction may have.
func (s *gridSource) limits() (maxKeys, maxBytes int) {
	switch {
	case s.port != nil:
		return hosting.MaxPortTxnKeys, hosting.MaxPortTxnBytes
	case s.tx.handler != nil:
		return space.MaxOps + 1, space.MaxCommandBytes // as on a replica, and the deduplication record
	}
	return MaxTransactionKeys, MaxTransactionBytes
}

func (s *gridSource) checkLimits() error {
	maxKeys, maxBytes := s.limits()
	if len(s.tx.order) > maxKeys {
		return &space.Error{Code: space.CodeTooLarge, Detail: fmt.Sprintf("a transaction on more than %d keys", maxKeys), Hint: "split it"}
	}
	if s.tx.bytes > maxBytes {
		return &space.Error{Code: space.CodeTooLarge, Detail: fmt.Sprintf("a transaction of more than %d bytes", maxBytes), Hint: "split it"}
	}
	return nil
}

// searchLimit returns how many matches a search asks for.
func (s *gridSource) searchLimit(id space.ID, one bool) int {
	if s.tx.handler != nil {
		return s.tx.wanted(id, one, space.MaxOps+1)
	}
	return s.tx.wanted(id, one, MaxTransactionKeys)
}

func (s *gridSource) fetch(x *txEntry, versioned bool) error {
	defer s.tx.endRead(s.tx.beginRead())
	return s.tx.failed(s.fetchRemote(x, versioned))
}

// fetchRemote reads an entry from the batch of its queue, or else from its partition.
func (s *gridSource) fetchRemote(x *txEntry, versioned bool) error {
	if err := s.prefetch(); err != nil {
		return err
	}
	if known, err := s.fetchQueued(x, versioned); known || err != nil {
		return err
	}
	found, err := s.readSettled(x)
	switch {
	case errors.Is(err, ErrLocked):
		s.tx.conflict = err
		return err
	case err != nil:
		return err
	case found.Code != space.OK && found.Code != space.CodeNotFound:
		return found.Code.Err()
	}
	x.found(&found.Entry, found.Code == space.OK)
	s.queue.Cache(x.key.inQueue(), &found.Entry, found.Code == space.OK)
	return nil
}

func (s *gridSource) search(def *space.Definition, q txQuery, one bool) ([]Entry, error) {
	defer s.tx.endRead(s.tx.beginRead())
	s.warnOfMemoryOnly(def)
	stored, queries, err := s.searchLeaders(def, q, s.searchLimit(def.ID, one))
	if err != nil {
		return nil, s.tx.failed(err)
	}
	return s.tx.matches(q, stored, queries, one)
}

// awaitSearch waits for the run's turn, and until the transactions before it have committed, since a search cannot see
// their writes earlier.
func (s *gridSource) awaitSearch() error {
	if err := s.queue.AwaitTurn(s.tx.ctx, nil); err != nil {
		return err
	}
	return s.queueError(s.queue.AwaitCommitted(s.tx.ctx))
}

// searchedGroups returns the partitions that a search visits, by group.
func (s *gridSource) searchedGroups(def *space.Definition, q *txQuery) [][]space.PartitionID {
	if p, ok := s.g.handle.Routed(def, q.template, q.condition); ok {
		return [][]space.PartitionID{{p}}
	}
	if s.tx.searchesHomeOnly(def) {
		return [][]space.PartitionID{{s.tx.handler.call.Partition}}
	}
	return s.g.router.Groups()
}

// searchLeaders collects up to limit stored matches from the partitions that can hold any. It also returns
// the queries that the commit must validate if the caller relies on having all matches.
func (s *gridSource) searchLeaders(def *space.Definition, q txQuery, limit int) (entries []space.Entry, queries []txQuery, err error) {
	if err := s.awaitSearch(); err != nil {
		return nil, nil, err
	}
	groups := s.searchedGroups(def, &q)
	type part struct {
		entries []space.Entry
		queries []txQuery
		err     error
	}
	parts := make([]part, len(groups))
	var wg sync.WaitGroup
	for i, partitions := range groups {
		if len(partitions) > 0 {
			wg.Go(func() {
				x := &parts[i]
				x.entries, x.queries, x.err = s.searchGroup(q, partitions, limit)
			})
		}
	}
	wg.Wait()
	for i := range parts {
		if parts[i].err != nil {
			return nil, nil, parts[i].err
		}
		entries = append(entries, parts[i].entries...)
		queries = append(queries, parts[i].queries...)
	}
	return entries, queries, nil
}

// searchGroup searches partitions of one group, page by page. The commit validates each partition
// from the seq of its first page.
func (s *gridSource) searchGroup(what txQuery, partitions []space.PartitionID, limit int) (entries []space.Entry, queries []txQuery, err error) {
	q := cluster.Match{
		Space: what.space, Template: what.template, Predicate: what.condition, Partitions: partitions, Limit: min(limit, handle.QueryPage),
		Whole: true, // fail now if entries may be archived, as the commit would
	}
	if s.mayCount(partitions) {
		rpc.TryGroupIndex(&q, what.hidden)
	}
	for len(q.Partitions) > 0 {
		m, err := s.g.router.Match(s.tx.ctx, cluster.Linearizable, q)
		if err == nil {
			err = m.Code.Err()
		}
		if err != nil {
			return nil, nil, err
		}
		if check, ok := s.countedAnswer(&what, &m); ok {
			return m.Entries, []txQuery{check}, nil
		}
		for i, seq := range m.Seqs {
			what.partition, what.seq = q.Partitions[i], seq
			if n := len(queries); n == 0 || queries[n-1].partition != what.partition {
				queries = append(queries, what)
			}
		}
		if entries = append(entries, m.Entries...); len(entries) >= limit {
			return entries, queries, nil
		}
		q.Partitions, q.From = q.Partitions[m.Done:], m.Next
	}
	return entries, queries, nil
}
