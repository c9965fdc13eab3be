package postgres

import (
	"errors"
	"slices"

	"github.com/jackc/pgx/v5/pgconn"
)

// The transactions of a batch share one of the database, and with it now() and the transaction's ID. A trigger or a default
// may therefore collide with what it has written for an earlier one. So before such a refusal makes a dead letter, the
// batch is split: the transactions before it are committed, and it is tried first in a new one.

// errNewTransaction ends the writing of a batch at a transaction that is to be tried in a new one.
var errNewTransaction = errors.New("postgres: the batch continues in a new transaction")

// needsNewTransaction reports whether err is a refusal that the earlier writes of this transaction may have caused.
func (o *orderedSession) needsNewTransaction(err error) bool {
	pg, ok := errors.AsType[*pgconn.PgError](err)
	if !ok || !o.wrote || !forGood(err) || pg.Code == "23503" || pg.Code == "23001" { // a foreign key does not depend on the time
		return false
	}
	s := stepOf(err)
	return ofOtherRows(err) && (s == nil || s.kind != stepUpdate) ||
		slices.ContainsFunc(o.layouts(), func(l *layout) bool { return l.traits.triggers })
}

// recordPart records the first transactions of a batch as written. The watermarks move with its last part.
func (o *orderedSession) recordPart(txns []*transaction) error {
	ahead, err := o.readAhead()
	if err != nil {
		return err
	}
	for _, t := range txns {
		for _, x := range t.items {
			ahead.seqs[x.partition], ahead.changed[x.partition] = append(ahead.seqs[x.partition], int64(x.change.Seq)), true
		}
	}
	for p := range ahead.changed {
		slices.Sort(ahead.seqs[p])
	}
	return o.writeAhead(ahead)
}
