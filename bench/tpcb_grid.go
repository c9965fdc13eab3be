package bench

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/proof/tpcb"
)

const (
	// bankWriters is how many callers load a table.
	bankWriters = 1024
	// bankSumTimeout bounds the sum of one table.
	bankSumTimeout = 2 * time.Minute
)

// gridBank runs the transaction as a handler, through one remote client.
type gridBank struct {
	cfg     *TPCBConfig
	cluster *durable
	client  *grid.Grid

	accounts, tellers, branches *grid.Space[tpcb.Row]
	history                     *grid.Space[tpcb.Record]

	callers []*depositor // of all runs
}

func openGridBank(ctx context.Context, c *TPCBConfig, report *Report) (*gridBank, error) {
	start := c.Start
	start.delay = c.Delay
	if start.Args == nil {
		start.Args = func(m Member) []string {
			return append([]string{"bench", "member", "--tpcb", "--delay", c.Delay.String()}, ServeArgs(m)[1:]...)
		}
	}
	cluster, err := startDurable(ctx, start, c.Members)
	if err != nil {
		return nil, err
	}
	b := &gridBank{cfg: c, cluster: cluster}
	if err := b.open(ctx); err != nil {
		return nil, errors.Join(err, b.close())
	}
	report.notef("tpcb: %s, on disk; the callers share one Go client, and calls are routed by their account", cluster.where())
	return b, nil
}

// open connects the client and loads the tables.
func (b *gridBank) open(ctx context.Context) (err error) {
	for _, g := range b.cluster.grids {
		if err := tpcb.Unit().Deploy(ctx, g); err != nil {
			return err
		}
	}
	if b.client, err = b.cluster.dial(ctx); err != nil {
		return err
	}
	if b.history, err = grid.OpenSpace[tpcb.Record](ctx, b.client, tpcb.History); err != nil {
		return err
	}
	if b.branches, err = b.load(ctx, tpcb.Branches, 1, ""); err != nil {
		return err
	}
	if b.tellers, err = b.load(ctx, tpcb.Tellers, tellersPerBranch, ""); err != nil {
		return err
	}
	b.accounts, err = b.load(ctx, tpcb.Accounts, b.cfg.Accounts, strings.Repeat(" ", accountFiller))
	return err
}

// load opens a table and writes its rows, numbered from 1.
func (b *gridBank) load(ctx context.Context, name string, perBranch int, filler string) (*grid.Space[tpcb.Row], error) {
	table, err := grid.OpenSpace[tpcb.Row](ctx, b.client, name)
	if err != nil {
		return nil, err
	}
	rows := int64(b.cfg.Scale * perBranch)
	var last atomic.Int64
	writers, ctx := errgroup.WithContext(ctx)
	for range min(rows, bankWriters) {
		writers.Go(func() error {
			for id := last.Add(1); id <= rows; id = last.Add(1) {
				if _, err := table.Write(ctx, tpcb.Row{ID: id, Branch: (id-1)/int64(perBranch) + 1, Filler: filler}); err != nil {
					return fmt.Errorf("bench: load the %s: %w", name, err)
				}
			}
			return nil
		})
	}
	return table, writers.Wait()
}

func (b *gridBank) measure(ctx context.Context, l Load) (Result, *float64, error) {
	earlier, pids := len(b.callers), b.cluster.pids()
	before := readCores(pids)
	r, err := RunMetered(ctx, Workload{Keys: 1}, l, func(_ context.Context, caller int) (Client, error) {
		d := &depositor{bank: b, prefix: strconv.Itoa(len(b.callers)) + "-", rand: rand.New(rand.NewPCG(l.Seed, uint64(caller)))}
		b.callers = append(b.callers, d)
		return d, nil
	}, pids)
	others := readCores(pids).others(before)
	if err != nil {
		return r, nil, err
	}
	// Run counts only the measured interval, but no failure may go unreported.
	r.Failed = -r.Unanswered
	for _, d := range b.callers[earlier:] {
		r.Failed += int64(len(d.unknown))
		if d.failure != nil {
			r.Failure = d.failure.Error()
		}
	}
	addRoundTrips(&r, b.cfg.Delay)
	return r, others, b.verify(ctx)
}

// verify checks the balances against the calls of all runs.
func (b *gridBank) verify(ctx context.Context) error {
	var calls, deposited int64
	unknown := map[string]bool{}
	for _, d := range b.callers {
		calls, deposited = calls+d.acknowledged, deposited+d.deposited
		for _, id := range d.unknown {
			unknown[id] = true
		}
	}
	return settle(ctx, len(unknown) > 0, func() error {
		var sums balances
		var recorded int64 // the sum of the records that sums.records counts
		for record, err := range b.history.Query(ctx, nil) {
			if err != nil {
				return fmt.Errorf("bench: read the history: %w", err)
			}
			sums.history += record.Delta
			if !unknown[record.ID] {
				sums.records++
				recorded += record.Delta
			}
		}
		err := errors.Join(sumBalances(ctx, b.accounts, &sums.accounts), sumBalances(ctx, b.tellers, &sums.tellers), sumBalances(ctx, b.branches, &sums.branches))
		if err == nil {
			err = sums.check(calls)
		}
		if err == nil && recorded != deposited {
			err = fmt.Errorf("bench: the history sums to %d, but the acknowledged calls to %d", recorded, deposited)
		}
		return err
	})
}

func sumBalances(ctx context.Context, table *grid.Space[tpcb.Row], sum *int64) error {
	ctx, cancel := context.WithTimeout(ctx, bankSumTimeout)
	defer cancel()
	result, err := table.Aggregate(ctx, nil, grid.Sum("balance"))
	if err != nil {
		return fmt.Errorf("bench: sum the %s: %w", table.Definition().Name, err)
	}
	var ok bool
	if *sum, ok = result.Rows[0].Values[0].(int64); !ok {
		return fmt.Errorf("bench: the sum of the %s is %v, which is no integer", table.Definition().Name, result.Rows[0].Values[0])
	}
	return nil
}

func (b *gridBank) close() (err error) {
	if b.client != nil {
		err = b.client.Close()
	}
	return errors.Join(err, b.cluster.close())
}

// depositor is one caller. It draws the account, the teller and the branch independently, as pgbench does.
type depositor struct {
	bank   *gridBank
	prefix string // of its ids
	rand   *rand.Rand

	acknowledged int64
	deposited    int64    // the sum of the acknowledged calls
	unknown      []string // the ids of the other calls, which may have taken effect
	failure      error    // the latest
}

// Do makes one call.
func (d *depositor) Do(ctx context.Context, _ []Op) (Outcome, error) {
	scale := int64(d.bank.cfg.Scale)
	request := tpcb.Request{
		ID:      d.prefix + strconv.FormatInt(d.acknowledged+int64(len(d.unknown)), 10),
		Account: 1 + d.rand.Int64N(scale*int64(d.bank.cfg.Accounts)),
		Teller:  1 + d.rand.Int64N(scale*tellersPerBranch),
		Branch:  1 + d.rand.Int64N(scale),
		Delta:   d.rand.Int64N(2*deltaMax+1) - deltaMax,
	}
	_, err := tpcb.Deposit.Call(ctx, d.bank.client, request)
	if err == nil {
		d.acknowledged++
		d.deposited += request.Delta
		return Outcome{}, nil
	}
	d.unknown = append(d.unknown, request.ID)
	if ctx.Err() != nil {
		return Outcome{}, context.Cause(ctx)
	}
	d.failure = err
	return Outcome{Failed: 1}, nil
}

// Close leaves the client to the bank.
func (d *depositor) Close() error { return nil }
