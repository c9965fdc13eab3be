package postgres

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/space"
)

var errTablesChanged = errors.New("postgres: the tables have to be checked again")

// VerifyWatermarks asks the database that answers now whether it has every partition up to
// the given watermark, in the tables that were last checked. It changes nothing, and blocks
// until the answer comes or ctx ends. After an error the caller has to fence every partition
// again: the database is unreachable, or it may have been restored from a backup.
func (w *Writer) VerifyWatermarks(ctx context.Context, marks []datapump.Watermark) error {
	if w.look(ctx) != nil {
		w.forget() // whoever has ended the session may have replaced the tables
	}
	c := w.checked()
	if c == nil {
		return errTablesChanged
	}
	stored := map[space.PartitionID]Position{}
	err := w.begin(ctx, "READ ONLY", func(tx pgx.Tx) error {
		// A connection to a pooler outlives the server, so it is asked which one answers.
		if err := w.met(ctx, tx.Conn()); err != nil {
			return err
		}
		rows, err := tx.Query(ctx, c.sql.positions)
		if err != nil {
			return err
		}
		all, err := pgx.CollectRows(rows, scanPosition)
		for _, at := range all {
			stored[at.Partition] = at
		}
		return err
	})
	if err != nil {
		return explain(err)
	}
	for _, m := range marks {
		if at := stored[m.Partition]; at.History != m.History || at.Seq < m.Seq || at.Torn {
			return fmt.Errorf("postgres: the database no longer has partition %d up to %d", m.Partition, m.Seq)
		}
	}
	return nil
}
