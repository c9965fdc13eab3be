package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
	"github.com/spacegrid/spacegrid/internal/connect/source"
)

const (
	// minVersion is the first release that publishes partitioned tables, as server_version_num has it.
	minVersion = 130000
	// sampleRows is how many rows are converted to estimate the size of an entry.
	sampleRows = 200
)

const serverQuery = `
SELECT current_setting('server_version_num')::int, current_setting('wal_level'), pg_is_in_recovery(), pg_backend_pid(),
	quote_ident(current_user), quote_ident(current_database()), has_database_privilege(current_database(), 'CREATE'),
	(SELECT rolreplication OR rolsuper FROM pg_roles WHERE rolname = current_user),
	current_setting('max_replication_slots')::int - (SELECT count(*) FROM pg_replication_slots WHERE slot_name <> $1),
	to_regnamespace('spacegrid') IS NOT NULL, current_setting('default_transaction_read_only')::bool, ` + pgtable.SinkSchemaUsable

// server describes the database server and the session's role.
type server struct {
	version            int
	walLevel           string
	standby            bool
	pooled             bool   // the session is not the server's own
	role, database     string // quoted for SQL
	canCreate          bool   // schemas and publications
	canReplicate       bool
	freeSlots          int
	hasWriteBackSchema bool
	readOnly           bool // its transactions are, by default
	canUseSchema       bool // the one for writing behind
}

// tableRights are the role's rights on a table as a whole.
type tableRights struct{ owns, canDelete, rowSecurity bool }

// Check implements source.Source.
func (db *database) Check(ctx context.Context) (string, []source.Description, error) {
	s, err := db.describeServer(ctx)
	if err != nil {
		return "", nil, err
	}
	tables, err := db.describeTables(ctx, db.pool, describeTable, anyTable)
	var p problems
	p.add(err)
	p.add(db.checkPrerequisites(ctx, s, tables))
	if db.previous == nil || !db.previous.follows() {
		p.add(db.checkSlotUnused(ctx))
	}
	resolved := *db.config
	resolved.Tables = nil
	var descriptions []source.Description
	surveys := db.survey(ctx, tables)
	for i, t := range tables {
		if t == nil {
			continue
		}
		if slices.ContainsFunc(tables[:i], func(u *table) bool { return u != nil && u.codec.Table.OID == t.codec.Table.OID }) {
			p.addf("%s is listed twice; a second space needs a second reader", t)
		}
		c := t.resolved()
		def := t.codec.Definition(c.Space)
		d := source.Description{Key: def.Key, KeyColumns: t.codec.SpelledColumns(), Fields: def.Fields, Indexes: c.spaceIndexes()}
		for _, column := range t.codec.Columns {
			if column.Type.IsUUID() && column.Name != def.Key {
				d.UUIDs = append(d.UUIDs, column.Name)
			}
		}
		d.Limits, err = c.limitsOf(t.codec.Table)
		p.add(err)
		p.add(t.checkOmitted(db.previous))
		p.add(t.checkIndexes())
		p.add(t.checkSQLColumns())
		p.add(db.checkCounters(ctx, t))
		d.Notes, err = surveys[i].notes, surveys[i].notesErr
		p.add(err)
		// checkPrerequisites has reported a missing right, with its GRANT.
		if d.Rows, d.Bytes, err = surveys[i].rows, surveys[i].bytes, surveys[i].sizeErr; sqlState(err) != insufficientPrivilege || len(p) == 0 {
			p.add(err)
		}
		resolved.Tables, descriptions = append(resolved.Tables, c), append(descriptions, d)
	}
	if db.previous != nil {
		p.add(resolved.checkAlteration(db.previous.sharedAs(&resolved)))
	}
	if len(p) > 0 {
		return "", nil, p.err()
	}
	if err := db.describeConstraints(ctx, tables, descriptions); err != nil {
		return "", nil, err
	}
	text, err := resolved.format()
	return text, descriptions, err
}

func (db *database) describeServer(ctx context.Context) (*server, error) {
	conn, err := db.pool.Acquire(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.Release()
	s := new(server)
	var pid uint32
	err = conn.QueryRow(ctx, serverQuery, db.slot).Scan(&s.version, &s.walLevel, &s.standby, &pid,
		&s.role, &s.database, &s.canCreate, &s.canReplicate, &s.freeSlots, &s.hasWriteBackSchema, &s.readOnly, &s.canUseSchema)
	if err != nil {
		return nil, fmt.Errorf("read the server's settings: %w", err)
	}
	if s.version < minVersion {
		return nil, fmt.Errorf("the server is PostgreSQL %d, and a reader needs %d or later", s.version/10000, minVersion/10000)
	}
	s.pooled = pid != conn.Conn().PgConn().PID() // a pooler invents the process ID of its handshake
	return s, nil
}

// checkPrerequisites lists what an administrator has to set or grant. Tables may be nil.
func (db *database) checkPrerequisites(ctx context.Context, s *server, tables []*table) error {
	var p problems
	if s.standby {
		p.addf("the server is a standby; connect to the primary")
	}
	if db.config.follows() {
		p.add(db.checkReplication(ctx, s))
		p.add(db.checkNotSynchronous(ctx))
		p.add(db.checkMessages(ctx, s))
		if db.config.Publication != "" {
			p.add(db.checkPublication(ctx, tables))
			p.add(db.checkGeneratedPublished(ctx))
		} else if !s.canCreate {
			p.addf("role %s may not create a publication; set publication to an existing one, or run: GRANT CREATE ON DATABASE %s TO %[1]s", s.role, s.database)
		}
	}
	if slices.ContainsFunc(db.config.Tables, func(t tableConfig) bool { return !t.followed() }) {
		p.add(s.checkWriteBack())
	}
	p.add(eachTable(tables, func(t *table) error {
		if t.followed() {
			return db.checkRights(ctx, s, t)
		}
		return errors.Join(db.checkRights(ctx, s, t), t.checkWritable(ctx, db.pool))
	}))
	return p.err()
}

// checkWriteBack lists what keeps the sink from writing anything.
func (s *server) checkWriteBack() error {
	var p problems
	switch {
	case !s.hasWriteBackSchema && !s.canCreate:
		p.addf("role %s may not create the schema that writing behind needs; run: CREATE SCHEMA spacegrid AUTHORIZATION %[1]s", s.role)
	case s.hasWriteBackSchema && !s.canUseSchema:
		p.addf("role %s may not use the schema that writing behind needs; run: GRANT USAGE, CREATE ON SCHEMA spacegrid TO %[1]s", s.role)
	}
	if s.readOnly {
		p.addf("the transactions of role %s are read-only; run: ALTER ROLE %[1]s SET default_transaction_read_only = off", s.role)
	}
	return p.err()
}

func (db *database) checkReplication(ctx context.Context, s *server) error {
	var p problems
	if s.walLevel != "logical" {
		p.addf("wal_level is %s, and following needs logical; restart the server after: ALTER SYSTEM SET wal_level = logical "+
			"(a managed database has a setting instead, such as rds.logical_replication = 1 on RDS)", s.walLevel)
	}
	if s.freeSlots < 1 {
		p.addf("the server has no free replication slot; drop one, or raise max_replication_slots and restart it")
	}
	// Only an attempt is conclusive: some poolers pass replication on, and hosted servers grant it by a role.
	conn, err := db.connectReplication(ctx)
	if err == nil {
		disconnect(conn)
		return p.err()
	}
	if s.pooled {
		p.addf("the connection leads through a pooler that does not pass replication on; connect to the server itself")
	}
	if !s.canReplicate {
		p.addf("role %s may not replicate; run: ALTER ROLE %[1]s REPLICATION (on RDS: GRANT rds_replication TO %[1]s)", s.role)
	}
	if !s.pooled && s.canReplicate {
		p.add(err)
	}
	return p.err()
}

func (db *database) rightsOn(ctx context.Context, t *table) (r tableRights, err error) {
	err = db.pool.QueryRow(ctx, pgtable.RightsQuery, t.codec.Table.OID).Scan(&r.owns, &r.canDelete, &r.rowSecurity)
	return r, err
}

func (db *database) checkRights(ctx context.Context, s *server, t *table) error {
	r, err := db.rightsOn(ctx, t)
	if err != nil {
		return err
	}
	var missing []string
	need := func(right string, has func(pgtable.Column) bool) {
		if slices.ContainsFunc(t.codec.Columns, func(c pgtable.Column) bool { return !has(c) }) {
			missing = append(missing, right)
		}
	}
	need("SELECT", func(c pgtable.Column) bool { return c.CanSelect })
	if !t.followed() {
		need("INSERT", func(c pgtable.Column) bool { return c.CanInsert || c.Generated })
		need("UPDATE", func(c pgtable.Column) bool { return c.CanUpdate || c.Generated })
		need("DELETE", func(pgtable.Column) bool { return r.canDelete })
	}
	var p problems
	if len(missing) > 0 {
		p.addf("role %s lacks rights on %s; run: GRANT %s ON %s TO %[1]s", s.role, t, strings.Join(missing, ", "), t.codec.Table.SQL())
	}
	if r.rowSecurity {
		p.addf("row-level security hides rows of %s from role %s; run: ALTER ROLE %[2]s BYPASSRLS", t, s.role)
	}
	if t.streamed() && db.config.Publication == "" && !r.owns {
		p.addf("role %s does not own %s, so it cannot publish it; have the owner create a publication and set publication to its name, as `spacegrid reader plan` shows", s.role, t)
	}
	return p.err()
}

// checkIndexes lists indexes on fields that entries do not have.
func (t *table) checkIndexes() error {
	var p problems
	for _, x := range t.spaceIndexes() {
		for _, path := range x.Fields {
			if column, _, _ := strings.Cut(path, "."); t.codec.Position(column) < 0 {
				p.addf("index %s of %s uses %s, which is not a mapped column", x.Name, t, column)
			}
		}
	}
	return p.err()
}

// estimate returns the planner's count of the rows to load, and their size by a sample. It also
// validates where: a prepared statement cannot smuggle a second one into the COPY of a load.
func (db *database) estimate(ctx context.Context, t *table) (rows, bytes int64, err error) {
	var plans []struct {
		Plan struct {
			Rows float64 `json:"Plan Rows"`
		} `json:"Plan"`
	}
	var sampled int64
	err = pgx.BeginFunc(ctx, db.pool, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, beginReading(tx.Conn().PgConn())); err != nil {
			return err
		}
		if err := tx.QueryRow(ctx, "EXPLAIN (FORMAT JSON) "+t.selectRows()).Scan(&plans); err != nil {
			return fmt.Errorf("%s cannot be read with where %q: %w", t, t.Where, err)
		}
		if len(plans) == 0 {
			return errors.New("EXPLAIN returned no plan")
		}
		return t.copyRows(ctx, tx.Conn().PgConn(), fmt.Sprintf("%s LIMIT %d", t.selectAll(), sampleRows), func(row *source.Row) error {
			sampled, bytes = sampled+1, bytes+int64(len(row.Key)+len(row.Value))
			return nil
		})
	})
	if err != nil || sampled == 0 {
		return 0, 0, err
	}
	if rows = int64(plans[0].Plan.Rows); sampled < sampleRows {
		rows = min(rows, sampled) // the planner overestimates a small table that was never analyzed
	}
	return rows, rows * (bytes / sampled), nil
}
