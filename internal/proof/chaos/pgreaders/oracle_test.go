//go:build proof

package pgreaders

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab/labtest"
)

const (
	// shopSink is the sink of the reader shop, and progressSpace a space that it does not get.
	shopSink      = "shop"
	progressSpace = "progress"
	// txnsPerSchema is how many transactions one drawn schema gets at most.
	txnsPerSchema = 10_000
	// faultTime is how long a sink stays paused. A killed member stays down for half of it.
	faultTime = 2 * time.Second
)

var (
	oracleTxns = flag.Int("oracle.transactions", 1200, "how many transactions the oracle draws, over all its grids")
	oracleSeed = flag.Uint64("oracle.seed", 0, "its first seed; 0 picks a random one")
	released   = flag.String("oracle.released", "", "the program of release 0.5.0, from which a running sink changes over")
	faultPause = flag.Duration("oracle.pause", 2*time.Second, "the time between two faults")
	sumReads   = flag.Int("oracle.sums", 1000, "how often the sum is read under transfers, over all grids")
	grow       = flag.Bool("oracle.grow", false, "read the sum in a grid that grows from 3 members to 4, 6 and 9, and shrinks again")
)

// gridShape is a number of members and of raft groups. With 0 groups, the grid grows and shrinks under the default policy.
type gridShape struct{ members, groups int }

var gridShapes = []gridShape{{3, 1}, {5, 3}}

func (s gridShape) String() string { return fmt.Sprintf("members=%d,groups=%d", s.members, s.groups) }

// startShape starts a grid whose members' clocks are hours apart.
func (r *rig) startShape(s gridShape) {
	r.Helper()
	config := lab.Config{Members: s.members, Groups: s.groups, DiskBytes: -1, Env: []string{dsnEnv + "=" + r.dsn}, Flags: []string{"--partitions", "12"}}
	if s.groups == 0 {
		config.Resizable, config.Sizes = true, lab.GrowthSizes()
	}
	r.members = labtest.Open(r.TB, config)
	for i, m := range r.members.All() {
		r.must(m.SetClock(time.Duration(i%3-1) * time.Hour))
	}
	r.startMembers()
}

// injectFaults kills members and the database, moves partitions and pauses the sinks, in turn, until the result is called.
func (r *rig) injectFaults(s gridShape, random *rand.Rand, sinks ...string) (stop func() int) {
	load, count := labtest.NewLoad(r.TB), 0
	load.Repeat(*faultPause, func(n int) error {
		count++
		ctx := r.Context()
		switch n % 5 {
		case 0, 3:
			m := r.members.Member(random.IntN(s.members))
			if n%5 == 0 {
				m = r.leaderOfGroup1(m)
			}
			m.Kill()
			time.Sleep(faultTime / 2)
			return errors.Join(m.Start(), r.members.AwaitWhole(ctx))
		case 1:
			err := r.eachSink("pause", sinks)
			time.Sleep(faultTime)
			return errors.Join(err, r.eachSink("resume", sinks))
		case 2:
			if s.groups == 0 { // its partitions move anyway
				return nil
			}
			_, _ = r.try("scale", "move", strconv.Itoa(random.IntN(12)), strconv.Itoa(1+random.IntN(s.groups))) // it may be there already
			return nil
		}
		return errors.Join(r.server.Kill(), r.server.Restart())
	})
	return func() int {
		load.Stop()
		return count
	}
}

func (r *rig) eachSink(verb string, sinks []string) (failed error) {
	for _, sink := range sinks {
		_, err := r.try("pump", verb, sink)
		failed = errors.Join(failed, err)
	}
	return failed
}

// leaderOfGroup1 returns the host of ordered sinks, or otherwise if there is none at the moment.
func (r *rig) leaderOfGroup1(otherwise *lab.Member) *lab.Member {
	led := r.members.Leading(r.Context())
	for _, m := range r.members.All() {
		if slices.Contains(led[m.Name()], 1) {
			return m
		}
	}
	return otherwise
}

// Drawn transactions go through the grid, from several clients in turn, and as SQL to a copy of the schema. Afterwards all
// tables are equal: also those that only cascades and triggers write, and the order in which triggers have fired. Meanwhile
// leases end beside writes to another space, and entries are evicted. Their rows are deleted after all earlier writes.
func TestDatabaseEndsAsIfItHadRunTheTransactions(t *testing.T) {
	seed := *oracleSeed
	if seed == 0 {
		seed = rand.Uint64N(1 << 32)
	}
	for _, shape := range gridShapes {
		for left := *oracleTxns / len(gridShapes); left > 0; left, seed = left-txnsPerSchema, seed+1 {
			t.Run(fmt.Sprintf("%s,seed=%d", shape, seed), func(t *testing.T) {
				runOracle(newRigOn(t, &killable), newRig(t), shape, drawSchema(seed), min(left, txnsPerSchema))
			})
		}
	}
}

func runOracle(r, copied *rig, shape gridShape, schema *drawnSchema, txns int) {
	r.exec(schema.ddl)
	copied.exec(schema.ddl)
	r.startShape(shape)
	r.addReader("grid", schema.names()...)
	r.cli("reader", "wait", "shop")
	r.cli("space", "create", progressSpace, "--shape", "bytes")
	clients := []*grid.Grid{r.dial(), r.dial(), r.dial()}
	removals := r.startRemovals()
	stop := r.injectFaults(shape, rand.New(rand.NewPCG(schema.Uint64(), 0)), shopSink, removalSink)
	done := 0
	copied.session(func(conn *pgx.Conn) error {
		if _, err := conn.Exec(r.Context(), "SET synchronous_commit = off"); err != nil {
			return err
		}
		for done < txns {
			for _, writes := range schema.drawScene() {
				done++
				sql := ""
				for _, w := range writes {
					sql += w.sql()
				}
				if _, err := conn.Exec(r.Context(), sql); err != nil {
					return fmt.Errorf("the generator has drawn %s: %w", sql, err)
				}
				r.commitOnce(clients[done%len(clients)], done, writes)
			}
		}
		return nil
	})
	r.Logf("%d transactions, %d faults", done, stop())
	removals.check()
	r.flush()
	r.requireNoLetters()
	queries := []string{"SELECT what FROM audit ORDER BY id"}
	for _, name := range schema.names() {
		queries = append(queries, "SELECT t::text FROM "+name+" t ORDER BY id", "SELECT c::text FROM "+name+"_child c ORDER BY 1")
	}
	for _, query := range queries {
		got, want := r.lines(query), copied.lines(query)
		for i := range max(len(got), len(want)) {
			if i >= min(len(got), len(want)) || got[i] != want[i] {
				r.Errorf("%s: %d rows for %d, from row %d on %q for %q", query, len(got), len(want), i, got[i:min(i+3, len(got))], want[i:min(i+3, len(want))])
				break
			}
		}
	}
}

// commitOnce commits writes through the grid, whatever fails meanwhile. A single update is a plain change. A transaction
// records its number, which makes that entry's partition its home. The sink gets changes of that partition or not.
func (r *rig) commitOnce(g *grid.Grid, number int, writes []drawnWrite) {
	commit := func() error {
		ctx, cancel := context.WithTimeout(r.Context(), time.Minute)
		defer cancel()
		if w := writes[0]; len(writes) == 1 && len(w.fields) == 1 {
			_, err := g.Change(ctx, w.table, w.id, grid.Set("n", w.fields["n"]))
			return err
		}
		return g.Transact(ctx, func(tx *grid.Tx) error {
			record := grid.Entry{Key: []byte(strconv.Itoa(number)), Value: []byte(strconv.Itoa(number))}
			if number%2 == 0 {
				record.Key = fmt.Appendf(nil, "{%d}", writes[0].id)
			}
			if e, err := tx.Read(progressSpace, record.Key); err == nil && bytes.Equal(e.Value, record.Value) || err != nil && !errors.Is(err, grid.ErrNotFound) {
				return err
			}
			for _, w := range writes {
				if err := writeIn(tx, w); err != nil {
					return err
				}
			}
			return tx.Write(progressSpace, record)
		})
	}
	err := commit()
	if errors.Is(err, grid.ErrIndeterminate) || errors.Is(err, grid.ErrUnavailable) {
		err = commit()
	}
	r.must(err)
}

func writeIn(tx *grid.Tx, w drawnWrite) error {
	key, row := []byte(strconv.Itoa(w.id)), map[string]any{"id": w.id}
	if len(w.fields) == 0 {
		_, err := tx.Delete(w.table, key)
		return err
	}
	if !w.inserts {
		e, err := tx.Read(w.table, key)
		if err = errors.Join(err, grid.Unmarshal(e.Value, &row)); err != nil {
			return err
		}
	}
	for name, value := range w.fields {
		if row[name] = value; value == 0 {
			row[name] = nil
		}
	}
	value, err := grid.Marshal(row)
	return errors.Join(err, tx.Write(w.table, grid.Entry{Key: key, Value: value, Kind: grid.Fields}))
}

func (r *rig) flush() {
	r.Helper()
	r.eventually("flush the sink", func() error {
		ctx, cancel := context.WithTimeout(r.Context(), time.Minute)
		defer cancel()
		g, err := r.members.Connect(ctx)
		if err != nil {
			return err
		}
		return errors.Join(g.FlushSink(ctx, shopSink), g.Close())
	})
}

// letters returns the reasons of the dead letters that are at fault.
func (r *rig) letters() []string {
	r.Helper()
	return r.lines("SELECT reason FROM spacegrid.dead_letter WHERE NOT parked ORDER BY at")
}

func (r *rig) requireNoLetters() {
	r.Helper()
	if n := r.number("SELECT count(*) FROM spacegrid.dead_letter"); n > 0 {
		r.Errorf("%d dead letters: %q", n, r.letters())
	}
}

func (r *rig) lines(sql string) (lines []string) {
	r.Helper()
	r.session(func(conn *pgx.Conn) error {
		rows, err := conn.Query(r.Context(), sql)
		if err == nil {
			lines, err = pgx.CollectRows(rows, pgx.RowTo[string])
		}
		return err
	})
	return lines
}

// While many clients transfer money and faults strike, no SELECT sees half a transfer, and each is written once.
func TestSumNeverShowsHalfATransfer(t *testing.T) {
	const accounts, clients = 200, 8
	shapes := gridShapes
	if *grow {
		shapes = []gridShape{{members: 3}}
	}
	for _, shape := range shapes {
		t.Run(shape.String(), func(t *testing.T) {
			r := newRigOn(t, &killable)
			r.exec(fmt.Sprintf(`CREATE TABLE accounts (id int PRIMARY KEY, n int); INSERT INTO accounts SELECT i, 0 FROM generate_series(1, %d) i;
				CREATE TABLE transfers (id int PRIMARY KEY, n int, ref int REFERENCES accounts);
				CREATE TABLE fired (id int); CREATE FUNCTION fire() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO fired VALUES (NEW.id); RETURN NULL; END $$;
				CREATE TRIGGER fire AFTER INSERT OR UPDATE ON transfers FOR EACH ROW EXECUTE FUNCTION fire()`, accounts))
			r.startShape(shape)
			r.addReader("grid", "accounts", "transfers")
			r.cli("reader", "wait", "shop")
			g, load := r.dial(), labtest.NewLoad(t)
			for client := range clients {
				load.Repeat(20*time.Millisecond, func(n int) error {
					_ = g.Transact(r.Context(), func(tx *grid.Tx) error { return transfer(tx, n*clients+client, accounts) }) // faults make some fail
					return nil
				})
			}
			stop := r.injectFaults(shape, rand.New(rand.NewPCG(rand.Uint64(), 0)), shopSink)
			resizing, states := labtest.Resize(t, r.members), 0
			for more := true; more; more = resizing() {
				states += r.readSums(*sumReads / len(gridShapes))
			}
			faults := stop()
			load.Stop()
			r.flush()
			r.requireNoLetters()
			r.requireEqual("accounts", "transfers")
			if written, fired := r.number("SELECT count(*) FROM transfers"), r.number("SELECT count(*) FROM fired"); written != fired {
				t.Errorf("%d transfers were written %d times", written, fired)
			}
			t.Logf("%d transfers, %d faults, %d states seen", r.number("SELECT count(*) FROM transfers"), faults, states)
		})
	}
}

// transfer moves an amount between two accounts, and records it.
func transfer(tx *grid.Tx, id, accounts int) error {
	amount, from := 1+rand.IntN(100), 1+rand.IntN(accounts)
	for account, added := range map[int]int{from: -amount, from%accounts + 1: amount} {
		if err := addIn(tx, "accounts", account, "n", added); err != nil {
			return err
		}
	}
	return writeIn(tx, drawnWrite{table: "transfers", id: id, inserts: true, fields: map[string]int{"n": amount, "ref": from}})
}

func addIn(tx *grid.Tx, table string, id int, field string, amount int) error {
	_, err := tx.Change(table, []byte(strconv.Itoa(id)), grid.Add(field, amount))
	return err
}

// readSums reads the sum of the accounts n times, and on until it has seen a tenth as many different states. It returns
// their number.
func (r *rig) readSums(n int) int {
	const pause = 10 * time.Millisecond
	states := map[int64]bool{}
	read, end := 0, time.Now().Add(patience+10*time.Duration(n)*pause)
	more := func() bool { return read < n || len(states) < n/10 }
	for more() {
		var conn *pgx.Conn
		r.eventually("connect", func() (err error) {
			conn, err = pgx.Connect(r.Context(), r.dsn)
			return err
		})
		for ; more(); read++ {
			var sum, transfers int64
			err := conn.QueryRow(r.Context(), "SELECT sum(n), (SELECT count(*) FROM transfers) FROM accounts").Scan(&sum, &transfers)
			if sum != 0 || time.Now().After(end) {
				r.Fatalf("read %d, of state %d: the sum is %d, and the error %v", read, len(states), sum, err)
			}
			if err != nil {
				break // a fault has ended the connection
			}
			states[transfers] = true
			time.Sleep(pause)
		}
		_ = conn.Close(r.Context()) // it may be broken
	}
	return len(states)
}
