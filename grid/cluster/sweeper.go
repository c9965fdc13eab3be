package cluster

import (
	"errors"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/membership"
	"github.com/spacegrid/spacegrid/grid/space"
)

// sweepEvery is how often a member looks for obsolete data. A partition is deleted only after two
// consecutive sweeps have found it, by which time no batch for it is in flight to the store.
const sweepEvery = 30 * time.Second

// sweptStore is a Store that can delete a partition that is not attached.
type sweptStore interface {
	Forget(p space.PartitionID) error
}

// storeSweeper is a garbage collector. It deletes partitions that have left this member from the
// store, and members that have left the cluster from gossip. It runs on one goroutine.
type storeSweeper struct {
	n     *localNode
	stray map[space.PartitionID]bool // found by the previous sweep
	table uint64                     // the last table version at which there were no strays
}

func (sw *storeSweeper) run() {
	n := sw.n
	for n.Sleep(sweepEvery, nil, nil); n.Ctx.Err() == nil; n.Sleep(sweepEvery, nil, nil) {
		s := n.Cluster.State()
		if s.Level < space.LevelManaged || n.Gossip == nil {
			continue
		}
		for _, p := range n.Gossip.Members() {
			if _, known := s.Member(p.Member); !known {
				n.Gossip.Forget(p.Member)
			}
		}
		if store := n.ext.sweeper; store != nil && s.TableVersion != sw.table {
			if err := sw.sweep(store); err != nil && n.Ctx.Err() == nil {
				n.Log.Debug("the store is not swept yet", "err", err)
			}
		}
	}
}

func (sw *storeSweeper) sweep(store sweptStore) error {
	n := sw.n
	if err := n.Agree(n.Ctx); err != nil {
		return err
	}
	s := n.Cluster.State()
	stored, err := n.Stored(n.Ctx)
	if err != nil || stored.Cluster != s.Cluster || !membership.AllBegun(s) {
		return err
	}
	before := sw.stray
	sw.stray = map[space.PartitionID]bool{}
	for _, p := range stored.Partitions {
		g := &s.Groups[s.Table[p.ID]-1]
		if _, mine := g.Replica(n.ID); mine {
			continue
		}
		sw.stray[p.ID] = n.feeds.store.feeder(p.ID) == nil
		lacking := func(r Replica) bool {
			has, _ := storeReaches(n.Ctx, n, r.Member, p.ID, p.Position.Seq)
			return !has
		}
		if !before[p.ID] || slices.ContainsFunc(g.Replicas, lacking) {
			continue
		}
		n.feeds.store.unfed(p.ID, func() {
			if n.Cluster.State().TableVersion == s.TableVersion {
				err = errors.Join(err, store.Forget(p.ID))
				n.Log.Info("the store forgets a partition that other members have", "partition", p.ID)
			}
		})
	}
	if len(sw.stray) == 0 {
		sw.table = s.TableVersion
	}
	return err
}
