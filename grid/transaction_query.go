package grid

import (
	"fmt"
	"sync"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
)

// Query returns the entries of a space that pass a filter, as the transaction
// leaves them: stored ones by partition and there by first write, then those
// that only the transaction has written. The commit checks that they have not
// changed and that no others pass.
//
// It searches all partitions, each of which then takes part in the transaction. A
// template that fixes the space's routing field searches the one partition that
// has such entries. More entries than a transaction may touch are ErrTooLarge.
//
// In a handler it searches the request's partition alone. If the space has a routing field,
// the filter has to fix it to a value of that partition: otherwise it is ErrCrossPartition.
// If it has none, matches in other partitions are missed, and the member logs a warning
// unless [Tx.AllowPartialQuery] was called.
func (tx *Tx) Query(spaceName string, f Filter) ([]Entry, error) {
	def, err := tx.definition(spaceName)
	if err != nil {
		return nil, err
	}
	found, err := tx.query(def, f, false)
	return detachAll(found), err
}

// First returns one entry that passes a filter, as a rule the oldest of its partition, or
// ErrNotFound. It looks where [Tx.Query] does, however many entries pass. The commit checks
// that this one has not changed, or that there still is none.
func (tx *Tx) First(spaceName string, f Filter) (Entry, error) {
	def, err := tx.definition(spaceName)
	if err != nil {
		return Entry{}, err
	}
	e, err := tx.first(def, f)
	return e.detached(), err
}

// first is First once the space is known.
func (tx *Tx) first(def *space.Definition, f Filter) (Entry, error) {
	found, err := tx.query(def, f, true)
	switch {
	case err != nil:
		return Entry{}, err
	case len(found) == 0:
		return Entry{}, ErrNotFound
	}
	return found[0], nil
}

// query is Query once the space is known. With one it may stop at the first match.
func (tx *Tx) query(def *space.Definition, f Filter, one bool) ([]Entry, error) {
	tmpl, condition, err := filterFor(def, f)
	if err != nil {
		return nil, err
	}
	passes := func(x *txEntry) bool {
		return x.present && space.MatchesBoth(tmpl, condition, x.entry.Kind, x.entry.Value)
	}
	stored, queries, err := tx.search(def, txQuery{space: def.ID, template: tmpl, condition: condition}, tx.wanted(def.ID, one))
	if err != nil {
		return nil, err
	}
	var found []Entry
	matched := map[txnKey]bool{}
	for i := range stored {
		e := &stored[i]
		k := txnKey{def.ID, string(e.Key)}
		matched[k] = true
		x, err := tx.note(k, e)
		if err != nil {
			return nil, err
		}
		if passes(x) {
			if found = append(found, x.entry); one {
				return found, nil
			}
		}
	}
	tx.queries = append(tx.queries, queries...)
	tx.bytes += len(queries) * (len(tmpl) + len(condition))
	if err := tx.checkLimits(); err != nil {
		return nil, err
	}
	for _, x := range tx.order {
		if x.key.space == def.ID && !matched[x.key] && passes(x) {
			if !x.written {
				// It was read as a match and is none any more.
				return nil, tx.markConflict()
			}
			found = append(found, x.entry)
		}
	}
	return found, nil
}

// wanted returns how many stored matches a search asks for: more than the transaction may
// touch, or if one will do, one more than it may have changed.
func (tx *Tx) wanted(id space.ID, one bool) int {
	switch {
	case !one && tx.local():
		return space.MaxOps + 1
	case !one:
		return MaxTransactionKeys + 1
	}
	n := 1
	for _, x := range tx.order {
		if x.key.space == id && x.written {
			n++
		}
	}
	return n
}

// note takes over that an entry was found stored.
func (tx *Tx) note(k txnKey, e *space.Entry) (*txEntry, error) {
	x, err := tx.entry(k)
	switch {
	case err != nil:
		return nil, err
	case x.acks():
		return nil, ErrFenced // it would be hidden
	case x.looked && x.version != e.Version:
		return nil, tx.markConflict()
	case x.looked:
		return x, nil
	}
	x.found(e, true)
	return x, nil
}

// markConflict gives the run up: what it has read does not hold any more.
func (tx *Tx) markConflict() error {
	tx.conflict = ErrConflict
	if tx.local() {
		tx.broken = fmt.Errorf("%w: others change what the handler reads before it is done", ErrUnavailable)
	}
	return ErrConflict
}

// search looks for stored matches in the partitions that can have some, until it has limit
// of them, and returns with them what a commit has to check that relies on having all.
func (tx *Tx) search(def *space.Definition, q txQuery, limit int) (entries []space.Entry, queries []txQuery, err error) {
	if tx.local() {
		return tx.searchLocal(def, q, limit)
	}
	if tx.queueState.speculative {
		return nil, nil, tx.retryOnCommitted()
	}
	if err := tx.awaitCommitted(); err != nil {
		return nil, nil, err
	}
	groups := tx.g.router.Groups()
	if p, ok := tx.g.routed(def, q.template, q.condition); ok {
		groups = [][]space.PartitionID{{p}}
	}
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
				x.entries, x.queries, x.err = tx.searchGroup(q, partitions, limit)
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

// searchGroup searches partitions of one group, page by page. The commit checks
// from the first page of each partition on.
func (tx *Tx) searchGroup(what txQuery, partitions []space.PartitionID, limit int) (entries []space.Entry, queries []txQuery, err error) {
	q := cluster.Match{
		Space: what.space, Template: what.template, Predicate: what.condition, Partitions: partitions, Limit: min(limit, queryPage),
		Whole: true, // refused at once where entries may be archived, as the commit would be
	}
	for len(q.Partitions) > 0 {
		m, err := tx.g.router.Match(tx.ctx, cluster.Linearizable, q)
		if err == nil {
			err = m.Code.Err()
		}
		if err != nil {
			return nil, nil, err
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
