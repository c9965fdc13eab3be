package postgres

import (
	"context"
	"fmt"
	"maps"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
)

// undefinedTable is the SQLSTATE of a query for the tables of a sink that has not created them yet.
const undefinedTable = "42P01"

// standingQuery returns the watermarks of sink $1, those keys $4 of space $3 that have dead letters, and whether any key
// has. It leaves out the partitions that are being resynced or need to be, as all do if table $2 has been replaced.
const standingQuery = `
SELECT w.partition, w.history, w.seq FROM spacegrid.sink s JOIN spacegrid.watermark w ON w.sink = s.id
WHERE s.name = $1 AND w.build_history = '' AND EXISTS (SELECT FROM spacegrid.mapped WHERE sink = s.id AND relation = to_regclass($2))
	AND NOT EXISTS (SELECT FROM spacegrid.content WHERE sink = s.id AND partition = w.partition AND digest = '')
UNION ALL
SELECT DISTINCT -1::smallint, d.key, 0::bigint FROM spacegrid.sink s JOIN spacegrid.dead_letter d ON d.sink = s.id
WHERE s.name = $1 AND d.space = $3 AND d.key = ANY ($4)
UNION ALL
SELECT -2::smallint, '', 0 WHERE EXISTS (SELECT FROM spacegrid.sink s JOIN spacegrid.dead_letter d ON d.sink = s.id WHERE s.name = $1 AND d.space = $3)`

// The partitions of the rows of standingQuery that are no watermarks.
const (
	rowOfHeldKey = -1
	rowOfLetters = -2
)

// Reread implements source.Rereader. It reads the rows after the watermarks and the dead letters, so they are at least
// as new. One snapshot would not do, because a table that is rewritten meanwhile looks empty in it. It then reads the
// watermarks again, in case a failover in between has led to a server that is behind.
func (db *database) Reread(ctx context.Context, sink string, index int, id space.ID, keys [][]byte) (*source.Reread, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	found, err := db.readStanding(ctx, sink, index, id, keys)
	if err != nil || len(keys) == 0 {
		return found, err
	}
	if found.Records, err = db.readRecords(ctx, id, keys); err != nil {
		return nil, err
	}
	err = db.withTable(ctx, index, func(t *table) error {
		rows, err := db.rereadRows(ctx, t.withWhere(""), keys, found)
		found.Rows = make(map[string]source.Row, len(rows))
		for _, row := range rows {
			found.Rows[string(row.Key)] = row
		}
		if err == nil && t.Follow && t.Where != "" {
			found.Outside, err = db.readOutside(ctx, t, keys)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	after, err := db.readStanding(ctx, sink, index, id, nil)
	if err != nil {
		return nil, err
	}
	maps.DeleteFunc(found.Watermarks, func(p space.PartitionID, before space.Position) bool {
		return after.Watermarks[p].History != before.History || after.Watermarks[p].Seq < before.Seq
	})
	return found, nil
}

// readOutside returns those of some keys that have a row which where leaves out.
func (db *database) readOutside(ctx context.Context, t *table, keys [][]byte) (map[string]bool, error) {
	rows, err := db.readRows(ctx, t.withWhere("("+t.Where+"\n) IS NOT TRUE"), keys)
	outside := make(map[string]bool, len(rows))
	for _, row := range rows {
		outside[string(row.Key)] = true
	}
	return outside, err
}

func (db *database) readStanding(ctx context.Context, sink string, index int, id space.ID, keys [][]byte) (*source.Reread, error) {
	found := &source.Reread{Watermarks: map[space.PartitionID]space.Position{}, Held: map[string]bool{}}
	var partition int16
	var text []byte
	var seq int64
	rows, err := db.pool.Query(ctx, standingQuery, sink, db.config.Tables[index].quoted, int32(id), keys)
	if err == nil {
		_, err = pgx.ForEachRow(rows, []any{&partition, &text, &seq}, func() error {
			switch partition {
			case rowOfHeldKey:
				found.Held[string(text)] = true
			case rowOfLetters:
				found.Letters = true
			default:
				at := space.Position{Seq: space.Seq(seq)}
				copy(at.History[:], text)
				found.Watermarks[space.PartitionID(partition)] = at
			}
			return nil
		})
	}
	if err != nil && sqlState(err) != undefinedTable {
		return nil, fmt.Errorf("read the watermarks of the sink: %w", err)
	}
	return found, nil
}
