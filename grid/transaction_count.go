package grid

import (
	"slices"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// While one raft group has all partitions, a search with few candidates in an index is answered by an index of that group.
// The commit then has one count check instead of a check in each partition: all matches are in the read set, so there is
// no phantom unless the group has more of them.

// matchCount makes a txQuery a count check.
type matchCount struct {
	partitions int // of the grid; 0 if the query is that of one partition
	index      int // see rpc.GroupMatches
	matches    int
}

// counted returns the count check of a query, as an operation for a partition.
func (q *txQuery) counted(in space.PartitionID, partitions int, m *rpc.GroupMatches) txQuery {
	check := *q
	check.partition, check.count = in, matchCount{partitions, m.Index, len(m.Entries)}
	return check
}

// searchGroup searches all partitions through an index of the group. It returns false if they must be searched one by one.
func (s *groupSource) searchGroup(q *txQuery, sorted bool) (rpc.GroupMatches, txQuery, bool) {
	partitions := s.view.Partitions()
	m, ok := s.view.SearchGroup(rpc.GroupSearch{
		Space: q.space, Template: q.template, Predicate: q.condition, Partitions: partitions, Hidden: q.hidden, Sorted: sorted,
	})
	check := q.counted(s.run.call.Partition, partitions, &m)
	return m, check, ok
}

// homeFirst rotates matches, which are ordered by partition, so that those from the call's own partition on come first.
// Concurrent calls that want any one match then take different ones.
func (s *groupSource) homeFirst(def *space.Definition, matches []space.Entry) []space.Entry {
	if len(matches) < 2 {
		return matches
	}
	at := slices.IndexFunc(matches, func(e space.Entry) bool { return def.PartitionOf(e.Key, s.view.Partitions()) >= s.run.call.Partition })
	if at <= 0 {
		return matches
	}
	return slices.Concat(matches[at:], matches[:at])
}

// sortedByGroup answers an ordered query from all its matches, which searchGroup has found. Only those up to the end of
// the result join the read set and are counted.
func (tx *Tx) sortedByGroup(q *sortedTxQuery, stored []space.Entry, check *txQuery) ([]Entry, error) {
	page, last, err := tx.rankWithOwnWrites(q, stored, nil)
	if err == nil {
		err = checkPageBytes(page, q.order.Sort.Limit)
	}
	if err != nil {
		return nil, err
	}
	check.bound, check.count.matches = q.boundAt(last), 0
	within := private.Space.WithinBound(check.bound)
	for i := range stored {
		// That includes a match which the transaction has overwritten without reading it, and is not in the result.
		if e := &stored[i]; within(e) {
			if _, err := tx.note(q.def, txnKey{q.space, string(e.Key)}, e); err != nil {
				return nil, err
			}
			check.count.matches++
		}
	}
	tx.queries = append(tx.queries, *check)
	tx.cost.partitions++
	tx.bytes += len(check.template) + len(check.condition) + len(check.bound)
	return tx.notePage(q, page)
}

// mayCount reports whether a search of these partitions may be validated by a count check. The steps of a pipeline see
// writes that are installed only after all checks, so they cannot count.
func (s *gridSource) mayCount(partitions []space.PartitionID) bool {
	return len(partitions) > 1 && len(partitions) == s.g.Partitions() && !s.needsGuards && s.steps == nil &&
		s.tx.source.level() >= space.LevelIndexChecks
}

// countedAnswer returns the count check for an answer that the leader has found through an index of its group.
func (s *gridSource) countedAnswer(q *txQuery, answer *cluster.Matched) (check txQuery, ok bool) {
	m, ok := rpc.GroupMatchesOf(answer)
	var in space.PartitionID // any will do, but one that the commit has anyway is cheaper
	switch {
	case s.tx.handler != nil:
		in = s.tx.handler.call.Partition
	case len(s.tx.order) > 0:
		in = s.tx.order[0].partition
	case len(m.Entries) > 0:
		in = s.g.partitionOf(q.space, m.Entries[0].Key)
	}
	return q.counted(in, s.g.Partitions(), &m), ok
}
