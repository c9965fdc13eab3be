package pgoracle

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Precision says how far the tables must equal the reference.
type Precision uint8

// The precisions.
const (
	// Exact compares all but what is drawn from a sequence or the clock.
	Exact Precision = iota
	// Resynced also leaves out what triggers have counted, and the tables without a space.
	Resynced
	// Unknown compares only entries and rows.
	Unknown
)

// Expected is what a round may have led to.
type Expected struct {
	// Rejected must be dead letters, and Doubtful may be. Strays were written with a field that has no column.
	Rejected []Transaction
	Doubtful Transaction
	Strays   []Key
	// AnyLetters allows others too, since the sink has not had the transactions in their order.
	AnyLetters bool
	// Unordered are entries whose writes may have come after the expiry of their parent.
	Unordered []Key
	Precision Precision
}

// Observed is the state after pump flush and reader wait.
type Observed struct {
	// Flush and Wait are the errors of those commands, or empty.
	Flush, Wait string
	Letters     map[Key]string // their reasons
	// Jobs has the reasons of the rejected transactions of shared tables, under the keys that they wrote.
	Jobs map[Key]string
	// Rows and Reference also have the tables without a space, with the count of each row.
	Entries, Rows, Reference Rows
	// LookedUp says that all keys were read, so that tables which load on a miss have all entries.
	LookedUp bool
}

// Compare returns the broken promises of a round.
func (g *Generator) Compare(o *Observed) []string {
	e := &g.Expected
	found := slices.Concat(e.checkCommands(o), e.checkLetters(o), g.checkEntries(o))
	precision := e.Precision
	if e.Doubtful != nil && e.Doubtful.held(o) == 0 || e.AnyLetters && precision == Resynced && len(o.Letters)+len(o.Jobs) > 0 {
		precision, found = Unknown, append(found, g.checkWritten(e.Doubtful, o)...)
	}
	for _, k := range SortedKeys(o.Rows, o.Reference) {
		t := g.Table(k.Table)
		if precision == Unknown || precision == Resynced && t == nil {
			continue
		}
		if g.mayMissCascade(k) {
			continue
		}
		found = append(found, difference(k, "the table", "SQL", o.Rows[k], g.expectedRow(k, o), func(name string) bool {
			return t == nil || name == idColumn || t.Column(name).Kind != Drawn && (precision == Exact || t.Column(name).Kind != Revision)
		})...)
	}
	return found
}

// mayMissCascade reports whether a row need not show a cascade of the round, because the tables have lost its delete. The grid
// has no record of the cascade if the row has no entry, or has only followed it.
func (g *Generator) mayMissCascade(k Key) bool {
	return g.round.Event == SetBack && (g.withoutEntryAtStart[k] || g.frozen[k])
}

// expectedRow returns that of the reference, with one exception. If a cold start has lost the delete of a parent that was then
// written again, nothing records the cascade to a child without an entry, so keeping the grid leaves it with that parent.
func (g *Generator) expectedRow(k Key, o *Observed) Row {
	row, want := o.Rows[k], o.Reference[k]
	if g.round.Event != ColdStart || !g.withoutEntryAtStart[k] || !g.frozen[k] || row[parentColumn] == "" {
		return want
	}
	parent := Key{g.Table(k.Table).Parent.Name, g.atStart[k].Parent}
	if id, _ := row[parentColumn].Unquoted(); id != parent.ID || o.Entries[parent] == nil && !g.withoutEntryAtStart[parent] {
		return want
	}
	if want == nil {
		return row
	}
	want = maps.Clone(want)
	want[parentColumn] = row[parentColumn]
	return want
}

// checkCommands requires that the commands fail if, and only if, there is a reason.
func (e *Expected) checkCommands(o *Observed) (found []string) {
	stray := slices.ContainsFunc(e.Strays, func(k Key) bool { return o.Entries[k][strayField] != "" })
	switch {
	case o.Flush == "" && len(o.Letters) > 0:
		found = append(found, "pump flush succeeds, although there are dead letters")
	case o.Flush == "" && stray:
		found = append(found, "pump flush succeeds, although a field has no column")
	case o.Flush != "" && len(o.Letters) == 0 && (!stray || !strings.Contains(o.Flush, strayField)):
		found = append(found, "pump flush fails without a reason: "+o.Flush)
	}
	if o.Wait != "" && (len(o.Letters) == 0 || !strings.Contains(o.Wait, "dead letters")) && (!stray || !strings.Contains(o.Wait, strayField)) {
		found = append(found, "reader wait fails without a reason: "+o.Wait)
	}
	return found
}

// checkLetters requires that the dead letters are those of whole transactions which the reference has refused.
func (e *Expected) checkLetters(o *Observed) (found []string) {
	for _, t := range e.Rejected {
		if t.held(o) < len(t) {
			found = append(found, fmt.Sprintf("SQL refuses this transaction, and %d of its %d writes are dead letters: %s", t.held(o), len(t), t))
		}
	}
	if held := e.Doubtful.held(o); held > 0 && held < len(e.Doubtful) {
		found = append(found, fmt.Sprintf("only a part of this transaction is rejected: %s", e.Doubtful))
	}
	for _, k := range SortedKeys(o.Letters, o.Jobs) {
		if !e.AnyLetters && !e.Doubtful.writes(k) && !slices.ContainsFunc(e.Rejected, func(t Transaction) bool { return t.writes(k) }) {
			found = append(found, fmt.Sprintf("%s has a dead letter or a job, although SQL commits its writes: %s", k, o.Letters[k]+o.Jobs[k]))
		}
	}
	return found
}

// held counts the writes whose keys have dead letters or jobs.
func (t Transaction) held(o *Observed) (n int) {
	for _, w := range t {
		if o.Letters[w.Key]+o.Jobs[w.Key] != "" {
			n++
		}
	}
	return n
}

// checkEntries compares entries and rows in both directions. An entry may keep the field of a dropped column.
func (g *Generator) checkEntries(o *Observed) (found []string) {
	for _, k := range SortedKeys(o.Entries, o.Rows) {
		t, entry, row := g.Table(k.Table), o.Entries[k], o.Rows[k]
		if t == nil || o.Letters[k] != "" || slices.Contains(g.Expected.Unordered, k) || entry == nil && (g.expired[k] || t.leavesOut(row) || t.OnMiss && !o.LookedUp) {
			continue
		}
		found = append(found, difference(k, "the entry", "the table", entry, row, func(name string) bool { return name == idColumn || t.Column(name) != nil })...)
	}
	return found
}

func (t *Table) leavesOut(row Row) bool {
	return t.Where && strings.HasPrefix(string(row[numberColumn]), "-")
}

// checkWritten requires the removals and the numbers of a transaction that has no dead letters. Its later removals may
// have cascaded.
func (g *Generator) checkWritten(t Transaction, o *Observed) (found []string) {
	for i, w := range t {
		row, n := o.Rows[w.Key], w.Set[numberColumn]
		lost := w.removes() && row != nil || !w.removes() && row == nil && !t.removesAny() || row != nil && n != "" && row[numberColumn] != n
		if lost && !t[i+1:].writes(w.Key) {
			found = append(found, fmt.Sprintf("this write is neither in the table nor rejected: %s", t[i:i+1]))
		}
	}
	return found
}

// difference describes how two sides differ under a key, in the columns that compared selects.
func difference(k Key, left, right string, a, b Row, compared func(column string) bool) (found []string) {
	switch {
	case a == nil && b != nil:
		return []string{fmt.Sprintf("%s: %s has %v, and %s is missing it", k, right, b, left)}
	case a != nil && b == nil:
		return []string{fmt.Sprintf("%s: %s has %v, and %s is missing it", k, left, a, right)}
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(slices.AppendSeq(slices.Collect(maps.Keys(a)), maps.Keys(b))))) {
		if a[name] != b[name] && compared(name) {
			found = append(found, fmt.Sprintf("%s: %s is %s in %s, and %s in %s", k, name, a[name], left, b[name], right))
		}
	}
	return found
}

// Corrections returns the writes that give some entries their rows back.
func (s *Schema) Corrections(keys []Key, o *Observed) (t Transaction) {
	for _, k := range keys {
		switch entry, row := o.Entries[k], o.Rows[k]; {
		case maps.Equal(entry, row):
		case row != nil && !s.Table(k.Table).leavesOut(row):
			whole := maps.Clone(row)
			for _, c := range s.Table(k.Table).Columns {
				if whole[c.Name] == "" {
					whole[c.Name] = Null
				}
			}
			t = append(t, Write{Key: k, Kind: Replace, Set: whole})
		case entry != nil:
			t = append(t, Write{Key: k, Kind: Delete})
		}
	}
	return t
}
