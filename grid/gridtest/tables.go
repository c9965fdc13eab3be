package gridtest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/jobs"
	"github.com/spacegrid/spacegrid/internal/encoding/order"
	"github.com/spacegrid/spacegrid/internal/entry/rejected"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
)

// pendingTransaction is one that the tables lack.
type pendingTransaction struct {
	rejected.Pending
	key []byte // of its record
	job *rejected.Job
}

// PauseTables makes the units' tables fall behind, as in an outage of their database. Transactions go on committing, but the jobs
// of grid.Tx.WriteAfterStored wait until [Cluster.ResumeTables], and [Cluster.Reject] can undo them. Without it, a transaction is
// in the tables as soon as it commits. So is a write outside a method or a transaction, also meanwhile.
func (c *Cluster) PauseTables() {
	c.t.Helper()
	c.onTables(func(ctx context.Context, g *grid.Grid) error {
		_, err := g.CreateSpace(ctx, space.Definition{Name: hosting.PendingSpace, Shape: space.ShapeFields})
		return err
	})
	c.Await("every member knows of the pause", func() bool {
		return !slices.ContainsFunc(c.members, func(g *grid.Grid) bool {
			if g == nil {
				return false
			}
			_, known := g.Router().State().Space(hosting.PendingSpace)
			return !known
		})
	})
	c.tables.Paused.Store(true)
}

// ResumeTables stores the transactions since [Cluster.PauseTables] that were not rejected, which makes their jobs ready. Call it
// while no transaction is under way.
func (c *Cluster) ResumeTables() {
	c.t.Helper()
	if !c.tables.Paused.Swap(false) {
		return
	}
	c.onTables(func(ctx context.Context, g *grid.Grid) error {
		all, err := pendingIn(ctx, g)
		for i := 0; err == nil && i < len(all); i++ {
			err = all[i].conclude(ctx, g, true)
		}
		return err
	})
}

// Reject does what a shared table does at a conflict. It rejects the first transaction since [Cluster.PauseTables] that has
// written an entry of a table, and each later one that has written an entry of a rejected one. The key is given as for
// grid.Space.Read. An update that only adds to counters neither takes later updates along nor goes with earlier ones.
//
// When it returns, their writes to tables are undone, the jobs that waited for them are gone, and a repeat of one of their
// request ids gets processingunit.ErrUndone. Each is a job for the function of processingunit.OnRejected: that of the first
// table with one that it wrote, or else that of table. Reject fails the test if there is no such transaction. Call it while none
// is under way.
func (c *Cluster) Reject(table string, key any) {
	c.t.Helper()
	if !c.tables.Paused.Load() {
		c.t.Fatal("gridtest: a transaction is in the tables at once, unless PauseTables is called before it")
	}
	k, err := grid.Key(key)
	c.check(err)
	c.onTables(func(ctx context.Context, g *grid.Grid) error {
		all, err := pendingIn(ctx, g)
		if err != nil {
			return err
		}
		doomed := chainFrom(all, rejected.Write{Space: table, Key: k}, c.tables.CountersOf)
		if len(doomed) == 0 {
			return fmt.Errorf("no transaction since PauseTables has written entry %q of table %s", k, table)
		}
		c.tables.Paused.Store(false) // the entries get their rows back, which is no transaction for the tables
		err = g.Transact(ctx, func(tx *grid.Tx) error { return undo(tx, doomed, c.tables.CountersOf) })
		c.tables.Paused.Store(true)
		for i := 0; err == nil && i < len(doomed); i++ {
			if err = doomed[i].conclude(ctx, g, false); err == nil {
				err = doomed[i].handOver(ctx, g, table)
			}
		}
		return err
	})
}

// onTables calls fn with a running member.
func (c *Cluster) onTables(fn func(context.Context, *grid.Grid) error) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), patience)
	defer cancel()
	c.check(fn(ctx, c.Member(max(0, slices.IndexFunc(c.members, func(g *grid.Grid) bool { return g != nil })))))
}

// pendingIn returns the transactions that the tables lack, in the order of their commits.
func pendingIn(ctx context.Context, g *grid.Grid) (all []*pendingTransaction, _ error) {
	for e, err := range g.Query(ctx, hosting.PendingSpace, nil, grid.QueryOptions{AllowScan: true}) {
		t := &pendingTransaction{key: e.Key}
		if err == nil {
			err = grid.Unmarshal(e.Value, &t.Pending)
		}
		if err == nil {
			t.job, err = rejected.Decode(t.Job)
		}
		if err != nil {
			return nil, err
		}
		all = append(all, t)
	}
	slices.SortFunc(all, func(a, b *pendingTransaction) int { return cmp.Compare(a.Number, b.Number) })
	return all, nil
}

// chainFrom returns the transactions that a conflict in one row takes along, with their reasons.
func chainFrom(all []*pendingTransaction, conflict rejected.Write, counters countersOf) (doomed []*pendingTransaction) {
	var rows []rejected.Write
	reason := "the test has rejected it"
	for _, t := range all {
		at := slices.IndexFunc(t.job.Writes, func(w rejected.Write) bool {
			return doomed == nil && sameRow(&w, &conflict) || slices.ContainsFunc(rows, func(r rejected.Write) bool { return counters.restsOn(&w, &r) })
		})
		if at >= 0 {
			t.job.Reason = fmt.Sprintf("row %q of table %s: %s", t.job.Writes[at].Key, t.job.Writes[at].Space, reason)
			doomed, rows, reason = append(doomed, t), append(rows, t.job.Writes...), "an earlier transaction that wrote it was rejected"
		}
	}
	return doomed
}

// undo gives the entries of transactions their earlier values, with what other transactions have added to their counters.
func undo(tx *grid.Tx, doomed []*pendingTransaction, counters countersOf) error {
	for _, t := range slices.Backward(doomed) {
		for _, w := range slices.Backward(t.job.Writes) {
			value, err := counters.undone(tx, &w)
			switch {
			case err != nil:
			case value == nil:
				_, err = tx.Delete(w.Space, w.Key)
			default:
				err = tx.Write(w.Space, grid.Entry{Key: w.Key, Value: value, Kind: grid.Fields})
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// conclude releases or removes the jobs of a transaction, and forgets it.
func (t *pendingTransaction) conclude(ctx context.Context, g *grid.Grid, stored bool) error {
	awaited, _ := order.Note(t.Note).Awaited()
	for _, job := range awaited.Jobs {
		q, err := jobs.Open(ctx, g, g.SpaceName(space.ID(job.Space)))
		if err == nil {
			err = q.Decide(ctx, job.Key, awaited.Token, stored)
		}
		if err != nil {
			return err
		}
	}
	return g.Transact(ctx, func(tx *grid.Tx) error {
		_, err := tx.Delete(hosting.PendingSpace, t.key)
		return err
	})
}

// handOver refuses repeats of a rejected transaction's request, and makes its job.
func (t *pendingTransaction) handOver(ctx context.Context, g *grid.Grid, table string) error {
	state := g.Router().State()
	for _, w := range slices.Backward(t.job.Writes) {
		if _, shared := state.Space(rejected.Queue(w.Space).Name); shared {
			table = w.Space
		}
	}
	queue := rejected.Queue(table)
	if _, err := g.CreateSpace(ctx, queue); err != nil && !errors.Is(err, grid.ErrSpaceConflict) { // a unit has set its attempts
		return err
	}
	if err := t.undoAnswer(ctx, g); err != nil {
		return err
	}
	t.job.At = g.Wall()
	return g.Transact(ctx, func(tx *grid.Tx) error {
		return tx.Write(queue.Name, grid.Entry{Key: fmt.Appendf(nil, "test-%d", t.Number), Value: t.job.Encode(), Kind: grid.Fields})
	})
}

func (t *pendingTransaction) undoAnswer(ctx context.Context, g *grid.Grid) error {
	key := t.job.Origin.Answer
	answers, exists := g.Router().State().Space(access.AnswerSpace)
	if key == nil || !exists {
		return nil
	}
	read := g.NewBatch()
	read.Get(answers.ID, key)
	if err := g.Run(ctx, read); err != nil {
		return err
	}
	e, _ := read.Entry(0) // one that has expired has no nonce
	refusal, ok := rejected.Undone(e.Value, t.job.Origin.Nonce)
	if !ok {
		return nil
	}
	write := g.NewBatch()
	write.Do(space.Op{Code: space.OpWrite, Space: answers.ID, Key: key, Kind: space.KindFields, Value: refusal, Flags: space.FlagKeepLease})
	if err := g.Run(ctx, write); err != nil {
		return err
	}
	_, err := write.Result(0)
	return err
}
