package postgres

import (
	"bytes"
	"cmp"
	"errors"
	"maps"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
)

// These refuse a step because of the row that its key finds.
var (
	errNoRow = &fault{"", "the row is not in the table: a cascade or another client has deleted it " +
		"(replay the letter to write the entry again, or delete the entry)"}
	errRowExists = &fault{"", "the entry was inserted as new, but the table has a row with its key, which is not overwritten " +
		"(delete the entry to keep the row, or replay the letter to overwrite it)"}
	errOtherSpelling = &fault{"", "the key is not spelled as PostgreSQL prints it, and finds the row of another key, " +
		"which is not overwritten (delete the entry)"}
)

// unexpectedRow reports whether err is one of those. Rows are looked up before the first statement, so an earlier step may
// have changed what was found.
func unexpectedRow(err error) bool {
	return errors.Is(err, errNoRow) || errors.Is(err, errRowExists) || errors.Is(err, errOtherSpelling)
}

// stepError is an error together with the change that has caused it.
type stepError struct {
	step *step
	rows int // of the statement, of which step is the first
	err  error
}

func (e *stepError) Error() string { return e.err.Error() }

func (e *stepError) Unwrap() error { return e.err }

// plan turns steps into as few statements as the schema lets nobody tell from one for each step.
//
// Inserts, and updates of columns that no constraint looks at, commute in tables without triggers. A run of them becomes
// one INSERT for each table, parents first, and one UPDATE, in which each row is written once. Every other step ends
// the run and is a statement of its own.
type plan struct {
	o *orderedSession
	// found is what the tables should have after the steps so far.
	found map[rowID]presence

	statements []statement
	// The run of steps that commute.
	inserts map[*layout][]statement
	updates []*rowValues
	updated map[rowID]*rowValues
	// unobserved are changes of tables that nothing else depends on. They are written last.
	unobserved []item
	// inserted has the inserts of each table whose keys only the server can check.
	inserted map[*layout][]*step
	// unwritten are the inserts and deletes that have affected no row, in tables that may skip one.
	unwritten []*step
	// repeated are the writes since the last delete that have left their entries as they were: see checkRepeated.
	repeated map[rowID]*step
	beside   besideWrites
}

// rowID names a row of an existing table by its entry's key.
type rowID struct {
	layout *layout
	key    string
}

func (s *step) row() rowID { return rowID{s.layout, string(s.change.Key)} }

// run writes the steps of transactions. After an error, the caller must roll back.
func (o *orderedSession) run(txns ...[]step) error {
	p := &plan{o: o, inserts: map[*layout][]statement{}, updated: map[rowID]*rowValues{}, inserted: map[*layout][]*step{}, repeated: map[rowID]*step{}}
	var unsure []*step
	var journal []item
	for _, steps := range txns {
		for i := range steps {
			s := &steps[i]
			if s.needsProbe() && (len(txns) == 1 || !s.failsOnRow()) {
				unsure = append(unsure, s)
			}
			if o.w.cfg.Journal && s.kind != stepCreated && !s.intermediate && (s.kind != stepDelete || s.change.Op == space.Removed) {
				journal = append(journal, s.item)
			}
		}
	}
	var err error
	if p.found, err = o.probe(unsure, false); err != nil {
		return err
	}
	for n, steps := range txns {
		if n > 0 && o.deferredTriggers {
			p.barrier(statement{call: o.settleConstraints}) // they see the state that their own transaction has left
		}
		for i := range steps {
			if err := p.add(&steps[i]); err != nil {
				return &stepError{&steps[i], 1, err}
			}
		}
		if exposed := exposedRows(steps); len(exposed) > 0 {
			p.barrier(statement{call: func() error { return o.checkExposed(steps, exposed) }})
		}
	}
	if err := o.record(journal); err != nil {
		return err
	}
	return o.writeNaming(txns, p.send)
}

// needsProbe reports whether the step's statement depends on what the table has under its key.
func (s *step) needsProbe() bool {
	switch s.kind {
	case stepCreate, stepUpsert:
		return true
	case stepDelete:
		return s.layout.existing.spelling != spellingExact
	case stepUpdate:
		return s.layout.existing.spelling == spellingAmbiguous
	default:
		return false
	}
}

// failsOnRow reports whether the step must be refused if its key has a row, and the table's unique index sees to that. It is
// then written optimistically with other transactions. A failure bisects those, and one that is alone is probed for the reason.
func (s *step) failsOnRow() bool {
	l := s.layout
	return s.kind == stepCreate && s.ifAbsent && l.existing.spelling == spellingExact && !l.traits.possible() && len(l.traits.family) == 1
}

func (p *plan) add(s *step) error {
	switch s.kind {
	case stepRefused:
		return &fault{"", s.reason}
	case stepCreated:
		p.addCreated(s)
		return nil
	case stepDelete:
		p.addDelete(s)
		return nil
	case stepCreate, stepUpdate, stepUpsert:
	}
	was := p.found[s.row()]
	switch {
	case was.misspelled:
		return errOtherSpelling
	case s.kind == stepCreate && was.outside:
		return &fault{"", "the table has a row with this key that the reader's where leaves out, and it is not overwritten (delete the entry, and use another key)"}
	case s.ifAbsent && was.exists:
		return errRowExists
	case was.exists:
		p.guardDefaults(s)
	}
	inserts := s.kind != stepUpdate && !was.exists
	row, err := p.o.encodeMigrated(s, inserts)
	if err != nil {
		return err
	}
	if p.found[s.row()] = (presence{exists: true}); inserts && s.layout.existing.spelling != spellingExact {
		p.inserted[s.layout] = append(p.inserted[s.layout], s)
	}
	if inserts && s.kind == stepUpsert && s.layout.traits.cascades {
		p.o.cascaded[s.layout]-- // an entry gets its row back
	}
	if inserts {
		p.addInsert(row)
	} else {
		p.addUpdate(row)
	}
	return nil
}

func (p *plan) addCreated(s *step) {
	if s.layout.traits.independent() {
		p.unobserved = append(p.unobserved, s.item)
		return
	}
	p.barrier(statement{step: s, call: func() error { return p.o.writeItems([]item{s.item}) }})
}

func (p *plan) addDelete(s *step) {
	l, was, row := s.layout, p.found[s.row()], s.layout.encodeKey(s)
	if p.found[s.row()] = (presence{}); row == nil {
		return
	}
	p.checkSpellingBeforeDelete(l)
	p.checkRepeatedBeforeDelete(s.row())
	if l.existing.spelling == spellingExact || was.asSpelled() {
		p.barrier(statement{step: s, verb: verbDelete, rows: []*rowValues{row}})
		return
	}
	// An earlier statement may still make the row, so it is looked up again, together with those of the next deletes.
	p.endRun()
	if n := len(p.statements); n > 0 && p.statements[n-1].call != nil && p.statements[n-1].verb == verbDelete {
		p.statements[n-1].rows = append(p.statements[n-1].rows, row)
		return
	}
	at := len(p.statements)
	p.barrier(statement{verb: verbDelete, rows: []*rowValues{row}, call: func() error { return p.deleteSpelled(p.statements[at].rows) }})
}

// checkSpellingBeforeDelete checks the inserts whose rows a delete from a table may remove, also by a cascade. A row that is gone
// could not be checked.
func (p *plan) checkSpellingBeforeDelete(from *layout) {
	var inserted []*step
	for l, steps := range p.inserted {
		if l == from || l.traits.cascades {
			inserted = append(inserted, steps...)
			delete(p.inserted, l)
		}
	}
	if len(inserted) > 0 {
		p.barrier(statement{call: func() error { return p.checkSpelling(inserted) }})
	}
}

func (p *plan) addInsert(row *rowValues) {
	l, alone := row.step.layout, statement{step: row.step, verb: verbInsert, rows: []*rowValues{row}}
	run := p.inserts[l]
	switch n := len(run); {
	case l.traits.triggers:
		p.barrier(alone)
	case n > 0 && bytes.Equal(run[n-1].rows[0].mask, row.mask):
		run[n-1].rows = append(run[n-1].rows, row)
	default:
		p.inserts[l] = append(run, alone) // rows keep their order, in which sequences number them
	}
}

func (p *plan) addUpdate(row *rowValues) {
	l := row.step.layout
	sets, observed := false, l.traits.triggers
	for i := range l.columns {
		if row.mask[i] != 0 && !l.isKey(i) {
			sets, observed = true, observed || l.traits.constrains(l.columns[i].name)
		}
	}
	p.noteRepeated(row.step, sets)
	p.o.compareOverwritten(row)
	switch earlier := p.updated[row.step.row()]; {
	case !sets:
	case observed:
		p.barrier(statement{step: row.step, verb: row.verb(), rows: []*rowValues{row}})
	case earlier != nil:
		earlier.overlay(row)
	default:
		p.updates, p.updated[row.step.row()] = append(p.updates, row), row
	}
}

// barrier ends the run of steps that commute, and appends a statement.
func (p *plan) barrier(s statement) {
	p.endRun()
	p.statements = append(p.statements, s)
}

func (p *plan) endRun() {
	if len(p.inserts)+len(p.updates) == 0 {
		return
	}
	for _, l := range slices.SortedFunc(maps.Keys(p.inserts), func(a, b *layout) int {
		return cmp.Or(cmp.Compare(a.traits.depth, b.traits.depth), cmp.Compare(a.oid, b.oid))
	}) {
		p.appendJoined(p.inserts[l])
	}
	type statementForm struct {
		layout *layout
		verb   verb
		mask   string
	}
	var updates []statement
	at := map[statementForm]int{}
	for _, row := range p.updates {
		form := statementForm{row.step.layout, row.verb(), string(row.mask)}
		if _, ok := at[form]; !ok {
			at[form], updates = len(updates), append(updates, statement{step: row.step, verb: row.verb()})
		}
		updates[at[form]].rows = append(updates[at[form]].rows, row)
	}
	p.appendJoined(updates)
	p.inserts, p.updates, p.updated = map[*layout][]statement{}, nil, map[rowID]*rowValues{}
}

// appendJoined appends statements of several rows. A few rows cost less as prepared statements of their own, and so do
// updates of fewer rows than the table has partitions.
func (p *plan) appendJoined(statements []statement) {
	const fewRows = 4
	for _, s := range statements {
		if len(s.rows) > fewRows && (s.verb == verbInsert || len(s.rows) > s.step.layout.partitions()) {
			p.statements = append(p.statements, s)
			continue
		}
		for i, row := range s.rows {
			p.statements = append(p.statements, statement{step: row.step, verb: s.verb, rows: s.rows[i : i+1]})
		}
	}
}

// send runs the statements, pipelined as far as none of them is a call.
func (p *plan) send() error {
	p.endRun()
	for rest := p.statements; len(rest) > 0; {
		n := slices.IndexFunc(rest, func(s statement) bool { return s.call != nil })
		var err error
		switch {
		case n < 0:
			n = len(rest)
			fallthrough
		case n > 0:
			err = p.pipeline(rest[:n])
		default:
			if n, err = 1, rest[0].call(); err != nil && rest[0].step != nil {
				err = &stepError{rest[0].step, 1, err}
			}
		}
		if err != nil {
			return err
		}
		rest = rest[n:]
	}
	if err := p.o.checkRepeated(p.repeated, p.beside); err != nil {
		return err
	}
	if err := p.o.writeItems(p.unobserved); err != nil {
		return err
	}
	if err := p.checkSpelling(slices.Concat(slices.Collect(maps.Values(p.inserted))...)); err != nil {
		return err
	}
	return p.checkUnwritten()
}

// checkSpelling refuses inserts whose rows have got another key, as 1.5 becomes 1.50. Those that were skipped are left to
// checkUnwritten.
func (p *plan) checkSpelling(inserts []*step) error {
	found, err := p.o.probe(inserts, false)
	if err != nil {
		return err
	}
	for _, s := range inserts {
		if !found[s.row()].asSpelled() && !slices.Contains(p.unwritten, s) {
			return &stepError{s, 1, &fault{s.layout.keyColumn().name, "the key is not spelled as PostgreSQL prints it"}}
		}
	}
	return nil
}

// deleteSpelled deletes the rows whose keys are spelled as the entries'. A reader's entry was loaded or written as its row,
// so if one with another spelling remains, the type of the key has changed.
func (p *plan) deleteSpelled(rows []*rowValues) error {
	steps := make([]*step, len(rows))
	for i, row := range rows {
		steps[i] = row.step
	}
	found, err := p.o.probe(steps, false)
	if err != nil {
		return err
	}
	var deletes []statement
	for i, s := range steps {
		if is := found[s.row()]; is.asSpelled() {
			deletes = append(deletes, statement{step: s, verb: verbDelete, rows: rows[i : i+1]})
		} else if is.misspelled && s.layout.existing.ofReader {
			return &stepError{s, 1, &fault{
				s.layout.keyColumn().name, "the row stays, because the key is not spelled as PostgreSQL prints it (delete the row in SQL, or drop the letter)",
			}}
		} else if !is.exists && s.layout.traits.policies {
			p.unwritten = append(p.unwritten, s)
		}
	}
	if len(deletes) == 0 {
		return nil
	}
	return p.pipeline(deletes)
}

// checkUnwritten reads the rows of the inserts and deletes that have affected none. Those that are as meant, for instance
// after a cascade, have not been skipped.
func (p *plan) checkUnwritten() error {
	found, err := p.o.probe(p.unwritten, false)
	if err != nil {
		return err
	}
	for _, s := range p.unwritten {
		meant, what := p.found[s.row()].exists, verbInsert
		if s.kind == stepDelete {
			what = verbDelete
		}
		if meant != (what == verbInsert) { // a later step has undone this one
			continue
		}
		skipped := meant != found[s.row()].asSpelled()
		if !skipped && what == verbDelete {
			if skipped, err = p.o.hiddenRow(s); err != nil {
				return err
			}
		}
		if !skipped {
			continue
		}
		if err := p.o.skipped(s.layout, s.layout.traits.rowSkipping, what, s.change.Key); err != nil {
			return &stepError{s, 1, err}
		}
		if err := p.o.nameKept(s); err != nil {
			return err
		}
	}
	return nil
}

// stepOf returns the step that an error names, or nil.
func stepOf(err error) *step {
	if e, ok := errors.AsType[*stepError](err); ok {
		return e.step
	}
	return nil
}
