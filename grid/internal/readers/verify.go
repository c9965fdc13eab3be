package readers

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

const (
	// verifyKeys is how many keys a comparison reads at a time from either side.
	verifyKeys = 256
	// maxSuspects is how many keys that differ are collected before they are read again.
	maxSuspects = 16384
	// maxExamples limits the keys that a Comparison quotes.
	maxExamples = 10
	// maxColumns limits the columns that it names. Entries may have any number of fields without a column.
	maxColumns = 100
)

// Comparison is the result of comparing a table with its space.
type Comparison struct {
	Table string `json:"table"`
	Space string `json:"space"`
	// Compared counts the table's rows, or the entries in memory if the table is loaded on a miss or has new rows only.
	Compared int64 `json:"compared"`
	// Missing counts rows without an entry, Extra entries without a row, and Different the keys whose
	// values differ. Rows that are dead letters are missing.
	Missing   int64 `json:"missing"`
	Extra     int64 `json:"extra"`
	Different int64 `json:"different"`
	// Changing counts the keys that were written during the comparison, and could not be judged.
	Changing int64 `json:"changing"`
	// Examples are up to ten of the keys that are missing, extra or different.
	Examples []string `json:"examples,omitempty"`
	// Columns names those in which the different keys differ, in ascending order. A field without a
	// column counts as one.
	Columns []string `json:"columns,omitempty"`
	// Skipped names the columns that differ but are not counted, because the database computes them.
	// It is empty from space.LevelTables on.
	Skipped []string `json:"skipped,omitempty"`
}

// verifier compares one table with its space while both are in use. A key that differs in the first
// pass is only a suspect. It counts if it still differs after the reader and its sink have caught up,
// and neither side has changed meanwhile.
type verifier struct {
	*Manager
	Comparison
	reader   *cluster.Reader
	db       *database
	table    int
	id       space.ID
	suspects [][]byte
	all      verifiers // of the reader
	// onMissing, if not nil, gets the keys of the rows that have no entry.
	onMissing func(ctx context.Context, keys [][]byte) error
}

// keyState is what both sides have for a key.
type keyState struct {
	version space.Seq // of the entry; 0 if there is none
	row     string    // the fingerprint of the row; empty if there is none
	equal   bool
	columns []string // that differ, if there are both
}

// verifiers are those of some tables of one reader. They share a snapshot, and the wait before their suspects are judged.
type verifiers []*verifier

// verify compares the tables of a reader with their spaces.
func (m *Manager) verify(ctx context.Context, name string) (all []Comparison, err error) {
	err = m.withVerifiers(ctx, name, func(tables verifiers) error {
		loaded := slices.DeleteFunc(slices.Clone(tables), func(v *verifier) bool { return !v.db.tables[v.table].Scanned() })
		if err := loaded.findMissing(ctx); err != nil {
			return err
		}
		if err := tables.each(func(v *verifier) error { return v.findExtra(ctx) }); err != nil {
			return err
		}
		err := tables.judge(ctx)
		for _, v := range tables {
			all = append(all, v.Comparison)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(all, func(c Comparison) bool { return len(c.Examples) > 0 }) {
		_, _ = m.Node.Connectors().Call(ctx, connectorPrefix+name, nil) // otherwise the notice of a reload ends by itself
	}
	return all, nil
}

// withVerifiers waits for a reader, and calls fn with the verifiers of its tables.
func (m *Manager) withVerifiers(ctx context.Context, name string, fn func(verifiers) error) error {
	if err := m.Grid.WaitReader(ctx, name); err != nil {
		return err
	}
	reader, err := m.named(name)
	if err != nil {
		return err
	}
	db, err := m.open(name, reader.Kind, reader.Config)
	if err != nil {
		return err
	}
	defer m.close(db)
	all := make(verifiers, len(db.tables))
	for i, t := range db.tables {
		def, _ := m.router.State().Space(t.Space)
		all[i] = &verifier{Manager: m, Comparison: Comparison{Table: t.Name, Space: t.Space}, reader: reader, db: db, table: i, id: def.ID, all: all}
	}
	return fn(all)
}

func (all verifiers) each(fn func(*verifier) error) error {
	for _, v := range all {
		err := fn(v)
		if _, named := errors.AsType[tableError](err); named {
			return err
		} else if err != nil {
			return tableError{fmt.Errorf("verify table %s: %w", v.Table, err)}
		}
	}
	return nil
}

// tableError is an error that names its table already.
type tableError struct{ error }

func (e tableError) Unwrap() error { return e.error }

// findMissing goes through the rows of all tables in one snapshot. It leaves suspects to be judged.
func (all verifiers) findMissing(ctx context.Context) (err error) {
	if len(all) == 0 {
		return nil
	}
	snapshot, err := all[0].db.Snapshot(ctx, false)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, snapshot.Close()) }()
	return all.each(func(v *verifier) error { return v.findMissing(ctx, snapshot) })
}

// judge decides about the suspects of all tables.
func (all verifiers) judge(ctx context.Context) error {
	all = slices.DeleteFunc(slices.Clone(all), func(v *verifier) bool { return len(v.suspects) == 0 })
	before := map[*verifier][]keyState{}
	err := all.each(func(v *verifier) (err error) {
		before[v], err = v.states(ctx, v.suspects)
		return err
	})
	if err == nil && slices.ContainsFunc(all, func(v *verifier) bool { return v.db.tables[v.table].Owner == source.OwnerGrid }) {
		err = all[0].Grid.FlushSink(ctx, all[0].reader.Name)
	}
	if err == nil && slices.ContainsFunc(all, (*verifier).whole) {
		err = all[0].Grid.WaitReader(ctx, all[0].reader.Name)
	}
	if err != nil {
		return err
	}
	return all.each(func(v *verifier) error { return v.decide(ctx, before[v]) })
}

// NoReader returns the error for a name that no reader has.
func NoReader(name string) error {
	return &space.Error{Code: space.CodeNotFound, Detail: fmt.Sprintf("there is no reader %q", name), Hint: "spacegrid reader status lists the readers"}
}

// judgeMissing is findMissing and judge for one table, in a snapshot that has what earlier calls have deleted.
func (v *verifier) judgeMissing(ctx context.Context) error {
	if err := (verifiers{v}).findMissing(ctx); err != nil {
		return err
	}
	return v.all.judge(ctx)
}

// findMissing goes through the rows, for those whose entry is absent or differs.
func (v *verifier) findMissing(ctx context.Context, snapshot source.Snapshot) error {
	var keys, values [][]byte
	flush := func() error {
		entries, err := readEntries(ctx, v.router, v.id, keys)
		for i := 0; err == nil && i < len(keys); i++ {
			if !v.equal(&entries[i], values[i]) {
				err = v.suspect(ctx, keys[i])
			}
		}
		keys, values = keys[:0], values[:0]
		return err
	}
	err := snapshot.Scan(ctx, v.table, func(row *source.Row) error {
		if v.Compared++; problemOf(row) != nil {
			v.count(&v.Missing, row.Key)
			return nil //nolint:nilerr // a row that cannot be an entry is a difference, not a failure
		}
		if keys, values = append(keys, bytes.Clone(row.Key)), append(values, bytes.Clone(row.Value)); len(keys) < verifyKeys {
			return nil
		}
		return flush()
	})
	if err != nil {
		return err
	}
	return flush()
}

// findExtra goes through the entries, for those without a row. For a table whose rows need no entry, it
// also compares the values.
func (v *verifier) findExtra(ctx context.Context) error {
	partial := !v.db.tables[v.table].Scanned()
	return scan(ctx, v.router, v.id, nil, func(entries []space.Entry) error {
		keys := make([][]byte, len(entries))
		for i := range entries {
			keys[i] = entries[i].Key
		}
		rows, err := v.db.lookUp(ctx, v.table, keys)
		for i := 0; err == nil && i < len(keys); i++ {
			row, ok := rows[string(keys[i])]
			if partial {
				v.Compared++
			}
			if !ok || partial && !v.equal(&entries[i], row) {
				err = v.suspect(ctx, bytes.Clone(keys[i]))
			}
		}
		return err
	})
}

func (v *verifier) suspect(ctx context.Context, key []byte) error {
	v.suspects = append(v.suspects, key)
	count := 0
	for _, other := range v.all {
		count += len(other.suspects)
	}
	if count < maxSuspects {
		return nil
	}
	return v.all.judge(ctx)
}

// decide counts the suspects that still differ, and have not changed since their earlier states.
func (v *verifier) decide(ctx context.Context, before []keyState) error {
	keys := v.suspects
	v.suspects = nil
	after, err := v.states(ctx, keys)
	var missing [][]byte
	for i, s := range after {
		switch {
		case s.equal || before[i].equal:
		case s.version == 0 && v.db.tables[v.table].NewRowsOnly: // it has left memory meanwhile
		case s.version != before[i].version || s.row != before[i].row:
			v.Changing++
		case s.version == 0:
			v.count(&v.Missing, keys[i])
			missing = append(missing, keys[i])
		case s.row == "":
			v.count(&v.Extra, keys[i])
		default:
			v.count(&v.Different, keys[i])
			v.Columns = union(v.Columns, s.columns)
		}
	}
	if err != nil || v.onMissing == nil {
		return err
	}
	return v.onMissing(ctx, missing)
}

func (v *verifier) count(counter *int64, key []byte) {
	if *counter++; len(v.Examples) < maxExamples {
		v.Examples = append(v.Examples, clip(string(key)))
	}
}

// states reads keys from both sides.
func (v *verifier) states(ctx context.Context, keys [][]byte) (states []keyState, err error) {
	for keys := range slices.Chunk(keys, verifyKeys) {
		entries, err := readEntries(ctx, v.router, v.id, keys)
		if err != nil {
			return nil, err
		}
		rows, err := v.rowsOf(ctx, keys, entries)
		if err != nil {
			return nil, err
		}
		var pairs []source.Pair
		var unequal []int // the index in states of each pair
		for i, key := range keys {
			s := keyState{version: entries[i].Version, equal: entries[i].Version == 0}
			if row, ok := rows[string(key)]; ok {
				if s.row, s.equal = string(space.Fingerprint(row)), v.equal(&entries[i], row); !s.equal && s.version != 0 {
					pairs, unequal = append(pairs, source.Pair{Entry: entries[i].Value, Row: row, Whole: v.whole()}), append(unequal, len(states))
				}
			}
			states = append(states, s)
		}
		columns, err := v.differences(ctx, pairs)
		if err != nil {
			return nil, err
		}
		for n, i := range unequal {
			states[i].columns, states[i].equal = columns[n], len(columns[n]) == 0
		}
	}
	return states, nil
}

// rowsOf returns the values of the rows of some keys. In a table that the grid owns, a write may take an entry outside the
// table's condition, and the entry stays. So the rows of entries are read without that condition.
func (v *verifier) rowsOf(ctx context.Context, keys [][]byte, entries []space.Entry) (map[string][]byte, error) {
	rows, err := v.db.lookUp(ctx, v.table, keys)
	rereader, rereads := v.db.rereader()
	if err != nil || !rereads || v.db.tables[v.table].Owner != source.OwnerGrid {
		return rows, err
	}
	var unmatched [][]byte
	for i, key := range keys {
		if _, found := rows[string(key)]; !found && entries[i].Version != 0 {
			unmatched = append(unmatched, key)
		}
	}
	if unmatched == nil {
		return rows, nil
	}
	outside, err := rereader.Reread(ctx, v.reader.Name, v.table, v.id, unmatched)
	if err != nil {
		return nil, err
	}
	for key, row := range outside.Rows {
		rows[key] = row.Value
	}
	return rows, nil
}

// differences returns the columns in which each pair differs. What clients have written is compared by
// the source, because the database converts it to the columns' types.
func (v *verifier) differences(ctx context.Context, pairs []source.Pair) ([][]string, error) {
	if len(pairs) > 0 && v.db.tables[v.table].Owner == source.OwnerGrid {
		d, err := v.db.Compare(ctx, v.table, pairs)
		v.Skipped = union(v.Skipped, d.Skipped)
		return d.Fields, err
	}
	columns := make([][]string, len(pairs))
	for i, p := range pairs {
		columns[i] = union(fieldsNotIn(p.Entry, p.Row), fieldsNotIn(p.Row, p.Entry))
	}
	return columns, nil
}

// fieldsNotIn names the fields of a value that another one lacks, or has with other values.
func fieldsNotIn(value, other []byte) (names []string) {
	for name, v := range msgp.EachField(value) {
		if !bytes.Equal(v, field(other, string(name))) {
			names = append(names, string(name))
		}
	}
	return names
}

// union returns the first maxColumns names of two lists, sorted and without duplicates.
func union(a, b []string) []string {
	all := slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
	return all[:min(len(all), maxColumns)]
}

// readEntries returns the entry for each key, which is zero if there is none.
func readEntries(ctx context.Context, router *cluster.Router, id space.ID, keys [][]byte) ([]space.Entry, error) {
	lookups, count := make([]*cluster.Lookup, len(keys)), len(router.State().Table)
	untouched := router.State().Level >= space.LevelEviction
	for i, key := range keys {
		lookups[i] = &cluster.Lookup{Get: cluster.Get{Partition: space.PartitionOf(key, count), Space: id, Key: key, Untouched: untouched}}
	}
	if len(keys) > 0 {
		router.Read(ctx, cluster.Linearizable, slices.Clone(lookups))
	}
	entries := make([]space.Entry, len(keys))
	for i, l := range lookups {
		if l.Err == nil && l.Found.Code != space.CodeNotFound {
			entries[i], l.Err = l.Found.Entry, l.Found.Code.Err()
		}
		if l.Err != nil {
			return nil, l.Err
		}
	}
	return entries, nil
}

// lookUp returns the values of the rows that exist, by key.
func (db *database) lookUp(ctx context.Context, table int, keys [][]byte) (map[string][]byte, error) {
	rows, err := db.Lookup(ctx, table, keys)
	values := make(map[string][]byte, len(rows))
	for _, row := range rows {
		values[string(row.Key)] = row.Value
	}
	return values, err
}

// whole reports whether entries get all that the database does to their rows.
func (v *verifier) whole() bool {
	_, rereads := v.db.Source.(source.Rereader)
	return v.db.tables[v.table].Owner != source.OwnerGrid || rereads && v.router.State().Level >= space.LevelTables
}

// equal reports whether an entry matches a row literally. If the grid owns the table, an absent field equals NULL.
// Unless the entries are whole, it equals any value, because the database fills in the columns that an entry lacks. A zero
// without a column is no difference.
func (v *verifier) equal(e *space.Entry, row []byte) bool {
	if same := bytes.Equal(e.Value, row); e.Version == 0 || same || v.db.tables[v.table].Owner != source.OwnerGrid {
		return e.Version != 0 && same
	}
	for name, value := range msgp.EachField(e.Value) {
		column, ok := msgp.Field(row, string(name))
		if ok && msgp.Compare(value, column) != 0 || !ok && !msgp.IsZero(value) {
			return false
		}
	}
	for name, column := range msgp.EachField(row) {
		if v.whole() && msgp.KindOf(column) != msgp.Nil && field(e.Value, string(name)) == nil {
			return false
		}
	}
	return true
}
