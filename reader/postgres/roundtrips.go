package postgres

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"

	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
	"github.com/spacegrid/spacegrid/internal/connect/source"
)

// This file has the work for all tables at the start of a reader, in a form that suits a distant database: pipelined
// where the statements are independent, and otherwise on all connections of the pool.

// concurrently calls fn for 0 to n-1, for maxConns at a time.
func concurrently(n int, fn func(i int)) {
	slots := make(chan struct{}, maxConns)
	var running sync.WaitGroup
	for i := range n {
		slots <- struct{}{}
		running.Go(func() {
			fn(i)
			<-slots
		})
	}
	running.Wait()
}

// eachTable calls fn concurrently for the tables that are not nil. It joins the errors in the order of the tables.
func eachTable(tables []*table, fn func(*table) error) error {
	errs := make([]error, len(tables))
	concurrently(len(tables), func(i int) {
		if tables[i] != nil {
			errs[i] = fn(tables[i])
		}
	})
	return errors.Join(errs...)
}

// describeAll fills the cache of descriptions, once. A table that fails is described again when it is used.
func (db *database) describeAll(ctx context.Context) {
	db.warmed.Do(func() {
		concurrently(len(db.described), func(i int) {
			if db.described[i].Load() == nil {
				_, _ = db.describeAgain(ctx, i)
			}
		})
	})
}

// tableSurvey is the results of unseenEffects and estimate for one table.
type tableSurvey struct {
	notes             []string
	rows, bytes       int64
	notesErr, sizeErr error
}

func (db *database) survey(ctx context.Context, tables []*table) []tableSurvey {
	all := make([]tableSurvey, len(tables))
	concurrently(len(tables), func(i int) {
		if s, t := &all[i], tables[i]; t != nil {
			s.notes, s.notesErr = db.unseenEffects(ctx, t)
			s.rows, s.bytes, s.sizeErr = db.estimate(ctx, t)
		}
	})
	return all
}

// lockTables locks the snapshot's tables against DDL, and fails if one has been rewritten since the snapshot was taken.
func (s *snapshot) lockTables(ctx context.Context) error {
	var sql strings.Builder
	for _, t := range s.tables {
		oid := strconv.FormatUint(uint64(t.codec.Table.OID), 10)
		fmt.Fprintf(&sql, "%s LIMIT 0; %s; ", t.selectAll(), strings.ReplaceAll(pgtable.RewrittenQuery, "$1", oid))
	}
	results, err := s.conn.PgConn().Exec(ctx, sql.String()).ReadAll()
	for i, t := range s.tables {
		switch at := 2*i + 1; {
		case at >= len(results) || len(results[at].Rows) == 0:
			return fmt.Errorf("read %s: %w", t, err)
		case string(results[at].Rows[0][0]) == "t":
			return fmt.Errorf("%s was rewritten while the snapshot began; try again", t)
		}
	}
	return err
}

var _ source.Estimator = (*database)(nil)

// EstimateRows implements source.Estimator with the planner's counts. Check has validated the conditions.
func (db *database) EstimateRows(ctx context.Context) ([]int64, error) {
	conn, err := db.pool.Acquire(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.Release()
	statements := []string{beginReading(conn.Conn().PgConn())}
	for i := range db.config.Tables {
		t := &db.config.Tables[i]
		sql := "EXPLAIN (FORMAT JSON) SELECT FROM " + t.quoted
		if t.Where != "" {
			sql += " WHERE (" + t.Where + "\n)"
		}
		statements = append(statements, sql)
	}
	results, err := conn.Conn().PgConn().Exec(ctx, strings.Join(statements, "; ")).ReadAll()
	if err != nil {
		return nil, fmt.Errorf("estimate the tables' rows: %w", err)
	}
	counts := make([]int64, len(db.config.Tables))
	for i, result := range results[len(results)-len(counts):] {
		var plans []struct {
			Plan struct {
				Rows float64 `json:"Plan Rows"`
			} `json:"Plan"`
		}
		if len(result.Rows) > 0 && json.Unmarshal(result.Rows[0][0], &plans) == nil && len(plans) > 0 {
			counts[i] = int64(plans[0].Plan.Rows)
		}
	}
	return counts, nil
}
