//go:build proof

package pgreaders

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
)

const (
	drawnTables = 4
	seedRows    = 40
	// drawnIDs and drawnCodes are few, so that keys and unique values are used again and again.
	drawnIDs   = 80
	drawnCodes = 60
)

// drawnTable is a table that the grid owns. Each has a reference, a unique code, defaults, and a child table that the
// grid does not hold.
type drawnTable struct {
	name     string
	parent   *drawnTable
	deferred bool // the reference is checked at the commit
	swaps    bool // so is the unique code
	rows     map[int]drawnRow
}

// drawnRow is what the generator must know of a row. 0 is NULL.
type drawnRow struct{ ref, code int }

// drawnSchema generates transactions that are valid in the database, and whose cascades reach no row of the grid.
type drawnSchema struct {
	*rand.Rand
	tables []*drawnTable
	ddl    string
	serial int // makes every written value a new one
}

const auditFunctions = `
CREATE TABLE audit (id bigserial, what text);
CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
	INSERT INTO audit (what) VALUES (concat_ws(' ', TG_OP, TG_TABLE_NAME, coalesce(NEW.id, OLD.id), NEW.n));
	IF TG_OP = 'INSERT' THEN EXECUTE format('INSERT INTO %s_child VALUES ($1, $2)', TG_TABLE_NAME) USING NEW.id, NEW.n; END IF;
	RETURN NULL;
END $$;
CREATE FUNCTION count_writes() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.writes := NEW.writes + 1; RETURN NEW; END $$;
`

func drawSchema(seed uint64) *drawnSchema {
	s := &drawnSchema{Rand: rand.New(rand.NewPCG(seed, 0)), ddl: auditFunctions}
	for i := range drawnTables {
		t := &drawnTable{name: fmt.Sprint("t", i), swaps: s.IntN(2) == 0, rows: map[int]drawnRow{}}
		for id := 1; id <= seedRows; id++ {
			t.rows[id] = drawnRow{ref: id, code: id}
		}
		s.tables = append(s.tables, t)
		s.ddl += fmt.Sprintf(`CREATE TABLE %[1]s (id int PRIMARY KEY, n int, code int UNIQUE %[2]s, ref int,
				admin bool NOT NULL DEFAULT false, note text, writes int NOT NULL DEFAULT 0, twice int GENERATED ALWAYS AS (2 * n) STORED);
			INSERT INTO %[1]s (id, n, code, ref, admin, note) SELECT i, 0, i, i, true, 'old' FROM generate_series(1, %[3]d) i;
			CREATE TABLE %[1]s_child (owner int REFERENCES %[1]s ON DELETE %[4]s, n int);
			INSERT INTO %[1]s_child SELECT id, -id FROM %[1]s;`, t.name, s.either(t.swaps, "DEFERRABLE INITIALLY DEFERRED", ""), seedRows, s.oneOf("CASCADE", "SET NULL"))
	}
	for i, t := range s.tables {
		parent := s.IntN(drawnTables)
		t.parent, t.deferred = s.tables[parent], parent > i || s.IntN(4) == 0
		s.ddl += fmt.Sprintf("ALTER TABLE %s ADD FOREIGN KEY (ref) REFERENCES %s ON DELETE %s %s;",
			t.name, t.parent.name, s.oneOf("CASCADE", "CASCADE", "SET NULL", "NO ACTION"), s.either(t.deferred, "DEFERRABLE INITIALLY DEFERRED", ""))
		if s.IntN(2) == 0 {
			s.ddl += fmt.Sprintf(`CREATE TRIGGER audit AFTER INSERT OR UPDATE OR DELETE ON %[1]s FOR EACH ROW EXECUTE FUNCTION audit();
				CREATE TRIGGER count_writes BEFORE UPDATE ON %[1]s FOR EACH ROW EXECUTE FUNCTION count_writes();`, t.name)
		}
	}
	return s
}

func (*drawnSchema) either(first bool, a, b string) string {
	if first {
		return a
	}
	return b
}

func (s *drawnSchema) oneOf(words ...string) string { return words[s.IntN(len(words))] }

func (s *drawnSchema) names() (names []string) {
	for _, t := range s.tables {
		names = append(names, t.name)
	}
	return names
}

// drawnWrite is one statement. Without fields it is a delete.
type drawnWrite struct {
	table   string
	id      int
	inserts bool
	fields  map[string]int // 0 is NULL
}

func (w drawnWrite) sql() string {
	names := slices.Sorted(maps.Keys(w.fields))
	values := make([]string, len(names))
	for i, name := range names {
		values[i] = fmt.Sprintf("nullif(%d, 0)", w.fields[name])
	}
	switch {
	case w.inserts:
		return fmt.Sprintf("INSERT INTO %s (id, %s) VALUES (%d, %s);", w.table, strings.Join(names, ", "), w.id, strings.Join(values, ", "))
	case len(names) > 0:
		return fmt.Sprintf("UPDATE %s SET (%s) = ROW(%s) WHERE id = %d;", w.table, strings.Join(names, ", "), strings.Join(values, ", "), w.id)
	}
	return fmt.Sprintf("DELETE FROM %s WHERE id = %d;", w.table, w.id)
}

// drawScene returns transactions that belong together, such as moving the children of a row and then deleting it. No
// row is written twice in one of them, unless it is deleted and created again, so each write is a net effect.
func (s *drawnSchema) drawScene() [][]drawnWrite {
	t, id := s.tables[s.IntN(drawnTables)], 1+s.IntN(drawnIDs)
	if _, exists := t.rows[id]; !exists {
		return s.create(t, id)
	}
	switch s.IntN(8) {
	case 0:
		return s.divide(s.remove(t, id))
	case 1:
		return s.divide(append(s.remove(t, id), s.insert(t, id, s.existing(t.parent, 0))))
	case 2:
		return s.handOver(t, id)
	case 3:
		return [][]drawnWrite{{s.update(t, id, drawnRow{s.existing(t.parent, 0), t.rows[id].code})}}
	case 4:
		return [][]drawnWrite{{s.update(t, id, t.rows[id])}}
	}
	var writes []drawnWrite
	for _, i := range s.Perm(drawnTables) {
		if t := s.tables[i]; len(t.rows) > 0 {
			id := slices.Min(slices.Collect(maps.Keys(t.rows))) // a hot row
			writes = append(writes, s.update(t, id, t.rows[id]))
		}
	}
	return [][]drawnWrite{writes}
}

// divide makes one transaction of writes, or one of each.
func (s *drawnSchema) divide(writes []drawnWrite) [][]drawnWrite {
	if s.IntN(2) == 0 {
		return [][]drawnWrite{writes}
	}
	return slices.Collect(slices.Chunk(writes, 1))
}

// existing returns the id of a row other than except, or 0.
func (s *drawnSchema) existing(t *drawnTable, except int) int {
	for range 8 {
		if id := 1 + s.IntN(drawnIDs); id != except {
			if _, ok := t.rows[id]; ok {
				return id
			}
		}
	}
	return 0
}

// create inserts a row, often with a new parent. A deferred reference lets the child come first.
func (s *drawnSchema) create(t *drawnTable, id int) [][]drawnWrite {
	parent := 1 + s.IntN(drawnIDs)
	if _, exists := t.parent.rows[parent]; exists || t.parent == t && parent == id {
		return [][]drawnWrite{{s.insert(t, id, parent)}}
	}
	if !t.deferred {
		return s.divide([]drawnWrite{s.insert(t.parent, parent, 0), s.insert(t, id, parent)})
	}
	back := 0
	if t.parent.parent == t {
		back = id // a cycle
	}
	return [][]drawnWrite{{s.insert(t, id, parent), s.insert(t.parent, parent, back)}}
}

func (s *drawnSchema) insert(t *drawnTable, id, ref int) drawnWrite {
	code := 1 + s.IntN(drawnCodes)
	if slices.ContainsFunc(slices.Collect(maps.Values(t.rows)), func(r drawnRow) bool { return r.code == code }) {
		code = 0
	}
	w := s.update(t, id, drawnRow{ref, code})
	w.inserts, w.fields["ref"], w.fields["code"] = true, ref, code
	return w
}

func (s *drawnSchema) update(t *drawnTable, id int, to drawnRow) drawnWrite {
	s.serial++
	w := drawnWrite{table: t.name, id: id, fields: map[string]int{"n": s.serial}}
	if to.ref != t.rows[id].ref {
		w.fields["ref"] = to.ref
	}
	if to.code != t.rows[id].code {
		w.fields["code"] = to.code
	}
	t.rows[id] = to
	return w
}

// remove moves the children of a row elsewhere, and deletes it.
func (s *drawnSchema) remove(t *drawnTable, id int) (writes []drawnWrite) {
	delete(t.rows, id)
	for _, child := range s.tables {
		for _, other := range slices.Sorted(maps.Keys(child.rows)) {
			if row := child.rows[other]; child.parent == t && row.ref == id {
				writes = append(writes, s.update(child, other, drawnRow{s.existing(t, id), row.code}))
			}
		}
	}
	return append(writes, drawnWrite{table: t.name, id: id})
}

// handOver gives the unique code of a row to another one, which gives its own back if the constraint is deferred.
func (s *drawnSchema) handOver(t *drawnTable, id int) [][]drawnWrite {
	other := s.existing(t, id)
	if other == 0 {
		return nil
	}
	from, to := t.rows[id], t.rows[other]
	if t.swaps {
		return [][]drawnWrite{{s.update(t, other, drawnRow{to.ref, from.code}), s.update(t, id, drawnRow{from.ref, to.code})}}
	}
	return s.divide([]drawnWrite{s.update(t, id, drawnRow{ref: from.ref}), s.update(t, other, drawnRow{to.ref, from.code})})
}
