package grid

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/keyset"
	"github.com/spacegrid/spacegrid/grid/internal/typed"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/sortbound"
	"github.com/spacegrid/spacegrid/internal/entry/private"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

// An ordered query is a top-k search. Only the entries that it returns join the read set. Its commit also validates that
// no write has put a match before the last of them, so writes to the rest of the matches cause no conflict.

// sortedTxQuery is a query with an order or a limit.
type sortedTxQuery struct {
	txQuery
	order     *keyset.Query // its Sort.Limit is limit, within what a commit can validate
	limit     int
	allowScan bool
}

// QueryWith is [Tx.Query] with the options OrderBy, Limit and AllowScan; any other is ErrInvalid. It returns the first
// matches in the order of [Space.QueryPage], including the transaction's own writes, however many matches there are:
//
//	best, err := tx.QueryWith("seats", grid.Template{"state": "free"}, grid.QueryOptions{OrderBy: "rank", Limit: 40})
//
// The commit validates that those entries are unchanged, and that no other has become a match before the last of them.
// A result of more than 4 MiB, or with more entries than a transaction may touch, is ErrTooLarge. QueryWith needs a grid
// at level 18, and is ErrInvalid below that.
func (tx *Tx) QueryWith(spaceName string, f Filter, o QueryOptions) ([]Entry, error) {
	def, err := tx.source.definition(spaceName)
	if err != nil {
		return nil, err
	}
	found, err := tx.querySorted(def, f, o)
	return detachAll(found), err
}

// QueryWith returns the first values that match a filter, in an order: see [Tx.QueryWith].
func (v TxSpace[T]) QueryWith(f Filter, o QueryOptions) ([]T, error) {
	c := v.s.core().in(v.tx)
	es, err := c.querySorted(f, o)
	return decodeAll[T](c, es, err)
}

func (v txSpaceCore) querySorted(f Filter, o QueryOptions) ([]Entry, error) {
	if err := v.s.checkOpen(); err != nil {
		return nil, err
	}
	return v.tx.querySorted(&v.s.typed, v.s.boundFor(f, o), v.s.storedOptions(o))
}

// querySorted implements QueryWith for a resolved space.
func (tx *Tx) querySorted(def *space.Definition, f Filter, o QueryOptions) ([]Entry, error) {
	if o.Local || o.Archive || o.Consistent || o.After != "" || o.Limit < 0 {
		return nil, &space.Error{
			Code: space.CodeInvalid, Detail: "a query in a transaction takes only the options OrderBy, Limit and AllowScan, and no negative limit",
			Hint: "it is always consistent; to continue after an entry, narrow the filter",
		}
	}
	template, condition, err := filterFor(def, f)
	if err != nil {
		return nil, err
	}
	current, err := tx.source.definition(def.Name)
	if err != nil {
		return nil, err
	}
	order, err := keyset.New(def, current, o.OrderBy, "", 0)
	if err != nil {
		return nil, err
	}
	limit := cmp.Or(o.Limit, math.MaxInt32)
	order.Sort.Limit = min(limit, space.MaxOps+2) // more than any transaction may touch, so a larger result fails and is not cut
	q := &sortedTxQuery{txQuery{def: def, space: def.ID, template: template, condition: condition}, order, limit, o.AllowScan}
	tx.examineSearch(&q.txQuery, order.Sort.By)
	if found := tx.searchLocalSorted(q); len(found) > 0 {
		return found, nil
	}
	return tx.source.searchSorted(q)
}

// match returns the request for the stored matches. It asks for more of them, because the transaction may have
// overwritten some.
func (q *sortedTxQuery) match(tx *Tx, partitions []space.PartitionID) cluster.Match {
	sort := q.order.Sort
	sort.Limit += tx.wanted(q.space, true, 0) - 1
	return cluster.Match{Space: q.space, Template: q.template, Predicate: q.condition, Partitions: partitions, AllowScan: q.allowScan, Whole: true, Sort: &sort}
}

// sortedResult merges the answer to a match with the transaction's own writes, and adds the result to the read set.
// overwritten names the stored entries that uncommitted writes have removed from the matches, and may be nil.
func (tx *Tx) sortedResult(q *sortedTxQuery, asked *cluster.Match, m *cluster.Matched, overwritten func(space.ID, []byte) bool) ([]Entry, error) {
	tx.cost.partitions += len(asked.Partitions)
	if err := q.checkAnswer(asked, m); err != nil {
		return nil, tx.failed(err)
	}
	page, last, err := tx.rankWithOwnWrites(q, m.Entries, overwritten)
	if err != nil {
		return nil, err
	}
	tx.relyOn(q, asked.Partitions, m.Seqs, last)
	return tx.notePage(q, page)
}

// rankWithOwnWrites returns the first of the stored matches and the transaction's own, and the position of the last of them
// unless those are all.
func (tx *Tx) rankWithOwnWrites(q *sortedTxQuery, matches []space.Entry, overwritten func(space.ID, []byte) bool) (page []space.Entry, last []byte, err error) {
	sort := q.order.Sort
	sort.Bytes = math.MaxInt
	ranking, err := space.NewRanking(sort)
	if err != nil {
		return nil, nil, err
	}
	orders := map[*txEntry]uint64{}
	for i := range matches {
		e := &matches[i]
		switch x := tx.lookup(txnKey{q.space, string(e.Key)}); {
		case x != nil && x.written:
			orders[x] = e.Order
		case overwritten != nil && overwritten(q.space, e.Key):
			// The result is right only if that write commits, so the commit must check it.
			if _, err := tx.read(q.def.Name, e.Key, false); err != nil && !errors.Is(err, ErrNotFound) {
				return nil, nil, err
			}
		default:
			ranking.Add(*e)
		}
	}
	for _, x := range tx.order {
		if x.key.space == q.space && x.written && x.present && space.MatchesBoth(q.template, q.condition, x.entry.Kind, x.entry.Value) {
			order, stored := orders[x]
			if !stored {
				order = math.MaxUint64 // it will be the newest of its ties
			}
			ranking.Add(space.Entry{Key: x.entry.Key, Kind: x.entry.Kind, Value: x.entry.Value, Order: order})
		}
	}
	page, last = ranking.Page()
	return page, last, nil
}

// notePage adds the result of an ordered query to the read set, and returns it as the transaction sees it.
func (tx *Tx) notePage(q *sortedTxQuery, page []space.Entry) (found []Entry, err error) {
	found = make([]Entry, len(page))
	for i := range page {
		k := txnKey{q.space, string(page[i].Key)}
		x := tx.lookup(k)
		if x == nil || !x.written {
			if x, err = tx.note(q.def, k, &page[i]); err != nil {
				return nil, err
			}
		}
		found[i] = x.entry
	}
	return found, tx.source.checkLimits()
}

// checkAnswer returns an error unless the answer has all the entries that were asked for, and can be validated.
func (q *sortedTxQuery) checkAnswer(asked *cluster.Match, m *cluster.Matched) error {
	if err := q.order.Err(m.Code, q.template, q.condition); err != nil {
		return err
	}
	if len(m.Seqs) != len(asked.Partitions) { // the member has filtered the entries by the user's key prefixes
		return &access.Error{Kind: access.ErrDenied, Reason: fmt.Sprintf("a query in a transaction needs the right to read all of space %q", q.def.Name)}
	}
	return checkPageBytes(m.Entries, asked.Sort.Limit)
}

// checkPageBytes refuses a page of at most limit entries that is as large as a member sends, and so may have been cut.
func checkPageBytes(page []space.Entry, limit int) error {
	size := 0
	for i := range page {
		size += len(page[i].Key) + len(page[i].Value)
	}
	if size >= maxSortedTxBytes && len(page) <= limit {
		return &space.Error{Code: space.CodeTooLarge, Detail: fmt.Sprintf("an ordered query in a transaction returns at most %d MiB", maxSortedTxBytes>>20), Hint: "lower its limit"}
	}
	return nil
}

// maxSortedTxBytes is the size at which a member ends a sorted page.
const maxSortedTxBytes = 4 << 20

// relyOn makes the commit validate that no partition has a new match since its seq, up to the position last. Without a
// position all matches count.
func (tx *Tx) relyOn(q *sortedTxQuery, partitions []space.PartitionID, seqs []space.Seq, last []byte) {
	check := q.txQuery
	check.bound = q.boundAt(last)
	for i, p := range partitions {
		check.partition, check.seq = p, seqs[i]
		tx.queries = append(tx.queries, check)
	}
	tx.bytes += len(partitions) * (len(check.template) + len(check.condition) + len(check.bound))
}

// boundAt returns the bound of a check for the result that ends at a position, and nil for no position.
func (q *sortedTxQuery) boundAt(last []byte) []byte {
	if last == nil {
		return nil
	}
	sort := &q.order.Sort
	return (&sortbound.Bound{By: sort.By, Descending: sort.Descending, Decimal: sort.Decimal, SQLOrder: *private.Space.SQLOrder(sort), Last: last}).Append(nil)
}

// sortedFeature names QueryWith in errors.
const sortedFeature = "a query with an order or a limit in a transaction"

func (s *groupSource) searchSorted(q *sortedTxQuery) ([]Entry, error) {
	defer s.tx.endRead(s.tx.beginRead())
	if s.level() < space.LevelMethods {
		return nil, &space.Error{
			Code: space.CodeInvalid, Detail: fmt.Sprintf("%s needs a grid at level %d", sortedFeature, space.LevelMethods), Hint: "finish the upgrade: spacegrid upgrade finish",
		}
	}
	s.tx.noteMemoryOnly(q.def)
	partitions, err := s.narrowed(q.def, &q.txQuery)
	if err != nil {
		return nil, err
	}
	if partitions == nil {
		if m, check, ok := s.searchGroup(&q.txQuery, true); ok {
			return s.tx.sortedByGroup(q, m.Entries, &check)
		}
		partitions = s.allPartitions(false)
	}
	asked := q.match(&s.tx, partitions)
	m, err := s.view.Rank(asked)
	if err != nil {
		return nil, s.searchFailed(err)
	}
	return s.tx.sortedResult(q, &asked, &m, s.view.Overwritten)
}

func (s *gridSource) searchSorted(q *sortedTxQuery) ([]Entry, error) {
	defer s.tx.endRead(s.tx.beginRead())
	s.warnOfMemoryOnly(q.def)
	if err := s.g.needLevel(s.tx.ctx, space.LevelMethods, sortedFeature); err != nil {
		return nil, s.tx.failed(err)
	}
	if err := s.awaitSearch(); err != nil {
		return nil, s.tx.failed(err)
	}
	asked := q.match(&s.tx, slices.Concat(s.searchedGroups(q.def, &q.txQuery)...))
	m, err := s.g.router.Match(s.tx.ctx, cluster.Linearizable, asked)
	if err != nil {
		return nil, s.tx.failed(err)
	}
	return s.tx.sortedResult(q, &asked, &m, nil)
}

// searchSorted ends the run, because a snapshot has no index to find the first matches.
func (s *snapshotSource) searchSorted(*sortedTxQuery) ([]Entry, error) {
	return nil, s.retryOnLeaders()
}

// searchSorted sorts the matches of the part's partition.
func (s *scatterSource) searchSorted(q *sortedTxQuery) ([]Entry, error) {
	sort := q.order.Sort
	sort.Limit, sort.Bytes = q.limit, math.MaxInt
	ranking, err := space.NewRanking(sort)
	if err == nil {
		err = s.view.scan(s.tx.ctx, q.def, q.template, q.condition, func(e space.Entry) bool {
			ranking.Add(e)
			return true
		})
	}
	if err != nil {
		return nil, err
	}
	page, _ := ranking.Page()
	return typed.EntriesOf(page), nil
}
