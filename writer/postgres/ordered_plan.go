package postgres

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
)

// errNoRow refuses an update whose row is not in the table.
var errNoRow = &fault{"", "the row is not in the table: a cascade or another client has deleted it " +
	"(replay the letter to write the entry again, or delete the entry)"}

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
	o     *orderedSession
	found map[rowID]presence

	statements []statement
	// The run of steps that commute.
	inserts map[*layout][]statement
	updates []*rowValues
	updated map[rowID]*rowValues
	// unobserved are changes of tables that nothing else depends on. They are written last.
	unobserved []item
	// written has the keys that only the server can check, for each table.
	written map[*layout][][]byte
}

// rowID names a row of an existing table by its entry's key.
type rowID struct {
	layout *layout
	key    string
}

func (s *step) row() rowID { return rowID{s.layout, string(s.change.Key)} }

// run writes the steps of transactions. After an error, the caller must roll back.
func (o *orderedSession) run(txns ...[]step) error {
	p := &plan{o: o, inserts: map[*layout][]statement{}, updated: map[rowID]*rowValues{}, written: map[*layout][][]byte{}}
	var unsure []*step
	var journal []item
	for _, steps := range txns {
		for i := range steps {
			s := &steps[i]
			if s.kind == stepCreate || s.kind == stepUpsert {
				unsure = append(unsure, s)
			}
			if o.w.cfg.Journal && s.kind != stepCreated && (s.kind != stepDelete || s.change.Op == space.Removed) {
				journal = append(journal, s.item)
			}
		}
	}
	var err error
	if p.found, err = o.probe(unsure); err != nil {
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
	}
	return cmp.Or(o.record(journal), p.send())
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
	if s.kind == stepCreate && was.outside {
		return &fault{"", "the table has a row with this key that the reader's where leaves out, and it is not overwritten (delete the entry, and use another key)"}
	}
	inserts := s.kind != stepUpdate && !was.exists
	row, why := s.layout.encode(s, inserts)
	if why != nil {
		return why
	}
	p.o.noteUnmapped(s)
	if p.found[s.row()] = (presence{exists: true}); s.kind != stepUpdate && !s.layout.existing.codec.ExactKeys() {
		p.written[s.layout] = append(p.written[s.layout], s.change.Key)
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
	l := s.layout
	p.found[s.row()] = presence{}
	if !l.existing.codec.ExactKeys() {
		written := p.written[l] // a row that is gone could not be checked
		delete(p.written, l)
		p.barrier(statement{call: func() error { return p.checkSpelling(l, written) }})
		p.barrier(statement{step: s, call: func() error { return p.deleteSpelled(l, s.change.Key) }})
	} else if row := l.encodeKey(s); row != nil {
		p.barrier(statement{step: s, verb: verbDelete, rows: []*rowValues{row}})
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

// appendJoined appends statements of several rows. A few rows cost less as prepared statements of their own.
func (p *plan) appendJoined(statements []statement) {
	const fewRows = 4
	for _, s := range statements {
		if len(s.rows) > fewRows {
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
			err = p.o.pipeline(rest[:n])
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
	if err := p.o.writeItems(p.unobserved); err != nil {
		return err
	}
	for l, keys := range p.written {
		if err := p.checkSpelling(l, keys); err != nil {
			return err
		}
	}
	return nil
}

// checkSpelling refuses keys that find the row of another key, as 1.50 finds that of 1.5.
func (p *plan) checkSpelling(l *layout, keys [][]byte) error {
	stored, err := l.storedAs(p.o.session, keys)
	if err == nil && len(stored) < len(keys) {
		return &fault{l.keyColumn().name, "the key is not spelled as PostgreSQL prints it"}
	}
	return err
}

// deleteSpelled deletes the row whose key is spelled as the entry's. A reader's entry was loaded or written as that row, so
// if one with another spelling remains, the type of the key has changed.
func (p *plan) deleteSpelled(l *layout, key []byte) error {
	keys := [][]byte{key}
	if err := l.deleteKeys(p.o.session, keys); err != nil || !l.existing.ofReader {
		return err
	}
	remains := false
	params, from, match := l.keyTable(keys)
	err := p.o.selectText(fmt.Sprintf("SELECT 1 FROM %s JOIN %s t ON %s", from, l.table.quoted(), match), params, func([][]byte) { remains = true })
	if err == nil && remains {
		return &fault{l.keyColumn().name, "the row stays, because the key is not spelled as PostgreSQL prints it (delete the row in SQL, or drop the letter)"}
	}
	return err
}

// stepOf returns the step that an error names, or nil.
func stepOf(err error) *step {
	if e, ok := errors.AsType[*stepError](err); ok {
		return e.step
	}
	return nil
}
