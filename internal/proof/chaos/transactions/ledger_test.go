//go:build proof

package transactions

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/spacegrid/spacegrid/grid"
)

const (
	accountSpace = "accounts"
	accountCount = 16
	// A transfer adds stamp plus its amount to one account, and stamp minus its amount to another. All
	// accounts begin at 0. So their sum is a multiple of 2*stamp, which counts the transfers, unless it
	// has a part of one.
	stamp     = 1 << 32
	maxAmount = 1 << 24
	// transferPause lies between two transfers of one caller. It leaves processor time to the readers.
	transferPause = 10 * time.Millisecond
)

type account struct {
	ID      string `grid:"id,key"`
	Balance int64  `grid:"balance"`
}

// accountKeys are spread over the partitions. They name the entries of accountSpace, between which
// Transact transfers, and strings of the default space, between which MULTI does.
var accountKeys = func() (keys []string) {
	for i := range accountCount {
		keys = append(keys, "account:"+strconv.Itoa(i))
	}
	return keys
}()

// ledger counts the transfers between one set of accounts.
type ledger struct{ begun, acknowledged atomic.Int64 }

// record runs one transfer.
func (l *ledger) record(transfer func() error) error {
	l.begun.Add(1)
	err := transfer()
	if err == nil {
		l.acknowledged.Add(1)
	}
	return err
}

// errWrongSum marks the answer of a read that breaks the guarantee, as opposed to a read that failed.
var errWrongSum = errors.New("wrong sum")

// verify runs a read of all accounts. It must have whole transfers only, among them all that were
// acknowledged before it began.
func (l *ledger) verify(read func() (total, error)) error {
	least := l.acknowledged.Load()
	got, err := read()
	if err != nil {
		return err
	}
	return got.check(least, l.begun.Load())
}

// total is what a read found.
type total struct{ accounts, sum int64 }

func (t *total) add(balance int64) { t.accounts, t.sum = t.accounts+1, t.sum+balance }

func (t total) check(least, most int64) error {
	switch transfers := t.sum / (2 * stamp); {
	case t.accounts != accountCount:
		return fmt.Errorf("%w: %d accounts instead of %d", errWrongSum, t.accounts, accountCount)
	case t.sum%(2*stamp) != 0:
		return fmt.Errorf("%w: %d transfers and a part of another, %d", errWrongSum, transfers, t.sum%(2*stamp))
	case transfers < least || transfers > most:
		return fmt.Errorf("%w: %d transfers, but %d were acknowledged before and %d begun", errWrongSum, transfers, least, most)
	}
	return nil
}

// drawTransfer draws two of the first n accounts, in any order, and what is added to each.
func drawTransfer(n int) (keys [2]string, adds [2]int64) {
	pair, amount := rand.Perm(n), 1+rand.Int64N(maxAmount)
	return [2]string{accountKeys[pair[0]], accountKeys[pair[1]]}, [2]int64{stamp + amount, stamp - amount}
}

// goAccounts are the entries of accountSpace, through one handle.
type goAccounts struct {
	g *grid.Grid
	*grid.Space[account]
}

func openAccounts(ctx context.Context, g *grid.Grid) (goAccounts, error) {
	s, err := grid.OpenSpace[account](ctx, g, accountSpace)
	return goAccounts{g, s}, err
}

func (s *stage) accounts(t *testing.T) goAccounts {
	return value(openAccounts(t.Context(), s.dial(t)))(t)
}

// transfer makes one transfer among the first n accounts.
func (a goAccounts) transfer(ctx context.Context, n int) error {
	keys, adds := drawTransfer(n)
	return a.g.Transact(ctx, func(tx *grid.Tx) error {
		for i, key := range keys {
			v, err := a.In(tx).Read(key)
			if err != nil {
				return err
			}
			v.Balance += adds[i]
			if err := a.In(tx).Write(v); err != nil {
				return err
			}
		}
		return nil
	})
}

// totalByTransact reads all accounts in a read-only transaction.
func (a goAccounts) totalByTransact(ctx context.Context) (sum total, err error) {
	err = a.g.Transact(ctx, func(tx *grid.Tx) error {
		sum = total{}
		for _, key := range accountKeys {
			v, err := a.In(tx).Read(key)
			if errors.Is(err, grid.ErrNotFound) {
				continue
			} else if err != nil {
				return err
			}
			sum.add(v.Balance)
		}
		return nil
	})
	return sum, err
}

func (a goAccounts) totalByQuery(ctx context.Context, o grid.QueryOptions) (sum total, err error) {
	for v, err := range a.QueryWith(ctx, nil, o) {
		if err != nil {
			return sum, err
		}
		sum.add(v.Balance)
	}
	return sum, nil
}

// bank has both sets of accounts.
type bank struct {
	entries, strings ledger
	// avoid, if set, names the pairs of strings that have no transfers.
	avoid func(keys [2]string) bool
}

// transferByMulti makes and records one transfer between the strings.
func (b *bank) transferByMulti(ctx context.Context, c *redis.Client) error {
	keys, adds := drawTransfer(accountCount)
	for b.avoid != nil && b.avoid(keys) {
		keys, adds = drawTransfer(accountCount)
	}
	return b.strings.record(func() error {
		_, err := c.TxPipelined(ctx, func(p redis.Pipeliner) error {
			p.IncrBy(ctx, keys[0], adds[0])
			p.IncrBy(ctx, keys[1], adds[1])
			return nil
		})
		return err
	})
}

// totalByMulti reads all strings in a read-only MULTI.
func totalByMulti(ctx context.Context, c *redis.Client) (sum total, err error) {
	replies, err := c.TxPipelined(ctx, func(p redis.Pipeliner) error {
		for _, key := range accountKeys {
			p.Get(ctx, key)
		}
		return nil
	})
	if err != nil && !errors.Is(err, redis.Nil) {
		return sum, err
	}
	for _, reply := range replies {
		if balance, err := reply.(*redis.StringCmd).Int64(); err == nil {
			sum.add(balance)
		}
	}
	return sum, nil
}

// openBank writes all accounts.
func (s *stage) openBank(t *testing.T) *bank {
	accounts, port := s.accounts(t), s.redis(t, 0)
	for _, key := range accountKeys {
		value(accounts.Write(t.Context(), account{ID: key}))(t)
		must(t, port.Set(t.Context(), key, 0, 0).Err())
	}
	return &bank{}
}

// transfer starts, for each member, a client with two callers of Transact and a Redis connection. A
// transfer may fail.
func (b *bank) transfer(t *testing.T, s *stage) *load {
	var steps []func(context.Context) error
	for member := range s.Members() {
		accounts, port := s.accounts(t), s.redis(t, member)
		byTransact := func(ctx context.Context) error {
			return b.entries.record(func() error { return accounts.transfer(ctx, accountCount) })
		}
		byMulti := func(ctx context.Context) error { return b.transferByMulti(ctx, port) }
		steps = append(steps, byTransact, byTransact, byMulti) //nolint:gocritic // two callers
	}
	l := newLoad(t) // after the clients, so that it stops before they are closed
	for _, step := range steps {
		l.repeat(transferPause, func(ctx context.Context) error {
			_ = step(ctx) // the ledger has counted it
			return nil
		})
	}
	return l
}

// awaitTransfers waits until n more transfers of each kind are acknowledged.
func (b *bank) awaitTransfers(t *testing.T, n int64) {
	t.Helper()
	for _, l := range []*ledger{&b.entries, &b.strings} {
		goal := l.acknowledged.Load() + n
		await(t, "transfers go on", func(context.Context) error {
			if lacking := goal - l.acknowledged.Load(); lacking > 0 {
				return fmt.Errorf("%d are lacking", lacking)
			}
			return nil
		})
	}
}

// totals reads both sets of accounts with transactions, which wait for those that are prepared.
func (s *stage) totals(t *testing.T) (entries, strings total) {
	accounts, port := s.accounts(t), s.redis(t, 0)
	await(t, "read all accounts", func(ctx context.Context) (err error) {
		if entries, err = accounts.totalByTransact(ctx); err == nil {
			strings, err = totalByMulti(ctx, port)
		}
		return err
	})
	return entries, strings
}

// audit checks both sets of accounts after the transfers have stopped.
func (b *bank) audit(t *testing.T, s *stage) {
	t.Helper()
	entries, strings := s.totals(t)
	if err := entries.check(b.entries.acknowledged.Load(), b.entries.begun.Load()); err != nil {
		t.Errorf("the accounts of Transact: %v", err)
	}
	if err := strings.check(b.strings.acknowledged.Load(), b.strings.begun.Load()); err != nil {
		t.Errorf("the accounts of MULTI: %v", err)
	}
}
