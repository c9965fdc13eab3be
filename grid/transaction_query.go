package grid

import (
	"github.com/spacegrid/spacegrid/grid/internal/typed"
	"github.com/spacegrid/spacegrid/grid/space"
)

// Query returns the entries of a space that match a filter, including the transaction's own writes.
// Stored entries come first, ordered by partition and then by first write, followed by those that
// only the transaction has written. The commit validates that they are unchanged and that there are
// no new matches.
//
// Query searches all partitions, which all take part in the commit. A template that fixes the space's
// routing field limits it to one partition, which is much cheaper. A result with more entries than a
// transaction may touch is ErrTooLarge: see [Tx.QueryWith] for the first few. A part of a scatter searches only its own partition.
//
// In a space whose rows are loaded on a miss, Query finds only the entries in memory: see
// [Tx.AllowMemoryOnlyQuery].
func (tx *Tx) Query(spaceName string, f Filter) ([]Entry, error) {
	def, err := tx.source.definition(spaceName)
	if err != nil {
		return nil, err
	}
	found, err := tx.query(def, f, false)
	return detachAll(found), err
}

// First returns one entry that matches a filter, usually the oldest of its partition, or
// ErrNotFound. It searches the same partitions as [Tx.Query], and works with any number of matches.
// The commit validates that this entry is unchanged, or that there is still no match.
func (tx *Tx) First(spaceName string, f Filter) (Entry, error) {
	def, err := tx.source.definition(spaceName)
	if err != nil {
		return Entry{}, err
	}
	e, err := tx.first(def, f)
	return typed.Detach(e), err
}

// first implements First for a resolved space.
func (tx *Tx) first(def *space.Definition, f Filter) (Entry, error) {
	found, err := tx.query(def, f, true)
	switch {
	case err != nil:
		return Entry{}, err
	case len(found) == 0:
		return Entry{}, tx.failedAt(def.Name, nil, ErrNotFound)
	}
	return found[0], nil
}

// query implements Query for a resolved space. If one is set, it may stop at the first match.
func (tx *Tx) query(def *space.Definition, f Filter, one bool) ([]Entry, error) {
	tmpl, condition, err := filterFor(def, f)
	if err != nil {
		return nil, err
	}
	q := txQuery{def: def, space: def.ID, template: tmpl, condition: condition}
	tx.examineSearch(&q, "")
	if found := tx.searchLocal(&q, one); len(found) > 0 {
		return found, nil
	}
	return tx.source.search(def, q, one)
}

// matches adds the stored matches of q to the read set, and merges them with the transaction's own writes. The commit
// validates queries, unless one is set and a stored match is enough.
func (tx *Tx) matches(q txQuery, stored []space.Entry, queries []txQuery, one bool) ([]Entry, error) {
	tx.cost.partitions += len(queries)
	passes := func(x *txEntry) bool {
		return x.present && space.MatchesBoth(q.template, q.condition, x.entry.Kind, x.entry.Value)
	}
	var found []Entry
	matched := map[txnKey]bool{}
	for i := range stored {
		e := &stored[i]
		k := txnKey{q.space, string(e.Key)}
		matched[k] = true
		x, err := tx.note(q.def, k, e)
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
	tx.bytes += len(queries) * (len(q.template) + len(q.condition))
	if err := tx.source.checkLimits(); err != nil {
		return nil, err
	}
	for _, x := range tx.order {
		if x.key.space == q.space && !matched[x.key] && passes(x) {
			if !x.written {
				// It matched when it was read, but the search did not find it.
				return nil, tx.markConflict()
			}
			found = append(found, x.entry)
		}
	}
	return found, nil
}

// wanted returns the limit for a search: one more than the maxKeys that the transaction may touch or, if one match
// is enough, one more than it has written in the space.
func (tx *Tx) wanted(id space.ID, one bool, maxKeys int) int {
	if !one {
		return maxKeys + 1
	}
	n := 1
	for _, x := range tx.order {
		if x.key.space == id && x.written {
			n++
		}
	}
	return n
}

// note adds an entry that a search found to the read set.
func (tx *Tx) note(def *space.Definition, k txnKey, e *space.Entry) (*txEntry, error) {
	p, err := tx.source.locate(def, e.Key)
	if err != nil {
		return nil, err
	}
	x, err := tx.entry(k, p)
	switch {
	case err != nil:
		return nil, err
	case x.acks():
		return nil, ErrFenced // a live claim would have hidden it
	case x.looked && x.version != e.Version:
		return nil, tx.markConflict()
	case x.looked:
		return x, nil
	}
	x.found(e, true)
	return x, nil
}

// markConflict aborts the run because its read set is stale.
func (tx *Tx) markConflict() error {
	tx.conflict = ErrConflict
	tx.discardHandlerRun(errStaleRun)
	return ErrConflict
}
