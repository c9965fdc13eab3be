package postgres

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/space"
)

// cascadeError refuses deletes that would change rows for which dead letters wait.
type cascadeError struct{ groups []*heldGroup }

func (*cascadeError) Error() string { return "it would cascade to a row that has a dead letter" }

// refusal reports whether an error is about the rows, and not about the database.
func refusal(err error) bool {
	_, named := errors.AsType[*datapump.RefusedError](err)
	_, cascades := errors.AsType[*cascadeError](err)
	return named || cascades || forGood(err)
}

// writeTransactions writes transactions in order. Those that touch a key with a dead letter wait behind it.
func (o *orderedSession) writeTransactions(txns []*transaction) error {
	for len(txns) > 0 {
		n := slices.IndexFunc(txns, o.held.touches)
		var err error
		switch {
		case n == 0:
			n, err = 1, o.park(txns[0], nil)
		case n < 0:
			n = len(txns)
			fallthrough
		default:
			err = o.writeFree(txns[:n])
		}
		if err != nil {
			return err
		}
		txns = txns[n:]
	}
	return nil
}

// writeFree writes transactions together. If the database refuses that, it bisects them to find the one at fault.
func (o *orderedSession) writeFree(txns []*transaction) error {
	if len(txns) == 1 {
		err := o.writeAlone(txns[0].steps)
		switch {
		case o.needsNewTransaction(err):
			return errNewTransaction
		case refusal(err):
			return o.park(txns[0], err)
		}
		o.settled++
		return err
	}
	all := make([][]step, len(txns))
	deletes := false
	for i, t := range txns {
		if all[i] = everyWrite(t.steps); all[i] == nil {
			all[i] = t.steps
		}
		deletes = deletes || hasDelete(all[i])
	}
	err := o.attempt(deletes, nil, func() error { return o.run(all...) })
	if !refusal(err) {
		o.settled += len(txns)
		return err
	}
	if err := o.writeFree(txns[:len(txns)/2]); err != nil {
		return err
	}
	return o.writeTransactions(txns[len(txns)/2:])
}

// writeAlone writes one transaction with all its writes. If the database refuses that, it gets the net effect. A delete that
// would reach a dead letter is no such refusal, and neither is one that a new transaction may cure.
func (o *orderedSession) writeAlone(net []step) error {
	if all := everyWrite(net); all != nil {
		err := o.attempt(hasDelete(all), nil, func() error { return o.run(all) })
		if _, cascades := errors.AsType[*cascadeError](err); cascades || !refusal(err) || o.needsNewTransaction(err) {
			return err
		}
	}
	return o.solve(net, nil)
}

func hasDelete(steps []step) bool {
	return slices.ContainsFunc(steps, func(s step) bool { return s.deletes() })
}

// attempt runs write in a savepoint, and checks the deferred constraints. If it deletes, it must leave the rows of all
// dead letters unchanged, except those of own. Comparing those rows finds any cascade, however it is declared.
func (o *orderedSession) attempt(deletes bool, own []*heldGroup, write func() error) error {
	var guarded []*step
	if deletes {
		guarded = o.held.referringRows(own)
	}
	cascaded := maps.Clone(o.cascaded)
	err := o.within(func() error {
		before, err := o.probe(guarded, true)
		if err == nil {
			err = write()
		}
		if err == nil {
			err = o.settleConstraints()
		}
		if err != nil || len(before) == 0 {
			return err
		}
		after, err := o.probe(guarded, true)
		var changed cascadeError
		for _, s := range guarded {
			if g := o.held.groupOf[s.id()]; before[s.row()] != after[s.row()] && !slices.Contains(changed.groups, g) {
				changed.groups = append(changed.groups, g)
			}
		}
		if err == nil && changed.groups != nil {
			return &changed
		}
		return err
	})
	if o.wrote = o.wrote || err == nil; err != nil {
		o.cascaded = cascaded
	}
	return err
}

// solve writes the steps of one transaction, or the net effect of the dead letters in own. Their order may have no valid
// equivalent in SQL, since only each row's net effect is known. So it falls back to postponing what other rows are in
// the way of, and then to spare values for unique ones that change hands, and last to solveDeferred.
func (o *orderedSession) solve(steps []step, own []*heldGroup) error {
	deletes := hasDelete(steps)
	err := o.attempt(deletes, own, func() error { return o.run(steps) })
	if errors.Is(err, errNoRow) || (unexpectedRow(err) || ofOtherRows(err)) && len(steps) > 1 {
		err = o.attempt(deletes, own, func() error { return o.runPostponing(steps) })
	}
	for _, how := range spareStrategies {
		if !duplicate(err) || len(steps) == 1 {
			break
		}
		if again := o.attempt(deletes, own, func() error { return o.runAround(steps, how) }); !refusal(again) {
			return again
		}
	}
	return o.solveDeferred(steps, own, err)
}

// runPostponing writes steps one by one. One that fails because of other rows is retried before the next delete, so that
// no delete overtakes a write that could succeed, and at the end.
func (o *orderedSession) runPostponing(steps []step) error {
	sorted, err := o.afterHolders(steps)
	if err != nil {
		return err
	}
	var waiting []step
	for _, s := range sorted {
		if s.deletes() {
			if waiting, err = o.drain(waiting); err != nil && len(waiting) == 0 {
				return err
			}
		}
		if slices.ContainsFunc(waiting, func(w step) bool { return w.id() == s.id() }) {
			waiting = append(waiting, s)
		} else if err = o.runOne(s); ofOtherRows(err) {
			waiting = append(waiting, s)
		} else if err != nil {
			return err
		}
	}
	if _, err := o.drain(waiting); err != nil {
		return err
	}
	return o.checkExposed(steps, exposedRows(steps))
}

// drain retries steps until none of them succeeds. It returns those that are left and the error of the first, or no steps
// and an error that waiting does not cure.
func (o *orderedSession) drain(waiting []step) ([]step, error) {
	for len(waiting) > 0 {
		var left []step
		var first error
		for _, s := range waiting {
			if slices.ContainsFunc(left, func(w step) bool { return w.id() == s.id() }) {
				left = append(left, s)
				continue
			}
			switch err := o.runOne(s); {
			case ofOtherRows(err) && first == nil:
				left, first = append(left, s), err
			case ofOtherRows(err):
				left = append(left, s)
			case err != nil:
				return nil, err
			}
		}
		// In a long chain of foreign keys, each pass would write only one row.
		if len(left) == len(waiting) || len(left) > fewSteps {
			left = o.writeTogether(o.writeTogether(left, stepCreate), stepDelete)
		}
		if len(left) == len(waiting) {
			return left, first
		}
		waiting = left
	}
	return nil, nil
}

// runOne writes one step in a savepoint. If an update affects no row, the row tells why.
func (o *orderedSession) runOne(s step) error {
	return o.within(func() error {
		err := o.run([]step{s})
		if !errors.Is(err, errNoRow) {
			return err
		}
		if found, unknown := o.probe([]*step{&s}, false); unknown != nil || !found[s.row()].exists {
			return cmp.Or(unknown, err)
		}
		differs, err := o.differs(&s, func(*layoutColumn) bool { return true })
		if err != nil || !differs {
			return err
		}
		if err := o.skipped(s.layout, s.layout.traits.rowSkipping, verbUpdate, s.change.Key); err != nil {
			return &stepError{&s, 1, err}
		}
		return nil
	})
}

// writeTogether tries the inserts or the deletes among steps as one statement, at whose end foreign keys are checked. That
// writes rows which refer to each other. It returns the steps that are left.
func (o *orderedSession) writeTogether(steps []step, kind stepKind) []step {
	var left, together []step
	taken := map[entryID]bool{}
	for _, s := range steps {
		if s.kind == kind && !taken[s.id()] {
			together = append(together, s)
		} else {
			left = append(left, s)
		}
		taken[s.id()] = true
	}
	if len(together) < 2 || o.within(func() error { return o.runTogether(together) }) != nil {
		return steps // if the database is in trouble, the caller's next statement finds out
	}
	return left
}

// runTogether writes steps of one kind and different rows in one statement, and fails unless all rows are then as meant.
func (o *orderedSession) runTogether(steps []step) error {
	var clauses []string
	var params [][]byte
	var all []*step
	var journal []item
	for i := range steps {
		s := &steps[i]
		x := statement{step: s, verb: verbDelete, rows: []*rowValues{s.layout.encodeKey(s)}}
		if s.kind == stepCreate {
			row, err := o.encodeMigrated(s, true)
			if err != nil {
				return err
			}
			x.verb, x.rows[0] = verbInsert, row
		}
		if s.kind == stepCreate || s.change.Op == space.Removed {
			journal = append(journal, s.item)
		}
		var sql string
		sql, params = x.text(params)
		clauses, all = append(clauses, fmt.Sprintf("grid_write%d AS (%s)", i, sql)), append(all, s)
	}
	return o.writeNaming([][]step{steps}, func() error {
		if _, err := o.tx.Conn().PgConn().ExecParams(o.ctx, "WITH "+strings.Join(clauses, ", ")+" SELECT", params, nil, nil, nil).Close(); err != nil {
			return err
		}
		found, err := o.probe(all, false)
		if err == nil && slices.ContainsFunc(all, func(s *step) bool { return found[s.row()].asSpelled() != (s.kind == stepCreate) }) {
			err = errNoRow
		}
		if err != nil {
			return err
		}
		return o.record(journal)
	})
}

// runAround has the rows give up their unique values first, for constraints that are checked row by row.
func (o *orderedSession) runAround(steps []step, how spareStrategy) error {
	if err := o.vacate(steps, how); err != nil {
		return err
	}
	return o.runPostponing(wholeRows(steps))
}

func (o *orderedSession) vacate(steps []step, how spareStrategy) error {
	for _, t := range (&round{session: o.session, known: o.known}).outcomes([]*bundle{bundleOf(steps)}) {
		if err := t.vacate(o.session, how); err != nil {
			return err
		}
	}
	return nil
}

// bundleOf returns the changes of steps as a bundle.
func bundleOf(steps []step) *bundle {
	b := &bundle{}
	for i := range steps {
		b.items, b.stuck = append(b.items, steps[i].item), b.stuck || steps[i].kind == stepRefused
	}
	if b.stuck {
		b.items = nil
	}
	return b
}
