package postgres

import (
	"errors"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/spacegrid/spacegrid/grid/space"
)

// errTrialInserted rolls back a trial insert.
var errTrialInserted = errors.New("postgres: the trial insert has succeeded")

// hiddenRow reports whether row security may hide the row of a delete that has found none. No query can see such a row,
// but the unique index does. So the entry's last value is inserted as a trial, and rolled back.
func (o *orderedSession) hiddenRow(s *step) (bool, error) {
	if !s.layout.traits.policies || s.neverWritten {
		return false, nil
	}
	row := s.layout.encodeKey(s)
	if s.change.Before != nil {
		last := &step{item: item{s.partition, &space.Change{Key: s.change.Key, Kind: space.KindFields, Value: s.change.Before}}, kind: stepCreate, layout: s.layout}
		if whole, why := s.layout.encode(last, true); why == nil {
			row = whole
		}
	}
	sql, params := (&statement{step: s, verb: verbInsert, rows: []*rowValues{row}}).text(nil)
	err := o.within(func() error {
		if _, err := o.tx.Conn().PgConn().ExecParams(o.ctx, sql, params, nil, nil, nil).Close(); err != nil {
			return err
		}
		return errTrialInserted
	})
	pg, answered := errors.AsType[*pgconn.PgError](err)
	switch {
	case errors.Is(err, errTrialInserted):
		return false, nil
	case !answered || !forGood(err):
		return false, err
	}
	return pg.Code != "23503", nil // foreign keys are checked after the index. Any other refusal leaves the question open
}
