package postgres_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/jobs"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/encoding/order"
	"github.com/spacegrid/spacegrid/internal/entry/jobstate"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
	"github.com/spacegrid/spacegrid/internal/proof/postgrestest"
	"github.com/spacegrid/spacegrid/processingunit"
	"github.com/spacegrid/spacegrid/reader/postgres"
)

// tillSchema refuses an order above 100, which only the database knows.
const tillSchema = `CREATE TABLE t (id bigint PRIMARY KEY, amount bigint NOT NULL CONSTRAINT small CHECK (amount <= 100));
	CREATE TABLE stock (id bigint PRIMARY KEY, amount bigint NOT NULL); INSERT INTO stock VALUES (1, 0)`

// tillRow is a row of t or stock, and the job that pays for an order.
type tillRow struct {
	ID     int64 `grid:"id,key"`
	Amount int64 `grid:"amount"`
}

// tillRequest makes an order, or with Touch pays for an earlier one.
type tillRequest struct {
	Key    string `grid:"key,key"`
	ID     int64  `grid:"id"`
	Amount int64  `grid:"amount"`
	Touch  bool   `grid:"touch"`
	Unpaid bool   `grid:"unpaid"`
	Stock  bool   `grid:"stock"` // adds to the one row of stock too
	Slow   bool   `grid:"slow"`  // worth passing to a worker
}

var tillOrder = processingunit.Method[tillRequest, int64]{Unit: "till", Name: "order"}

// till is a unit that pays for the orders in table t.
type till struct {
	*owned
	onWorkers atomic.Int64

	mu         sync.Mutex
	lacking    []int64 // orders whose payment has run while the table lacked them
	rejections map[string]processingunit.Rejection
}

func tablesOfTill(owner string) string {
	return "{table: t, owner: " + owner + "}, {table: stock, owner: grid}"
}

// openTill deploys the unit on a grid of one member.
func openTill(t *testing.T, owner string) *till {
	t.Helper()
	s := &till{owned: onSingle(t, tillSchema, tablesOfTill(owner))}
	s.must(s.unit(false).Deploy(s.bounded(), s.g))
	return s
}

func (s *till) unit(onWorker bool) *processingunit.Unit {
	u := processingunit.NewWith("till", processingunit.Config{MethodsOnWorkers: true})
	orders, stock := processingunit.Space[tillRow](u, "t"), processingunit.Space[tillRow](u, "stock")
	payments, charges := processingunit.Space[tillRow](u, "payments"), processingunit.Space[tillRow](u, "charges")
	tillOrder.Handle(u, func(_ context.Context, tx *grid.Tx, r tillRequest) (_ int64, err error) {
		if onWorker {
			s.onWorkers.Add(1)
		}
		if r.Slow {
			time.Sleep(2 * time.Millisecond)
		}
		if r.Stock {
			_, err = stock.In(tx).Change(1, grid.Add("amount", 1))
		}
		if r.Touch {
			err = errors.Join(err, orders.In(tx).Touch(r.ID))
		} else {
			err = errors.Join(err, orders.In(tx).Write(tillRow{r.ID, r.Amount}))
		}
		if err != nil || r.Unpaid {
			return r.ID, err
		}
		return r.ID, payments.In(tx).WriteAfterStored(tillRow{r.ID, r.Amount})
	})
	quick := processingunit.WorkOptions{Lease: 2 * time.Second, Pause: 50 * time.Millisecond, Attempts: 1000}
	processingunit.Claim(u, payments, func(ctx context.Context, job *processingunit.Job[tillRow]) error {
		if err := s.checkRow(ctx, job.Value.ID); err != nil {
			return err
		}
		return job.Done(ctx, func(tx *grid.Tx) error {
			charged, err := charges.In(tx).Read(job.Value.ID)
			if err != nil && !errors.Is(err, grid.ErrNotFound) {
				return err
			}
			return charges.In(tx).Write(tillRow{job.Value.ID, charged.Amount + 1})
		})
	}, quick)
	processingunit.OnRejected(u, "t", func(_ context.Context, _ *grid.Tx, r processingunit.Rejection) error {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.rejections == nil {
			s.rejections = map[string]processingunit.Rejection{}
		}
		s.rejections[r.RequestID] = r
		return nil
	}, quick)
	return u
}

// checkRow records a payment for an order that the table lacks.
func (s *till) checkRow(ctx context.Context, id int64) error {
	conn, err := pgx.Connect(ctx, s.dsn)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	var exists bool
	if err = conn.QueryRow(ctx, "SELECT EXISTS (SELECT FROM t WHERE id = $1)", id).Scan(&exists); err == nil && !exists {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.lacking = append(s.lacking, id)
	}
	return err
}

// call sends a request under an id that follows from it.
func (s *till) call(ctx context.Context, r tillRequest) error {
	if r.Key = strconv.FormatInt(r.ID, 10); r.Stock {
		r.Key = "stock"
	}
	_, err := tillOrder.CallOnce(ctx, s.g, fmt.Sprint(r.ID, "/", r.Amount, "/", r.Touch), r)
	return err
}

func (s *till) order(r tillRequest) {
	s.Helper()
	s.must(s.call(s.bounded(), r))
}

func (s *till) queue() *jobs.Queue {
	s.Helper()
	q, err := jobs.Open(s.bounded(), s.g, "payments")
	s.must(err)
	return q
}

// want waits until no payment is ready or running, and compares the orders that were charged and those whose jobs wait for the
// tables. Each is a list of ids.
func (s *till) want(charged, waiting string) {
	s.Helper()
	var waits, charges []string
	s.eventually("the end of the payments", func() bool {
		l, err := s.queue().List(s.bounded(), jobs.Selection{Limit: jobs.MaxLimit})
		s.must(err)
		waits = nil
		for _, j := range l.Jobs {
			if j.State == jobs.Waiting && j.Awaits != nil && j.Awaits.Reader == s.name {
				waits = append(waits, strings.Trim(string(j.Key), `"`))
			}
		}
		return len(waits) == l.Counts[jobs.Waiting] && l.Counts[jobs.Ready]+l.Counts[jobs.Running]+l.Counts[jobs.Dead] == 0
	})
	for c, err := range spaceOf[tillRow](s.shop, "charges").Query(s.bounded(), grid.Template{}) {
		s.must(err)
		charges = append(charges, slices.Repeat([]string{strconv.FormatInt(c.ID, 10)}, int(c.Amount))...)
	}
	sorted := func(ids []string) string { return strings.Join(slices.Sorted(slices.Values(ids)), " ") }
	if sorted(charges) != sorted(strings.Fields(charged)) || sorted(waits) != sorted(strings.Fields(waiting)) {
		s.Errorf("charged %q and waiting %q, want %q and %q", sorted(charges), sorted(waits), charged, waiting)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lacking != nil {
		s.Errorf("payments have run for the orders %v, which the table lacked", s.lacking)
	}
}

// deliver waits until the sink has handled all changes, as rows or as dead letters, and the reader all its verdicts.
func (s *till) deliver() {
	s.Helper()
	s.flush()
	s.wait()
}

func (s *till) rejection(requestID string) (r processingunit.Rejection) {
	s.Helper()
	s.eventually("the rejection of "+requestID, func() (ok bool) {
		s.mu.Lock()
		defer s.mu.Unlock()
		r, ok = s.rejections[requestID]
		return ok
	})
	return r
}

// A job waits while the sink is behind, whatever it is rescheduled to, and can be cancelled meanwhile.
func TestJobWaitsForTheTables(t *testing.T) {
	t.Parallel()
	for _, owner := range []string{"grid", "shared"} {
		t.Run(owner, func(t *testing.T) {
			t.Parallel()
			s := openTill(t, owner)
			s.pause(true)
			for id := range int64(5) {
				s.order(tillRequest{ID: id + 1})
			}
			past, later := time.Now().Add(-time.Hour), time.Now().Add(48*time.Hour).UTC().Truncate(time.Second)
			s.must(processingunit.Cancel(s.bounded(), s.g, "payments", 2))
			s.must(processingunit.Reschedule(s.bounded(), s.g, "payments", 3, past))
			s.must(s.g.Transact(s.bounded(), func(tx *grid.Tx) error {
				return errors.Join(tx.Reschedule("payments", []byte("4"), past), tx.Reschedule("payments", []byte("5"), later))
			}))
			s.wait()
			s.want("", "1 3 4 5")

			s.pause(false)
			s.converge()
			l, err := s.queue().List(s.bounded(), jobs.Selection{Key: []byte("5"), Limit: 1})
			if s.must(err); len(l.Jobs) != 1 || l.Jobs[0].Awaits != nil || !l.Jobs[0].Due.Equal(later) {
				t.Errorf("the job that is due at %v is %+v", later, l.Jobs)
			}
			s.must(processingunit.Cancel(s.bounded(), s.g, "payments", 5))
			s.want("1 3 4", "")
			s.wantRow("SELECT count(*) FROM spacegrid.stage WHERE partition = -2", "0")

			s.order(tillRequest{ID: 6}) // nobody waits for the reader
			s.eventually("the payment", func() bool { _, err := spaceOf[tillRow](s.shop, "charges").Read(s.bounded(), 6); return err == nil })
			s.remove()
		})
	}
}

// While a transaction is a dead letter, or waits behind one, so does its job. It runs once the rows are written, and never if the
// letter is dropped or the order deleted.
func TestJobWaitsForItsDeadLetter(t *testing.T) {
	t.Parallel()
	s := openTill(t, "grid")
	for _, r := range []tillRequest{
		{ID: 1, Amount: 101}, {ID: 2, Amount: 102}, {ID: 3, Amount: 103}, {ID: 4, Amount: 104, Unpaid: true}, {ID: 4, Touch: true},
		{ID: 5, Amount: 105}, {ID: 6, Amount: 6},
	} {
		s.order(r)
	}
	s.deliver()
	s.want("6", "1 2 3 4 5")
	letterOf := func(key string) grid.DeadLetterID {
		letters, err := s.g.DeadLetters(s.bounded(), s.name, grid.DeadLetterID{}, 100)
		s.must(err)
		return letters[slices.IndexFunc(letters, func(l grid.DeadLetter) bool { return string(l.Key) == key && !l.Parked })].DeadLetterID
	}
	s.must(s.g.DropDeadLetter(s.bounded(), s.name, letterOf("1")))
	s.order(tillRequest{ID: 2, Amount: 2, Unpaid: true})
	s.delete("t", "3")
	s.deliver()
	s.want("2 6", "4 5")

	s.sql("ALTER TABLE t DROP CONSTRAINT small") // the sink then reads its letters from the database again
	s.wait()
	s.must(s.g.ReplayDeadLetter(s.bounded(), s.name, letterOf("4")))
	s.deliver()
	s.want("2 4 6", "5")
	s.must(s.g.ReplayDeadLetter(s.bounded(), s.name, letterOf("5")))
	s.deliver()
	s.want("2 4 5 6", "")
}

// A job that touches an earlier order does not run if the table lacks that, although the touch changes no column.
func TestTouchCoversAnEarlierOrder(t *testing.T) {
	t.Parallel()
	s := openTill(t, "grid")
	s.order(tillRequest{ID: 1, Amount: 101, Unpaid: true})
	s.order(tillRequest{ID: 2, Unpaid: true})
	s.deliver()
	s.dropLetters()
	s.order(tillRequest{ID: 1, Touch: true})
	s.order(tillRequest{ID: 2, Touch: true})
	s.deliver()
	s.want("2", "1")
	s.mentions(s.dropLetters(), "the row is not in the table")
	s.wait()
	s.want("2", "")
}

// The job of a rejected transaction never runs, and neither does one that touches its order. The rejection names its call, a
// repeat of that is refused, and the status and the database tell of it.
func TestRejectionDropsItsJobAndLeavesATrace(t *testing.T) {
	t.Parallel()
	s := openTill(t, "shared")
	s.order(tillRequest{ID: 4, Amount: 4, Unpaid: true})
	s.converge()
	var noted atomic.Bool
	watching, stop := context.WithCancel(s.bounded())
	defer stop()
	seen := s.followNotes(watching, &noted)
	s.pause(true)
	requests := []tillRequest{{ID: 1, Amount: 1}, {ID: 2, Amount: 102, Unpaid: true}, {ID: 2, Touch: true}, {ID: 3, Amount: 3}, {ID: 4, Touch: true}}
	for _, r := range requests {
		s.order(r)
	}
	s.sql("INSERT INTO t VALUES (1, 50); UPDATE t SET amount = 40 WHERE id = 4")
	s.pause(false)
	s.converge()
	s.want("3", "")

	var request tillRequest
	r := s.rejection("1/1/false")
	if s.must(grid.Unmarshal(r.Request, &request)); r.Unit != "till" || r.Method != "order" || request != (tillRequest{Key: "1", ID: 1, Amount: 1}) {
		t.Errorf("the rejection is of %s.%s, with the request %+v", r.Unit, r.Method, request)
	}
	s.mentions(s.rejection("2/0/true").Reason, "earlier transaction")
	s.mentions(s.rejection("4/0/true").Reason, "changed column amount")
	for _, r := range requests {
		if err := s.call(s.bounded(), r); (err == nil) != (r.ID == 3) || err != nil && !errors.Is(err, processingunit.ErrUndone) {
			t.Errorf("a repeat of %+v gets %v", r, err)
		}
	}
	s.wantRow(`SELECT concat_ws(' ', method, request_id, reason LIKE '%has a row with its key') FROM spacegrid.rejected_write WHERE space = 't' AND key = '1'`,
		"till.order 1/1/false t")
	if status := s.status(); status.Tables[0].Rejections != 4 || status.Tables[0].Rejected != 0 || !strings.Contains(status.LastRejection, `t "`) {
		t.Errorf("the status is %+v", status)
	}
	if s.eventually("the changes", func() bool { return seen.Load() >= int64(len(requests)) }); noted.Load() {
		t.Error("a subscriber has got the note of a change")
	}

	s.sql("UPDATE spacegrid.rejected_write SET at = at - interval '8 days' WHERE key <> '1'")
	s.order(tillRequest{ID: 5, Amount: 105})
	s.converge()
	s.wantRow("SELECT string_agg(key, ' ' ORDER BY key) FROM spacegrid.rejected_write", "1 5")
	s.remove()
}

// A repeat of a plain write with an Idempotency-Key is refused too, also if a constraint makes a transaction of it.
func TestRepeatOfARejectedWriteOverHTTP(t *testing.T) {
	t.Parallel()
	s := newShop(t, `CREATE TABLE plain (id int PRIMARY KEY, n int CHECK (n ^ 2 < 100));
		CREATE TABLE checked (id int PRIMARY KEY, n int UNIQUE CHECK (n ^ 2 < 100))`)
	s.read("{table: plain, owner: shared}, {table: checked, owner: shared, constraints: true}")
	send := func(want map[string]int) {
		for _, table := range []string{"plain", "checked"} {
			for n, status := range want {
				got, body := s.http(http.MethodPut, table+"/entries/"+n, `{"id": `+n+`, "n": `+n+`}`, "Idempotency-Key", "k")
				if got/100 != status/100 || status >= http.StatusBadRequest && !strings.Contains(body, `"undone"`) {
					t.Errorf("the write of %s to %s gets %d %s", n, table, got, body)
				}
			}
		}
	}
	send(map[string]int{"1": http.StatusOK, "11": http.StatusOK})
	s.must(s.g.FlushSink(s.bounded(), "shop"))
	s.must(s.g.WaitReader(s.bounded(), "shop"))
	send(map[string]int{"1": http.StatusOK, "11": http.StatusUnprocessableEntity})
}

// followNotes follows the changes of table t from now on. It counts them, and sets noted if one has a note.
func (s *till) followNotes(ctx context.Context, noted *atomic.Bool) *atomic.Int64 {
	var seen, ready atomic.Int64
	def, _ := s.g.Router().State().Space("t")
	q := cluster.FollowRequest{Space: def.ID}
	for p := range space.PartitionID(s.g.Partitions()) {
		q.From = append(q.From, cluster.FollowFrom{Partition: p, Now: true})
	}
	go func() {
		_ = s.g.Router().Follow(ctx, q, func(it cluster.FollowItem) error { // it ends with ctx
			for i := range it.Changes {
				if order.NoteOf(it.Changes[i].Extra) != "" {
					noted.Store(true)
				}
			}
			if seen.Add(int64(len(it.Changes))); it.Kind == cluster.FollowReady {
				ready.Add(1)
			}
			return nil
		})
	}()
	s.eventually("the stream", func() bool { return ready.Load() == int64(len(q.From)) })
	return &seen
}

// A verdict is carried out only on the job of its own transaction, and with a shared table only once the partition has replicated
// that the sink has passed it.
func TestVerdictNeedsItsSealAndTheWatermark(t *testing.T) {
	t.Parallel()
	s := openTill(t, "shared")
	s.order(tillRequest{ID: 9})
	s.sql("INSERT INTO t VALUES (1, 1), (2, 2), (3, 3)")
	s.converge()
	queue, _ := s.g.Router().State().Space("payments")
	// Each job is ready, as after a cold start, and lacks its due time, as after an earlier release has rescheduled it.
	plant := func(id, sealed, token string, seq space.Seq) {
		e := s.entry(id, `{"id": `+id+`}`)
		value, err := (&jobstate.Awaits{Reader: s.name, Since: time.Now(), Seal: jobstate.SealOf([]byte(sealed))}).In(e.Value)
		s.must(err)
		e.Value = value
		s.must(s.g.Transact(s.bounded(), func(tx *grid.Tx) error {
			if err := tx.Write("payments", e); err != nil {
				return err
			}
			_, err := tx.Change("payments", e.Key, grid.Unset(jobstate.DueField))
			return err
		}))
		v := source.Verdict{Stored: true, Partition: space.PartitionOf([]byte("9"), s.g.Partitions()), Seq: seq}
		v.Token, v.Jobs = []byte(token), []order.JobKey{{Space: uint32(queue.ID), Key: e.Key}}
		s.sql(fmt.Sprintf(`INSERT INTO spacegrid.stage SELECT id, -2, 0, 0, '%s', '\x%x' FROM spacegrid.sink`, token, v.Encode()))
	}
	plant("1", "early", "early", 1<<40)
	plant("2", "later", "former", 1)
	plant("3", "own", "own", 1)
	s.eventually("the verdicts", func() bool {
		return s.sql("SELECT count(*) FROM spacegrid.stage WHERE partition = -2 AND key <> 'early'") == "0"
	})
	s.want("3 9", "1 2")
	s.sql("DELETE FROM spacegrid.stage WHERE partition = -2")
	s.remove()
}

// A resync replaces dead letters by entries, so their jobs get no verdict, even if a part of the transaction is written later. The
// operator decides them.
func TestResyncLeavesJobsToTheOperator(t *testing.T) {
	t.Parallel()
	s := openTill(t, "grid")
	for id := range int64(3) {
		s.order(tillRequest{ID: id + 1, Amount: 101})
	}
	s.deliver()
	s.sql("ALTER TABLE t DROP CONSTRAINT small")
	s.wait()
	s.must(s.g.ResyncSink(s.bounded(), s.name))
	s.deliver()
	s.wantRow("SELECT count(*) FROM t", "3")
	s.want("", "1 2 3")
	s.must(s.queue().Cancel(s.bounded(), []byte("1")))
	s.must(s.queue().Release(s.bounded(), []byte("2")))
	s.want("2", "3")
	s.wantError(s.queue().Release(s.bounded(), []byte("2")), grid.ErrNotFound, "waits for the tables")
	if done, err := s.queue().ReleaseAll(s.bounded()); err != nil || done.Done != 1 {
		t.Errorf("%+v, %v", done, err)
	}
	s.want("2 3", "")

	s.sql("ALTER TABLE t ADD CHECK (id < 4)")
	s.wait()
	s.order(tillRequest{ID: 4, Stock: true})
	s.deliver()
	s.sql(`DELETE FROM spacegrid.dead_letter WHERE key = '4'; UPDATE spacegrid.dead_letter SET parked = false`) // as a resync of the order's partition does
	letters, err := s.g.DeadLetters(s.bounded(), s.name, grid.DeadLetterID{}, 100)
	s.must(err)
	s.must(s.g.ReplayDeadLetter(s.bounded(), s.name, letters[0].DeadLetterID))
	s.deliver()
	s.wantRow("SELECT amount FROM stock", "1")
	s.want("2 3", "4")
}

// A job that cannot be covered by one sink's verdict fails its transaction.
func TestJobNeedsTheTablesOfOneReader(t *testing.T) {
	t.Parallel()
	s := openTill(t, "grid")
	other := newOwned(t, s.g, &ownedCase{name: "other", schema: "CREATE TABLE t (id bigint PRIMARY KEY)"})
	try := func(jobs int, queue string, tables ...string) error {
		return s.g.Transact(s.bounded(), func(tx *grid.Tx) (err error) {
			for _, name := range tables {
				err = errors.Join(err, tx.Write(name, s.entry("1", `{"id": 1}`)))
			}
			for id := range jobs {
				err = errors.Join(err, tx.WriteAfterStored(queue, s.entry(strconv.Itoa(1000+id), fmt.Sprintf(`{"id": %d}`, 1000+id))))
			}
			return err
		})
	}
	s.wantError(try(1, "payments", "charges"), grid.ErrInvalid, "writes none", "Touch")
	s.wantError(try(1, "payments", "t", other.name), grid.ErrInvalid, "readers t and other")
	s.wantError(try(1, "stock", "t"), grid.ErrInvalid, "a table itself")
	s.wantError(try(200, "payments", "t"), grid.ErrTooLarge, "write one such job")
	s.wantAbsent("1")
	s.want("", "")
}

// Orders of which every fifth is refused arrive on a hot key and through a worker, while the database stops, and the host of the
// reader dies with verdicts to carry out. Each order in the table is paid for once, and no other one.
func TestPaymentsFollowTheTablesThroughFaults(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		owner   string
		options []gridtest.Option
	}{
		"owned, one group":     {"grid", nil},
		"shared, three groups": {"shared", []gridtest.Option{groupstest.PerMember}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := postgrestest.Start(t, "wal_level = logical", "fsync = off")
			t.Cleanup(func() { _ = server.Close() })
			members := gridtest.New(t, 3, append(c.options, configureOwned)...)
			s := &till{owned: newWritten(t, members.Dial(), server.NewDatabase(t), tillSchema, tablesOfTill(c.owner))}
			members.Deploy(func() *processingunit.Unit { return s.unit(false) })
			s.must(s.unit(true).DeployWorkers(s.bounded(), members.Dial()))
			var sold int64
			for s.onWorkers.Load() == 0 && sold < 2000 {
				sold = s.sell(sold)
			}
			s.flush()
			s.must(server.Stop())
			sold = s.sell(sold)
			s.must(server.Restart())

			s.deliver()
			conn, err := pgx.Connect(s.bounded(), s.dsn)
			s.must(err)
			defer conn.Close(t.Context())
			_, err = conn.Exec(s.bounded(), `CREATE FUNCTION held() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_advisory_xact_lock(1); RETURN OLD; END';
				CREATE TRIGGER held BEFORE DELETE ON spacegrid.stage FOR EACH ROW WHEN (OLD.partition = -2) EXECUTE FUNCTION held();
				SELECT pg_advisory_lock(1)`)
			s.must(err)
			sold = s.sell(sold)
			const blocked = "FROM pg_stat_activity WHERE wait_event = 'advisory' AND query LIKE 'DELETE%'"
			s.eventually("a host that has woken jobs, and not removed their verdicts", func() bool { return s.sql("SELECT count(*) "+blocked) != "0" })
			host := s.status().Host
			for member := range 3 {
				if members.Name(member) == host {
					members.Kill(member)
				}
			}
			s.sql("SELECT count(pg_terminate_backend(pid)) " + blocked)
			s.must(conn.Close(t.Context()))
			sold = s.sell(sold)

			s.deliver()
			for s.dropLetters() != "" {
				s.deliver()
			}
			s.want(s.sql("SELECT string_agg(id::text, ' ') FROM t"), "")
			s.wantRow("SELECT count(*) FROM t", strconv.FormatInt(sold*4/5, 10))
			if s.onWorkers.Load() == 0 {
				t.Error("no call has reached the worker")
			}
			for id := int64(5); c.owner == "shared" && id <= sold; id += 5 {
				s.rejection(fmt.Sprint(id, "/101/false"))
			}
		})
	}
}

// sell makes twenty orders at once, with the ids after sold, and returns the last.
func (s *till) sell(sold int64) int64 {
	var buying sync.WaitGroup
	ctx := s.bounded()
	for id := sold + 1; id <= sold+20; id++ {
		r := tillRequest{ID: id, Amount: 1, Stock: id%5 == 1 || id%5 == 2, Slow: true}
		if id%5 == 0 {
			r.Amount = 101
		}
		buying.Go(func() {
			for err := s.call(ctx, r); err != nil && !errors.Is(err, processingunit.ErrUndone); err = s.call(ctx, r) {
				if ctx.Err() != nil {
					s.Errorf("order %d: %v", id, err)
					return
				}
			}
		})
	}
	buying.Wait()
	return sold + 20
}

// The host of a reader gets the watermarks of partitions that it does not hold from other members.
func TestVerdictsOfOtherMembersPartitions(t *testing.T) {
	t.Parallel()
	dsn, certs := postgres.Shared.Server(t).NewDatabase(t), t.TempDir()
	c := gridtest.New(t, 2, configureOwned, func(c *grid.Config) {
		c.Groups, c.Copies, c.Security = 2, 1, &grid.Security{Certs: certs, NewAuthority: true}
	})
	s := &till{owned: newWritten(t, c.Member(0), dsn, tillSchema, tablesOfTill("shared"))}
	c.Deploy(func() *processingunit.Unit { return s.unit(false) })
	s.sell(0)
	s.converge()
	s.want("1 2 3 4 6 7 8 9 11 12 13 14 16 17 18 19", "")
	s.remove()
}

// In a secured grid, the rules of a unit let its worker write and run such jobs.
func TestWorkerOfASecuredGridWaitsForTheTables(t *testing.T) {
	t.Parallel()
	dsn, config := postgres.Shared.Server(t).NewDatabase(t), grid.Config{Listen: "127.0.0.1:0", Gossip: "127.0.0.1:0"}
	configureOwned(&config)
	member, ca := accesstest.Open(t, config)
	s := &till{owned: newWritten(t, member, dsn, tillSchema, tablesOfTill("shared"))}
	u := s.unit(true)
	rules, err := u.WorkerRules()
	s.must(err)
	worker, err := grid.DialWith(s.bounded(), grid.Login{CAFile: ca, Token: accesstest.Add(t, member, "worker", strings.Join(rules, " "))}.Dial, member.Node().Addr())
	s.must(err)
	defer worker.Close()
	s.must(u.DeployWorkers(s.bounded(), worker))
	for id, amount := range map[string]string{"1": "1", "2": "102"} {
		e := s.entry(id, `{"id": `+id+`, "amount": `+amount+`}`)
		s.must(worker.Transact(s.bounded(), func(tx *grid.Tx) error { return errors.Join(tx.Write("t", e), tx.WriteAfterStored("payments", e)) }))
	}
	s.converge()
	s.want("1", "")
	s.remove()
}
