package integration_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/backup"
	"github.com/spacegrid/spacegrid/internal/disk/store"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
)

// wallet is an entry of a space whose amounts always add up to 0.
type wallet struct {
	ID     string `grid:"id,key"`
	Amount int64  `grid:"amount"`
}

const walletCount = 8

func walletKey(i int) []byte { return fmt.Append(nil, "wallet", i) }

func openWallets(t *testing.T, g *grid.Grid) (*grid.Space[wallet], space.ID) {
	t.Helper()
	wallets, err := grid.OpenSpace[wallet](t.Context(), g, "wallets")
	must(t, err)
	for i := range walletCount {
		_, err := wallets.Write(t.Context(), wallet{ID: string(walletKey(i))})
		must(t, err)
	}
	def, err := g.Describe(t.Context(), "wallets")
	must(t, err)
	return wallets, def.ID
}

func amountOf(value []byte) int64 {
	field, _ := msgp.Field(value, "amount")
	n, _ := msgp.Decode(field)
	amount, _ := n.(int64)
	return amount
}

// walletSums are the kinds of readers that never see part of a transaction. Each returns the sum.
var walletSums = map[string]func(context.Context, *grid.Grid, space.ID) (int64, error){
	"GetMany": func(ctx context.Context, g *grid.Grid, id space.ID) (sum int64, err error) {
		var keys [][]byte
		for i := range walletCount {
			keys = append(keys, walletKey(i))
		}
		b := g.NewBatch()
		b.GetMany(id, keys...)
		err = g.Run(ctx, b)
		for i := range keys {
			e, failed := b.Entry(i)
			sum, err = sum+amountOf(e.Value), errors.Join(err, failed)
		}
		return sum, err
	},
	"query": func(ctx context.Context, g *grid.Grid, _ space.ID) (sum int64, _ error) {
		for e, err := range g.Query(ctx, "wallets", nil, grid.QueryOptions{Consistent: true}) {
			if err != nil {
				return 0, err
			}
			sum += amountOf(e.Value)
		}
		return sum, nil
	},
	"aggregate":            aggregateSum(),
	"consistent aggregate": aggregateSum(grid.Consistent()),
	"watch": func(ctx context.Context, g *grid.Grid, _ space.ID) (sum int64, _ error) {
		w, err := g.Watch(ctx, "wallets", grid.WatchOptions{Consistent: true})
		if err != nil {
			return 0, err
		}
		sums := make([]int64, g.Partitions())
		for e, err := range w.Events(ctx) {
			if err != nil {
				return 0, err
			}
			if e.Kind == grid.SnapshotEnd {
				break
			}
			if sums[e.Partition] += amountOf(e.Entry.Value); e.Kind == grid.Reset {
				sums[e.Partition] = 0
			}
		}
		for _, n := range sums {
			sum += n
		}
		return sum, nil
	},
}

func aggregateSum(parts ...grid.Aggregation) func(context.Context, *grid.Grid, space.ID) (int64, error) {
	return func(ctx context.Context, g *grid.Grid, _ space.ID) (int64, error) {
		r, err := g.Aggregate(ctx, "wallets", nil, grid.AggregateSpec{}, append([]grid.Aggregation{grid.Sum("amount")}, parts...)...)
		if err != nil {
			return 0, err
		}
		return r.Rows[0].Values[0].(int64), nil
	}
}

// halfTransfer commits a transfer of 5 in its home partition, as a coordinator does that dies before it
// has finished the other participant.
func halfTransfer(t *testing.T, g *grid.Grid, id space.ID) {
	t.Helper()
	home, to := space.PartitionOf(walletKey(0), g.Partitions()), 1
	for space.PartitionOf(walletKey(to), g.Partitions()) == home {
		to++
	}
	other := space.PartitionOf(walletKey(to), g.Partitions())
	now, err := g.Clock(t.Context(), home)
	must(t, err)
	first := space.Op{Code: space.OpPrepare, Txn: space.TxnID{Session: 1, Number: rand.Uint64()}, Home: home, Target: uint64(now.Add(time.Minute)), Lease: time.Minute}
	send := func(p space.PartitionID, key []byte, amount int64) {
		add := space.Op{Code: space.OpChange, Space: id, Key: key, Mutations: []space.Mutation{{Code: space.MutAdd, Field: "amount", Arg: msgp.AppendInt(nil, amount)}}}
		c := &cluster.Call{Partition: p, Ops: []space.Op{first, add}}
		g.Router().Do(t.Context(), []*cluster.Call{c})
		must(t, errors.Join(c.Err, c.Reply.Err()))
	}
	send(other, walletKey(to), 5)
	first.Flags, first.Value = space.FlagCommit, space.AppendPartitions(nil, []space.PartitionID{other})
	send(home, walletKey(0), -5)
}

// No consistent reader sees half of a transaction whose coordinator has died, and none waits for it.
func TestReadersSeeAnUnfinishedTransferWhole(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		_, id := openWallets(t, c.Member(0))
		for name, sum := range walletSums {
			for _, g := range []*grid.Grid{c.Member(0), c.Dial()} {
				halfTransfer(t, c.Member(0), id)
				if plain, err := aggregateSum(grid.Nearest())(t.Context(), g, id); plain != -5 {
					t.Fatalf("a reader of each partition by itself finds %d, %v", plain, err)
				}
				began := time.Now()
				if got, err := sum(t.Context(), g, id); got != 0 || err != nil || time.Since(began) > 0 {
					t.Fatalf("%s finds %d, %v, after %v", name, got, err, time.Since(began))
				}
			}
		}
	})
}

// Under transfers on a network with delays, and while a member is killed, every consistent reader finds
// the right sum or fails with ErrUnavailable.
func TestSumsUnderTransfers(t *testing.T) {
	groupstest.RunBoth(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		wallets, id := openWallets(t, c.Member(0))
		c.Slow(1, time.Millisecond)
		c.Slow(2, 3*time.Millisecond)
		ctx, stop := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		defer wg.Wait()
		defer stop()
		var transfers atomic.Int64
		for range 2 {
			g := c.Member(0)
			wg.Go(func() {
				for ; ctx.Err() == nil; time.Sleep(rand.N(30 * time.Millisecond)) {
					pair := rand.Perm(walletCount)[:2]
					err := g.Transact(ctx, func(tx *grid.Tx) error {
						for i, amount := range []int64{-3, 3} {
							p, err := wallets.In(tx).Read(walletKey(pair[i]))
							if err != nil {
								return err
							}
							p.Amount += amount
							if err := wallets.In(tx).Write(p); err != nil {
								return err
							}
						}
						return nil
					})
					if err == nil {
						transfers.Add(1)
					}
				}
			})
		}
		client := c.Dial()
		readAll := func(times int) {
			var readers sync.WaitGroup
			for name, sum := range walletSums {
				readers.Go(func() {
					for answers, tries := 0, 0; answers < times; tries++ {
						got, err := sum(t.Context(), client, id)
						if got != 0 && err == nil || err != nil && (!errors.Is(err, grid.ErrUnavailable) || tries > 2*times) {
							t.Errorf("%s finds %d, %v", name, got, err)
							return
						}
						if time.Sleep(10 * time.Millisecond); err == nil {
							answers++
						}
					}
				})
			}
			readers.Wait()
		}
		readAll(20)
		wg.Go(func() { readAll(10) })
		time.Sleep(50 * time.Millisecond)
		c.Kill(2)
		if readAll(10); transfers.Load() < 20 {
			t.Errorf("only %d transfers succeeded", transfers.Load())
		}
	})
}

// A consistent watch reports a transaction that its snapshot has included only once.
func TestAConsistentWatchHasNoDuplicates(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		g := c.Dial()
		wallets, id := openWallets(t, g)
		halfTransfer(t, g, id)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		w, err := g.WatchSpaces(ctx, nil, grid.WatchOptions{Consistent: true})
		must(t, err)
		var got []string
		for e, err := range w.Events(ctx) {
			switch {
			case err != nil, e.Kind == grid.Mark:
			case e.Kind == grid.SnapshotEnd:
				_, err := wallets.Write(ctx, wallet{ID: "later"})
				must(t, err)
			case e.Kind != grid.Snapshot:
				got = append(got, e.Space+"/"+string(e.Entry.Key))
			}
		}
		if !slices.Equal(got, []string{"wallets/later"}) || w.Cursor() == "" {
			t.Errorf("the changes are %v, and the cursor is %q", got, w.Cursor())
		}
	})
}

// In a secured grid a snapshot shows a user only what the user's rules allow, on a member and over a
// connection. A backup takes the right to manage users and to read everything.
func TestSnapshotsCheckRights(t *testing.T) {
	g, ca := accesstest.Open(t, grid.Config{Listen: "127.0.0.1:0", Gossip: "127.0.0.1:0"})
	_, id := openWallets(t, g)
	for i, x := range []struct{ rules, query, allowed string }{
		{"admin", "8 <nil>", "GetMany aggregate backup consistent aggregate query watch"},
		{"read:wallets", "8 <nil>", "GetMany aggregate consistent aggregate query watch"},
		{"read:wallets:wallet3* grant", "1 <nil>", "query watch"},
		{"read:* operate", "8 <nil>", "GetMany aggregate consistent aggregate query watch"},
	} {
		token := accesstest.Add(t, g, fmt.Sprint("user", i), x.rules)
		client, err := grid.DialWith(t.Context(), grid.Login{CAFile: ca, Token: token}.Dial, g.Node().Addr())
		must(t, err)
		t.Cleanup(func() { client.Close() })
		who, err := g.Gate().Login(t.Context(), "", token, access.Origin{})
		must(t, err)
		for handle, ctx := range map[*grid.Grid]context.Context{client: t.Context(), g: access.With(t.Context(), who)} {
			found, allowed := 0, []string{}
			for _, err = range handle.Query(ctx, "wallets", nil, grid.QueryOptions{Consistent: true}) {
				found++
			}
			note := func(name string, err error) {
				if err == nil {
					allowed = append(allowed, name)
				} else if !errors.Is(err, grid.ErrDenied) {
					t.Errorf("%s, %s: %v", x.rules, name, err)
				}
			}
			for name, sum := range walletSums {
				halfTransfer(t, g, id)
				_, err := sum(ctx, handle, id)
				note(name, err)
				_, err = walletSums["query"](t.Context(), g, id) // it finishes the transfer
				must(t, err)
			}
			note("backup", handle.Backup(ctx, io.Discard))
			if slices.Sort(allowed); fmt.Sprint(found, err) != x.query || strings.Join(allowed, " ") != x.allowed {
				t.Errorf("%s: a query finds %d, %v; allowed are %v", x.rules, found, err, allowed)
			}
		}
	}
}

// changingWriter runs a function before its first write.
type changingWriter struct {
	bytes.Buffer
	change func()
}

func (w *changingWriter) Write(b []byte) (int, error) {
	if w.Len() == 0 {
		w.change()
	}
	return w.Buffer.Write(b)
}

func restoreBackup(t *testing.T, b []byte, dir string) error {
	t.Helper()
	partitions := func(account []byte) (int, error) {
		g, err := grid.DecodeAccount(account)
		return g.Count, err
	}
	_, err := store.RestoreWith(t.Context(), filepath.Join(dir, "store"), partitions, func(s *store.Store) error {
		return backup.Restore(t.Context(), bytes.NewReader(b), s, "")
	})
	return err
}

// A backup has the moment at which it began: an unfinished transaction whole, leases, and the archived
// entries of a space with a memory limit, although they change while it is written. A damaged or
// incomplete one is refused.
func TestABackupIsOneMoment(t *testing.T) {
	open := func(dir string) *grid.Grid {
		g, err := grid.Open(t.Context(), grid.Config{Dir: dir, Partitions: 2, Tune: func(n *cluster.NodeConfig) { n.HoldBackWait = time.Minute }})
		must(t, err)
		t.Cleanup(func() { must(t, g.Close()) })
		return g
	}
	g := open(t.TempDir())
	wallets, id := openWallets(t, g)
	_, err := wallets.Write(t.Context(), wallet{ID: "leased"}, grid.WithLease(time.Hour))
	must(t, err)
	def, err := g.CreateSpace(t.Context(), space.Definition{Name: "vault", Shape: space.ShapeBytes, MemoryLimit: vaultLimit})
	must(t, err)
	const entries = 2500
	value := func(i int) []byte { return bytes.Repeat(fmt.Append(nil, i, " "), 60) }
	run := func(step int, op func(i int) space.Op) {
		b := g.NewBatch()
		for i := 0; i < entries; i += step {
			o := op(i)
			o.Space, o.Key = def.ID, fmt.Append(nil, "key", i)
			b.Do(o)
		}
		must(t, g.Run(t.Context(), b))
		for at := range b.Len() {
			_, err := b.Result(at)
			must(t, err)
		}
	}
	run(1, func(i int) space.Op { return space.Op{Code: space.OpWrite, Value: value(i)} })
	for began := time.Now(); ; time.Sleep(20 * time.Millisecond) {
		inMemory := 0
		for _, err := range g.Query(t.Context(), "vault", nil, grid.QueryOptions{Consistent: true}) {
			must(t, err)
			inMemory++
		}
		if inMemory < entries-200 {
			break
		}
		if time.Since(began) > time.Minute {
			t.Fatal("no entries are archived")
		}
	}
	halfTransfer(t, g, id)
	out := &changingWriter{change: func() {
		run(3, func(i int) space.Op {
			return []space.Op{{Code: space.OpTake}, {Code: space.OpWrite, Value: []byte("later")}}[i%2]
		})
		must(t, g.FlushSink(t.Context(), "store"))
	}}
	must(t, g.Backup(t.Context(), out))

	dir, flipped := t.TempDir(), bytes.Clone(out.Bytes())
	flipped[len(flipped)/2] ^= 1
	for _, b := range [][]byte{flipped, out.Bytes()[:out.Len()-9], append(bytes.Clone(out.Bytes()), 0)} {
		if err := restoreBackup(t, b, dir); !errors.Is(err, backup.ErrDamaged) {
			t.Errorf("a damaged backup: %v", err)
		}
	}
	must(t, restoreBackup(t, out.Bytes(), dir))
	restored, found := open(dir), 0
	for e, err := range restored.Query(t.Context(), "vault", nil, grid.QueryOptions{Archive: true, Consistent: true}) {
		must(t, err)
		var i int
		if _, err := fmt.Sscanf(string(e.Key), "key%d", &i); err != nil || !bytes.Equal(e.Value, value(i)) {
			t.Fatalf("%s is %.20q", e.Key, e.Value)
		}
		found++
	}
	sum, err := aggregateSum(grid.Nearest())(t.Context(), restored, id)
	b := restored.NewBatch()
	b.GetMany(id, walletKey(0), []byte("leased"))
	must(t, restored.Run(t.Context(), b))
	first, _ := b.Entry(0)
	leased, _ := b.Entry(1)
	if found != entries || sum != 0 || err != nil || amountOf(first.Value) != -5 || leased.Deadline == space.Never {
		t.Errorf("%d of %d entries; the sum is %d, %v; the first wallet has %d; the lease ends at %d", found, entries, sum, err, amountOf(first.Value), leased.Deadline)
	}
}

// BenchmarkGetMany compares ten joined reads with ten separate ones, on a grid without transactions.
func BenchmarkGetMany(b *testing.B) {
	for _, members := range []int{1, 3} {
		g := gridtest.New(b, members).Member(0)
		def, err := g.Describe(b.Context(), grid.DefaultSpace)
		if err != nil {
			b.Fatal(err)
		}
		batch, keys := g.NewBatch(), make([][]byte, 10)
		for i := range keys {
			keys[i] = walletKey(i)
			batch.Set(def.ID, keys[i], keys[i])
		}
		run := func(b *testing.B) {
			if err := g.Run(b.Context(), batch); err != nil {
				b.Fatal(err)
			}
			batch.Reset()
		}
		run(b)
		b.Run(fmt.Sprint("members=", members, "/Get"), func(b *testing.B) {
			for b.Loop() {
				for _, key := range keys {
					batch.Get(def.ID, key)
				}
				run(b)
			}
		})
		b.Run(fmt.Sprint("members=", members, "/GetMany"), func(b *testing.B) {
			for b.Loop() {
				batch.GetMany(def.ID, keys...)
				run(b)
			}
		})
		b.Run(fmt.Sprint("members=", members, "/snapshot"), func(b *testing.B) {
			for b.Loop() {
				for _, err := range g.Query(b.Context(), def.Name, nil, grid.QueryOptions{Consistent: true}) {
					if err != nil {
						b.Fatal(err)
					}
				}
			}
		})
	}
}
