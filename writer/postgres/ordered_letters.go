package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/order"
	"github.com/spacegrid/spacegrid/internal/service/merge"
)

const (
	// promptAttempts is how often a batch retries a group directly after it has got a transaction. Beyond that, as for a hot
	// key, it is retried at the end of the batch.
	promptAttempts = 4
	// inlineRetries is the number of dependent groups up to which every batch retries them. More are left to the background.
	inlineRetries = 16
)

// loadHeld takes the writer's cache of the dead letters if that is current, and otherwise reads them.
func (o *orderedSession) loadHeld() error {
	var fingerprint string
	if err := o.tx.QueryRow(o.ctx, o.sql.ordered.fingerprint).Scan(&fingerprint); err != nil {
		return err
	}
	if o.held = o.w.held.Swap(nil); o.held != nil && o.held.catalog == o.catalog && o.held.fingerprint == fingerprint {
		return nil
	}
	o.held = newHeldSet(o.catalog)
	err := o.eachHeldTransaction(func(letters []heldLetter) {
		steps, awaited := o.awaitedSteps(itemsOf(letters), nil)
		g := o.held.add(steps, nil, o.w.cfg.Where != nil)
		g.awaited = append(g.awaited, awaited...)
		if at := slices.IndexFunc(letters, func(l heldLetter) bool { return !l.parked }); at >= 0 && g.fault.Seq == 0 {
			g.fault, g.reason, g.dependent = letters[at].id(), letters[at].reason, dependentReason(letters[at].reason)
		}
		g.grown, o.held.last = false, letters[0].at
	})
	o.held.fingerprint, o.held.changed = fingerprint, false
	return err
}

// sealHeld prepares the cache for the commit.
func (o *orderedSession) sealHeld() error {
	for g := range o.held.groups {
		g.attempts = 0
	}
	if !o.held.changed {
		return nil
	}
	o.held.changed = false
	return o.tx.QueryRow(o.ctx, o.sql.ordered.fingerprint).Scan(&o.held.fingerprint)
}

// dependentReason reports whether a stored reason is that of an error for which ofOtherRows holds.
func dependentReason(reason string) bool {
	return slices.ContainsFunc(otherRowsCodes, func(code string) bool { return strings.Contains(reason, "(SQLSTATE "+code+")") })
}

// heldLetter is a row of the table dead_letter.
type heldLetter struct {
	item
	parked bool
	reason string
	at     time.Time
}

func itemsOf(letters []heldLetter) []item {
	items := make([]item, len(letters))
	for i := range letters {
		items[i] = letters[i].item
	}
	return items
}

func (x *item) id() datapump.LetterID {
	return datapump.LetterID{Partition: x.partition, Seq: x.change.Seq}
}

// sameTransaction reports whether a letter belongs to the transaction of the one before it. Letters that no ordered batch
// has made go by their commands.
func sameTransaction(before, next *heldLetter) bool {
	if mark, _ := order.MarkOf(before.change.Extra); mark.Stamp.Term == merge.ReleasedTerm {
		return before.at.Equal(next.at)
	}
	return before.change.More > 0 && before.partition == next.partition
}

// eachHeldTransaction calls fn with the letters of each transaction, in order.
func (o *orderedSession) eachHeldTransaction(fn func([]heldLetter)) error {
	rows, err := o.tx.Query(o.ctx, o.sql.ordered.letters)
	if err != nil {
		return err
	}
	var p int16
	var r letterRow
	var txn []heldLetter
	_, err = pgx.ForEachRow(rows, []any{&p, &r.seq, &r.parked, &r.reason, &r.change, &r.at}, func() error {
		c, _, err := space.DecodeChange(r.change)
		l := heldLetter{item{space.PartitionID(p), &c}, r.parked, r.reason, r.at}
		if r.change = nil; len(txn) > 0 && !sameTransaction(&txn[len(txn)-1], &l) {
			fn(txn)
			txn = nil
		}
		txn = append(txn, l)
		return err
	})
	if err == nil && len(txn) > 0 {
		fn(txn)
	}
	return err
}

// park makes dead letters of a transaction. why is its refusal, or nil if it touches a key that has letters. It is then
// retried together with those, because it may correct them. One that writes a shared table is rejected instead.
func (o *orderedSession) park(t *transaction, why error) error {
	if o.settled++; t.queue != "" {
		o.reject(t, why)
		return nil
	}
	var behind []*heldGroup
	if cascade, ok := errors.AsType[*cascadeError](why); ok {
		behind, why = cascade.groups, nil
	}
	g := o.held.add(t.steps, behind, o.w.cfg.Where != nil)
	g.awaited, t.parked = append(g.awaited, t.awaited...), true
	if len(o.held.groupOf) > maxHeldKeys {
		return fmt.Errorf("postgres: %d keys have dead letters, so no further transaction is written (see their reasons, put the database right, and replay them)", maxHeldKeys)
	}
	if why != nil {
		g.fault, g.reason, g.dependent, g.grown = faultOf(t.steps, why), reasonOf(why), ofOtherRows(why), false
		o.w.log.Error("postgres: the database refuses a transaction; it is kept as a dead letter", "sink", o.w.cfg.Name,
			"partition", g.fault.Partition, "seq", g.fault.Seq, "reason", g.reason)
	}
	at, put := o.held.nextTime(time.Now()), map[datapump.LetterID]bool{}
	for i := range t.steps {
		s := &t.steps[i]
		if put[s.item.id()] {
			continue
		}
		l := datapump.DeadLetter{Seq: s.change.Seq, Parked: true, Reason: g.waitReason(), Space: s.change.Space, Key: s.change.Key, Change: s.change.Append(nil), At: at}
		if put[s.item.id()] = true; s.item.id() == g.fault {
			l.Parked, l.Reason = false, g.reason
		}
		if err := o.putLetter(s.partition, &l); err != nil {
			return err
		}
	}
	if !g.grown || g.attempts >= promptAttempts {
		return nil
	}
	_, err := o.retry(g, nil)
	return err
}

// faultOf returns the change that a refusal of steps is about.
func faultOf(steps []step, why error) datapump.LetterID {
	if refused, named := errors.AsType[*datapump.RefusedError](why); named {
		return datapump.LetterID{Partition: refused.Partition, Seq: refused.Seq}
	}
	if s := stepOf(why); s != nil {
		return s.item.id()
	}
	return steps[0].item.id()
}

func reasonOf(why error) string {
	if refused, named := errors.AsType[*datapump.RefusedError](why); named {
		return refused.Err.Error()
	}
	return why.Error()
}

// retry writes the net effect of a group, and removes its letters. If the database refuses it, that is returned as why, and
// becomes the group's reason. adjust, if not nil, returns the steps to write instead.
func (o *orderedSession) retry(g *heldGroup, adjust func([]step) []step) (why, err error) {
	for {
		steps := netEffect(g)
		if g.grown, g.attempts = false, g.attempts+1; adjust != nil {
			steps = adjust(steps)
		}
		why = o.solve(steps, []*heldGroup{g})
		cascade, cascades := errors.AsType[*cascadeError](why)
		switch {
		case why == nil:
			return nil, o.release(g)
		case cascades:
			g = o.held.join(append(cascade.groups, g))
			continue
		case !refusal(why):
			return nil, why
		}
		if g.dependent = ofOtherRows(why); g.fault.Seq == 0 {
			g.fault = faultOf(steps, why)
		} else if g.reason == reasonOf(why) {
			return why, nil
		}
		g.reason, o.retryLater = reasonOf(why), o.retryLater || o.needsNewTransaction(why)
		_, err = o.tx.Exec(o.ctx, o.sql.letterTell, int16(g.fault.Partition), int64(g.fault.Seq), o.letters.reason(g.reason))
		return why, err
	}
}

// release removes the letters of a group that has been written.
func (o *orderedSession) release(g *heldGroup) error {
	var partitions []int16
	var spaces []int32
	var keys [][]byte
	for id := range g.rows {
		partitions, spaces, keys = append(partitions, int16(id.partition)), append(spaces, int32(id.space)), append(keys, orEmpty([]byte(id.key)))
	}
	if err := o.recordReleased(g); err != nil {
		return err
	}
	o.held.remove(g)
	o.w.log.Info("postgres: dead letters have been written", "sink", o.w.cfg.Name, "partition", g.fault.Partition, "seq", g.fault.Seq, "keys", len(keys))
	_, err := o.tx.Exec(o.ctx, o.sql.ordered.lettersOfKey, partitions, spaces, keys)
	return err
}

// retryHeld retries the groups that have grown, and then the dependent ones until none of them can be written. If those
// are more than limit, it leaves them to the background.
func (o *orderedSession) retryHeld(limit int) error {
	if _, err := o.retryEach(o.held.sorted(func(g *heldGroup) bool { return g.grown })); err != nil {
		return err
	}
	for began, wrote := time.Now(), true; wrote; {
		groups := o.held.sorted(func(g *heldGroup) bool { return g.dependent })
		if len(groups) > limit || time.Since(began) > exchangeTime {
			o.w.exchangeSoon()
			return nil
		}
		var err error
		if wrote, err = o.retryTogether(groups); err == nil && !wrote {
			wrote, err = o.retryEach(groups)
		}
		if err == nil && !wrote {
			wrote, err = o.retryExchanges(groups)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// retryEach retries groups one by one, and reports whether one was written.
func (o *orderedSession) retryEach(groups []*heldGroup) (wrote bool, err error) {
	for _, g := range groups {
		if !o.held.groups[g] {
			continue // it has been joined with another
		}
		why, err := o.retry(g, nil)
		if err != nil {
			return false, err
		}
		wrote = wrote || why == nil
	}
	return wrote, nil
}

// retryTogether writes several groups as one transaction, which they need if they wait for each other.
func (o *orderedSession) retryTogether(groups []*heldGroup) (wrote bool, err error) {
	if len(groups) < 2 {
		return false, nil
	}
	if err := o.solve(netEffect(groups...), groups); err != nil {
		if refusal(err) {
			err = nil
		}
		return false, err
	}
	for _, g := range groups {
		if err := o.release(g); err != nil {
			return false, err
		}
	}
	return true, nil
}

// retryExchanges writes the groups that exchange unique values among themselves, while others stay refused.
func (o *orderedSession) retryExchanges(groups []*heldGroup) (wrote bool, err error) {
	var bundles []*bundle
	of := map[*bundle]*heldGroup{}
	for _, g := range groups {
		if o.held.groups[g] && strings.HasSuffix(g.reason, duplicateReason) {
			b := bundleOf(netEffect(g))
			bundles, of[b] = append(bundles, b), g
		}
	}
	if len(bundles) < 2 {
		return false, nil
	}
	for _, t := range (&round{session: o.session, known: o.known}).outcomes(bundles) {
		if err := t.findHolders(o.session, allIndexes); err != nil {
			return false, err
		}
	}
	for _, cycle := range groupBundles(bundles) {
		together := make([]*heldGroup, len(cycle))
		for i, b := range cycle {
			together[i] = of[b]
		}
		done, err := o.retryTogether(together)
		if wrote = wrote || done; err != nil {
			return false, err
		}
	}
	return wrote, nil
}

// settleOrdered is Replay and Drop for an ordered sink. A letter stands for its whole transaction.
func (w *Writer) settleOrdered(ctx context.Context, id datapump.LetterID, drop bool) error {
	var why error
	adjust := forced
	if drop {
		adjust = wholeRows
	}
	err := w.transactOrdered(ctx, func(o *orderedSession) (err error) {
		letters, err := o.transactionOf(id)
		if err == nil && drop {
			err = o.dropLetters(letters)
		}
		for _, g := range o.groupsOf(letters) {
			if err == nil && o.held.groups[g] {
				why, err = o.retry(g, adjust)
			}
		}
		if err != nil {
			return err
		}
		if err := o.retryHeld(maxHeldKeys); err != nil || len(o.groupsOf(letters)) > 0 {
			return err
		}
		why = nil // it has been written together with others
		return nil
	})
	if err != nil || why == nil || drop {
		return err
	}
	if refused, named := errors.AsType[*datapump.RefusedError](why); named {
		why = refused.Err
	}
	return &datapump.RefusedError{Partition: id.Partition, Seq: id.Seq, Err: why}
}

// transactionOf returns the letters of the transaction that has a letter. It fails unless that is at fault.
func (o *orderedSession) transactionOf(id datapump.LetterID) (found []heldLetter, err error) {
	if m := o.marks[id.Partition]; m != nil {
		if err := o.checkContent(id.Partition, m, m.history); err != nil {
			return nil, err // the resync settles the letters too
		}
	}
	err = o.eachHeldTransaction(func(letters []heldLetter) {
		if slices.ContainsFunc(letters, func(l heldLetter) bool { return l.id() == id }) {
			found = letters
		}
	})
	switch {
	case err != nil:
		return nil, err
	case found == nil:
		return nil, datapump.ErrNoLetter
	case !slices.ContainsFunc(found, func(l heldLetter) bool { return !l.parked }):
		return nil, datapump.ErrParked
	}
	return found, nil
}

func (o *orderedSession) dropLetters(letters []heldLetter) error {
	if err := o.recordDropped(letters); err != nil {
		return err
	}
	for _, l := range letters {
		if err := o.removeLetters(l.partition, []int64{int64(l.change.Seq)}); err != nil {
			return err
		}
	}
	return o.loadHeld()
}

// groupsOf returns the groups that hold the keys of letters.
func (o *orderedSession) groupsOf(letters []heldLetter) (groups []*heldGroup) {
	for _, l := range letters {
		if g := o.held.groupOf[(&step{item: l.item}).id()]; g != nil && !slices.Contains(groups, g) {
			groups = append(groups, g)
		}
	}
	return groups
}

// retryInBackground is a round of the exchanger for an ordered sink.
func (w *Writer) retryInBackground(ctx context.Context, r *round) error {
	return w.transactOrdered(ctx, func(o *orderedSession) error {
		before := len(o.held.groupOf)
		err := o.retryHeld(maxHeldKeys)
		r.settled = before - len(o.held.groupOf)
		return err
	})
}
