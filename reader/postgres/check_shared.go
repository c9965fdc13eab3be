package postgres

import (
	"context"
	"fmt"
	"slices"

	"github.com/spacegrid/spacegrid/internal/connect/source"
)

// messagesVersion is the first release whose replication stream has the messages by which the sink announces its writes.
const messagesVersion = 140000

const messagesQuery = `SELECT bool_and(has_function_privilege(oid, 'EXECUTE')) FROM pg_proc
WHERE proname = 'pg_logical_emit_message' AND pronamespace = 'pg_catalog'::regnamespace`

// checkMessages fails if the reader follows a table that it writes, and could not tell its own writes from those of others.
func (db *database) checkMessages(ctx context.Context, s *server) error {
	if !db.config.followsWritten() {
		return nil
	}
	if s.version < messagesVersion {
		return fmt.Errorf("the server is PostgreSQL %d, and follow and owner: shared need %d or later", s.version/10000, messagesVersion/10000)
	}
	var allowed bool
	if err := db.pool.QueryRow(ctx, messagesQuery).Scan(&allowed); err != nil || allowed {
		return err
	}
	return fmt.Errorf("role %s may not mark its writes in the log; grant it EXECUTE on the functions pg_logical_emit_message", s.role)
}

// checkSQLColumns lists the sql_columns that are no fields, or part of the key.
func (t *table) checkSQLColumns() error {
	var p problems
	for _, name := range t.SQLColumns {
		if t.codec.Position(name) < 0 || slices.Contains(t.keyColumns(), name) {
			p.addf("sql_columns of %s lists %s, which is not a mapped column outside the key", t, name)
		}
	}
	return p.err()
}

// unseenEffects names what the database does to rows without their entries getting it.
func (db *database) unseenEffects(ctx context.Context, t *table) ([]string, error) {
	if t.streamed() {
		return nil, nil
	}
	notes, err := db.notesOn(ctx, t)
	if len(notes) > 0 {
		notes[len(notes)-1] += "; with follow: true, the entries get all changes of " + t.String()
	}
	return notes, err
}

// sharedAs returns a copy of stored settings in which the tables of the grid are shared if they are in next. That is the
// only change of an owner which needs no new load.
func (c *config) sharedAs(next *config) *config {
	altered := *c
	altered.Tables = slices.Clone(c.Tables)
	for i := range altered.Tables {
		t := &altered.Tables[i]
		if t.Owner == source.OwnerGrid && slices.ContainsFunc(next.Tables, func(n tableConfig) bool { return n.Space == t.Space && n.shared() }) {
			t.Owner = source.OwnerShared
		}
	}
	return &altered
}
