package postgres

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/space"
)

const (
	// exchangePause is the least time between two rounds in the background, exchangeRest that
	// after one in which the database failed or refused something.
	exchangePause = time.Second
	exchangeRest  = 10 * time.Second
	// Rounds take one part in exchangeShare of a writer's time, after exchangeBurst at a stretch.
	exchangeShare = 10
	exchangeBurst = 2 * time.Second
	// maxExchangeLetters and maxExchangeBytes bound what a round has in memory. The partitions
	// with the most letters are left out, and so is a group with a row in one of them.
	maxExchangeLetters = 1 << 16
	maxExchangeBytes   = 64 << 20
	// exchangeTime is how long a round may go on writing, with its partitions locked. The rest
	// is left to the next.
	exchangeTime = 2 * time.Second
)

// exchanger settles the dead letters of rows whose unique value another row had.
//
// Rows that exchange such values can be written only together. But they may be of partitions
// that different members feed, so no pump ever has both. They meet as dead letters: whoever has
// written something looks for letters whose values are free, or held by rows that letters are
// about to change, and writes those in one transaction. That is a round.
type exchanger struct {
	asked chan struct{} // one slot: a round is due in the background

	mu   sync.Mutex // held during a round
	paid time.Time  // when the time of the rounds so far is made up for
}

// exchangeSoon asks for a round in the background.
func (w *Writer) exchangeSoon() {
	select {
	case w.exchanger.asked <- struct{}{}:
	default:
	}
}

// exchanges runs the rounds that are asked for, until the writer is closed.
func (w *Writer) exchanges() {
	for {
		select {
		case <-w.life.Done():
			return
		case <-w.exchanger.asked:
		}
		ctx, cancel := context.WithTimeout(w.life, w.cfg.StatementTimeout)
		pause := w.exchange(ctx)
		cancel()
		select {
		case <-w.life.Done():
			return
		case <-time.After(pause):
		}
	}
}

// exchange runs a round, or leaves it to the background if rounds have had their share, and
// returns the pause before the next one there. If it fails, the letters stay as they are.
func (w *Writer) exchange(ctx context.Context) time.Duration {
	c := w.checked()
	if c == nil || len(c.mapped) == 0 {
		return exchangePause
	}
	x := &w.exchanger
	x.mu.Lock()
	began := time.Now()
	if x.paid.Sub(began) > exchangeShare*exchangeBurst {
		x.mu.Unlock()
		w.exchangeSoon()
		return exchangePause
	}
	var r round
	err := w.runRound(ctx, c, &r)
	x.paid = began.Add(max(0, x.paid.Sub(began)) + exchangeShare*time.Since(began))
	x.mu.Unlock()
	if _, ok := errors.AsType[*SchemaError](err); ok {
		w.forget()
	}
	if r.unfinished {
		w.exchangeSoon()
	}
	switch {
	case err != nil && r.unfinished && ctx.Err() == nil:
		w.log.Warn("postgres: dead letters that wait for unique values will be retried", "sink", w.cfg.Name, "error", err)
	case err == nil && r.settled > 0:
		w.log.Info("postgres: dead letters were written, as other rows are no longer in their way", "sink", w.cfg.Name, "changes", r.settled)
		if w.cfg.OnSetBack != nil {
			w.cfg.OnSetBack()
		}
	}
	if err != nil || r.refused {
		return exchangeRest
	}
	return exchangePause
}

func (w *Writer) runRound(ctx context.Context, c *catalog, r *round) error {
	if w.cfg.Ordered {
		return w.retryInBackground(ctx, r)
	}
	return w.begin(ctx, "", func(tx pgx.Tx) error {
		r.session = w.session(ctx, c, tx)
		return r.run()
	})
}

// round is the transaction of one round.
type round struct {
	*session
	known      places
	settled    int  // changes
	refused    bool // a group was
	unfinished bool // there are letters that it has not come to
}

// run writes what can be written. Mostly that is nothing, which it finds out without a lock.
func (r *round) run() error {
	rows, err := r.tx.Query(r.ctx, r.sql.contested, "%"+duplicateReason, maxExchangeLetters, maxExchangeBytes)
	if err != nil {
		return err
	}
	partitions, err := pgx.CollectRows(rows, pgx.RowTo[int16])
	if err != nil || len(partitions) == 0 {
		return err
	}
	r.unfinished = true
	groups, err := r.plan(partitions)
	if err == nil && len(groups) > 0 {
		if partitions, err = r.lockGroups(groups); err == nil {
			groups, err = r.plan(partitions)
		}
	}
	if err != nil {
		return err
	}
	began := time.Now()
	for _, g := range groups {
		if r.settled > 0 && time.Since(began) > exchangeTime {
			return nil
		}
		if err := r.settle(g); err != nil {
			return err
		}
	}
	r.unfinished = false
	return nil
}

// plan returns the groups of letters of some partitions that no other row is in the way of.
func (r *round) plan(partitions []int16) (groups []group, err error) {
	if r.known, err = r.places(partitions); err != nil {
		return nil, err
	}
	var all []*bundle
	for _, p := range partitions {
		var letters []datapump.DeadLetter
		if err := r.eachLetter(space.PartitionID(p), func(l *datapump.DeadLetter) { letters = append(letters, *l) }); err != nil {
			return nil, err
		}
		bundles, err := bundleLetters(space.PartitionID(p), letters, r.known)
		if err != nil {
			return nil, err
		}
		all = append(all, bundles...)
	}
	for _, t := range r.outcomes(all) {
		if err := t.findHolders(r.session, allIndexes); err != nil {
			return nil, err
		}
	}
	return groupBundles(all), nil
}

// lockGroups locks the partitions of groups and returns those that are not being replaced.
func (r *round) lockGroups(groups []group) (current []int16, err error) {
	var partitions []int16
	for _, b := range slices.Concat(groups...) {
		partitions = append(partitions, int16(b.items[0].partition))
	}
	if err := r.checkNumber(); err != nil {
		return nil, err
	}
	marks, err := r.lock(partitions)
	if err != nil {
		return nil, err
	}
	for p, m := range marks {
		err := r.checkContent(p, m, m.history)
		if _, outdated := errors.AsType[*datapump.OutdatedError](err); outdated {
			continue
		}
		if err != nil {
			return nil, err
		}
		r.histories[p], current = m.history, append(current, int16(p))
	}
	slices.Sort(current)
	return current, nil
}

// settle writes a group and removes its letters, unless the database refuses it.
func (r *round) settle(g group) error {
	if g.blocked() {
		return nil
	}
	var items []item
	for _, b := range g {
		items = append(items, b.items...)
	}
	err := r.within(func() error { return r.write(items, r.known) })
	if duplicate(err) {
		err = r.writeAround(g, items)
	}
	if forGood(err) {
		r.refused = true
		g.block()
		return nil
	}
	if err != nil {
		return err
	}
	gone := map[space.PartitionID][]int64{}
	for _, x := range items {
		gone[x.partition] = append(gone[x.partition], int64(x.change.Seq))
	}
	for p, seqs := range gone {
		if err := r.removeLetters(p, seqs); err != nil {
			return err
		}
	}
	r.settled += len(items)
	return nil
}

// writeAround writes a group by way of spare values, for constraints that are checked row by row.
func (r *round) writeAround(g group, items []item) (err error) {
	for _, how := range spareStrategies {
		err = r.within(func() error {
			for _, t := range r.outcomes(g) {
				if err := t.vacate(r.session, how); err != nil {
					return err
				}
			}
			return r.write(items, r.known)
		})
		if !forGood(err) {
			break
		}
	}
	return err
}

// outcomes returns for each mapped table what bundles make of its rows. A bundle with a value
// that no column can hold is stuck.
func (r *round) outcomes(bundles []*bundle) map[*layout]*outcome {
	tables := map[*layout]*outcome{}
	for _, b := range bundles {
		skip := superseded(b.items, r.known)
		for i := range b.items {
			x := &b.items[i]
			l := r.known[place{x.partition, x.change.Space}]
			if b.stuck || skip[i] || l.shared {
				continue
			}
			if tables[l] == nil {
				tables[l] = newOutcome(l)
			}
			b.stuck = tables[l].take(x, b) != nil
		}
	}
	return tables
}
