package postgres

import (
	"fmt"
	"slices"
	"sync"
)

// rowSkipping says what can make a statement leave a row of a table out, without an error.
type rowSkipping struct {
	triggers bool
	policies bool // row security applies to the writer's role
}

func (r rowSkipping) possible() bool { return r.triggers || r.policies }

// skipped deals with a statement that has left a row as it was, although its entry differs. key may be nil.
//
// A policy withholds a right, so that is a refusal. A trigger is the application's own logic, such as a soft delete, and
// its transaction commits in SQL, so that is a warning. Policies refuse an insert with an error. A caller who waits for
// a row must not be told that it is stored, so a skipped insert or update of a proposal is a refusal too.
func (s *session) skipped(l *layout, skips rowSkipping, what verb, key []byte) error {
	name := map[verb]string{verbInsert: "insert", verbUpdate: "update", verbDelete: "delete"}[what]
	if skips.policies && what != verbInsert {
		return &fault{"", "the row stays as it was: a row-level security policy hides it from the " + name +
			" (change the policy and replay the letter, or drop it)"}
	}
	if s.proposing && what != verbDelete {
		return skipError{&fault{"", "a trigger or a rule has skipped the " + name + " of the row"}}
	}
	if s.w.diverged.addSkipped(skippedWrite{l.table.String(), name}, key) {
		s.w.log.Warn("postgres: a trigger has skipped a write, so the row differs from its entry", "sink", s.w.cfg.Name, "table", l.table.String(), "statement", name)
	}
	return nil
}

// divergences records where the database has accepted a transaction and left rows unlike their entries. It has a few
// items for each mapped table at most, and lasts as long as the writer.
type divergences struct {
	mu       sync.Mutex
	skipped  map[skippedWrite]string // the key of the first such entry, if it is known
	cascaded map[string]int64        // by table: rows that are gone, less the entries that have been deleted since
}

type skippedWrite struct{ table, statement string }

// addSkipped records a skipped write, and reports whether it is the first of its kind.
func (d *divergences) addSkipped(w skippedWrite, key []byte) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if _, known := d.skipped[w]; known {
		return false
	}
	if d.skipped == nil {
		d.skipped = map[skippedWrite]string{}
	}
	d.skipped[w] = string(key)
	return true
}

// addCascaded takes over the counts of a transaction that has been committed.
func (d *divergences) addCascaded(counts map[*layout]int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.cascaded == nil {
		d.cascaded = map[string]int64{}
	}
	for l, n := range counts {
		d.cascaded[l.table.String()] = max(0, d.cascaded[l.table.String()]+n)
	}
}

func (d *divergences) warnings() (all []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for w, key := range d.skipped {
		if key != "" {
			key = fmt.Sprintf(", first for entry %q", key)
		}
		all = append(all, fmt.Sprintf("a trigger of table %s has skipped the %s of a row%s, so that write is not in the table (reader verify finds the entries that still differ)",
			w.table, w.statement, key))
	}
	for table, n := range d.cascaded {
		if n > 0 {
			all = append(all, fmt.Sprintf("a cascade has deleted %s of table %s, and no entry was deleted for that (delete the entries too; reader verify finds them)",
				rowsText(n), table))
		}
	}
	slices.Sort(all)
	return all
}
