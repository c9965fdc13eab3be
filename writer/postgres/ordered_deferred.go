package postgres

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space"
)

// The grid checks foreign keys at its commit, so it accepts transactions for which no order of statements satisfies a key that
// is not deferrable: a parent is deleted and written again, or a value that children refer to moves to another row. PostgreSQL
// checks such a key at the end of a statement. So as a last resort, the net effect becomes one statement.

// maxStatementRows limits the rows of that statement, each of which is planned separately.
const maxStatementRows = 1024

// errNoStatement says that steps cannot be written as one statement.
var errNoStatement = &fault{"", "the transaction cannot be written as one statement"}

// solveDeferred is the last fallback of solve, whose error it returns unless it succeeds.
func (o *orderedSession) solveDeferred(steps []step, own []*heldGroup, refused error) error {
	ofOrder := ofOtherRows(refused) || errors.Is(refused, errCascaded) || errors.Is(refused, errNoRow)
	if !ofOrder || len(steps) < 2 || len(steps) > maxStatementRows || !o.checksForeignKeys(steps) {
		return refused
	}
	net := netRows(steps)
	err := o.attempt(hasDelete(net), own, func() error { return o.runAtOnce(net) })
	for _, how := range spareStrategies {
		if !duplicate(err) {
			break
		}
		again := o.attempt(hasDelete(net), own, func() error {
			if err := o.vacate(net, how); err != nil {
				return err
			}
			return o.runAtOnce(wholeRows(net))
		})
		if !refusal(again) {
			return again
		}
	}
	if refusal(err) {
		return refused
	}
	return err
}

// checksForeignKeys reports whether all steps are of a reader's tables, and the grid checks a foreign key of one of them.
func (o *orderedSession) checksForeignKeys(steps []step) (checks bool) {
	for i := range steps {
		s := &steps[i]
		if s.kind == stepRefused || !s.ofExistingTable() || !o.readerRuns(s) {
			return false
		}
		def := o.w.cfg.Definition(s.change.Space)
		checks = checks || def != nil && slices.ContainsFunc(def.Constraints, func(c space.Constraint) bool {
			return c.Kind == space.ForeignKey || c.Kind == space.Referenced
		})
	}
	return checks
}

// netRows returns one step for each row: the deletes, which free unique values, then the updates, then the inserts. A row that is
// deleted and written again is overwritten.
func netRows(steps []step) (net []step) {
	at := map[rowID]int{}
	for _, s := range steps {
		i, again := at[s.row()]
		if !again {
			at[s.row()], net = len(net), append(net, s)
			continue
		}
		if s.kind != stepDelete {
			s.kind, s.before = stepUpsert, net[i].before // a counter gets what all updates add, unless the row is new
		}
		net[i] = s
	}
	rank := map[stepKind]int{stepDelete: -1, stepCreate: 1}
	slices.SortStableFunc(net, func(a, b step) int { return cmp.Compare(rank[a.kind], rank[b.kind]) })
	return net
}

// runAtOnce writes the result of netRows in one statement, and fails unless all rows are then as meant.
func (o *orderedSession) runAtOnce(net []step) error {
	var all, exposed []*step
	var journal []item
	for i := range net {
		s := &net[i]
		if all, journal = append(all, s), append(journal, s.item); s.kind != stepDelete {
			exposed = append(exposed, s)
		}
	}
	found, err := o.probe(all, false)
	if err != nil {
		return err
	}
	sql, params, err := o.oneStatement(all, found)
	if err != nil {
		return err
	}
	return o.writeNaming([][]step{net}, func() error {
		result := o.tx.Conn().PgConn().ExecParams(o.ctx, sql, params, nil, nil, nil).Read()
		switch {
		case result.Err != nil:
			return result.Err
		case len(result.Rows) == 0:
			return errNoRow
		}
		if err := o.checkExposed(net, exposed); err != nil {
			return err
		}
		return o.record(journal)
	})
}

// oneStatement returns a statement that has a result if each write has affected its row. It reads their counts one after the
// other, which is what runs them in that order.
func (o *orderedSession) oneStatement(steps []*step, found map[rowID]presence) (sql string, params [][]byte, err error) {
	var clauses, counts []string
	for i, s := range steps {
		x, err := o.statementOf(s, found[s.row()])
		if err != nil {
			return "", nil, err
		}
		if x.rows != nil {
			sql, params = x.text(params)
			clauses = append(clauses, fmt.Sprintf("grid_write%d AS (%s RETURNING 1)", i, sql))
			counts = append(counts, fmt.Sprintf("(SELECT count(*) FROM grid_write%d)", i))
		}
	}
	if len(clauses) == 0 || len(params) > math.MaxUint16 {
		return "", nil, errNoStatement
	}
	return "WITH " + strings.Join(clauses, ", ") + " SELECT WHERE 1 = ALL (ARRAY[" + strings.Join(counts, ", ") + "])", params, nil
}

// statementOf returns the write of one row, which has no rows if there is nothing to do.
func (o *orderedSession) statementOf(s *step, was presence) (statement, error) {
	switch {
	case was.misspelled:
		return statement{}, errOtherSpelling
	case s.kind == stepDelete && was.exists:
		return statement{step: s, verb: verbDelete, rows: []*rowValues{s.layout.encodeKey(s)}}, nil
	case s.kind == stepDelete:
		return statement{}, nil
	}
	inserts := s.kind == stepCreate || s.kind == stepUpsert && !was.exists
	row, err := o.encodeMigrated(s, inserts)
	if err != nil {
		return statement{}, err
	}
	if inserts {
		return statement{step: s, verb: verbInsert, rows: []*rowValues{row}}, nil
	}
	for i, set := range row.mask {
		if set != 0 && !s.layout.isKey(i) {
			return statement{step: s, verb: verbUpdate, rows: []*rowValues{row}}, nil
		}
	}
	return statement{}, nil
}
