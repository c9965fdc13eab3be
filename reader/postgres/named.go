package postgres

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/internal/connect/source"
)

// The keys that sink $1 has named for the reason $2 are rows of its table stage, under the partition -1.
const (
	namedRows      = `FROM spacegrid.stage WHERE sink = (SELECT id FROM spacegrid.sink WHERE name = $1) AND partition = -1 AND build = $2`
	namedKeysQuery = `SELECT convert_from(entry, 'UTF8'), key, xmin::text ` + namedRows + ` AND (space, key) > ($3, $4) ORDER BY space, key LIMIT $5`
	// A row that is locked is being named again.
	forgetKeysStatement = `DELETE FROM spacegrid.stage WHERE ctid = ANY (ARRAY(SELECT ctid ` + namedRows + `
		AND (space, key, xmin::text) IN (SELECT s, k, x FROM unnest($3::integer[], $4::bytea[], $5::text[]) AS u (s, k, x)) FOR UPDATE SKIP LOCKED))`
)

var _ source.KeyNamer = (*database)(nil)

// NamedKeys implements source.KeyNamer.
func (db *database) NamedKeys(ctx context.Context, sink string, why source.NameReason, after source.NamedKey, limit int) (keys []source.NamedKey, err error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	keys, err = queryAll(ctx, db, pgx.RowToStructByPos[source.NamedKey], namedKeysQuery,
		sink, int64(why), source.NamedSpace(after.Space), append([]byte{}, after.Key...), limit)
	if err != nil && sqlState(err) != undefinedTable {
		return nil, fmt.Errorf("read the keys that the sink has named: %w", err)
	}
	return keys, nil
}

// ForgetKeys implements source.KeyNamer.
func (db *database) ForgetKeys(ctx context.Context, sink string, why source.NameReason, keys []source.NamedKey) error {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	spaces, names, versions := make([]int32, len(keys)), make([][]byte, len(keys)), make([]string, len(keys))
	for i, k := range keys {
		spaces[i], names[i], versions[i] = source.NamedSpace(k.Space), k.Key, k.Version
	}
	if _, err := db.pool.Exec(ctx, forgetKeysStatement, sink, int64(why), spaces, names, versions); err != nil {
		return fmt.Errorf("remove the keys that the sink has named: %w", err)
	}
	return nil
}
