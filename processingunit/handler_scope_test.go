package processingunit_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/processingunit"
)

// warningLog collects the warnings of members.
type warningLog struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *warningLog) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *warningLog) option() gridtest.Option {
	return gridtest.WithConfig(func(c *grid.Config) {
		c.Logger = slog.New(slog.NewTextHandler(l, &slog.HandlerOptions{Level: slog.LevelWarn}))
	})
}

// count returns how many lines have all of the words.
func (l *warningLog) count(words ...string) (n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for line := range strings.Lines(l.text.String()) {
		has := true
		for _, word := range words {
			has = has && strings.Contains(line, word)
		}
		if has {
			n++
		}
	}
	return n
}

func errorOf[T any](_ T, err error) error { return err }

// outsideWrites returns every call that writes beside a transaction, by name. Each would succeed
// on the entries that openAudited makes.
func outsideWrites(ctx context.Context, g *grid.Grid, s *grid.Space[counter], held *grid.Claim) map[string]func() error {
	inBatch := func(b *grid.Batch, run func(context.Context, *grid.Batch) error) func() error {
		return func() error {
			at := b.Do(space.Op{Code: space.OpTake, Space: s.Definition().ID, Key: []byte(leftKey)})
			return errors.Join(run(ctx, b), errorOf(b.Result(at)))
		}
	}
	left, more := grid.Template{"name": leftKey}, grid.Add("n", 1)
	return map[string]func() error{
		"Write":        func() error { return errorOf(s.Write(ctx, counter{Name: "new"})) },
		"Update":       func() error { return s.Update(ctx, leftKey, func(*counter) error { return nil }) },
		"Delete":       func() error { return errorOf(s.Delete(ctx, leftKey)) },
		"Renew":        func() error { return errorOf(s.Renew(ctx, leftKey, grid.Forever)) },
		"Change":       func() error { return errorOf(s.Change(ctx, leftKey, more)) },
		"ChangeMatch":  func() error { return errorOf(s.ChangeMatch(ctx, nil, 10, more)) },
		"Take":         func() error { return errorOf(s.Take(ctx, leftKey)) },
		"waiting Take": func() error { return errorOf(s.Take(ctx, "later", grid.Wait(grid.Forever))) },
		"TakeMatch":    func() error { return errorOf(s.TakeMatch(ctx, left)) },
		"waiting TakeMatch": func() error {
			return errorOf(s.TakeMatch(ctx, grid.Template{"name": "later"}, grid.Wait(grid.Forever)))
		},
		"Claim":        func() error { return errorOf(s.Claim(ctx, leftKey, grid.ClaimOptions{})) },
		"ClaimMatch":   func() error { return errorOf(s.ClaimMatch(ctx, left, grid.ClaimOptions{})) },
		"Ack":          func() error { return g.Ack(ctx, held.Space, held.Entry.Key, held.Token) },
		"Nack":         func() error { return g.Nack(ctx, held.Space, held.Entry.Key, held.Token, grid.NackOptions{}) },
		"Extend":       func() error { return g.Extend(ctx, held.Space, held.Entry.Key, held.Token, 0) },
		"batch":        inBatch(g.NewBatch(), g.Run),
		"atomic batch": inBatch(g.NewAtomicBatch(), g.Run),
		"joint batch":  inBatch(g.NewAtomicBatch(), g.RunJoint),
		"Transact":     func() error { return transfer(ctx, g, s) },
		"Call":         func() error { return errorOf(processingunit.Call[string](ctx, g, "echo", "say", "key", "word")) },
		"CallOnce": func() error {
			return errorOf(g.CallOnce(ctx, "id", "echo", "say", []byte("key"), must(grid.Marshal("word"))))
		},
		"DropSpace": func() error { return g.DropSpace(ctx, "counters") },
	}
}

// With the context of a method's handler, or of any handler in a unit that asks for it, every
// write is refused and has no effect. Reads go on working, over all partitions.
func TestWritesBesideTheTransactionAreRefused(t *testing.T) {
	for _, members := range []int{1, 3} {
		gridtest.Run(t, members, func(t *testing.T, c *gridtest.Cluster) {
			ctx, handles := t.Context(), []*grid.Grid{c.Member(0), c.Dial()}
			counters := openAudited(t, handles[0])
			must(counters.Write(ctx, counter{Name: "held"}))
			must(counters.Write(ctx, counter{Name: keyElsewhere(handles[0], leftKey)}))
			held := must(handles[0].Claim(ctx, "counters", "held", grid.ClaimOptions{}))
			try := func(ctx context.Context) (int, error) {
				for _, g := range handles {
					s := must(grid.OpenSpace[counter](ctx, g, "counters"))
					must(grid.OpenSpace[counter](ctx, g, "opened-late"))
					for name, write := range outsideWrites(ctx, g, s, held) {
						if err := write(); !errors.Is(err, grid.ErrInvalid) || !strings.Contains(err.Error(), "In(tx)") {
							t.Errorf("%d members, %s: %v", members, name, err)
						}
					}
					must(s.Read(ctx, leftKey))
					must(0, g.Transact(ctx, func(tx *grid.Tx) error { return errorOf(s.In(tx).Query(nil)) }))
					if n, sum := must(s.Count(ctx, nil)), must(s.Aggregate(ctx, nil, grid.Count())); n != 3 || sum.Rows[0].Values[0] != n {
						t.Errorf("the count is %d, that of an aggregate %v", n, sum.Rows)
					}
				}
				return 0, errEnough
			}
			c.Deploy(echo)
			c.Deploy(func() *processingunit.Unit {
				u := processingunit.New("shop")
				add.Handle(u, func(ctx context.Context, _ *grid.Tx, _ counter) (int, error) { return try(ctx) })
				return u
			})
			c.Deploy(func() *processingunit.Unit {
				u := processingunit.NewWith("strict", processingunit.Config{RefuseOutsideWrites: true})
				processingunit.Handle(u, "try", func(ctx context.Context, _ *grid.Txn, _ int) (int, error) { return try(ctx) })
				return u
			})
			_, version, _ := counters.ReadVersion(ctx, leftKey)
			for _, err := range []error{
				errorOf(add.Call(ctx, c.Dial(), counter{Name: leftKey})),
				errorOf(processingunit.Call[int](ctx, c.Dial(), "strict", "try", leftKey, 0)),
			} {
				if !errors.Is(err, errEnough) {
					t.Error(err)
				}
			}
			if _, after, err := counters.ReadVersion(ctx, leftKey); after != version || err != nil || held.Ack(ctx) != nil {
				t.Errorf("version %d has become %d: %v", version, after, err)
			}
		})
	}
}

// A handler that is added by name may write beside its transaction. The member warns of it once.
func TestWritesBesideANamedHandlerAreWarnedOf(t *testing.T) {
	var log warningLog
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		ctx, g := t.Context(), c.Member(0)
		counters, u := openAudited(t, g), processingunit.New("shop")
		processingunit.Handle(u, "write", func(ctx context.Context, _ *grid.Txn, _ int) (int, error) {
			return 0, errorOf(counters.Change(ctx, rightKey, grid.Add("n", 1)))
		})
		processingunit.Handle(u, "read", func(ctx context.Context, _ *grid.Txn, _ int) (counter, error) { return counters.Read(ctx, rightKey) })
		c.Deploy(func() *processingunit.Unit { return u })
		for range 3 {
			must(processingunit.Call[int](ctx, g, "shop", "write", leftKey, 0))
		}
		right := must(processingunit.Call[counter](ctx, g, "shop", "read", leftKey, 0))
		if right.N != 3 || log.count("outside of its transaction") != 1 || log.count("handler=write", "RefuseOutsideWrites") != 1 {
			t.Errorf("%d writes, and the log:\n%s", right.N, &log.text)
		}
	}, log.option())
}
