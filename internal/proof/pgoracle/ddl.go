package pgoracle

import (
	"fmt"
	"slices"
	"strings"
)

// The tables that only triggers and cascades write.
const (
	AuditTable = "audit"
	NotesTable = "notes"
)

const (
	rewriteFunction = `CREATE FUNCTION rewrite() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
  NEW.word := upper(NEW.word); NEW.rev := CASE TG_OP WHEN 'INSERT' THEN 1 ELSE coalesce(OLD.rev, 0) + 1 END; RETURN NEW; END $$`
	auditFunction = `CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql SET search_path FROM CURRENT AS $$ BEGIN
  INSERT INTO audit VALUES (concat_ws(' ', TG_ARGV[0], TG_OP, coalesce(NEW.id, OLD.id), NEW.n)); RETURN NULL; END $$`
)

func (s *Schema) ddl(r chance) string {
	all := []string{"CREATE TABLE audit (what text)", "GRANT ALL ON audit TO " + Role}
	has := func(text string, is func(*Table) bool) {
		if slices.ContainsFunc(s.Tables, is) {
			all = append(all, text)
		}
	}
	has("CREATE COLLATION caseless (provider = icu, locale = 'und-u-ks-level2', deterministic = false)", func(t *Table) bool { return t.Collated })
	has("CREATE TYPE level AS ENUM ('"+strings.Join(s.Labels, "', '")+"')", func(t *Table) bool { return t.Column("level") != nil })
	has("CREATE DOMAIN quantity AS int DEFAULT 1 CHECK (VALUE >= 0)", func(t *Table) bool { return t.Column("qty") != nil })
	has(rewriteFunction, func(t *Table) bool { return t.Rewrites })
	has(auditFunction, func(t *Table) bool { return t.Audited })
	filled := map[*Table][]Key{}
	for _, t := range s.Tables {
		if all = append(all, t.ddl()...); s.Reader {
			filled[t] = slices.DeleteFunc(t.Keys(), func(Key) bool { return r.percent(40) })
		}
	}
	for _, t := range s.Tables {
		if len(filled[t]) > 0 {
			all = append(all, t.fill(r, filled))
		}
	}
	for _, t := range s.Tables {
		if t.Parent != nil {
			all = append(all, fmt.Sprintf("ALTER TABLE %s ADD FOREIGN KEY (parent) REFERENCES %s %s", t.Name, t.Parent.Name, t.Action))
		}
	}
	// Each row of the last table has had a note, which is lost with it.
	last := s.Tables[len(s.Tables)-1]
	all = append(all, fmt.Sprintf("CREATE TABLE notes (what %s REFERENCES %s ON DELETE CASCADE)", last.keyType(), last.Name), "INSERT INTO notes SELECT id FROM "+last.Name)
	return strings.Join(all, ";\n") + ";\n"
}

func (t *Table) ddl() (all []string) {
	add := func(wanted bool, format string) {
		if wanted {
			all = append(all, strings.ReplaceAll(format, "%s", t.Name))
		}
	}
	columns, grant, after := []string{"id " + t.keyType() + " PRIMARY KEY"}, "ALL", ""
	if t.Identity {
		columns[0] += " GENERATED ALWAYS AS IDENTITY (START 1000)"
	}
	for _, c := range t.Columns {
		columns = append(columns, c.Name+" "+c.Type)
	}
	if names := strings.Join(t.ColumnNames(), ", "); t.Granted {
		columns, grant = append(columns, "secret text DEFAULT 'x'"), fmt.Sprintf("SELECT (%[1]s), INSERT (%[1]s), UPDATE (%[1]s), DELETE", names)
	}
	if t.Partitioned {
		after = " PARTITION BY RANGE (id)"
	}
	add(true, "CREATE TABLE %s ("+strings.Join(columns, ", ")+")"+after)
	add(t.Partitioned, "CREATE TABLE %s_a PARTITION OF %s FOR VALUES FROM (0) TO (12); CREATE TABLE %s_b PARTITION OF %s DEFAULT")
	add(t.Column("body") != nil, "ALTER TABLE %s ALTER body SET STORAGE EXTERNAL")
	add(t.Uniqueness != "", t.Uniqueness)
	add(t.Rewrites, "CREATE TRIGGER rewrite BEFORE INSERT OR UPDATE ON %s FOR EACH ROW EXECUTE FUNCTION rewrite()")
	add(t.Audited, "CREATE TRIGGER audit AFTER INSERT OR UPDATE OR DELETE ON %s FOR EACH ROW EXECUTE FUNCTION audit('%s')")
	add(true, "GRANT "+grant+" ON %s TO "+Role)
	add(t.Policies != nil, "ALTER TABLE %s ENABLE ROW LEVEL SECURITY; CREATE POLICY open ON %s USING (true)")
	for _, command := range t.Policies {
		add(true, fmt.Sprintf("CREATE POLICY hide_%[1]s ON %%s AS RESTRICTIVE FOR %[1]s USING (id > %d)", command, hiddenKeys))
	}
	return all
}

// fill returns the statement that inserts the first rows.
func (t *Table) fill(r chance, filled map[*Table][]Key) string {
	columns := "id, n, m"
	if t.Parent != nil {
		columns += ", parent"
	}
	var rows []string
	for _, k := range filled[t] {
		n := r.IntN(100)
		if t.Where && r.percent(20) {
			n = -1
		}
		row := fmt.Sprintf("%s, %d, %d", t.literal(k.ID), n, r.IntN(100))
		if parents := filled[t.Parent]; len(parents) > 0 && r.percent(70) {
			row += ", " + string(t.Parent.literal(pick(r, parents).ID))
		} else if t.Parent != nil {
			row += ", NULL"
		}
		rows = append(rows, "("+row+")")
	}
	return fmt.Sprintf("INSERT INTO %s (%s) OVERRIDING SYSTEM VALUE VALUES %s", t.Name, columns, strings.Join(rows, ", "))
}

// SnapshotQuery selects the table, key, version and parent of all rows, and whether the table's where leaves them out.
func (s *Schema) SnapshotQuery() string {
	var parts []string
	for _, t := range s.Tables {
		parent := "NULL"
		if t.Parent != nil {
			parent = parentColumn
		}
		parts = append(parts, fmt.Sprintf(`SELECT '%[1]s', id::text COLLATE "C", ctid::text, %[2]s::text COLLATE "C", n < 0 FROM %[1]s`, t.Name, parent))
	}
	return strings.Join(parts, " UNION ALL ")
}
