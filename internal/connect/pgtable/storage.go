package pgtable

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
)

// TreeQuery selects the table $1 with its partitions or children. Unlike pg_partition_tree, it
// takes no lock and reads the transaction's snapshot.
const TreeQuery = `
WITH RECURSIVE tree(oid) AS (SELECT $1::oid UNION SELECT inhrelid FROM pg_inherits JOIN tree ON inhparent = tree.oid)`

// storageQuery describes each table that stores rows of $1. $2 are the key columns.
const storageQuery = TreeQuery + `
SELECT c.oid::regclass::text, c.oid <> $1 AND NOT relispartition, relkind = 'r' AND relpersistence = 'p',
	relreplident = 'f' OR EXISTS (SELECT FROM pg_index WHERE indrelid = c.oid AND indisvalid AND indimmediate
		AND CASE relreplident WHEN 'd' THEN indisprimary WHEN 'i' THEN indisreplident END
		AND $2::text[] <@ ARRAY(SELECT attname::text FROM pg_attribute
			WHERE attrelid = c.oid AND attnum = ANY (indkey[0:indnkeyatts - 1]))),
	EXISTS (SELECT FROM pg_index WHERE indrelid = c.oid AND indisunique AND indimmediate AND indexprs IS NULL AND indpred IS NULL
		AND $2::text[] @> ARRAY(SELECT attname::text FROM pg_attribute
			WHERE attrelid = c.oid AND attnum = ANY (indkey[0:indnkeyatts - 1]))),
	relreplident = 'f' AND EXISTS (SELECT FROM pg_attribute WHERE attrelid = c.oid AND attgenerated = 'v' AND NOT attisdropped)
FROM tree JOIN pg_class c USING (oid) WHERE relkind <> 'p' ORDER BY 1`

// Storage says how the rows of a table are stored and identified by a key. Its checks decide which tables a reader can use, for
// the reader itself, for its plan, and for the structs that are written for a database.
type Storage struct {
	table *Table
	key   []string
	parts []storedPart
}

// storedPart is a row of storageQuery.
type storedPart struct {
	Name          string // quoted for SQL
	Child, Logged bool
	// Identified says that the replica identity includes the key, and Immediate that the key is not deferrable.
	Identified, Immediate bool
	Virtual               bool // the replica identity has a virtual generated column
}

// CheckIsTable refuses a view or a foreign table.
func (t *Table) CheckIsTable() error {
	if t.Kind == 'r' || t.Kind == 'p' {
		return nil
	}
	return fmt.Errorf("%s is a view or a foreign table; a reader needs a table, but `spacegrid import --from` can copy it once", t.Name)
}

// ReadStorage returns the storage of the table with a key of its columns. After an error, its checks know only the columns.
func (t *Table) ReadStorage(ctx context.Context, q Querier, key []string) (Storage, error) {
	parts, err := collect[storedPart](ctx, q, storageQuery, t.OID, key)
	return Storage{table: t, key: key, parts: parts}, err
}

// CheckReplicable lists what keeps the log from identifying every changed row.
func (s *Storage) CheckReplicable() error {
	problems := s.generatedKeys()
	addf := func(format string, args ...any) { problems = append(problems, fmt.Errorf(format, args...)) }
	for _, part := range s.parts {
		switch {
		case part.Child:
			addf("table %s inherits from %s, and PostgreSQL replicates it separately; only declarative partitions can be followed", part.Name, s.table)
		case !part.Logged:
			addf("table %s is unlogged or foreign, so its changes are not replicated; for an unlogged table run: ALTER TABLE %[1]s SET LOGGED", part.Name)
		case !part.Immediate:
			addf("the key of table %s is deferrable, so two rows can share it within a transaction; it needs a unique index that is not", part.Name)
		case !part.Identified:
			addf("table %s has no replica identity that includes its key, and without one a publication makes UPDATE and DELETE fail; run: ALTER TABLE %[1]s REPLICA IDENTITY %s",
				part.Name, s.keyIdentity())
		case part.Virtual:
			addf("table %s has REPLICA IDENTITY FULL and a virtual generated column, so a publication makes UPDATE and DELETE fail; "+
				"give it a unique index on its key, NOT NULL, as its identity: ALTER TABLE %[1]s REPLICA IDENTITY %s", part.Name, strings.Replace(s.keyIdentity(), "FULL", "USING INDEX …", 1))
		}
	}
	return errors.Join(problems...)
}

// CheckWritable lists what keeps a sink from writing rows by their keys.
func (s *Storage) CheckWritable() error {
	problems := s.generatedKeys()
	for _, part := range s.parts {
		if !part.Child && !part.Immediate && s.table.Unique(s.key) {
			problems = append(problems, fmt.Errorf("the key of table %s is deferrable, so INSERT … ON CONFLICT cannot use it; it needs a unique index that is not", part.Name))
		}
	}
	return errors.Join(problems...)
}

// generatedKeys refuses generated key columns, which can neither be written nor, before version 18, replicated.
func (s *Storage) generatedKeys() (problems []error) {
	for _, name := range s.key {
		if s.table.Column(name).Generated {
			problems = append(problems, fmt.Errorf("key column %s of %s is generated, so it can neither be followed nor written; choose another key", name, s.table))
		}
	}
	return problems
}

// keyIdentity returns the cheapest replica identity that includes the key. A partition has indexes of its own names.
func (s *Storage) keyIdentity() string {
	key := slices.Sorted(slices.Values(s.key))
	nullable := slices.ContainsFunc(key, func(name string) bool { return !s.table.Column(name).NotNull })
	for _, x := range s.table.Indexes {
		switch {
		case nullable || !x.Unique || !slices.Equal(key, slices.Sorted(slices.Values(x.Columns))):
		case x.Primary:
			return "DEFAULT"
		case s.table.Kind != 'p':
			return "USING INDEX " + pgx.Identifier{x.Name}.Sanitize()
		}
	}
	return "FULL"
}
