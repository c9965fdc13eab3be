package bench

import (
	"context"
	"errors"
	"fmt"
)

// tpcbSchema is that of pgbench --initialize, given the branches, the tellers of each and the accounts of
// each. The procedure has the statements of pgbench's built-in script.
const tpcbSchema = `
	CREATE TABLE pgbench_branches (bid int NOT NULL, bbalance int, filler char(88));
	CREATE TABLE pgbench_tellers (tid int NOT NULL, bid int, tbalance int, filler char(84));
	CREATE TABLE pgbench_accounts (aid int NOT NULL, bid int, abalance int, filler char(84));
	CREATE TABLE pgbench_history (tid int, bid int, aid int, delta int, mtime timestamp, filler char(22));
	INSERT INTO pgbench_branches SELECT n, 0 FROM generate_series(1, %[1]d) n;
	INSERT INTO pgbench_tellers SELECT n, (n - 1) / %[2]d + 1, 0 FROM generate_series(1, %[1]d * %[2]d) n;
	INSERT INTO pgbench_accounts SELECT n, (n - 1) / %[3]d + 1, 0, '' FROM generate_series(1, %[1]d * %[3]d) n;
	ALTER TABLE pgbench_branches ADD PRIMARY KEY (bid);
	ALTER TABLE pgbench_tellers ADD PRIMARY KEY (tid);
	ALTER TABLE pgbench_accounts ADD PRIMARY KEY (aid);
	CREATE PROCEDURE deposit(account int, teller int, branch int, amount int, INOUT balance int) LANGUAGE plpgsql AS $$
	BEGIN
		UPDATE pgbench_accounts SET abalance = abalance + amount WHERE aid = account RETURNING abalance INTO balance;
		UPDATE pgbench_tellers SET tbalance = tbalance + amount WHERE tid = teller;
		UPDATE pgbench_branches SET bbalance = bbalance + amount WHERE bid = branch;
		INSERT INTO pgbench_history VALUES (teller, branch, account, amount, CURRENT_TIMESTAMP);
	END $$`

// tpcbScript draws as pgbench's built-in script does, given the accounts, tellers, branches and deltaMax.
const tpcbScript = `\set aid random(1, %d)
\set tid random(1, %d)
\set bid random(1, %d)
\set delta random(-%d, %[4]d)
CALL deposit(:aid, :tid, :bid, :delta, NULL);
`

// postgresBank runs the transaction with pgbench.
type postgresBank struct {
	*postgresServers
	script      string
	connections int
	committed   int64 // in all runs
}

func openPostgresBank(ctx context.Context, c *TPCBConfig, servers int, report *Report) (*postgresBank, error) {
	b := &postgresBank{
		script:      fmt.Sprintf(tpcbScript, c.Scale*c.Accounts, c.Scale*tellersPerBranch, c.Scale, deltaMax),
		connections: min(c.Callers, c.Connections),
	}
	var err error
	if b.postgresServers, err = startPostgres(ctx, servers, b.connections, c.Delay); err != nil {
		return nil, err
	}
	err = b.exec(ctx, fmt.Sprintf(tpcbSchema, c.Scale, tellersPerBranch, c.Accounts), "VACUUM (FREEZE, ANALYZE)", "CHECKPOINT")
	if err == nil {
		err = b.awaitStandbys(ctx)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("bench: load PostgreSQL's tables: %w", err), b.close())
	}
	report.notef("tpcb: %s is one PostgreSQL server, and %s a primary that waits for one of two standbys, all with fsync on; pgbench calls a stored procedure over %d connections", viaPostgres, viaQuorum, b.connections)
	return b, nil
}

func (b *postgresBank) measure(ctx context.Context, l Load) (Result, *float64, error) {
	l.Clients = b.connections
	r, committed, err := b.pgbench(ctx, b.script, l)
	if err != nil {
		return r, nil, err
	}
	b.committed += committed
	return r, nil, b.verify(ctx)
}

// verify checks the balances against the transactions in pgbench's logs.
func (b *postgresBank) verify(ctx context.Context) error {
	var sums balances
	err := b.query(ctx, `SELECT (SELECT sum(abalance) FROM pgbench_accounts), (SELECT sum(tbalance) FROM pgbench_tellers),
		(SELECT sum(bbalance) FROM pgbench_branches), coalesce(sum(delta), 0), count(*) FROM pgbench_history`,
		&sums.accounts, &sums.tellers, &sums.branches, &sums.history, &sums.records)
	if err != nil {
		return fmt.Errorf("bench: read PostgreSQL's balances: %w", err)
	}
	return sums.check(b.committed)
}
