package bench

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	saleunit "github.com/spacegrid/spacegrid/internal/proof/sale"
)

const (
	saleSinkName = "tables"
	// saleSinkTimeout bounds how long the sink may take for the stock, and for what a run has left behind.
	saleSinkTimeout = 5 * time.Minute
)

// saleSink is a PostgreSQL server that gets a run's sales as whole transactions, in order.
type saleSink struct {
	server *postgresServers
	client *grid.Grid
}

// add creates the tables and the sink, and returns when they have the stock. The members find the database in dsnFile, which it writes.
func (s saleSink) add(ctx context.Context, dsnFile string) error {
	ctx, cancel := context.WithTimeout(ctx, saleSinkTimeout)
	defer cancel()
	err := s.server.exec(ctx,
		"CREATE TABLE stock (item bigint PRIMARY KEY, remaining bigint NOT NULL)",
		"CREATE TABLE orders (id text PRIMARY KEY, item bigint NOT NULL REFERENCES stock)")
	if err != nil {
		return err
	}
	if err := os.WriteFile(dsnFile, []byte(s.server.primary.DSN("postgres")), 0o600); err != nil {
		return err
	}
	config := fmt.Sprintf("dsn: %q\nmappings: [{space: %s, table: stock, existing: true}, {space: %s, table: orders, existing: true}]",
		"file:"+dsnFile, saleunit.StockSpace, saleunit.OrdersSpace)
	err = s.client.AddSink(ctx, grid.SinkDefinition{
		Name: saleSinkName, Kind: peerPostgres, Required: true, Spaces: []string{saleunit.StockSpace, saleunit.OrdersSpace}, Config: config,
	})
	if err != nil {
		return err
	}
	return s.client.FlushSink(ctx, saleSinkName)
}

// verify checks that the tables have every acknowledged sale, and both parts of each. unknown more may have committed.
func (s saleSink) verify(ctx context.Context, sold, unknown int64) error {
	ctx, cancel := context.WithTimeout(ctx, saleSinkTimeout)
	defer cancel()
	if err := s.client.FlushSink(ctx, saleSinkName); err != nil {
		return err
	}
	var orders, taken int64
	query := fmt.Sprintf("SELECT (SELECT count(*) FROM orders), (SELECT sum(%d - remaining)::bigint FROM stock)", initialStock)
	if err := s.server.query(ctx, query, &orders, &taken); err != nil {
		return err
	}
	if orders != taken || orders < sold || orders > sold+unknown {
		return fmt.Errorf("bench: the tables have %d orders, and their stock fell by %d, after %d acknowledged sales", orders, taken, sold)
	}
	return nil
}
