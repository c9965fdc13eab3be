//go:build proof

package pgoracle

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// referenceSchema has the copy of the tables that SQL writes.
const referenceSchema = "reference"

// database is both copies of a schema. Its search path is the reference.
type database struct {
	*Schema
	ctx  context.Context
	conn *pgx.Conn
}

func (db *database) exec(sql string) error {
	_, err := db.conn.PgConn().Exec(db.ctx, sql).ReadAll()
	if err != nil {
		return fmt.Errorf("%.300s: %w", sql, err)
	}
	return nil
}

func (db *database) create() error {
	for _, schema := range []string{db.Name(), referenceSchema} {
		if err := db.exec(fmt.Sprintf("CREATE SCHEMA %[1]s; SET search_path = %[1]s; %[2]s GRANT USAGE ON SCHEMA %[1]s TO %[3]s; GRANT USAGE ON ALL SEQUENCES IN SCHEMA %[1]s TO %[3]s",
			schema, db.DDL, Role)); err != nil {
			return err
		}
	}
	return db.exec(db.publish() + "PREPARE snapshot AS " + db.SnapshotQuery())
}

// publish returns the statements that make the reader's publication, which the Role cannot.
func (db *database) publish() string {
	if !db.Follow {
		return ""
	}
	var tables []string
	for _, t := range db.Tables {
		tables = append(tables, db.Name()+"."+t.Name)
	}
	options := "publish_via_partition_root = true"
	if db.conn.PgConn().ParameterStatus("server_version") >= "18" {
		options += ", publish_generated_columns = stored"
	}
	return fmt.Sprintf("DROP PUBLICATION IF EXISTS %[1]s; CREATE PUBLICATION %[1]s FOR TABLE %s WITH (%s);", db.Name(), strings.Join(tables, ", "), options)
}

// disconnect ends the grid's sessions.
func (db *database) disconnect() error {
	return db.exec("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = current_database() AND usename = '" + Role + "'")
}

// dropSlots fails if a slot is taken again before it is dropped.
func (db *database) dropSlots() error {
	return db.exec(`SELECT pg_terminate_backend(active_pid, 1000) FROM pg_replication_slots WHERE database = current_database();
		SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE database = current_database()`)
}

// writeTables runs a transaction on the grid's tables, as another client. It reports whether they have taken it.
func (db *database) writeTables(t Transaction) (bool, error) {
	sql := "SET LOCAL search_path = " + db.Name() + ";"
	for i := range t {
		sql += db.SQL(&t[i]) + ";"
	}
	err := db.exec(sql)
	if pg, ok := errors.AsType[*pgconn.PgError](err); ok && (pg.Code[:2] == "23" || pg.Code == "40P01") {
		return false, nil
	}
	return err == nil, err
}

func (db *database) drop() error {
	return db.exec(fmt.Sprintf("DEALLOCATE snapshot; DROP SCHEMA %s, %s CASCADE", db.Name(), referenceSchema))
}

// migrate runs DDL in both copies. The sink may hold locks in another order.
func (db *database) migrate(sql string) (err error) {
	for range 5 {
		err = db.exec(fmt.Sprintf("SET search_path = %s; %s; SET search_path = %s; %[2]s", db.Name(), sql, referenceSchema))
		if pg, ok := errors.AsType[*pgconn.PgError](err); !ok || pg.Code != "40P01" {
			break
		}
	}
	return err
}

// try runs a transaction in the reference, and leaves it open.
func (db *database) try(t Transaction) (*Trial, error) {
	const before = 2 // statements
	sql := "BEGIN; SET LOCAL ROLE " + Role + ";"
	for i := range t {
		sql += db.SQL(&t[i]) + ";"
	}
	results, err := db.conn.PgConn().Exec(db.ctx, sql+"SET CONSTRAINTS ALL IMMEDIATE; RESET ROLE; EXECUTE snapshot").ReadAll()
	trial := new(Trial)
	for _, r := range results[min(before, len(results)):min(before+len(t), len(results))] {
		if r.Err == nil {
			trial.Counts = append(trial.Counts, r.CommandTag.RowsAffected())
		}
	}
	if pg, ok := errors.AsType[*pgconn.PgError](err); ok && (pg.Code[:2] == "22" || pg.Code[:2] == "23") {
		trial.Code, trial.Constraint = pg.Code, pg.ConstraintName
		return trial, nil
	}
	if err != nil {
		return nil, fmt.Errorf("%.1000s: %w", sql, err)
	}
	trial.After = snapshotOf(results[len(results)-1])
	return trial, nil
}

func (db *database) snapshot() (Snapshot, error) {
	results, err := db.conn.PgConn().Exec(db.ctx, "EXECUTE snapshot").ReadAll()
	if err != nil {
		return nil, err
	}
	return snapshotOf(results[0]), nil
}

func snapshotOf(r *pgconn.Result) Snapshot {
	all := make(Snapshot, len(r.Rows))
	for _, v := range r.Rows {
		all[Key{string(v[0]), string(v[1])}] = Stored{Version: string(v[2]), Parent: string(v[3]), Outside: string(v[4]) == "t"}
	}
	return all
}

// rows reads one copy.
func (db *database) rows(schema string) (Rows, error) {
	queries := map[string]string{}
	for _, t := range db.Tables {
		queries[t.Name] = fmt.Sprintf("SELECT %s FROM %s.%s", strings.Join(t.ColumnNames(), ", "), schema, t.Name)
	}
	for _, name := range []string{AuditTable, NotesTable} {
		queries[name] = fmt.Sprintf("SELECT what AS id, count(*) FROM %s.%s GROUP BY 1", schema, name)
	}
	all := Rows{}
	for table, sql := range queries {
		rows, err := db.conn.Query(db.ctx, sql, pgx.QueryExecModeSimpleProtocol)
		if err != nil {
			return nil, err
		}
		found, err := pgx.CollectRows(rows, pgx.RowToMap)
		if err != nil {
			return nil, err
		}
		for _, values := range found {
			all[Key{table, fmt.Sprint(values[idColumn])}] = rowOf(values)
		}
	}
	return all, nil
}

// adopt makes the reference equal to the grid's tables, without triggers and foreign keys.
func (db *database) adopt() error {
	sql := "SET LOCAL session_replication_role = replica;"
	copied := map[string][]string{AuditTable: {"what"}, NotesTable: {"what"}}
	for _, t := range db.Tables {
		copied[t.Name] = []string{idColumn}
		for _, c := range t.Columns {
			if c.Kind != Generated {
				copied[t.Name] = append(copied[t.Name], c.Name)
			}
		}
	}
	for table, columns := range copied {
		sql += fmt.Sprintf(`DELETE FROM %[1]s; INSERT INTO %[1]s (%[2]s) OVERRIDING SYSTEM VALUE
			SELECT r.%[3]s FROM %[4]s.%[1]s live, jsonb_populate_record(NULL::%[1]s, to_jsonb(live)) r;`, table, strings.Join(columns, ", "), strings.Join(columns, ", r."), db.Name())
	}
	return db.exec(sql)
}

// rowOf converts what the driver or the grid has decoded.
func rowOf(values map[string]any) Row {
	row := Row{}
	for name, value := range values {
		switch v := value.(type) {
		case nil:
		case string:
			row[name] = Text(v)
		case time.Time:
			row[name] = Text(v.UTC().Format(time.RFC3339Nano))
		default:
			row[name] = Value(fmt.Sprint(v))
		}
	}
	return row
}
