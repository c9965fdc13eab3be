package postgres_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
	"github.com/spacegrid/spacegrid/internal/proof/postgrestest"
	"github.com/spacegrid/spacegrid/internal/status/overview"
	"github.com/spacegrid/spacegrid/processingunit"
	"github.com/spacegrid/spacegrid/reader/postgres"
)

// hotelSchema has stays that must not overlap, a check that only the database can evaluate, and a counter.
const hotelSchema = `
CREATE FUNCTION polite(guest text) RETURNS boolean LANGUAGE plpgsql IMMUTABLE AS 'BEGIN RETURN guest <> ''rude''; END';
CREATE TABLE t (id int PRIMARY KEY, first int NOT NULL, last int NOT NULL, guest text CONSTRAINT polite_guest CHECK (polite(guest)), note text,
	CONSTRAINT no_overlap EXCLUDE USING gist (int4range(first, last, '[]') WITH &&));
CREATE TABLE totals (id int PRIMARY KEY, stays int NOT NULL);
INSERT INTO totals VALUES (1, 0)`

func hotelTables(owner string) string {
	counters := map[string]string{"shared": ", counters: [stays]"}[owner]
	return fmt.Sprintf("{table: t, owner: %s, wait: true}, {table: totals, owner: %[1]s, wait: true%s}", owner, counters)
}

type stay struct {
	ID    int    `grid:"id,key"`
	First int    `grid:"first"`
	Last  int    `grid:"last"`
	Guest string `grid:"guest"`
}

var bookStay = processingunit.Method[stay, bool]{Unit: "hotel", Name: "book"}

// hotel books stays. Each booking also counts itself, and leaves a receipt and a job outside the tables.
type hotel struct {
	*owned
	stays, receipts, mails *grid.Space[stay]
}

func openHotel(o *owned) *hotel {
	return &hotel{o, spaceOf[stay](o.shop, "t"), spaceOf[stay](o.shop, "receipts"), spaceOf[stay](o.shop, "mails")}
}

func (h *hotel) unit() *processingunit.Unit {
	u := processingunit.New("hotel")
	bookStay.Handle(u, func(_ context.Context, tx *grid.Tx, s stay) (bool, error) { return true, h.book(tx, s) })
	return u
}

func (h *hotel) book(tx *grid.Tx, s stay) error {
	_, err := tx.Change("totals", []byte("1"), grid.Add("stays", 1))
	return errors.Join(err, h.stays.In(tx).Write(s), h.receipts.In(tx).Write(s), h.mails.In(tx).WriteAfterStored(s))
}

func (h *hotel) transact(s stay) error {
	return h.g.Transact(h.bounded(), func(tx *grid.Tx) error { return h.book(tx, s) })
}

func (h *hotel) call(s stay) error {
	_, err := bookStay.CallOnce(h.bounded(), h.g, strconv.Itoa(s.ID), s)
	return err
}

func (h *hotel) write(s stay) error {
	_, err := h.stays.Write(h.bounded(), s)
	return err
}

func (h *hotel) addToTotals(n int) error {
	_, err := h.g.Change(h.bounded(), "totals", []byte("1"), grid.Add("stays", n))
	return err
}

// wantStays requires the rows without a flush, since a call that has waited has its rows.
func (h *hotel) wantStays(ids string) {
	h.Helper()
	h.wantRow("SELECT coalesce(string_agg(id::text, ' ' ORDER BY id), '') FROM t", ids)
}

func (h *hotel) count(name string) int {
	h.Helper()
	n, err := h.g.Count(h.bounded(), name, nil)
	h.must(err)
	return int(n)
}

// wantBookings requires that all effects of n bookings exist, and none of any other.
func (h *hotel) wantBookings(n int) {
	h.Helper()
	h.converge()
	h.wantRow("SELECT stays FROM totals", strconv.Itoa(n))
	h.wantRow("SELECT (SELECT count(*) FROM spacegrid.dead_letter) + (SELECT count(*) FROM spacegrid.stage WHERE partition = -3)", "0")
	if receipts, mails, rejection := h.count("receipts"), h.count("mails"), h.status().LastRejection; receipts != n || mails != n || rejection != "" {
		h.Errorf("%d receipts and %d ready jobs for %d bookings; the last rejection: %s", receipts, mails, n, rejection)
	}
}

func (o *owned) wantViolation(err, kind error, name string) {
	o.Helper()
	if broken, ok := errors.AsType[*grid.ConstraintError](err); !ok || !errors.Is(err, kind) || broken.Name != name || broken.Space != "t" {
		o.Errorf("want a violation of %s, got: %v", name, err)
	}
}

func (o *owned) waits() (total uint64) {
	for _, w := range o.status().Waits {
		total += w.Count
	}
	return total
}

// eachHotel runs a test for both owners, with one raft group and with three.
func eachHotel(t *testing.T, test func(*hotel, *gridtest.Cluster)) {
	for layout, options := range layouts {
		for _, owner := range []string{"grid", "shared"} {
			t.Run(layout+", "+owner, func(t *testing.T) {
				t.Parallel()
				dsn := postgres.Shared.Server(t).NewDatabase(t)
				c := gridtest.New(t, 3, options...)
				h := openHotel(newWritten(t, c.Dial(), dsn, hotelSchema, hotelTables(owner)))
				c.Deploy(h.unit)
				test(h, c)
				h.remove()
			})
		}
	}
}

// A method, a transaction and a plain write get the database's refusal, which leaves nothing. Writes that no such constraint
// concerns do not wait, and those that cannot wait are refused.
func TestTheDatabaseDecidesAWrite(t *testing.T) {
	t.Parallel()
	eachHotel(t, func(h *hotel, _ *gridtest.Cluster) {
		h.must(errors.Join(h.call(stay{1, 10, 12, "ann"}), h.transact(stay{2, 20, 22, "bob"}), h.write(stay{3, 30, 32, "cem"})))
		h.wantStays("1 2 3")
		for _, route := range []func(stay) error{h.call, h.transact, h.write} {
			h.wantViolation(route(stay{4, 12, 14, "dee"}), grid.ErrDuplicate, "no_overlap")
			h.wantViolation(route(stay{5, 50, 52, "rude"}), grid.ErrCheck, "polite_guest")
		}
		h.wantViolation(h.change("2", grid.Set("first", 11)), grid.ErrDuplicate, "no_overlap")
		_, err := h.stays.ChangeMatch(h.bounded(), grid.Template{"guest": "bob"}, 1, grid.Set("first", 11))
		h.wantError(err, grid.ErrInvalid, "cannot wait for the database", "by its key")

		waits := h.waits()
		h.must(errors.Join(h.addToTotals(1), h.addToTotals(-1)))
		_, err = h.stays.Delete(h.bounded(), 1)
		h.must(err)
		h.wantViolation(h.call(stay{4, 12, 14, "dee"}), grid.ErrDuplicate, "no_overlap") // a repeat
		if now := h.waits(); now != waits || waits < 10 {
			h.Errorf("%d waits before the writes that need none, and %d after", waits, now)
		}
		h.must(h.call(stay{6, 12, 14, "dee"})) // the database has the delete first
		h.must(h.call(stay{6, 12, 14, "dee"}))
		h.wantStays("2 3 6")
		h.wantBookings(3)
	})
}

// race lets 64 clients book stays that often overlap, until done. It returns those that were acknowledged, and how many were refused.
func (h *hotel) race(done func(tried int64) bool) (booked []stay, refused int) {
	var mu sync.Mutex
	var ids atomic.Int64
	var clients sync.WaitGroup
	for client := range 64 {
		clients.Go(func() {
			for id := ids.Add(1); !done(id); id = ids.Add(1) {
				first := int(id) + rand.IntN(8)
				s, route := stay{int(id), first, first + 1, "ann"}, h.write
				if client%8 == 0 {
					route = h.call
				}
				err := route(s)
				for (errors.Is(err, grid.ErrUnavailable) || errors.Is(err, grid.ErrIndeterminate)) && h.Context().Err() == nil {
					time.Sleep(50 * time.Millisecond)
					err = route(s)
				}
				mu.Lock()
				switch {
				case err == nil:
					booked = append(booked, s)
				case errors.Is(err, grid.ErrDuplicate):
					refused++
				default:
					h.Errorf("%+v: %v", s, err)
				}
				mu.Unlock()
			}
		})
	}
	clients.Wait()
	return booked, refused
}

// Of 64 clients, exactly those that were acknowledged have their rows and their other effects. That also holds when the sink loses
// its connections, and when its host is killed, while calls wait.
func TestNothingAcknowledgedIsUndone(t *testing.T) {
	t.Parallel()
	eachHotel(t, func(h *hotel, c *gridtest.Cluster) {
		var tried, last atomic.Int64
		var booked []stay
		var refused int
		var racing sync.WaitGroup
		last.Store(1 << 40)
		defer racing.Wait()
		defer last.Store(0)
		racing.Go(func() { booked, refused = h.race(func(id int64) bool { tried.Store(id); return id > last.Load() }) })
		after := func(n int64) { h.eventually("more calls", func() bool { return tried.Load() > n }) }
		after(150)
		h.sql("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = current_database() AND pid <> pg_backend_pid()")
		after(tried.Load() + 100)
		c.Kill(hostOfSinks(h.g, c))
		last.Store(tried.Load() + 100)
		racing.Wait()

		h.converge()
		var ids []string
		for _, s := range booked {
			ids = append(ids, strconv.Itoa(s.ID))
		}
		h.wantRow("SELECT count(*) || ' ' || count(*) FILTER (WHERE id IN ("+strings.Join(ids, ", ")+")) FROM t", fmt.Sprint(len(ids), len(ids)))
		if h.wantBookings(h.count("receipts")); refused == 0 || h.count("receipts") == 0 {
			h.Errorf("%d stays were refused, and %d booked by the method", refused, h.count("receipts"))
		}
	})
}

// hostOfSinks returns the member that leads group 1.
func hostOfSinks(g *grid.Grid, c *gridtest.Cluster) int {
	for n := 0; ; n++ {
		if key := strconv.Itoa(n); g.Router().State().Table[space.PartitionOf([]byte(key), g.Partitions())] == 1 {
			return c.Leader(key)
		}
	}
}

// While the sink is paused or the database is away, a call that must wait is refused without effect. Other writes go on.
func TestAWaitNeedsTheDatabase(t *testing.T) {
	t.Parallel()
	server := postgrestest.Start(t, "wal_level = logical", "fsync = off")
	t.Cleanup(func() { _ = server.Close() })
	h := openHotel(newWritten(t, openSingle(t), server.NewDatabase(t), hotelSchema, hotelTables("grid")))
	h.must(h.unit().Deploy(h.bounded(), h.g))
	h.must(h.transact(stay{1, 1, 2, "ann"}))
	refuses := func() {
		h.Helper()
		for _, route := range []func(stay) error{h.transact, h.call, h.write} {
			h.wantError(route(stay{2, 3, 4, "bob"}), grid.ErrUnavailable, "verdict", "nothing was changed")
		}
		h.must(errors.Join(h.addToTotals(1), h.addToTotals(-1)))
	}
	h.must(h.g.AlterSink(h.bounded(), "t", grid.SinkAlteration{Paused: new(true)}))
	h.eventually("the pause", func() bool { return h.write(stay{1, 1, 2, strconv.Itoa(rand.Int())}) != nil })
	refuses()
	h.must(h.g.AlterSink(h.bounded(), "t", grid.SinkAlteration{Paused: new(false)}))
	h.flush()
	h.must(server.Stop())
	refuses()
	h.must(server.Restart())
	h.eventually("the call succeeds", func() bool { return h.call(stay{2, 3, 4, "bob"}) == nil })
	h.wantStays("1 2")
	h.wantBookings(2)
}

// No port gets past the database, and each tells its refusal.
func TestEveryPortWaits(t *testing.T) {
	t.Parallel()
	s := newShop(t, hotelSchema+"; INSERT INTO t VALUES (1, 1, 5, 'ann'), (2, 10, 15, 'bob')")
	s.read("{table: t, space: db1, owner: grid, wait: true}")
	ctx := s.bounded()
	for _, request := range [][]string{
		{http.MethodPut, "db1/entries/3", `{"id": 3, "first": 5, "last": 6}`},
		{http.MethodPut, "db1/entries/3", `{"id": 3, "first": 5, "last": 6}`, "Idempotency-Key", "a"},
	} {
		if status, body := s.http(request[0], request[1], request[2], request[3:]...); status != http.StatusConflict || !strings.Contains(body, "no_overlap") {
			t.Errorf("%v: %d %s", request, status, body)
		}
	}
	redis := s.redis.Conn()
	defer redis.Close()
	s.must(redis.Select(ctx, 1).Err())
	s.mentions(fmt.Sprint(redis.Do(ctx, "SPACE.WRITE", "db1", "KEY", "3", "JSON", `{"id": 3, "first": 5, "last": 6}`).Err()), "no_overlap")
	const script = "return redis.call('HSET', KEYS[1], 'first', ARGV[1])"
	s.mentions(fmt.Sprint(redis.HSet(ctx, "2", "first", 4).Err()), "no_overlap")
	s.mentions(fmt.Sprint(redis.Eval(ctx, script, []string{"2"}, 4).Err()), "no_overlap")
	pipeline := redis.Pipeline()
	before, broken, after := pipeline.Eval(ctx, script, []string{"2"}, 9), pipeline.Eval(ctx, script, []string{"2"}, 4), pipeline.Eval(ctx, script, []string{"2"}, 8)
	_, _ = pipeline.Exec(ctx) // each command has its error
	s.must(errors.Join(before.Err(), after.Err()))
	s.mentions(fmt.Sprint(broken.Err()), "no_overlap")
	if got := s.sql("SELECT string_agg(first::text, ' ' ORDER BY id) FROM t"); got != "1 8" {
		t.Errorf("the stays begin at %s", got)
	}

	def, err := s.g.Describe(ctx, "db1")
	s.must(err)
	value, err := grid.Marshal(stay{3, 5, 6, "cem"})
	s.must(err)
	for mark, want := range map[uint64]error{0: grid.ErrInvalid, 1 << 39: grid.ErrConflict} { // as from clients that know no waits
		call := &cluster.Call{Partition: def.PartitionOf([]byte("3"), s.g.Partitions()), Ops: []space.Op{
			{Code: space.OpWrite, Space: def.ID, Key: []byte("3"), Kind: space.KindFields, Value: value, Target: mark},
		}}
		if s.g.Router().Do(ctx, []*cluster.Call{call}); !errors.Is(call.Reply.Err(), want) {
			t.Errorf("a write with the mark %d: %v, %v", mark, call.Err, call.Reply.Err())
		}
	}
}

// A table that does not wait lists the constraints for which it should, until it accepts them. A transaction can still ask for the
// verdict, and a constraint that a migration adds is waited for.
func TestWaitsFollowTheSettings(t *testing.T) {
	t.Parallel()
	h := openHotel(onSingle(t, hotelSchema, "{table: t, owner: grid, constraints: true}"))
	alter := func(table, unguarded string) {
		h.Helper()
		h.must(h.g.AlterReader(h.bounded(), "t", h.withTables("{table: t, owner: grid, "+table+"}"), false))
		h.wait()
		if got := strings.Join(h.status().Tables[0].Unguarded, " "); got != unguarded {
			h.Errorf("with %s, %q are unguarded", table, got)
		}
	}
	alter("constraints: true, accept: [no_overlap]", "polite_guest")
	h.must(h.write(stay{1, 1, 2, "ann"}))
	h.wantViolation(h.g.Transact(h.bounded(), func(tx *grid.Tx) error {
		tx.WaitForDatabase()
		return h.stays.In(tx).Write(stay{2, 2, 3, "bob"})
	}), grid.ErrDuplicate, "no_overlap")

	alter("wait: true, accept: [no_overlap]", "")
	h.wantViolation(h.change("1", grid.Set("guest", "rude")), grid.ErrCheck, "polite_guest")
	h.flush()
	h.sql("ALTER TABLE t ADD CONSTRAINT polite_note CHECK (polite(note))")
	h.wait()
	h.wantViolation(h.change("1", grid.Set("note", "rude")), grid.ErrCheck, "polite_note")
	if got := h.status().Waits; len(got) < 2 || got[0] != (overview.ReaderWait{Space: "t", Count: 1}) || got[1].Constraint != "polite_guest" {
		h.Errorf("the waits are %v", got)
	}
	h.converge()
}

// A transaction that asks for the verdict is never rejected by a shared table. It runs again on what SQL has written.
func TestAWaitMeetsAnotherWriter(t *testing.T) {
	t.Parallel()
	o := onSingle(t, "CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 1)", "{table: t, owner: shared}")
	runs := 0
	o.must(o.g.Transact(o.bounded(), func(tx *grid.Tx) error {
		tx.WaitForDatabase()
		_, err := tx.Change("t", []byte("1"), grid.Add("n", 1))
		if runs++; runs == 1 {
			o.sql("UPDATE t SET n = 10")
		}
		return err
	}))
	o.wantRow("SELECT n FROM t", "11")
	o.converge()
	o.wantRejected()
	o.remove()
}

// An approval from before the fence was written does not commit, and the database keeps nothing of it.
func TestAFenceVoidsAnApproval(t *testing.T) {
	t.Parallel()
	h := openHotel(onSingle(t, hotelSchema, hotelTables("grid")))
	h.must(h.transact(stay{1, 1, 2, "ann"}))
	states, err := h.g.Describe(h.bounded(), source.StateSpace)
	h.must(err)
	tag := 0
	for space.PartitionOf([]byte(strconv.Itoa(tag)), h.g.Partitions()) != 0 {
		tag++
	}
	call := &cluster.Call{Ops: []space.Op{{
		Code: space.OpPutRow, Space: states.ID, Kind: space.KindBytes, Value: []byte("of another host"),
		Key: fmt.Appendf(nil, "{%d}%d/verdicts", tag, h.g.Router().State().Readers[0].Number),
	}}}
	h.g.Router().Do(h.bounded(), []*cluster.Call{call})
	h.must(errors.Join(call.Err, call.Reply.Err()))
	runs := 0
	h.must(h.g.Transact(h.bounded(), func(tx *grid.Tx) error {
		runs++
		return h.book(tx, stay{10 + runs, 3, 4, "bob"})
	}))
	if h.wantStays(fmt.Sprint(1, 10+runs)); runs < 2 {
		h.Error("the first run has committed")
	}
	h.wantBookings(2)
}

// In a secured grid, a user needs only the rights to the writes, and learns nothing about other rows.
func TestAUserWaitsForTheDatabase(t *testing.T) {
	t.Parallel()
	dsn, config := postgres.Shared.Server(t).NewDatabase(t), grid.Config{Listen: "127.0.0.1:0", Gossip: "127.0.0.1:0"}
	configureOwned(&config)
	member, ca := accesstest.Open(t, config)
	o := newWritten(t, member, dsn, hotelSchema+"; INSERT INTO t VALUES (1, 77, 78)", hotelTables("grid"))
	write := func(user, rules string, s stay) error {
		g, err := grid.DialWith(o.bounded(), grid.Login{CAFile: ca, Token: accesstest.Add(t, member, user, rules)}.Dial, member.Node().Addr())
		o.must(err)
		defer g.Close()
		value, err := grid.Marshal(s)
		o.must(err)
		return g.Transact(o.bounded(), func(tx *grid.Tx) error {
			return tx.Write("t", grid.Entry{Key: []byte(strconv.Itoa(s.ID)), Kind: grid.Fields, Value: value})
		})
	}
	o.must(write("clerk", "write:t", stay{2, 1, 2, "ann"}))
	err := write("porter", "write:t", stay{3, 70, 90, "bob"})
	if o.wantViolation(err, grid.ErrDuplicate, "no_overlap"); strings.Contains(fmt.Sprint(err), "77") {
		t.Errorf("the error shows another row: %v", err)
	}
	if err := write("guest", "read:t", stay{3, 70, 90, "bob"}); !errors.Is(err, grid.ErrDenied) {
		t.Errorf("a user who may only read gets: %v", err)
	}
	o.wantRow("SELECT count(*) FROM t", "2")
}

// A trigger runs once for each accepted transaction, whose entries get what it computes. A deferred constraint, a delete and the
// end of a claim are decided too.
func TestTriggersDecideAndRunOnce(t *testing.T) {
	t.Parallel()
	o := onSingle(t, `CREATE TABLE t (id int PRIMARY KEY, n int, twice int);
		CREATE TABLE audit (what text);
		CREATE TABLE notes (id int CONSTRAINT noted REFERENCES t DEFERRABLE INITIALLY DEFERRED);
		INSERT INTO t VALUES (1, 1, 2), (2, 2, 4);
		INSERT INTO notes VALUES (1);
		CREATE FUNCTION guard() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
			IF NEW.n < 0 THEN RAISE 'n is negative'; END IF;
			INSERT INTO audit VALUES (TG_OP); NEW.twice = 2 * NEW.n; RETURN NEW; END $$;
		CREATE TRIGGER guard BEFORE INSERT OR UPDATE ON t FOR EACH ROW EXECUTE FUNCTION guard()`, "{table: t, owner: grid, follow: true}")
	waiting := func(f func(*grid.Tx) error) error {
		return o.g.Transact(o.bounded(), func(tx *grid.Tx) error {
			tx.WaitForDatabase()
			return f(tx)
		})
	}
	write := func(n int) error {
		return waiting(func(tx *grid.Tx) error { return tx.Write("t", o.entry("3", fmt.Sprintf(`{"id": 3, "n": %d}`, n))) })
	}
	remove := func(key string) error {
		return waiting(func(tx *grid.Tx) error {
			_, err := tx.Delete("t", []byte(key))
			return err
		})
	}
	o.wantError(write(-1), grid.ErrCheck, "n is negative")
	o.must(write(3))
	o.converge()
	o.awaitField("3", "twice", "6")
	o.wantViolation(remove("1"), grid.ErrForeignKey, "noted")
	o.must(remove("2"))

	claim, err := o.g.Claim(o.bounded(), "t", 3, grid.ClaimOptions{})
	o.must(err)
	finish := func(n int) error {
		return waiting(func(tx *grid.Tx) error {
			return errors.Join(tx.Ack(claim), tx.Write("t", o.entry("3", fmt.Sprintf(`{"id": 3, "n": %d}`, n))))
		})
	}
	o.wantError(finish(-1), grid.ErrCheck, "n is negative")
	o.must(finish(4))
	o.wantRow("SELECT string_agg(id || '/' || twice, ' ' ORDER BY id) FROM t", "1/2 3/8")
	o.converge()
	o.wantRow("SELECT count(*) FROM audit", "2")
	o.remove()
}

// The database has every acknowledged write before it decides, although the sink lingers.
func TestAVerdictFollowsEarlierCommits(t *testing.T) {
	t.Parallel()
	h := openHotel(onSingle(t, hotelSchema, hotelTables("grid")))
	for id := 1; id <= 20; id++ {
		h.must(h.write(stay{id, 1, 2, "ann"}))
		_, err := h.stays.Delete(h.bounded(), id)
		h.must(err)
	}
	h.converge()
}
