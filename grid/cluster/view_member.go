package cluster

import (
	"context"
	"encoding/binary"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/replica"
	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/internal/view"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/disk/recordfile"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/sys/seal"
)

// pendingDir is where a member saves writes to eventual spaces, below NodeConfig.Dir.
const pendingDir = "pending"

func (n *localNode) Views() *view.Set { return n.views }

func newMemberViews(n *localNode) *view.Set {
	cfg := view.Config{
		Cluster: viewCluster{n.router}, Member: memberViews{n}, Instance: string(n.ID),
		Unavailable: ErrUnavailable, Closed: rpc.ErrAfterClose, Logger: n.Log, NoRoom: n.capacity.EventualRefusal,
		Admit: func(ctx context.Context) error { return router.AwaitUnsealed(ctx, &n.monitor.Seal, seal.Request) },
	}
	if n.cfg.Dir != "" {
		cfg.Dir = recordfile.Dir{FS: n.cfg.Logs.FS, Path: filepath.Join(n.cfg.Dir, pendingDir)}
	}
	return view.NewSet(cfg)
}

// memberViews implements view.Member. It has no state of its own.
type memberViews struct{ n *localNode }

func (m memberViews) Name() string { return string(m.n.ID) }

func (m memberViews) Wall() time.Time { return m.n.cfg.Wall() }

func (m memberViews) Alive() []string {
	s, names := m.n.Cluster.State(), []string{m.Name()}
	for _, p := range m.n.Peers() {
		if _, admitted := s.Member(p.Member); admitted && p.Member != m.n.ID {
			names = append(names, string(p.Member))
		}
	}
	slices.Sort(names)
	return names
}

func (m memberViews) Changed() (state, gossip <-chan struct{}) {
	return m.n.States.Changed(), m.n.Peering.Changed()
}

// Positions asks all groups concurrently. It fails while a partition is between two groups.
func (m memberViews) Positions(ctx context.Context, flush bool) ([]view.Position, error) {
	table := m.n.Cluster.State().Table
	all := make([]view.Position, len(table))
	var mu sync.Mutex // guards all
	asking, ctx := errgroup.WithContext(ctx)
	for _, g := range slices.Compact(slices.Sorted(slices.Values(table))) {
		asking.Go(func() error {
			answer, err := router.Ask(ctx, m.n.router, g, Linearizable, func(ctx context.Context, svc Service) ([]byte, error) {
				if remote, ok := svc.(*Remote); ok {
					return rpc.AskPositions(ctx, remote, g, flush)
				}
				return m.groupPositions(ctx, g, flush)
			})
			if err != nil {
				return err
			}
			mu.Lock()
			defer mu.Unlock()
			return parseGroupPositions(answer, all)
		})
	}
	if err := asking.Wait(); err != nil {
		return nil, err
	}
	if p := slices.IndexFunc(all, func(at view.Position) bool { return at.History.IsZero() }); p >= 0 {
		return nil, fmt.Errorf("%w: partition %d is being moved", ErrUnavailable, p)
	}
	return all, nil
}

func (m memberViews) answerPositions(ctx context.Context, request []byte) ([]byte, error) {
	p := wire.NewParser(request)
	g, flush := GroupID(min(p.Uvarint(), control.GroupLimit+1)), p.Bool()
	if err := p.End(); err != nil {
		return nil, rpc.Malformed(err)
	}
	return m.groupPositions(ctx, g, flush)
}

// groupPositions returns the encoded positions of a group that this member leads. Like a
// linearizable read, it reads first and checks with a quorum afterwards. Positions prove that a view or a
// client's cache is current, so a site that may not be the primary gives none.
func (m memberViews) groupPositions(ctx context.Context, g GroupID, flush bool) ([]byte, error) {
	if refusal := m.n.monitor.Seal.State().Refusal(seal.Settle); refusal != nil {
		return nil, rpc.Sealed(refusal)
	}
	h, l, err := m.n.leading(g)
	if err != nil {
		return nil, err
	}
	var ids []byte
	var positions []view.Position
	for id, p := range h.FSM.All() {
		seq := p.Changelog().Last()
		ids = binary.AppendUvarint(ids, uint64(id))
		positions = append(positions, view.Position{Position: space.Position{History: p.History(), Seq: seq}, LastChange: seq, Clock: l.Now(id)})
	}
	if flush {
		h.flushCommit(ctx, l)
	}
	return append(view.AppendPositions(nil, positions), ids...), h.confirm(ctx, l)
}

func parseGroupPositions(b []byte, all []view.Position) error {
	p := wire.NewParser(b)
	for _, at := range view.ParsePositions(p) {
		// Both groups of a move may answer, one before it and one after.
		if id := p.Uvarint(); id < uint64(len(all)) && at.Seq >= all[id].Seq {
			all[id] = at
		}
	}
	return rpc.Damaged(p.End())
}

// flushCommit appends an empty command to the log, unless nothing has changed since the last one.
// Raft tells followers what is committed only with the next entry, or after a timeout.
func (h *groupReplica) flushCommit(ctx context.Context, l *leadership) {
	var sum uint64
	var some space.PartitionID
	for id, p := range h.FSM.All() {
		sum, some = sum+uint64(p.Changelog().Last()), id
	}
	if l.flushed.Swap(sum) != sum && !h.singleVoter() {
		replica.ExpectFollowerReads(h.Raft)
		_ = l.Tick(ctx, some) // after a failure the followers learn it a little later
	}
}

func (m memberViews) Flush(ctx context.Context) {
	for _, g := range m.n.Cluster.State().Groups {
		if h, l, err := m.n.leading(g.ID); err == nil {
			h.flushCommit(ctx, l)
		}
	}
}

func (m memberViews) Leads(id space.PartitionID) (space.History, bool) {
	if h := m.n.replicaOf(m.n.Cluster.State().Table[id]); h != nil && h.serving() != nil {
		if p := h.FSM.Partition(id); p != nil {
			return p.History(), true
		}
	}
	return space.History{}, false
}

// Commit proposes the commands of each group together, and the groups concurrently.
func (m memberViews) Commit(ctx context.Context, def *space.Definition, proposals []view.Proposal) {
	table, byGroup := m.n.Cluster.State().Table, map[GroupID][]*view.Proposal{}
	for i := range proposals {
		g := table[proposals[i].Partition]
		byGroup[g] = append(byGroup[g], &proposals[i])
	}
	var wg sync.WaitGroup
	for g, of := range byGroup {
		if len(byGroup) == 1 {
			m.commitInGroup(ctx, g, def, of)
		} else {
			wg.Go(func() { m.commitInGroup(ctx, g, def, of) })
		}
	}
	wg.Wait()
}

func (m memberViews) commitInGroup(ctx context.Context, g GroupID, def *space.Definition, proposals []*view.Proposal) {
	h, l, err := m.n.leading(g)
	if refusal := m.n.monitor.Seal.BeginMerge(); refusal != nil {
		err = rpc.Sealed(refusal)
	} else {
		defer m.n.monitor.Seal.EndMerge()
	}
	var subs []Submission
	admitted := proposals[:0]
	for _, x := range proposals {
		if x.Err = err; err != nil {
			continue
		}
		command := x.Command.Append(make([]byte, 0, len(x.Command.Ops[0].Value)+64))
		if x.Err = h.admitMerge(ctx, l, def, x, len(command)); x.Err == nil {
			subs, admitted = append(subs, Submission{Partition: x.Partition, Command: command}), append(admitted, x)
		}
	}
	if len(subs) == 0 {
		return
	}
	for i, out := range l.Propose(ctx, subs) {
		admitted[i].Reply, admitted[i].Err = out.Reply, out.Err
	}
}

// admitMerge is admit for a space.MergeCommand. Under backpressure it fails at once: the writes stay
// pending, which in turn holds up their writers.
func (h *groupReplica) admitMerge(ctx context.Context, l *leadership, def *space.Definition, x *view.Proposal, size int) error {
	p := h.FSM.Partition(x.Partition)
	if p == nil || p.History() != x.History {
		return &NotLeaderError{Group: h.ID}
	}
	for _, id := range []space.ID{def.Origins, def.Collisions, def.ID} {
		if err := h.ensureDefined(ctx, l, p, id); err != nil {
			return err
		}
	}
	if err := h.n.capacity.AdmitMerge(&h.Group); err != nil {
		return err
	}
	return h.awaitCapacity(ctx, x.Partition, &x.Command, size, time.Time{})
}
