//go:build proof

package bench

import (
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/proof/postgrestest"
	"github.com/spacegrid/spacegrid/internal/proof/tpcb"
)

// tinyBank returns the settings of a bank with 20 accounts.
func tinyBank(t *testing.T) *TPCBConfig {
	cfg, err := TPCBConfig{
		Members: 1, Scale: 2, Accounts: 10, Callers: 4, Load: Load{Warmup: time.Millisecond, Duration: 100 * time.Millisecond, Grace: 30 * time.Second},
	}.withDefaults()
	if err != nil {
		t.Fatal(err)
	}
	return &cfg
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want an error with %q", err, text)
	}
}

// The check passes after runs on the grid. It finds a wrong balance in each table, and a transaction
// that no caller knows of. It accepts one whose caller got no answer.
func TestGridBalances(t *testing.T) {
	ctx, cfg := t.Context(), tinyBank(t)
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	b, err := openGridBank(ctx, cfg, new(Report))
	must(nil, err)
	defer func() { must(nil, b.close()) }()
	for range 2 {
		if r, _, err := b.measure(ctx, cfg.Load); err != nil || r.Failed+r.Unanswered != 0 {
			t.Fatalf("%+v: %v", r, err)
		}
	}
	for _, table := range []*grid.Space[tpcb.Row]{b.accounts, b.tellers, b.branches} {
		must(table.Change(ctx, 1, grid.Add("balance", 1)))
		wantError(t, b.verify(ctx), "the balances disagree")
		must(table.Change(ctx, 1, grid.Add("balance", -1)))
	}
	caller := b.callers[0]
	caller.deposited++
	wantError(t, b.verify(ctx), "the history sums to")
	caller.deposited--
	must(tpcb.Deposit.Call(ctx, b.client, tpcb.Request{ID: "extra", Account: 1, Teller: 1, Branch: 1, Delta: 7}))
	wantError(t, b.verify(ctx), "calls were acknowledged")
	caller.unknown = []string{"extra", "lost"}
	must(nil, b.verify(ctx))
}

// The check passes after a run of pgbench, and finds a wrong balance and a missing transaction.
func TestPostgresBalances(t *testing.T) {
	postgrestest.Need(t)
	ctx, cfg := t.Context(), tinyBank(t)
	b, err := openPostgresBank(ctx, cfg, 1, new(Report))
	if err != nil {
		t.Fatal(err)
	}
	defer b.close()
	if _, _, err := b.measure(ctx, cfg.Load); err != nil {
		t.Fatal(err)
	}
	b.committed++
	wantError(t, b.verify(ctx), "calls were acknowledged")
	if err := b.exec(ctx, "UPDATE pgbench_tellers SET tbalance = tbalance + 1 WHERE tid = 1"); err != nil {
		t.Fatal(err)
	}
	wantError(t, b.verify(ctx), "the balances disagree")
}

// Of pgbench's log, the transactions that end between the warm-up and the end are counted. One that ends
// later has only its latency recorded, and a failed one is an error.
func TestPgbenchLog(t *testing.T) {
	var log pgbenchLog
	if err := log.parse([]byte("0 1 500000 0 100 500000\n0 2 1000000 0 101 500000\n0 3 1000 0 101 501000\n0 4 2000000 0 103 501000\n")); err != nil {
		t.Fatal(err)
	}
	r, err := log.result(Load{Warmup: time.Second, Duration: 2 * time.Second})
	if err != nil || r.Ops != 2 || r.PerSecond != 1 || r.Latency.Max < 2e6 {
		t.Errorf("%+v: %v", r, err)
	}
	_, err = log.result(Load{Warmup: time.Minute, Duration: time.Second})
	wantError(t, err, "within the warm-up")
	wantError(t, log.parse([]byte("0 5 failed 0 104 0\n")), "failed")
}

// Settings out of range are refused before anything starts.
func TestTPCBSettings(t *testing.T) {
	for _, cfg := range []TPCBConfig{
		{Scale: tpcbScaleMax + 1}, {Accounts: -1}, {Callers: -1}, {Connections: -1}, {Members: -1}, {Runs: -1}, {Delay: time.Second}, {Via: []string{"redis"}},
	} {
		if report, err := TPCB(t.Context(), cfg); err == nil || report.Command != "" {
			t.Errorf("%+v was accepted", cfg)
		}
	}
}
