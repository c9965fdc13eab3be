//go:build proof && linux

package bench

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/apps/workload"
	"github.com/spacegrid/spacegrid/internal/proof/binarytest"
	"github.com/spacegrid/spacegrid/internal/proof/postgrestest"
)

// appDamage has, for each application, statements that leave its tables wrong. Together they break each of its conditions.
var appDamage = map[string][]string{
	"refused": {
		"UPDATE orders SET price = 1 WHERE id = (SELECT max(id) FROM orders)",
		"DELETE FROM orders WHERE id = 1",
		"INSERT INTO customers (email) VALUES ('nobody')",
		"DELETE FROM orders WHERE section = 'stalls'",
	},
	"shop": {
		"INSERT INTO orders (customer, total) SELECT customer, 0 FROM orders GROUP BY 1 HAVING count(*) = 2",
		"UPDATE orders SET total = 1 WHERE id = 1",
		"UPDATE order_lines SET item_id = 2 WHERE line_no = 1 AND order_id = (SELECT max(id) FROM orders)",
		"UPDATE stock SET remaining = remaining + 1 WHERE item_id = 1",
	},
	"tpcc": {
		"UPDATE warehouse SET ytd = ytd + 1",
		"UPDATE district SET ytd = ytd + 1 WHERE id = 1",
		"UPDATE district SET next_order = next_order + 1",
		"INSERT INTO new_order VALUES (1, 1, 1), (1, 1, 3)",
		"UPDATE orders SET lines = lines + 1 WHERE id = (SELECT max(id) FROM orders)",
		"UPDATE order_line SET delivered = NULL WHERE (d, order_id, number) = (1, 1, 1)",
		"UPDATE order_line SET amount = amount + 1 WHERE number = 1 AND order_id = (SELECT max(id) FROM orders)",
		"UPDATE customer SET balance = balance + 1 WHERE (d, id) = (1, 1)",
		"DELETE FROM history WHERE id = (SELECT max(id) FROM history)",
		"UPDATE stock SET ytd = ytd + 1 WHERE item = 1",
	},
}

// Every workload runs on the grid and on a peer, and leaves tables that pass its check. Every route of the peers runs in both
// styles. A wrong row fails the check.
func TestAppWorkloads(t *testing.T) {
	postgrestest.Need(t)
	program := binarytest.Path(t)
	for _, c := range []struct {
		cfg   AppConfig
		peers []string
	}{
		{AppConfig{Workloads: []string{"hold"}, Members: []int{3}, Workers: []int{1}, Scale: 0.001, Load: Load{Rate: 200}}, []string{"function-3"}},
		{AppConfig{Workloads: []string{"hold-no-search"}, Scale: 0.001, Load: Load{Rate: 200}}, []string{"statements-1"}},
		{AppConfig{Workloads: []string{"refused"}, Scale: 0.00002}, []string{"function-1"}},
		{AppConfig{Workloads: []string{"paid"}, Scale: 0.001, Load: Load{Rate: 200}}, []string{"function-1", "statements-1"}},
		{AppConfig{Workloads: []string{"shop"}, Scale: 0.001, Load: Load{Rate: 200}}, []string{"function-1", "statements-1"}},
		{AppConfig{Workloads: []string{"tpcc"}, Scale: 0.01, Load: Load{Rate: 200}}, []string{"function-1", "statements-1"}},
		{AppConfig{Workloads: []string{"tpcc-routed"}, Scale: 0.01, Load: Load{Rate: 200}}, nil},
	} {
		cfg := c.cfg
		if cfg.Members == nil {
			cfg.Members = []int{1}
		}
		cfg.Program, cfg.Sides, cfg.Partitions, cfg.Pool, cfg.Existing = program, append(c.peers, thisBuild), 8, 4, 20
		cfg.Load.Clients, cfg.Load.Warmup, cfg.Load.Duration = 8, -1, 500*time.Millisecond
		cfg, err := cfg.withDefaults()
		if err != nil {
			t.Fatal(err)
		}
		for _, cell := range cfg.cells() {
			t.Run(cell.workload.Name+"/"+cell.side.name, func(t *testing.T) { tryAppCell(t, cell) })
		}
	}
}

func tryAppCell(t *testing.T, cell *appCell) {
	ctx, trial := t.Context(), &appTrial{appCell: cell}
	defer func() {
		if err := trial.close(); err != nil {
			t.Error(err)
		}
	}()
	if err := trial.start(ctx, 0); err != nil {
		t.Fatal(err)
	}
	run, err := trial.run(ctx)
	if err := errors.Join(err, trial.check(ctx)); err != nil {
		t.Fatal(err)
	}
	// An open load makes all its requests, however slow the machine is. Eight buyers of six seats include refused ones.
	if rate := cell.cfg.Load.Rate; rate > 0 && run.Requests != int64(rate/2) || rate == 0 && run.Refused == 0 || run.Latency.P50 <= 0 {
		t.Errorf("%+v", run)
	}
	processes, first := cell.side.servers+2, roleServer
	if cell.side.isGrid() {
		processes, first = cell.members+cell.workers+2, roleLeader
	}
	if len(run.Processes) != processes || run.cpu(first) <= 0 || slices.ContainsFunc(run.Processes, func(p ProcessCost) bool { return p.CPU <= 0 }) {
		t.Errorf("the processes are %+v", run.Processes)
	}
	if damage := appDamage[cell.workload.Name]; damage != nil && cell.side.functions {
		damageTables(t, trial, damage)
	}
}

// damageTables tries each statement in a transaction that it rolls back.
func damageTables(t *testing.T, trial *appTrial, damage []string) {
	ctx, db, conditions := t.Context(), trial.db.conn, trial.users.Conditions()
	broken := make([]bool, len(conditions))
	for _, statement := range damage {
		if _, err := db.Exec(ctx, "BEGIN; "+statement); err != nil {
			t.Fatalf("%s: %v", statement, err)
		}
		if trial.check(ctx) == nil {
			t.Errorf("the check passes after %s", statement)
		}
		for i := range conditions {
			broken[i] = broken[i] || workload.Check(ctx, db, conditions[i:i+1]) != nil
		}
		if _, err := db.Exec(ctx, "ROLLBACK"); err != nil {
			t.Fatal(err)
		}
	}
	if i := slices.Index(broken, false); i >= 0 {
		t.Errorf("nothing has broken the condition that %s", conditions[i].Says)
	}
}
