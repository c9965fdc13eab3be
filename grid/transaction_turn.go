package grid

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/access"
)

// txPlace is what a transaction of Transact has to do with lines: see txLines. It stands in one at
// most, that of the first entry it reads which has one, so that no two wait for each other.
type txPlace struct {
	number uint64 // by its coming, the same in all runs; 0: it stands in no line
	// exact says that it waits until those before it are through, instead of running over what they leave.
	exact bool

	row   *txRow // in which it is its turn; nil: in none
	stood bool   // in this run
	early bool   // it has seen what is not committed yet
	// queued says that it was beaten at an entry which has a line: it need not pause before the next run.
	queued bool
}

// place returns that of a transaction which has just come. Those of a closed grid's users take none:
// they would see what others have read, by other rights.
func (g *Grid) place(ctx context.Context) txPlace {
	if access.From(ctx) != nil {
		return txPlace{}
	}
	return txPlace{number: g.lines.came.Add(1), exact: g.router.State().Level < space.LevelRows}
}

// next returns the place for the next run.
func (p *txPlace) next() txPlace { return txPlace{number: p.number, exact: p.exact} }

// pass ends its turn, if it has one.
func (p *txPlace) pass() {
	p.row.pass()
	p.row = nil
}

func errLeftLine(ctx context.Context) error {
	return fmt.Errorf("%w: the transaction has waited in line until its time was up: %w", ErrUnavailable, context.Cause(ctx))
}

// fetchInLine waits for the transaction's turn if an entry has a line, and reports whether its row
// knows the entry. With versioned it is one that is committed.
func (tx *Tx) fetchInLine(x *txEntry, versioned bool) (known bool, err error) {
	if x.fetched = true; tx.place.number != 0 && !tx.place.stood {
		tx.place.row, err = tx.g.lines.stand(tx.ctx, x.key, tx.place.number)
		tx.place.stood = tx.place.row != nil
	}
	if tx.place.row == nil {
		return false, err
	}
	e, known := tx.place.row.get(x.key)
	if known && e.early && (versioned || tx.place.exact) {
		return false, tx.settle()
	}
	if known {
		x.found(&e.Entry, e.present)
		if x.early = e.early; e.early && e.present {
			x.content, x.kind = space.Fingerprint(e.Value), e.Kind
		}
		tx.place.early = tx.place.early || e.early
	}
	return known, nil
}

// settle ends the transaction's row before it. If there are others in it, it returns when they are
// through, and it is the first of the next one.
func (tx *Tx) settle() error {
	r := tx.place.row
	if r == nil || !r.stop() {
		return nil
	}
	// It is in line again before the row can end, so that nobody gets in front of it.
	ln, t, err := tx.g.lines.join(tx.ctx, r.line.key, tx.place.number)
	tx.place.pass()
	if t != nil {
		tx.place.row, err = tx.g.lines.await(tx.ctx, ln, t)
	}
	return err
}

// runAgainExactly gives the run up: it has seen what is not committed yet, and needs what is.
func (tx *Tx) runAgainExactly() error {
	tx.place.exact, tx.place.queued = true, true
	return tx.overtaken()
}

// send commits the parts of a transaction: in its row if it has a turn and may, and else by itself.
func (tx *Tx) send(parts []*cluster.TxnPart) error {
	if err := checkOutsideCommit(tx.ctx, parts); err != nil {
		return err
	}
	r := tx.place.row
	if r != nil && len(parts) == 1 && parts[0].Partition == r.line.partition && len(tx.queries) == 0 && !slices.ContainsFunc(tx.order, (*txEntry).acks) {
		if c := r.add(parts[0].Ops); c != nil {
			tx.place.pass()
			return tx.awaitRow(r, c)
		}
	}
	if tx.place.early {
		return tx.runAgainExactly()
	}
	if err := tx.settle(); err != nil {
		return err
	}
	if r = tx.place.row; r != nil {
		x := tx.lookup(r.line.key)
		r.leaveTo(x != nil && x.written)
	}
	err := tx.g.router.Transact(tx.ctx, parts)
	if len(parts) == 1 && errors.Is(err, ErrConflict) {
		tx.beaten(parts[0].Partition, parts[0].Ops, parts[0].Results)
	}
	return err
}

// awaitRow returns what has become of the transaction's command in a row.
func (tx *Tx) awaitRow(r *txRow, c *cluster.Call) error {
	select {
	case <-r.done:
	case <-tx.ctx.Done():
		select {
		case <-r.done:
		default:
			return fmt.Errorf("%w: %w", ErrIndeterminate, context.Cause(tx.ctx))
		}
	}
	if c.Err != nil {
		return c.Err
	}
	err := c.Reply.Err()
	if errors.Is(err, ErrConflict) {
		tx.place.queued = true
		tx.beaten(c.Partition, c.Ops, c.Reply.Results)
	}
	return err
}

// beaten opens a line for the entry at which a command has failed, if the transaction wanted to change it.
func (tx *Tx) beaten(p space.PartitionID, ops []space.Op, results []space.Result) {
	at := slices.IndexFunc(results, func(r space.Result) bool { return r.Code == space.CodeConflict })
	if at < 0 || at >= len(ops) || tx.place.number == 0 {
		return
	}
	key := txnKey{ops[at].Space, string(ops[at].Key)}
	if x := tx.lookup(key); x != nil && x.written {
		tx.g.lines.open(tx.g.router, key, p)
		tx.place.queued = x.fetched // what a search finds may be another entry next time
	}
}
