package postgres

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
	"github.com/spacegrid/spacegrid/internal/connect/source"
)

// standingsQuery describes sink $1 in one snapshot: its watermarks as standingQuery does, the spaces with dead letters, and
// which tables of $2 it writes. It also counts the dead letters that have gone and the resyncs, and stamps the sink's claims.
//
// The sink renews its claims whenever it reads the catalog, and it does that before any batch that follows a change of the
// columns, triggers, rules, foreign keys or partitions of its tables. So their xmin shows also a trigger that is gone again.
const standingsQuery = `
WITH s AS MATERIALIZED (SELECT id FROM spacegrid.sink WHERE name = $1),
marks AS MATERIALIZED (SELECT partition, history, seq, build, build_history, settled FROM spacegrid.watermark WHERE sink = (TABLE s)),
claims AS MATERIALIZED (SELECT relation, xmin::text FROM spacegrid.mapped WHERE sink = (TABLE s))
SELECT partitions, histories, seqs, ARRAY(SELECT DISTINCT space FROM spacegrid.dead_letter WHERE sink = (TABLE s)),
	ARRAY(SELECT coalesce(to_regclass(name)::oid IN (SELECT relation FROM claims), false) FROM unnest($2::text[]) WITH ORDINALITY AS t(name, at) ORDER BY at),
	(SELECT concat(sum(settled), ' ', sum(build)) FROM marks), (SELECT coalesce(string_agg(DISTINCT xmin, ' '), '') FROM claims)
FROM (SELECT array_agg(partition), array_agg(history), array_agg(seq) FROM marks WHERE build_history = ''
	AND partition NOT IN (SELECT partition FROM spacegrid.content WHERE sink = (TABLE s) AND digest = '')) AS valid(partitions, histories, seqs)`

// passiveQuery is about the sink $1.
var passiveQuery = pgtable.PassiveQuery(`SELECT relation FROM spacegrid.mapped WHERE ` + ofSink)

// standingsRow is the row of standingsQuery.
type standingsRow struct {
	Partitions      []int16
	Histories       [][]byte
	Seqs            []int64
	Letters         []int32
	Written         []bool
	Repairs, Claims string
}

// verbatimRules has source.TableStanding.Verbatim for each table.
type verbatimRules struct {
	claims string // the stamp of the sink's claims, from before the rules were read
	serial int    // counts the readings
	tables []func([]byte) bool
	// retryAt is when they are read again because a table could not be described, or zero.
	retryAt time.Time
}

// Standings implements source.Rereader.
func (db *database) Standings(ctx context.Context, maxAge time.Duration) (*source.Standings, error) {
	return db.standings.get(ctx, maxAge, db.readStandings)
}

// readStandings reads the watermarks again after new rules, so that they cover all that was written under an earlier catalog.
func (db *database) readStandings(ctx context.Context) (*source.Standings, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	row, err := db.queryStandings(ctx)
	due := row.Claims != db.verbatim.claims || !db.verbatim.retryAt.IsZero() && time.Now().After(db.verbatim.retryAt)
	if err == nil && due && db.config.followsWritten() && !db.config.shares() {
		if err = db.readVerbatimRules(ctx, row.Claims); err == nil {
			row, err = db.queryStandings(ctx)
		}
	}
	if err != nil && sqlState(err) != undefinedTable {
		return nil, fmt.Errorf("read the watermarks of the sink: %w", err)
	}
	return row.standings(len(db.config.Tables), &db.verbatim), nil
}

func (db *database) queryStandings(ctx context.Context) (standingsRow, error) {
	rows, err := db.pool.Query(ctx, standingsQuery, db.name, quotedNames(db.config.Tables))
	if err != nil {
		return standingsRow{}, err
	}
	return pgx.CollectOneRow(rows, pgx.RowToStructByPos[standingsRow])
}

func (db *database) readVerbatimRules(ctx context.Context, claims string) error {
	passive, err := queryAll(ctx, db, pgx.RowTo[bool], passiveQuery, db.name, quotedNames(db.config.Tables))
	if err != nil {
		return err
	}
	rules := verbatimRules{claims: claims, serial: db.verbatim.serial + 1, tables: make([]func([]byte) bool, len(passive))}
	tables, err := db.currentTables(ctx)
	if err != nil { // the reader's status has that, and the rows are read meanwhile
		tables, rules.retryAt = nil, time.Now().Add(recheckEvery)
	}
	for i, t := range tables {
		if passive[i] && t.Follow {
			rules.tables[i] = t.codec.Verbatim
		}
	}
	db.verbatim = rules
	return nil
}

func (r *standingsRow) standings(tables int, rules *verbatimRules) *source.Standings {
	s := &source.Standings{
		Watermarks: map[space.PartitionID]space.Position{}, Letters: map[space.ID]bool{},
		Generation: fmt.Sprintf("%s/%s/%d", r.Repairs, r.Claims, rules.serial), Tables: make([]source.TableStanding, tables),
	}
	for i, p := range r.Partitions {
		at := space.Position{Seq: space.Seq(r.Seqs[i])}
		copy(at.History[:], r.Histories[i])
		s.Watermarks[space.PartitionID(p)] = at
	}
	for _, id := range r.Letters {
		s.Letters[space.ID(id)] = true
	}
	for i, written := range r.Written {
		if s.Tables[i].Written = written; written && rules.tables != nil && r.Claims == rules.claims {
			s.Tables[i].Verbatim = rules.tables[i]
		}
	}
	return s
}
