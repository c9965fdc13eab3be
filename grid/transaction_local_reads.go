package grid

import (
	"context"
	"fmt"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/constraint"
	"github.com/spacegrid/spacegrid/grid/internal/view"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/private"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

// A table with local reads is read from a view of the process. What a transaction finds there stays out of its read set,
// so it adds no check, partition or group to the commit. Only the database writes such a table, so the grid's copy lags
// in any case. The view never decides that something is absent: a miss, like a view that is too old, leads to an ordinary,
// validated read.

// keepLocalView implements hosting.Host.KeepLocalView.
func (g *Grid) keepLocalView(ctx context.Context, name string, report func(error)) (stop func()) {
	g.keepCurrent()
	_ = g.router.Agree(ctx) // otherwise the view opens when the definition arrives
	return g.views.KeepLocal(ctx, name, report)
}

// awaitLocalViews blocks until no transaction reads a view that lacks the changes so far. Views that are too old are not
// read, so time alone ensures that, also for the workers that nobody can reach.
func awaitLocalViews(ctx context.Context, reader string) error {
	select {
	case <-time.After(view.MaxLocalAge):
		return nil
	case <-ctx.Done():
		return fmt.Errorf("grid: reader %s has caught up, and its local views may lag for up to %v: %w", reader, view.MaxLocalAge, ctx.Err())
	}
}

// localViews returns the views that the run may read, or nil. A run that is confined to a partition gets none, because it
// could not fall back.
func (tx *Tx) localViews() *view.Set {
	var g *Grid
	if s := tx.source.asGrid(); s != nil {
		g = s.g
	} else if s, local := tx.source.(*groupSource); local && !s.confined() {
		g = s.member
	}
	if g == nil || tx.broken != nil || !g.views.HasLocal() {
		return nil
	}
	return g.views
}

// localView returns the view from which the run reads a space, or nil. No member sees such a read, so a user needs the
// right to read the whole space. The caller may have an older definition.
func (tx *Tx) localView(spaceName string) (*view.View, *space.Definition) {
	views := tx.localViews()
	if views == nil {
		return nil, nil
	}
	def, err := tx.source.definition(spaceName)
	if err != nil {
		return nil, nil
	}
	v := views.Local(def)
	if v == nil || access.From(tx.ctx).May(access.Need{Right: access.Read, Name: def.Name}) != nil {
		return nil, nil
	}
	return v, def
}

// readLocal returns the entry under a key if a local view has it. The run gets the same entry each time.
func (tx *Tx) readLocal(spaceName string, key []byte) (Entry, bool) {
	v, def := tx.localView(spaceName)
	if v == nil {
		return Entry{}, false
	}
	key = private.Space.StoredKey(def, key)
	k := txnKey{def.ID, string(key)}
	if tx.lookup(k) != nil {
		return Entry{}, false
	}
	if e, known := tx.viewed[k]; known {
		return e, true
	}
	stored, found, err := v.Get(tx.ctx, key, view.Consistency{})
	if !found || err != nil {
		return Entry{}, false
	}
	if tx.viewed == nil {
		tx.viewed = map[txnKey]Entry{}
	}
	e := entryOf(stored)
	if len(tx.viewed) < space.MaxOps { // as many as a validated run can read
		tx.viewed[k] = e
	}
	return e, true
}

// searchLocal returns the matches in a local view, or one of them if one is set. It returns none if they are more than a
// transaction may read, so that the validated search decides about that limit.
func (tx *Tx) searchLocal(q *txQuery, one bool) (found []Entry) {
	v, filter := tx.localSearch(q)
	if v == nil {
		return nil
	}
	limit := MaxTransactionKeys + 1
	if one {
		limit = 1
	}
	err := v.Match(tx.ctx, &filter, limit, view.Consistency{}, func(e *space.Entry) bool {
		found = append(found, entryOf(*e))
		return len(found) < limit
	})
	if err != nil || len(found) > MaxTransactionKeys {
		return nil
	}
	return found
}

// searchLocalSorted is searchLocal for an ordered query.
func (tx *Tx) searchLocalSorted(q *sortedTxQuery) (found []Entry) {
	v, filter := tx.localSearch(&q.txQuery)
	if v == nil {
		return nil
	}
	ranking, err := space.NewRanking(q.order.Sort)
	if err != nil || v.Rank(tx.ctx, ranking, &filter, view.Consistency{}, func([]byte) bool { return true }) != nil {
		return nil
	}
	page, next := ranking.Page()
	if cut := next != nil && len(page) < q.limit; cut || len(page) > MaxTransactionKeys {
		return nil
	}
	for i := range page {
		found = append(found, entryOf(page[i]))
	}
	return found
}

// localSearch returns the view that answers a search, or nil, and the filter. A partial query keeps to its partition.
func (tx *Tx) localSearch(q *txQuery) (*view.View, space.Filter) {
	v, def := tx.localView(q.def.Name)
	if v == nil || def.ID != q.space || tx.searchesHomeOnly(def) {
		return nil, space.Filter{}
	}
	filter, err := space.NewFilter(q.template, q.condition)
	if err != nil {
		return nil, filter
	}
	return v, filter
}

// SearchLocal implements constraint.LocalSearcher.
func (tx checkedTx) SearchLocal(def *space.Definition, condition []byte) (constraint.Entry, bool) {
	found := tx.searchLocal(&txQuery{def: def, space: def.ID, condition: condition}, true)
	if len(found) == 0 {
		return constraint.Entry{}, false
	}
	return constraint.Entry{Key: found[0].Key, Fields: found[0].Value}, true
}
