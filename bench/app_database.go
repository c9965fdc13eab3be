package bench

import (
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/internal/proof/apps/workload"
	"github.com/spacegrid/spacegrid/writer/postgres/pgtest"
)

// appDatabase is the PostgreSQL servers of one run, with the application's tables.
type appDatabase struct {
	*postgresServers
	conn      *pgx.Conn // for setting up and checking
	dsn       string    // of the primary, over loopback
	processes []sampledProcess
}

// startAppDatabase returns when the tables are filled, analyzed and on disk. Close the result also after an error.
func startAppDatabase(ctx context.Context, c *appCell, size workload.Size) (*appDatabase, error) {
	// A refusal is an error in PostgreSQL, and logging each one would slow the peer down.
	settings, schema := []string{"log_min_messages = log"}, c.workload.Tables(size)
	if c.side.isGrid() {
		settings = append(settings, "wal_level = logical")
	} else {
		schema += c.workload.Peer.SQL()
	}
	servers, err := startPostgres(ctx, c.side.servers, c.cfg.Pool, 0, settings...)
	if err != nil {
		return nil, err
	}
	d := &appDatabase{postgresServers: servers}
	for i, server := range append([]*pgtest.Server{d.primary}, d.standbys...) {
		pid, err := postmaster(ctx, server)
		if err != nil {
			return d, err
		}
		d.processes = append(d.processes, sampledProcess{name: fmt.Sprintf("postgres-%d", i+1), role: roleDatabase, pid: pid, children: true})
	}
	host, port, err := net.SplitHostPort(d.primary.Address())
	if err != nil {
		return d, err
	}
	d.dsn = fmt.Sprintf("host=%s port=%s user=postgres dbname=postgres sslmode=disable", host, port)
	if d.conn, err = d.primary.Connect(ctx, "postgres"); err != nil {
		return d, err
	}
	if err := d.fill(ctx, schema); err != nil {
		return d, fmt.Errorf("bench: fill the tables: %w", err)
	}
	return d, nil
}

// fill leaves empty tables without statistics, since the planner would otherwise expect them to stay empty.
func (d *appDatabase) fill(ctx context.Context, schema string) error {
	if _, err := d.conn.Exec(ctx, schema); err != nil {
		return err
	}
	var filled string
	err := d.conn.QueryRow(ctx, "SELECT string_agg(relid::regclass::text, ', ') FROM pg_stat_user_tables WHERE pg_relation_size(relid) > 0").Scan(&filled)
	if err != nil {
		return err
	}
	return d.exec(ctx, "VACUUM ANALYZE "+filled, "CHECKPOINT")
}

// close stops the servers. d may be nil.
func (d *appDatabase) close() (err error) {
	if d == nil {
		return nil
	}
	if d.conn != nil {
		err = d.conn.Close(context.Background())
	}
	return errors.Join(err, d.postgresServers.close())
}
