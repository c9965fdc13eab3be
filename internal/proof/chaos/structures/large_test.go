//go:build proof

package structures

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/manage"
	"github.com/spacegrid/spacegrid/internal/disk/store"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/entry/structop"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab/labtest"
)

var elements = flag.Int("structures.elements", 20_000, "the length of the list")

const (
	key      = "large"
	page     = 10_000
	patience = 30 * time.Minute
)

// rig is a grid of three members with data directories, on a network in memory.
type rig struct {
	*testing.T

	dir     string
	members [3]*grid.Grid
	space   space.ID
}

func (r *rig) must(err error) {
	r.Helper()
	labtest.Must(r, err)
}

func (r *rig) start() {
	network, gossip := wire.NewNetwork(), cluster.NewMemNet(1)
	ctx, cancel := context.WithTimeout(r.Context(), patience)
	defer cancel()
	var transports [len(r.members)]*cluster.MemTransport
	var seeds []string
	for i := range transports {
		transports[i] = gossip.Transport(fmt.Sprint("m", i))
		seeds = append(seeds, transports[i].Addr())
	}
	var errs [len(r.members)]error
	var wg sync.WaitGroup
	for i := range r.members {
		name := fmt.Sprint("m", i)
		wg.Go(func() {
			r.members[i], errs[i] = grid.Open(ctx, grid.Config{
				Name: name, Dir: filepath.Join(r.dir, name), Listen: name + ":1", Join: seeds, Expect: len(r.members), Partitions: 4, Groups: 2,
				Tune: func(n *cluster.NodeConfig) {
					n.Network = cluster.Network{Listen: network.Listen, Dial: network.Dialer(name), Gossip: transports[i]}
				},
			})
			if errs[i] == nil {
				errs[i] = r.members[i].Ready(ctx)
			}
		})
	}
	wg.Wait()
	r.must(errors.Join(errs[:]...))
	def, err := r.members[0].Describe(ctx, grid.DefaultSpace)
	r.must(err)
	r.space = def.ID
}

func (r *rig) stop() {
	var wg sync.WaitGroup
	for i, g := range r.members {
		if r.members[i] = nil; g != nil {
			wg.Go(func() { _ = g.Close() }) // the last ones have no quorum
		}
	}
	wg.Wait()
}

// do runs an operation. It retries while the grid refuses it, as during a move.
func (r *rig) do(op space.Op) (space.Result, error) {
	ctx, cancel := context.WithTimeout(r.Context(), patience)
	defer cancel()
	for op.Space = r.space; ; time.Sleep(10 * time.Millisecond) {
		b := r.members[0].NewBatch()
		at := b.Do(op)
		_ = r.members[0].Run(ctx, b) // the result has the error
		if result, err := b.Result(at); ctx.Err() != nil || !errors.Is(err, grid.ErrUnavailable) && !errors.Is(err, grid.ErrHeldBack) {
			return result, err
		}
	}
}

// phase runs a step beside a writer of the same partition, none of whose writes may fail, and logs the slowest.
func (r *rig) phase(name string, step func()) {
	began, writer := time.Now(), labtest.NewLoad(r)
	var slowest time.Duration
	writer.Repeat(10*time.Millisecond, func(int) error {
		start := time.Now()
		if _, err := r.do(space.Op{Code: space.OpWrite, Key: []byte("{" + key + "}beside")}); err != nil {
			r.Errorf("%s: a write beside it: %v", name, err)
		}
		slowest = max(slowest, time.Since(start))
		return nil
	})
	defer func() {
		writer.Stop()
		r.Logf("%-8s %v; the slowest write beside it took %v", name, time.Since(began).Round(time.Millisecond), slowest.Round(time.Millisecond))
	}()
	step()
}

// read checks that the list has its items, in order.
func (r *rig) read() {
	for from := 0; from < *elements; from += page {
		read := &structure.Read{Kind: structure.List, Span: structure.Span{Start: int64(from), Stop: int64(from + page - 1)}}
		outcome, err := r.do(structop.Op([]byte(key), read))
		r.must(err)
		got, err := structop.Result(read, &outcome)
		if r.must(err); got.Len != *elements {
			r.Fatalf("the list has %d items, want %d", got.Len, *elements)
		}
		for i, x := range got.Elements {
			if string(x.Value) != strconv.Itoa(from+i) {
				r.Fatalf("item %d is %q", from+i, x.Value)
			}
		}
	}
}

func (r *rig) fill() {
	for from := 0; from < *elements; from += page {
		var push structure.Push
		for i := from; i < min(from+page, *elements); i++ {
			push.Values = append(push.Values, strconv.AppendInt(nil, int64(i), 10))
		}
		_, err := r.do(structop.Op([]byte(key), &push))
		r.must(err)
	}
	r.flush()
}

func (r *rig) flush() {
	ctx, cancel := context.WithTimeout(r.Context(), patience)
	defer cancel()
	r.must(r.members[0].FlushSink(ctx, "store"))
}

func (r *rig) move() {
	g := r.members[0]
	p := space.PartitionOf([]byte(key), g.Partitions())
	to := 3 - g.Router().State().Table[p]
	r.must(manage.Move(r.Context(), g, fmt.Sprint(p), int(to)))
	for began := time.Now(); g.Router().State().Table[p] != to; time.Sleep(20 * time.Millisecond) {
		if time.Since(began) > patience {
			r.Fatal("the move does not end")
		}
	}
}

// verifyStores checks the stores of the stopped members, which also finds elements without an entry.
func (r *rig) verifyStores() {
	for i := range r.members {
		_, err := store.Verify(r.Context(), filepath.Join(r.dir, fmt.Sprint("m", i), "store"), func([]byte) (int, error) { return 4, nil })
		r.must(err)
	}
}

// A large list is stored, moved to another group, loaded at a cold start in which one member has lost its store, and
// deleted. It keeps every item, and its partition takes other writes meanwhile.
func TestLargeStructure(t *testing.T) {
	r := &rig{T: t, dir: t.TempDir()}
	defer r.stop()
	r.start()
	r.phase("fill", r.fill)
	r.phase("move", r.move)
	r.phase("read", r.read)
	r.flush()
	r.stop()
	r.verifyStores()
	for _, lost := range []string{"m0/raft", "m1/raft", "m2/raft", "m0/store"} {
		r.must(os.RemoveAll(filepath.Join(r.dir, lost)))
	}
	began := time.Now()
	r.start()
	t.Logf("%-8s %v", "start", time.Since(began).Round(time.Millisecond))
	r.phase("read", r.read)
	r.phase("delete", func() {
		r.flush()
		_, err := r.do(space.Op{Code: space.OpTake, Key: []byte(key)})
		r.must(err)
		r.flush()
	})
	r.stop()
	r.verifyStores()
}
