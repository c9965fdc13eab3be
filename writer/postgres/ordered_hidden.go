package postgres

import (
	"errors"
	"slices"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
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
	code, err := o.trialInsert(s, row)
	return code != "" && code != "23503", err // foreign keys are checked after the index. Any other refusal leaves the question open
}

// trialInsert inserts a row, rolls that back, and returns the SQLSTATE if the database has refused it.
func (o *orderedSession) trialInsert(s *step, row *rowValues) (code string, err error) {
	sql, params := (&statement{step: s, verb: verbInsert, rows: []*rowValues{row}}).text(nil)
	err = o.within(func() error {
		if _, err := o.tx.Conn().PgConn().ExecParams(o.ctx, sql, params, nil, nil, nil).Close(); err != nil {
			return err
		}
		return errTrialInserted
	})
	pg, answered := errors.AsType[*pgconn.PgError](err)
	switch {
	case errors.Is(err, errTrialInserted):
		return "", nil
	case !answered || !forGood(err):
		return "", err
	}
	return pg.Code, nil
}

// errHiddenReference refuses a write whose reference a delete may have set to NULL.
var errHiddenReference = &fault{"", "a delete of the transaction may have cleared a reference of this row, and a row-level security policy hides it " +
	"(change the policy and replay the letter, or drop it)"}

// checkHidden is checkExposed for a row that was not found in a table with row security. If it is there, its references cannot be
// read, so the write is refused if it has one that a delete among steps can reach.
func (o *orderedSession) checkHidden(s *step, steps []step) error {
	row, why := s.layout.encode(&step{item: s.item, kind: stepCreate, layout: s.layout}, true)
	if why != nil {
		return &stepError{s, 1, why}
	}
	switch code, err := o.trialInsert(s, row); {
	case err != nil:
		return err
	case code != "23505":
		return &stepError{s, 1, errCascaded}
	}
	refers := false
	for i := range s.layout.columns {
		refers = refers || row.values[i] != nil && slices.Contains(s.layout.traits.nulled, s.layout.columns[i].name)
	}
	if !refers {
		return nil
	}
	var deleted []uint32
	for i := range steps {
		if steps[i].deletes() {
			deleted = append(deleted, steps[i].layout.traits.family...)
		}
	}
	if reached, err := pgtable.ClearsReference(o.ctx, o.tx, deleted, s.layout.traits.family); err != nil || !reached {
		return err
	}
	return &stepError{s, 1, errHiddenReference}
}
