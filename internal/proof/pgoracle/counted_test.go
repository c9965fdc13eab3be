//go:build proof

package pgoracle

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/entry/rejected"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab/labtest"
)

// On drawn counters and bounds, with SQL's additions and faults, no addition counts twice or is lost: a row has those of SQL and
// of the sales whose orders exist, and every other sale has one job. The grid refuses, and the sink rejects, exactly what the model
// does wherever that knows the order. While the sink is paused, an entry is its row plus what is waiting.
func TestCountersAddUp(t *testing.T) {
	for lane := range uint64(2) {
		groups := 1 + 2*int(lane)
		t.Run(fmt.Sprint("groups=", groups), func(t *testing.T) {
			t.Parallel()
			var s *stand
			for seed := *firstSeed + (*firstSeed+lane)%2; seed < *firstSeed+uint64(*schemas+1)/2; seed += 2 {
				if s == nil {
					s = newStand(t, 1, groups)
				}
				if !t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { s.runCounted(t, DrawCounted(seed)) }) {
					s.members.KillAll()
					s = nil
				}
			}
		})
	}
}

// countedRun is the life of one Counted schema.
type countedRun struct {
	*testing.T
	*stand
	c *Counted
	// rows is the model of the table: SQL's writes so far, and the sales of earlier rounds. sales are those of this round.
	rows     Items
	sales    []Sale
	lastSale int // of the earlier rounds
	// story has what has happened in this round.
	story  []string
	counts map[string]int
}

func (s *stand) runCounted(t *testing.T, c *Counted) {
	ddl, items := c.DDL()
	r, config := &countedRun{T: t, stand: s, c: c, rows: items, counts: map[string]int{}}, c.Config("env:"+dsnEnv)
	defer func() {
		if t.Failed() {
			t.Logf("to repeat: -oracle.seed=%d -oracle.schemas=1 -oracle.transactions=%d\n%s%s%s", c.Seed, *transactions, ddl, config, strings.Join(r.story, "\n"))
		}
	}()
	r.must(r.sql(fmt.Sprintf("CREATE SCHEMA %s AUTHORIZATION %s; SET search_path = %[1]s; SET LOCAL ROLE %[2]s; %s", c.Name(), Role, ddl)))
	if failure := r.command(t.Context(), "reader", "add", c.Name(), "--config", config, "--wait"); failure != "" {
		t.Fatal(failure)
	}
	for r.counts["transactions"] < *transactions {
		r.round(c.NextRound(*transactions - r.counts["transactions"]))
	}
	r.must(r.g.RemoveReader(t.Context(), c.Name(), false))
	r.must(errors.Join(r.g.DropSpace(t.Context(), r.space("items")), r.g.DropSpace(t.Context(), r.space("orders"))))
	r.must(r.sql("DROP SCHEMA " + c.Name() + " CASCADE"))
	t.Log(r.counts)
}

func (r *countedRun) must(err error) {
	r.Helper()
	labtest.Must(r.T, err)
}

func (r *countedRun) sql(statements string) error {
	_, err := r.conn.PgConn().Exec(r.Context(), statements).ReadAll()
	return err
}

func (r *countedRun) space(table string) string { return r.c.Name() + "_" + table }

func (r *countedRun) round(round CountedRound) {
	r.story, r.sales = []string{fmt.Sprintf("-- %+v from %+v", round, r.rows)}, nil
	if r.counts[string(round.Event)]++; round.Paused {
		r.pause(true)
	}
	for range round.Sales {
		if w, writes := r.c.NextOfficeWrite(&round); writes {
			r.writeBySQL(&w)
		}
		r.sell(r.c.NextSale(&round), !round.Office && round.Exact())
	}
	if round.Paused {
		r.awaitEntries(r.rows.With(r.sales...))
		r.pause(false)
	}
	switch round.Event { // it meets the sink and the reader at work
	case Disconnect:
		r.must((&database{ctx: r.Context(), conn: r.conn}).disconnect())
	case Crash:
		r.members.KillAll()
		r.start(r.T)
	default:
	}
	r.compare(&round)
}

func (r *countedRun) pause(paused bool) {
	r.must(r.g.AlterSink(r.Context(), r.c.Name(), grid.SinkAlteration{Paused: &paused}))
	labtest.Await(r.T, patience, "the sink follows", func(ctx context.Context) error {
		status, err := r.g.Inspect(ctx, r.g.Members()[0].ID, "sinks")
		if err == nil && strings.Contains(string(status), `"paused"`) != paused {
			err = fmt.Errorf("it is %s", status)
		}
		return err
	})
}

// writeBySQL leaves out a write that a CHECK refuses.
func (r *countedRun) writeBySQL(w *OfficeWrite) {
	err := r.sql(r.c.SQL(w))
	if pg, ok := errors.AsType[*pgconn.PgError](err); ok && pg.Code == "23514" {
		return
	}
	r.must(err)
	r.rows.Write(w)
	r.story = append(r.story, r.c.SQL(w))
	r.counts["by SQL"]++
}

// sell sends a sale. known says that the model has the entries.
func (r *countedRun) sell(s Sale, known bool) {
	ctx, cancel := context.WithTimeout(r.Context(), patience)
	defer cancel()
	err := r.g.Transact(ctx, func(tx *grid.Tx) error {
		for i, a := range s.Additions {
			parts := []grid.ChangePart{grid.Add(CounterName(a.Counter), a.Amount)}
			if r.c.Decimal {
				parts[0] = grid.AddDecimal(CounterName(a.Counter), r.c.Literal(a.Amount))
			}
			if i == 0 && s.Noted != 0 {
				parts = append(parts, grid.Set("note", s.Number))
			}
			if _, err := tx.Change(r.space("items"), []byte(strconv.Itoa(a.Item)), parts...); err != nil {
				return err
			}
		}
		buyer := Int(1)
		if s.Stranger {
			buyer = Int(2)
		}
		return writeIn(tx, r.space("orders"), &Write{Key: Key{ID: strconv.Itoa(s.Number)}, Kind: Put, Set: Row{idColumn: Int(s.Number), "buyer": buyer}})
	})
	r.story = append(r.story, fmt.Sprintf("%+v: %v", s, err))
	refused := errors.Is(err, grid.ErrCheck)
	if !refused {
		r.must(err)
	}
	if known && refused != r.c.Refuses(r.rows.With(r.sales...), &s) {
		r.Fatalf("the model disagrees about sale %d on %+v", s.Number, r.rows.With(r.sales...))
	}
	if refused {
		r.counts["refused"]++
		return
	}
	r.sales = append(r.sales, s)
	r.counts["transactions"]++
}

// itemOf converts the values of the columns a, b and cap.
func (r *countedRun) itemOf(values ...any) Item {
	var amounts [3]int
	for i, value := range values {
		n, _ := strconv.ParseFloat(fmt.Sprint(value), 64) // null is 0
		if r.c.Decimal {
			n *= 100
		}
		amounts[i] = int(math.Round(n))
	}
	return Item{Counters: [2]int(amounts[:]), Cap: amounts[2], Uncapped: values[2] == nil}
}

func (r *countedRun) checkEntries(ctx context.Context, want Items) error {
	entries := Items{}
	err := r.g.Transact(ctx, func(tx *grid.Tx) error {
		for id := range want {
			var fields map[string]any
			e, err := tx.Read(r.space("items"), []byte(strconv.Itoa(id)))
			if err = errors.Join(err, grid.Unmarshal(e.Value, &fields)); err != nil {
				return err
			}
			entries[id] = r.itemOf(fields["a"], fields["b"], fields["cap"])
		}
		return nil
	})
	if err == nil && !maps.Equal(entries, want) {
		err = fmt.Errorf("the entries are %+v, want %+v", entries, want)
	}
	return err
}

func (r *countedRun) awaitEntries(want Items) {
	labtest.Await(r.T, patience, "the entries are their rows plus what is waiting", func(ctx context.Context) error { return r.checkEntries(ctx, want) })
}

func (r *countedRun) compare(round *CountedRound) {
	for _, args := range [][]string{{"pump", "flush", r.c.Name()}, {"reader", "wait", r.c.Name()}} {
		if failure := r.command(r.Context(), args...); failure != "" {
			r.Fatal(failure)
		}
	}
	jobs := r.takeJobs()
	if want := r.c.Rejects(r.rows, r.sales); round.Exact() && !slices.Equal(jobs, want) {
		r.Fatalf("the sales %v were rejected, want %v", jobs, want)
	}
	rows, err := r.conn.Query(r.Context(), "SELECT id FROM orders WHERE id > $1", pgx.QueryExecModeSimpleProtocol, r.lastSale)
	r.must(err)
	orders, err := pgx.CollectRows(rows, pgx.RowTo[int])
	r.must(err)
	var numbers []int
	for _, s := range r.sales {
		if numbers, r.lastSale = append(numbers, s.Number), s.Number; slices.Contains(orders, s.Number) {
			r.rows = r.rows.With(s)
		}
	}
	if all := slices.Sorted(slices.Values(slices.Concat(orders, jobs))); !slices.Equal(all, numbers) {
		r.Fatalf("the sales %v have become the orders %v and the jobs %v", numbers, orders, jobs)
	}
	r.counts["rejected"] += len(jobs)
	r.checkRows()
	r.must(r.checkEntries(r.Context(), r.rows))
}

// takeJobs removes the jobs of rejected sales, and returns their numbers in ascending order.
func (r *countedRun) takeJobs() (numbers []int) {
	for {
		entries, err := r.g.TakeMatch(r.Context(), rejected.Queue(r.space("items")).Name, grid.Template{}, grid.TakeOptions{})
		if errors.Is(err, grid.ErrNotFound) || err == nil && len(entries) == 0 {
			return slices.Sorted(slices.Values(numbers))
		}
		r.must(err)
		job, err := rejected.Decode(entries[0].Value)
		r.must(err)
		number, err := strconv.Atoi(string(job.Writes[len(job.Writes)-1].Key))
		r.must(err)
		numbers, r.story = append(numbers, number), append(r.story, fmt.Sprintf("job %d: %s", number, job.Reason))
	}
}

// checkRows also requires that the trigger has seen each addition once.
func (r *countedRun) checkRows() {
	var id int
	var a, b, limit, audited any
	found := Items{}
	rows, err := r.conn.Query(r.Context(), "SELECT id, a::text, b::text, cap::text, (SELECT sum(added) FROM audit WHERE item = id)::text FROM items", pgx.QueryExecModeSimpleProtocol)
	r.must(err)
	_, err = pgx.ForEachRow(rows, []any{&id, &a, &b, &limit, &audited}, func() error {
		if found[id] = r.itemOf(a, b, limit); r.c.Audited && r.itemOf(audited, b, limit) != found[id] {
			return fmt.Errorf("the trigger has seen %v added to item %d, which has %v", audited, id, a)
		}
		return nil
	})
	if r.must(err); !maps.Equal(found, r.rows) {
		r.Fatalf("the rows are %+v, want %+v", found, r.rows)
	}
}
