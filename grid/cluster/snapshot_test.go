package cluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/service/snapshot"
)

// snapshotValues returns the values of keys in a new snapshot.
func snapshotValues(ctx context.Context, c *snapshot.Client, id space.ID, keys ...string) ([]string, error) {
	s, err := c.Take(ctx, id)
	if err != nil {
		return nil, err
	}
	defer s.Release()
	return valuesIn(ctx, s, id, keys...)
}

func valuesIn(ctx context.Context, s *snapshot.Snapshot, id space.ID, keys ...string) (values []string, err error) {
	var named []snapshot.Key
	for _, key := range keys {
		named = append(named, snapshot.Key{Space: id, Key: []byte(key)})
	}
	found, err := s.Get(ctx, named)
	for _, e := range found {
		values = append(values, string(e.Value))
	}
	return values, err
}

// A snapshot has all of a transaction that is committed but not finished, and nothing of one that is
// only prepared. No later read returns an older value than the snapshot did.
func TestASnapshotHasCommittedTransactionsWhole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := alone(t, NodeConfig{Partitions: 4, Groups: 2})
		r := n.Router()
		id, keys := defaultSpace(t, r), keysApart(r, 4)
		var parts []*TxnPart
		for _, key := range keys {
			write(t, r, id, key, "old")
			parts = append(parts, partOf(r, writeOp(id, key, "new")))
		}
		prepared(t, r, parts[2:])
		if commit, err := router.CoordinatorOf(r).Decide(t.Context(), prepared(t, r, parts[:2])); !commit {
			t.Fatal(err)
		}
		got, err := snapshotValues(t.Context(), NewSnapshots(r, &Node{local: n}), id, keys...)
		if later, _ := read(t, r, id, keys[1]); err != nil || strings.Join(got, " ") != "new new old old" || later != "new" {
			t.Errorf("the snapshot has %v, %v, and a later read %q", got, err, later)
		}
	})
}

// An entry whose lease had ended before a snapshot was asked for is not in it, although no tick had
// removed it yet.
func TestASnapshotHasNoExpiredEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := alone(t, NodeConfig{Partitions: 4})
		r := n.Router()
		op := writeOp(defaultSpace(t, r), "k", "v")
		op.Lease = time.Microsecond
		one(t, r, "k", op)
		time.Sleep(2 * op.Lease)
		if got, err := snapshotValues(t.Context(), NewSnapshots(r, &Node{local: n}), op.Space, "k"); err != nil || got[0] != "" {
			t.Errorf("the snapshot has %q, %v", got, err)
		}
	})
}

// A snapshot is one instant, also for writes that share no transaction: it never has a write without
// one that was acknowledged before it. That holds while a far leader is slow to pause, while partitions
// move and while a member fails.
func TestASnapshotIsOneInstant(t *testing.T) {
	inRig(t, 3, NodeConfig{Partitions: 6, Groups: 3}, func(t *testing.T, g *rig, r *Router) {
		id, keys := defaultSpace(t, r), []string{keyIn(r, 1), keyIn(r, 2), keyIn(r, 3)}
		coordinator, others := g.roles(keys[0])
		for _, to := range others {
			g.net.Delay(coordinator, to, 3*time.Millisecond)
		}
		client := g.client("client")
		if err := client.Ready(t.Context()); err != nil {
			t.Fatal(err)
		}
		ctx, stop := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		var acknowledged, whole atomic.Int64
		wg.Go(func() { // the keys count up in turn, from the first
			for n := int64(1); ctx.Err() == nil; n++ {
				for _, key := range keys {
					c := &Call{Partition: at(client, key), Ops: []space.Op{writeOp(id, key, fmt.Sprint(n))}}
					if client.Do(t.Context(), []*Call{c}); c.Err != nil {
						t.Error(c.Err)
					}
					time.Sleep(100 * time.Microsecond)
				}
				acknowledged.Store(n)
			}
		})
		snapshots := NewSnapshots(client, nil)
		wg.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(rand.N(7 * time.Millisecond)) { // out of step with the writer
				before := acknowledged.Load()
				values, err := snapshotValues(t.Context(), snapshots, id, keys...)
				if errors.Is(err, snapshot.ErrLost) {
					continue
				}
				var counts []int
				for _, v := range slices.Backward(values) {
					n, _ := strconv.Atoi(v)
					counts = append(counts, n)
				}
				if err != nil || !slices.IsSorted(counts) || counts[2] > counts[0]+1 || int64(counts[0]) < before {
					t.Errorf("after round %d a snapshot has %v, %v", before, values, err)
					return
				}
				whole.Add(1)
			}
		})
		progress := func() {
			from := whole.Load()
			g.eventually("snapshots succeed", func() bool { return whole.Load() >= from+20 || t.Failed() })
		}
		progress()
		p := at(r, keys[1])
		g.order(&MovePartition{Partition: p, To: 3})
		g.eventually("the partition has moved", func() bool { return r.State().Table[p] == 3 })
		progress()
		g.crash("c")
		progress()
		stop()
		wg.Wait()
	})
}

// Callers that wait for a cut together share it.
func TestSnapshotsShareACut(t *testing.T) {
	inRig(t, 3, NodeConfig{Partitions: 3, Groups: 3}, func(t *testing.T, g *rig, r *Router) {
		for _, from := range []string{"a", "b", "c"} {
			for _, to := range []string{"a", "b", "c"} {
				g.net.Delay(from, to, time.Millisecond)
			}
		}
		id, c := defaultSpace(t, r), NewSnapshots(r, &Node{local: g.nodes["a"]})
		if _, err := snapshotValues(t.Context(), c, id, "k"); err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		var wg sync.WaitGroup
		for range 200 {
			wg.Go(func() {
				if _, err := snapshotValues(t.Context(), c, id, "k"); err != nil {
					t.Error(err)
				}
			})
		}
		if wg.Wait(); time.Since(began) > 100*time.Millisecond {
			t.Errorf("200 snapshots took %v of simulated time, at 2 ms for a round trip", time.Since(began))
		}
	})
}

// A pause holds writes back, on the single-member fast path too. It ends by itself, and the cut is then
// refused.
func TestAPauseEndsByItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := alone(t, NodeConfig{Partitions: 4, Groups: 1})
		id, q := defaultSpace(t, n.Router()), &snapshot.Request{Op: snapshot.OpPause, Cut: 1, Group: 1, Wait: time.Hour, Tickets: []uint64{1}}
		write(t, n.Router(), id, "k", "0")
		if _, err := n.cuts.Answer(t.Context(), q); err != nil {
			t.Fatal(err)
		}
		var d directAccess
		if n.Direct(&d) && d.Writes() {
			t.Error("the fast path writes to a paused group")
		}
		d.Close()
		began := time.Now()
		if write(t, n.Router(), id, "k", "1"); time.Since(began) != snapshot.MaxPause {
			t.Errorf("a write waited for %v", time.Since(began))
		}
		q.Op = snapshot.OpResume
		if r, err := n.cuts.Answer(t.Context(), q); err != nil || r.Lost == "" {
			t.Errorf("the second round is answered with %+v, %v", r, err)
		}
	})
}

// A leader that is cut off does not confirm a cut, because another may have acknowledged writes.
func TestACutOffLeaderConfirmsNoCut(t *testing.T) {
	inRig(t, 3, NodeConfig{Partitions: 3, Groups: 1}, func(t *testing.T, g *rig, _ *Router) {
		leader, followers := g.roles("k")
		for _, other := range followers {
			g.net.Cut(leader, other)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		cuts, q := g.nodes[leader].cuts, &snapshot.Request{Op: snapshot.OpPause, Cut: 1, Group: 1, Wait: time.Second, Tickets: []uint64{1}}
		if _, err := cuts.Answer(ctx, q); err != nil {
			t.Fatal(err)
		}
		q.Op = snapshot.OpResume
		if r, err := cuts.Answer(ctx, q); err == nil && r.Lost == "" {
			t.Error("the cut is confirmed")
		}
	})
}

// An open snapshot delays no writer, and outlives its lease while its reader does. When a member that
// holds a part of it fails, its reads fail with a clear error.
func TestALongReader(t *testing.T) {
	inRig(t, 3, NodeConfig{Partitions: 3, Groups: 3}, func(t *testing.T, g *rig, r *Router) {
		id, keys := defaultSpace(t, r), keysApart(r, 3)
		s, err := NewSnapshots(r, &Node{local: g.nodes["a"]}).Take(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		defer s.Release()
		began := time.Now()
		for _, key := range keys {
			write(t, r, id, key, "later")
		}
		if took := time.Since(began); took > 0 {
			t.Errorf("writes beside a snapshot took %v of simulated time", took)
		}
		time.Sleep(snapshot.Lease + 2*time.Second)
		if got, err := valuesIn(t.Context(), s, id, keys...); err != nil || strings.Join(got, "") != "" {
			t.Errorf("the snapshot has %q, %v", got, err)
		}
		holder := s.Holders()[len(s.Holders())-1].Member
		g.crash(holder)
		if _, err := valuesIn(t.Context(), s, id, keys...); !errors.Is(err, snapshot.ErrLost) || !errors.Is(err, ErrUnavailable) || !strings.Contains(err.Error(), "member "+holder) {
			t.Errorf("without %s: %v", holder, err)
		}
	})
}

// Below its level a snapshot is refused, and nothing is sent to members that may not know it.
func TestASnapshotNeedsItsLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := alone(t, NodeConfig{Partitions: 4, first: true})
		if _, err := NewSnapshots(n.Router(), &Node{local: n}).Take(t.Context()); !errors.Is(err, space.ErrInvalid) || !strings.Contains(err.Error(), "upgrade finish") {
			t.Error(err)
		}
	})
}

// A cluster does not form from stores that were restored from different backups. Stores that name no
// backup are accepted.
func TestStoresOfDifferentBackupsFormNoCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, 3, NodeConfig{Partitions: 3})
		g.stores = map[string]*memoryStore{}
		for member, moment := range map[string]string{"a": "monday", "b": "", "c": "tuesday"} {
			g.stores[member] = newMemoryStore()
			if err := g.stores[member].Bind(t.Context(), StoredGrid{Cluster: ClusterID{1}, Count: 3, Level: space.NewestLevel, Moment: moment}); err != nil {
				t.Fatal(err)
			}
		}
		g.start("a", "b", "c")
		g.eventually("the reason is reported", func() bool {
			why := g.nodes["a"].Unformed.Load()
			return g.nodes["a"].Cluster.State().Formed() || why != nil && strings.Contains(*why, "member a has monday, and member c has tuesday")
		})
		if g.nodes["a"].Cluster.State().Formed() {
			t.Fatal("the cluster has formed")
		}
		if err := g.stores["c"].Bind(t.Context(), StoredGrid{Cluster: ClusterID{1}, Count: 3, Level: space.NewestLevel, Moment: "monday"}); err != nil {
			t.Fatal(err)
		}
		g.ready()
		g.eventually("the stores name no backup once the cluster has served", func() bool {
			stored, err := g.stores["a"].Stored(t.Context())
			return err == nil && stored.Moment == ""
		})
	})
}
