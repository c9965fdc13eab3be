package bench

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/spacegrid/spacegrid/writer/postgres/pgtest"
)

// salesPool is how many connections the callers of PostgreSQL share.
const salesPool = 32

// salesDatabase sells from a PostgreSQL with its default durability. A sale is one round trip of
// prepared statements. It inserts the order first and updates the items in ascending order, which
// keeps row locks short and avoids deadlocks.
type salesDatabase struct {
	servers *postgresServers
	pool    *pgxpool.Pool
	catalog int
}

// startSalesDatabase starts the servers. If PostgreSQL is not installed, it notes that in the report
// and returns nil.
func startSalesDatabase(ctx context.Context, report *Report, count int, roundTrip time.Duration) (*salesDatabase, error) {
	connections, pooled := salesPool, salesPool
	if count > 1 {
		connections, pooled = pgbenchConnections, 1 // the pool only sets up and audits
	}
	servers, err := startPostgres(ctx, count, connections, roundTrip)
	if errors.Is(err, pgtest.ErrMissing) {
		report.notef("%s: PostgreSQL is left out: its server programs are not installed (on Debian: apt-get install postgresql)", report.Command)
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	pool, err := pgxpool.New(ctx, fmt.Sprintf("%s pool_max_conns=%d pool_min_conns=%[2]d", servers.primary.DSN("postgres"), pooled))
	if err != nil {
		return nil, errors.Join(err, servers.close())
	}
	if count == 1 {
		report.notef("transact: %s is one PostgreSQL server without replicas, with fsync on and a pool of %d connections; a sale is one round trip", viaPostgres, salesPool)
	}
	return &salesDatabase{servers: servers, pool: pool}, nil
}

// close stops the servers. d may be nil.
func (d *salesDatabase) close() error {
	if d == nil {
		return nil
	}
	d.pool.Close()
	return d.servers.close()
}

func (d *salesDatabase) stock(ctx context.Context, keys saleKeys) error {
	d.catalog = keys.catalog
	_, err := d.pool.Exec(ctx, fmt.Sprintf(`
		CREATE TABLE stock (id int PRIMARY KEY, remaining bigint NOT NULL CHECK (remaining >= 0)) WITH (fillfactor = 50);
		CREATE TABLE orders (id text PRIMARY KEY, lines text NOT NULL);
		INSERT INTO stock SELECT generate_series(0, %d), %d`, keys.catalog-1, initialStock))
	return err
}

func (d *salesDatabase) till(context.Context, int) (till, error) {
	return till{sell: func(ctx context.Context, items []int, order string) error {
		var b pgx.Batch // runs as one implicit transaction
		b.Queue("INSERT INTO orders VALUES ($1, $2)", order, orderLines(items))
		for _, item := range slices.Sorted(slices.Values(items)) {
			b.Queue("UPDATE stock SET remaining = remaining - 1 WHERE id = $1", item)
		}
		return d.pool.SendBatch(ctx, &b).Close()
	}}, nil
}

func (d *salesDatabase) audit(ctx context.Context) (*salesAudit, error) {
	a := newSalesAudit(d.catalog)
	if err := d.pool.QueryRow(ctx, "SELECT array_agg(remaining ORDER BY id) FROM stock").Scan(&a.left); err != nil {
		return nil, err
	}
	rows, err := d.pool.Query(ctx, "SELECT lines FROM orders")
	if err != nil {
		return nil, err
	}
	var lines string
	_, err = pgx.ForEachRow(rows, []any{&lines}, func() error { return a.addOrder(lines) })
	return a, err
}

func (d *salesDatabase) empty(ctx context.Context) error {
	_, err := d.pool.Exec(ctx, "DROP TABLE stock, orders")
	return err
}
