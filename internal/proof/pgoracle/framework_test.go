//go:build proof

package pgoracle

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab/labtest"
	reader "github.com/spacegrid/spacegrid/reader/postgres"
)

const (
	crowdClients = 64
	// storyLines is how many of the last transactions a failure shows.
	storyLines = 30
)

// On schemas as frameworks write them, with the settings of a new application, the grid and SQL accept and refuse the same
// transactions, and there is no dead letter. The everyday forms never wait for the database. Then a crowd writes at once, and
// nothing that was acknowledged is undone.
func TestFrameworksSchemasAgreeWithSQL(t *testing.T) {
	for lane := range uint64(2) {
		groups := 1 + 2*int(lane)
		t.Run(fmt.Sprint("groups=", groups), func(t *testing.T) {
			t.Parallel()
			var s *stand
			for seed := *firstSeed + (*firstSeed+lane)%2; seed < *firstSeed+uint64(*schemas); seed += 2 {
				if s == nil {
					s = newStand(t, 1, groups)
				}
				if !t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { s.runFramework(t, DrawFramework(seed)) }) {
					s.members.KillAll()
					s = nil
				}
			}
		})
	}
}

// frameworkRun is the life of one Framework schema. The session's search path has the reference.
type frameworkRun struct {
	*testing.T
	*stand
	f *Framework
	// seen has the rows that the reference had when it last wrote them, or tried to.
	seen   map[*FrameworkTable]*[frameworkKeys]bool
	story  []string
	counts map[string]int
}

func (s *stand) runFramework(t *testing.T, f *Framework) {
	r := &frameworkRun{T: t, stand: s, f: f, seen: map[*FrameworkTable]*[frameworkKeys]bool{}, counts: map[string]int{}}
	defer func() {
		if t.Failed() {
			t.Logf("to repeat: -oracle.seed=%d -oracle.schemas=1 -oracle.transactions=%d\n%.6000s\n%s",
				f.Seed, *transactions, f.Real, strings.Join(r.story[max(0, len(r.story)-storyLines):], "\n"))
		}
	}()
	r.attach()
	for n := 1; n <= *transactions; n++ {
		if r.send(); n%*verdictsPerRound == 0 || n == *transactions {
			r.compare()
		}
	}
	r.checkWaits()
	r.crowd(max(*transactions/10, 2*crowdClients))

	r.must(r.g.RemoveReader(t.Context(), f.Name(), false))
	r.must(r.g.DropSpace(t.Context(), r.receipts()))
	for _, table := range slices.Backward(f.Tables) {
		r.must(r.g.DropSpace(t.Context(), table.Name))
	}
	r.sql(fmt.Sprintf("DROP SCHEMA %s, %[1]s_reference CASCADE", f.Name()))
	if t.Log(r.counts); r.counts["accepted"] == 0 || r.counts["refused"] == 0 {
		t.Error("all transactions have one verdict")
	}
}

func (r *frameworkRun) must(err error) {
	r.Helper()
	labtest.Must(r.T, err)
}

func (r *frameworkRun) sql(statements string) {
	r.Helper()
	_, err := r.conn.PgConn().Exec(r.Context(), statements).ReadAll()
	r.must(err)
}

func (r *frameworkRun) run(args ...string) {
	r.Helper()
	if failure := r.command(r.Context(), args...); failure != "" {
		r.Fatal(failure)
	}
}

// receipts names the table in which each transaction of the crowd inserts a row.
func (r *frameworkRun) receipts() string { return r.f.Name() + "_receipts" }

// attach makes both copies, and adds the reader of a plan.
func (r *frameworkRun) attach() {
	f := r.f
	r.sql(fmt.Sprintf(`CREATE EXTENSION IF NOT EXISTS citext SCHEMA public; SET TimeZone = UTC; CREATE SCHEMA %s AUTHORIZATION %s;
CREATE SCHEMA %[1]s_reference; SET search_path = %[1]s_reference, public; %[3]s`, f.Name(), Role, f.Judge))
	r.sql(fmt.Sprintf("SET LOCAL ROLE %s; SET LOCAL search_path = %s, public; %s CREATE TABLE %s (id int PRIMARY KEY)", Role, f.Name(), f.Real, r.receipts()))

	names := []string{f.Name() + "." + r.receipts()}
	for _, table := range f.Tables {
		names, r.seen[table] = append(names, f.Name()+"."+table.Name), new([frameworkKeys]bool)
	}
	dsn := strings.Replace(r.conn.Config().ConnString(), "user=postgres", "user="+Role, 1)
	plan, err := reader.Plan(r.Context(), dsn, "env:"+dsnEnv, names, source.OwnerGrid)
	r.must(err)
	r.run("reader", "add", f.Name(), "--config", plan, "--wait")
}

func (r *frameworkRun) exists(t *FrameworkTable, key int) bool { return r.seen[t][key] }

// send has the reference and the grid judge one transaction.
func (r *frameworkRun) send() {
	writes := r.f.Next(r.exists)
	want, got := r.judge(writes), r.commit(writes, 0)
	r.story = append(r.story, fmt.Sprintf("%v\n\tSQL: %v\n\tgrid: %v", writes, want, got))
	switch {
	case got != nil && !isRefusal(got):
		r.Fatalf("the grid fails with no refusal: %v", got)
	case (want == nil) != (got == nil):
		r.Fatalf("%v: SQL says %v, and the grid %v", writes, want, got)
	case want == nil:
		r.counts["accepted"]++
	default:
		r.counts["refused"]++
	}
}

// isRefusal reports whether an error says that a transaction is wrong, and has had no effect.
func isRefusal(err error) bool {
	return errors.Is(err, grid.ErrInvalid) || errors.Is(err, grid.ErrExists) || errors.Is(err, grid.ErrNotFound) || errors.Is(err, space.ErrRange)
}

// judge runs a transaction on the reference, and returns why that has refused it.
func (r *frameworkRun) judge(writes []RowWrite) error {
	pg := r.conn.PgConn()
	r.sql("BEGIN")
	for _, w := range writes {
		sql, parameters := w.Statement()
		result := pg.ExecParams(r.Context(), sql, parameters, nil, nil, nil).Read()
		if result.Err == nil && result.CommandTag.RowsAffected() == 0 {
			r.seen[w.Table][w.Key] = false
			r.sql("ROLLBACK")
			return grid.ErrNotFound
		}
		if result.Err != nil {
			r.sql("ROLLBACK")
			return r.refusal(result.Err)
		}
	}
	if _, err := pg.Exec(r.Context(), "COMMIT").ReadAll(); err != nil {
		return r.refusal(err)
	}
	for _, w := range writes {
		r.seen[w.Table][w.Key] = w.Kind != Delete
	}
	return nil
}

// refusal returns an error of the reference, and fails the test if the statement itself is wrong.
func (r *frameworkRun) refusal(err error) error {
	if pg, ok := errors.AsType[*pgconn.PgError](err); !ok || !slices.Contains([]string{"22", "23", "P0"}, pg.Code[:2]) {
		r.Fatal(err)
	}
	return err
}

// commit sends a transaction to the grid, with a receipt unless that is 0. A single write without one is a plain operation.
func (r *frameworkRun) commit(writes []RowWrite, receipt int) error {
	ctx, cancel := context.WithTimeout(r.Context(), patience)
	defer cancel()
	if len(writes) == 1 && receipt == 0 {
		return r.writeAlone(ctx, &writes[0])
	}
	return r.g.Transact(ctx, func(tx *grid.Tx) error {
		for i := range writes {
			if err := writeRow(tx, &writes[i]); err != nil {
				return err
			}
		}
		if receipt == 0 {
			return nil
		}
		return writeIn(tx, r.receipts(), &Write{Key: Key{ID: strconv.Itoa(receipt)}, Kind: Put, Set: Row{idColumn: Int(receipt)}})
	})
}

func (w *RowWrite) changeParts() (parts []grid.ChangePart) {
	for _, x := range w.Set {
		parts = append(parts, grid.Set(x.Column, x.Go))
	}
	return parts
}

func (w *RowWrite) value() ([]byte, error) {
	fields := map[string]any{}
	for _, x := range w.Set {
		fields[x.Column] = x.Go
	}
	return grid.Marshal(fields)
}

func writeRow(tx *grid.Tx, w *RowWrite) error {
	name, key := w.Table.Name, w.EntryKey()
	switch w.Kind {
	case Update:
		_, err := tx.Change(name, key, w.changeParts()...)
		return err
	case Delete:
		_, err := tx.Take(name, key)
		return err
	default:
		if _, err := tx.Read(name, key); !errors.Is(err, grid.ErrNotFound) {
			return errors.Join(err, grid.ErrExists)
		}
		value, err := w.value()
		if err != nil {
			return err
		}
		return tx.Write(name, grid.Entry{Key: key, Value: value, Kind: grid.Fields})
	}
}

func (r *frameworkRun) writeAlone(ctx context.Context, w *RowWrite) error {
	if w.Kind == Update {
		_, err := r.g.Change(ctx, w.Table.Name, w.EntryKey(), w.changeParts()...)
		return err
	}
	def, err := r.g.Describe(ctx, w.Table.Name)
	r.must(err)
	op := space.Op{Code: space.OpTake, Space: def.ID, Key: w.EntryKey()}
	if w.Kind == Insert {
		op.Code, op.Mode, op.Kind = space.OpWrite, space.ModeInsert, space.KindFields
		if op.Value, err = w.value(); err != nil {
			return err
		}
	}
	b := r.g.NewBatch()
	b.Do(op)
	if err := r.g.Run(ctx, b); err != nil {
		return err
	}
	_, err = b.Result(0)
	return err
}

// compare requires that there is no dead letter, and that both copies have the same rows.
func (r *frameworkRun) compare() {
	r.run("pump", "flush", r.f.Name())
	for _, table := range r.f.Tables {
		var got, want string
		r.must(r.conn.QueryRow(r.Context(), table.Content(r.f.Name()), pgx.QueryExecModeSimpleProtocol).Scan(&got))
		r.must(r.conn.QueryRow(r.Context(), table.Content(r.f.Name()+"_reference"), pgx.QueryExecModeSimpleProtocol).Scan(&want))
		if got != want {
			r.Fatalf("table %s has\n%.3000s\nwant\n%.3000s", table.Name, got, want)
		}
	}
}

func (r *frameworkRun) checkWaits() {
	all, err := r.g.Readers(r.Context())
	r.must(err)
	for _, w := range all[0].Waits {
		r.counts["waited"] += int(w.Count)
	}
	if r.f.Everyday && len(all[0].Waits) > 0 {
		r.Errorf("calls have waited for everyday forms: %+v", all[0].Waits)
	}
}

// crowd sends transactions from many clients at once. The receipts in the table must be those that were acknowledged.
func (r *frameworkRun) crowd(transactions int) {
	drawn := make([][]RowWrite, transactions)
	for i := range drawn {
		drawn[i] = r.f.Next(r.exists)
	}
	errs := make([]error, transactions)
	var wg sync.WaitGroup
	for client := range crowdClients {
		wg.Go(func() {
			for i := client; i < transactions; i += crowdClients {
				errs[i] = r.commit(drawn[i], i+1)
			}
		})
	}
	wg.Wait()

	var acknowledged []int
	for i, err := range errs {
		if err == nil {
			acknowledged = append(acknowledged, i+1)
		} else if !isRefusal(err) {
			r.Errorf("in a crowd, %v fails with no refusal: %v", drawn[i], err)
		}
	}
	r.counts["accepted in a crowd"] = len(acknowledged)
	r.run("pump", "flush", r.f.Name())
	r.run("reader", "wait", r.f.Name())
	r.run("reader", "verify", r.f.Name())
	rows, err := r.conn.Query(r.Context(), fmt.Sprintf("SELECT id FROM %s.%s ORDER BY id", r.f.Name(), r.receipts()), pgx.QueryExecModeSimpleProtocol)
	r.must(err)
	stored, err := pgx.CollectRows(rows, pgx.RowTo[int])
	if r.must(err); !slices.Equal(stored, acknowledged) {
		r.Errorf("the table has the receipts %v, and %v were acknowledged", stored, acknowledged)
	}
}
