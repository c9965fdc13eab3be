package postgres

import (
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
)

// PostgreSQL names no constraint or column in the error of a trigger, of a value that its type cannot read, or of an expression
// that fails. This file finds the name for a refused proposal. It gives none unless exactly one can be meant.

// maxCasts limits the values that are tried for one refusal, since all other proposals wait meanwhile.
const maxCasts = 256

// skipError refuses a proposal whose row a trigger or a rule has left out.
type skipError struct{ *fault }

func (e skipError) Unwrap() error { return e.fault }

// blame returns the name of what has refused a transaction, or "". Its writes must have been rolled back.
func (o *orderedSession) blame(t *transaction, why error) (string, error) {
	steps := suspectSteps(t, stepOf(why))
	if _, skipped := errors.AsType[skipError](why); skipped {
		refusers, err := o.refusersOf(steps)
		return onlyName(refusers, func(r *pgtable.Refuser) bool { return r.Replaces }), err
	}
	pg, ok := errors.AsType[*pgconn.PgError](why)
	if !ok {
		return "", nil
	}
	refusers, err := o.refusersOf(steps)
	if err != nil {
		return "", err
	}
	outermost := pg.Where[strings.LastIndexByte(pg.Where, '\n')+1:]
	called := func(r *pgtable.Refuser) bool { return callsFunctionOf(r.Text, outermost) }
	inTrigger := func(r *pgtable.Refuser) bool { return r.Kind == pgtable.RefuserTrigger && called(r) }
	switch {
	case slices.ContainsFunc(refusers, func(r pgtable.Refuser) bool { return inTrigger(&r) }):
		return onlyName(refusers, inTrigger), nil
	case pg.Routine == "ExecWithCheckOptions" && outermost == "":
		return onlyName(refusers, func(r *pgtable.Refuser) bool { return r.Kind == pgtable.RefuserPolicy }), nil
	}
	column, complete, err := o.columnRefusing(steps, pg)
	switch {
	case column != "", !complete, err != nil:
		return column, err
	case pg.DataTypeName != "":
		return pg.DataTypeName, nil
	case outermost != "":
		return onlyName(refusers, called), nil
	case strings.HasPrefix(pg.Code, "22") && pg.Code != "22001" && pg.Code != "2200H": // those are of an assignment and of a sequence
		return onlyName(refusers, func(r *pgtable.Refuser) bool { return r.Kind != pgtable.RefuserTrigger }), nil
	}
	return "", nil
}

// suspectSteps returns the steps that may have been in the statement of a failed one. Without that, as for a deferred trigger, all are.
func suspectSteps(t *transaction, failed *step) (steps []*step) {
	for i := range t.steps {
		if s := &t.steps[i]; s.ofExistingTable() && (failed == nil || s.layout == failed.layout) {
			steps = append(steps, s)
		}
	}
	return steps
}

// refusersOf returns those that the statement of one of the steps runs.
func (o *orderedSession) refusersOf(steps []*step) ([]pgtable.Refuser, error) {
	var tables []uint32
	var inserts, updates, deletes bool
	for _, s := range steps {
		if !slices.Contains(tables, s.layout.oid) {
			tables = append(tables, s.layout.oid)
		}
		inserts = inserts || s.kind == stepCreate || s.kind == stepUpsert
		updates = updates || s.kind == stepUpdate || s.kind == stepUpsert
		deletes = deletes || s.kind == stepDelete
	}
	all, err := pgtable.ReadRefusers(o.ctx, o.tx, tables)
	return slices.DeleteFunc(all, func(r pgtable.Refuser) bool {
		return !slices.Contains([]bool{r.Insert && inserts, r.Update && updates, r.Delete && deletes}, true)
	}), err
}

// onlyName returns the name of the refusers that fit, or "" unless they have the same.
func onlyName(all []pgtable.Refuser, fits func(*pgtable.Refuser) bool) (name string) {
	for i := range all {
		switch r := &all[i]; {
		case !fits(r):
		case name != "" && name != r.Name:
			return ""
		default:
			name = r.Name
		}
	}
	return name
}

// callPattern finds the names of functions in SQL, and in the context of an error in any language. That of a function in SQL
// has the name in quotes instead of before its arguments.
var (
	callPattern    = regexp.MustCompile(`([\pL\pN_$]+)"?\(`)
	contextPattern = regexp.MustCompile(`([\pL\pN_$]+)["(]`)
)

// callsFunctionOf reports whether some SQL calls the function that a line of an error's context is about.
func callsFunctionOf(sql, line string) bool {
	function := contextPattern.FindStringSubmatch(line)
	return len(function) > 1 && slices.ContainsFunc(callPattern.FindAllStringSubmatch(sql, -1), func(call []string) bool { return call[1] == function[1] })
}

// columnRefusing casts each value of the steps to the type of its column, and returns the column at which that repeats an
// error. complete says that none has been left out.
func (o *orderedSession) columnRefusing(steps []*step, pg *pgconn.PgError) (column string, complete bool, _ error) {
	casts := 0
	for _, s := range steps {
		if s.kind == stepDelete {
			continue
		}
		row, err := o.encodeMigrated(s, s.kind != stepUpdate)
		if err != nil {
			return "", false, nil //nolint:nilerr // the refusal stands without a name
		}
		for i := range s.layout.columns {
			c := &s.layout.columns[i]
			if row.mask[i] != setsColumn || row.values[i] == nil && pg.DataTypeName == "" {
				continue
			}
			if casts++; casts > maxCasts {
				return "", false, nil
			}
			err := o.within(func() error {
				_, err := o.tx.Conn().PgConn().ExecParams(o.ctx, "SELECT $1::text::"+c.catalog.Type.Name, row.values[i:i+1], nil, nil, nil).Close()
				return err
			})
			switch again, ok := errors.AsType[*pgconn.PgError](err); {
			case ok && again.Code == pg.Code && again.Message == pg.Message:
				return c.name, true, nil
			case !ok && err != nil:
				return "", false, err
			}
		}
	}
	return "", true, nil
}
