package bench

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"
)

// quorumDatabase sells from three PostgreSQL servers with quorum commit. Its callers are pgbench's
// connections, and a sale is one call of a stored procedure with the statements of salesDatabase.
type quorumDatabase struct {
	*salesDatabase
	script string // for pgbench
}

// startQuorumDatabase starts the servers. If PostgreSQL is not installed, it notes that in the report
// and returns nil.
func startQuorumDatabase(ctx context.Context, report *Report, roundTrip time.Duration) (*quorumDatabase, error) {
	d, err := startSalesDatabase(ctx, report, quorumServers, roundTrip)
	if d == nil {
		return nil, err
	}
	report.notef("%s: %s is a PostgreSQL primary that waits for one of two standbys, with fsync on; pgbench calls a stored procedure, with one connection for each caller, up to %d", report.Command, viaQuorum, pgbenchConnections)
	return &quorumDatabase{salesDatabase: d}, nil
}

func (d *quorumDatabase) stock(ctx context.Context, keys saleKeys) error {
	if err := d.salesDatabase.stock(ctx, keys); err != nil {
		return err
	}
	const update = "UPDATE stock SET remaining = remaining - 1 WHERE id = "
	updates, items := update+"items[1];", []string{":draw"}
	draw := fmt.Sprintf("random(0, %d)", keys.catalog-1)
	var permute strings.Builder
	if keys.cart > 1 {
		// The first values of a random permutation are different items.
		updates = "FOR item IN SELECT unnest(items) ORDER BY 1 LOOP " + update + "item; END LOOP;"
		draw, items = "random(0, 1000000000)", nil
		for i := range keys.cart {
			fmt.Fprintf(&permute, "\\set item%d permute(%[1]d, %d, :draw)\n", i, keys.catalog)
			items = append(items, fmt.Sprintf(":item%d", i))
		}
	}
	d.script = fmt.Sprintf("\\set n :n + 1\n\\set draw %s\n%sCALL sell(:client_id, :n, %s);\n", draw, &permute, strings.Join(items, ", "))
	return d.servers.exec(ctx, `CREATE PROCEDURE sell(caller int, n bigint, VARIADIC items int[]) LANGUAGE plpgsql AS $$
		DECLARE item int;
		BEGIN
			INSERT INTO orders VALUES (caller || '-' || n, array_to_string(items, ','));
			`+updates+`
		END $$`)
}

// sell runs pgbench, and counts its sales.
func (d *quorumDatabase) sell(ctx context.Context, l Load, counts *saleCounts) (Result, error) {
	l.Clients = min(l.Clients, pgbenchConnections)
	r, sold, err := d.servers.pgbench(ctx, d.script, l)
	counts.sold.Add(sold)
	return r, err
}

func (d *quorumDatabase) empty(ctx context.Context) error {
	return errors.Join(d.salesDatabase.empty(ctx), d.servers.exec(ctx, "DROP PROCEDURE sell"), d.servers.awaitStandbys(ctx))
}

// close stops the servers. d may be nil.
func (d *quorumDatabase) close() error {
	if d == nil {
		return nil
	}
	return d.salesDatabase.close()
}
