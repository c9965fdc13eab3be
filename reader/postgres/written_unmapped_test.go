package postgres_test

import "testing"

func TestNoWriteWaitsForAUniqueColumnThatStaysNull(t *testing.T) {
	t.Parallel()
	o := onSingle(t, `
		CREATE TABLE t (id int PRIMARY KEY, token varchar(255), secret text UNIQUE);
		CREATE UNIQUE INDEX token_idx ON t (token) WHERE token::text !~ '^[0-9 ]*$';
		CREATE TABLE u (id int PRIMARY KEY, live bool, filled text DEFAULT 'x' CONSTRAINT filled UNIQUE, token text);
		CREATE UNIQUE INDEX live_token ON u (token) WHERE live;
		CREATE UNIQUE INDEX coalesced ON u (coalesce(token, ''))`,
		"{table: t, owner: grid, wait: true, omit: [token, secret]}, {table: u, owner: grid, wait: true, omit: [filled, token]}")
	o.write("1", `{"id":1}`)
	o.write("2", `{"id":2}`)
	if o.converge(); o.waits() != 0 {
		t.Errorf("inserts have waited:\n%s", o.checkers())
	}
	for _, name := range []string{"filled", "live_token", "coalesced"} {
		o.eventually("the listing of "+name, func() bool { return o.reasonFor(name) != "" })
	}
}
