package cluster

import (
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/capacity"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/replica"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/status/overview"
	"github.com/spacegrid/spacegrid/internal/status/profile"
)

// inspectTime is the timeout of an Inspect request other than "verify".
const inspectTime = 5 * time.Second

// statusView is what Inspect("status") shows.
type statusView struct {
	Member      MemberID    `json:"member"`
	Incarnation uint64      `json:"incarnation"`
	Boot        uint64      `json:"boot"`
	Cluster     ClusterID   `json:"cluster"`
	Version     uint64      `json:"version"`
	Formed      bool        `json:"formed"`
	Ready       bool        `json:"ready"`
	Addr        string      `json:"addr,omitempty"`
	Wall        time.Time   `json:"wall"` // the member's wall clock
	Groups      []groupView `json:"groups"`
	Entries     int         `json:"entries"`
	Bytes       int64       `json:"bytes"`
	LogBytes    int64       `json:"log_bytes"` // size of the retained changes
	// SpillBytes is the size of the files with changes that did not fit into memory.
	SpillBytes int64 `json:"spill_bytes"`
	// Missing names the partitions that no store has, and whose groups are waiting for such a store.
	// Only the leader of the control group reports it.
	Missing string `json:"missing,omitempty"`
	// Deploying says which unit the member is still deploying, if nothing else keeps it from being ready.
	Deploying string `json:"deploying,omitempty"`
}

type groupView struct {
	Group      GroupID `json:"group"`
	Role       string  `json:"role"`
	Serving    bool    `json:"serving"`
	Term       uint64  `json:"term"`
	Leader     string  `json:"leader"`
	Applied    uint64  `json:"applied"`
	Last       uint64  `json:"last"`
	Partitions int     `json:"partitions"`
	// State describes a problem with the replicas' states, and Differing lists the affected
	// partitions.
	State     string              `json:"state,omitempty"`
	Differing []space.PartitionID `json:"differing,omitempty"`
	// Mended counts how often this member's replica was rebuilt because it had diverged.
	Mended   uint64 `json:"mended,omitempty"`
	Learners int    `json:"learners"`
	// Copying lists the partitions whose archived entries are not all in this member's store yet.
	Copying []space.PartitionID `json:"copying,omitempty"`
	// Self is this replica's identity, and Voters are the voters that it knows of.
	Self   string   `json:"self"`
	Voters []string `json:"voters"`

	// These fields are used for samples.
	raft    replica.GroupStatus
	content *overview.Content // nil if it is not known
	used    map[space.ID]bool // the sampled spaces that have had entries
}

// voters returns the identities of the voting members.
func voters(members []replica.GroupMember) []string {
	ids := []string{}
	for _, m := range members {
		if m.Voter {
			ids = append(ids, m.ID.String())
		}
	}
	return ids
}

type memberView struct {
	Member      MemberID `json:"member"`
	Incarnation uint64   `json:"incarnation"`
	Boot        uint64   `json:"boot"`
	State       string   `json:"state"`
	Voter       bool     `json:"voter"`
	Gossip      string   `json:"gossip"` // the gossip status; empty if gossip does not know the member
	Peer        string   `json:"peer"`
	RESP        string   `json:"resp,omitempty"`
	HTTP        string   `json:"http,omitempty"`
	Zone        string   `json:"zone,omitempty"`
}

type partitionView struct {
	Partition space.PartitionID `json:"partition"`
	Group     GroupID           `json:"group"`
	History   string            `json:"history"`
	Epoch     space.Epoch       `json:"epoch"`
	Seq       space.Seq         `json:"seq"`
	Floor     space.Seq         `json:"floor"`
	Entries   int               `json:"entries"`
	Bytes     int64             `json:"bytes"`
	LogBytes  int64             `json:"log_bytes"`
	Answers   int               `json:"answers"`
	Repeats   int               `json:"repeats"` // retries answered from deduplication records
	Waiting   int               `json:"waiting"` // commands that wait for an entry
	Durable   space.Seq         `json:"durable"` // the embedded store's watermark on a quorum
}

type digestView struct {
	Attempt   uint64            `json:"attempt"` // distinguishes groups that had the same number
	Group     GroupID           `json:"group"`
	Partition space.PartitionID `json:"partition"`
	History   string            `json:"history"`
	Seq       space.Seq         `json:"seq"`
	Applied   uint64            `json:"applied"` // the log index at which the digest was taken
	Content   string            `json:"content"`
	State     string            `json:"state"`
}

func (n *localNode) Inspect(ctx context.Context, what string) ([]byte, error) {
	if strings.HasPrefix(what, profile.Topic+" ") {
		return inspectProfile(ctx, what)
	}
	limit := inspectTime
	if what == "verify" {
		limit = verifyAllTime
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	in := inspector{n}
	var view any
	var err error
	switch what {
	case "status":
		view, err = in.statusView(ctx)
	case "members":
		view = in.memberViews()
	case "partitions":
		view, err = in.partitionViews(ctx)
	case "table":
		view = NewTable(n.Cluster.State())
	case "digest":
		view, err = in.digestViews(ctx)
	case "verify":
		view, err = in.verifyViews(ctx)
	case "pump":
		view = in.pumpView()
	case "sinks":
		view = []any{}
		if s := n.ext.sinkStatus; s != nil {
			view = s.Inspect()
		}
	case "spaces":
		view = in.spaceViews()
	case "views":
		view = n.views.Stats()
	case "scale":
		view, err = surveyCollector{n}.status(ctx)
	case "upgrade":
		view = n.Upgrade(ctx)
	default:
		if view, err = in.monitored(ctx, what); view != nil || err != nil {
			break
		}
		return nil, &space.Error{Code: space.CodeInvalid, Detail: fmt.Sprintf("nothing is known as %q", what),
			Hint: "ask for status, members, partitions, table, digest, verify, pump, sinks, spaces, views, upgrade, overview, history or events"}
	}
	if err != nil {
		return nil, err
	}
	return json.Marshal(view)
}

// inspector builds the views that Inspect returns.
type inspector struct{ n *localNode }

// statusView returns an error if a group is too busy to be inspected, together with the rest of the
// view.
func (in inspector) statusView(ctx context.Context) (_ *statusView, busy error) {
	refreshed := in.n.Refreshed.Load() // before the state, which must be at least as new
	s := in.n.Cluster.State()
	v := &statusView{
		Member: in.n.ID, Incarnation: in.n.Incarnation, Boot: in.n.Boot, Cluster: s.Cluster, Version: s.Version,
		Formed: s.Formed(), Ready: s.Formed() && refreshed, Addr: in.n.Addr(), Wall: in.n.cfg.Wall(), Groups: []groupView{},
	}
	if in.n.spill != nil {
		v.SpillBytes = in.n.spill.Bytes()
	}
	if missing := in.n.Missing.Load(); missing != nil {
		v.Missing = *missing
	}
	var marks map[space.PartitionID]space.Seq
	if in.n.cfg.Store != nil {
		marks = in.n.cfg.Store.Watermarks()
	}
	differs := ""
	if in.n.ControlDiffers() != "" {
		differs = stateDiffers
	}
	cs := in.n.ControlRaft.Status()
	v.Groups = append(v.Groups, groupView{
		Group: ControlGroup, Role: cs.Role.String(), Serving: cs.Serving, Term: cs.Term, Leader: cs.Leader.Member,
		Applied: cs.Applied, Last: cs.Last, Self: in.n.ControlID.String(), Voters: voters(cs.Members), State: differs, raft: cs,
	})
	for i := range s.Groups {
		g := &s.Groups[i]
		h := in.n.groups[g.ID].Load()
		// A member stays ready while it gains another replica, or while an empty group bootstraps.
		r, mine := g.Replica(in.n.ID)
		extra := !slices.Contains(s.Table, g.ID) ||
			s.Level >= space.LevelManaged && r.Role == Learner && !control.Returns(g, r) && g.MendedTimes(r.Member) == 0
		if h == nil {
			if mine && !extra {
				v.Ready = false
			}
			continue
		}
		st := h.Raft.Status()
		state, differing := h.state()
		v.Ready = v.Ready && (extra || st.Leader.Member != "") && state != stateQuarantined
		voting := voters(st.Members)
		v.Groups = append(v.Groups, groupView{
			State: state, Differing: differing, Mended: g.MendedTimes(in.n.ID),
			Voters: voting, Learners: len(st.Members) - len(voting),
			Group: g.ID, Role: st.Role.String(), Serving: h.serving() != nil, Term: st.Term, Leader: st.Leader.Member,
			Applied: st.Applied, Last: st.Last, Partitions: len(h.FSM.All()),
			Self: h.Self.String(), raft: st,
		})
		if state == stateLoading {
			continue // its contents are reported once they are loaded
		}
		shown := &v.Groups[len(v.Groups)-1]
		err := h.Raft.Inspect(ctx, func() {
			shown.content = &overview.Content{Partitions: make(map[int]int64, shown.Partitions)}
			shown.used = usedSpaces(h.FSM.All(), s)
			for _, p := range group.SortedPartitions(h.FSM.All()) {
				_, doubted := h.suspectStores.Load(p.ID())
				mv, moving := control.ScaleOf(s).MoveOf(g.ID)
				arrives := moving && mv.Partition == p.ID() // it arrives on all replicas at once, and the source still has it
				if in.n.cfg.Store != nil && !arrives && !capacity.StoreHasArchive(p, marks, doubted) {
					shown.Copying = append(shown.Copying, p.ID())
				}
				in.n.monitor.Expired.Add(p.TakeExpired())
				ps := p.Status()
				v.Entries += ps.Entries
				v.Bytes += ps.Bytes
				v.LogBytes += ps.LogBytes
				shown.content.Partitions[int(ps.ID)] = int64(ps.Entries)
				shown.content.Waiting += ps.Waiting
			}
		})
		busy = cmp.Or(busy, err)
		v.Ready = v.Ready && len(shown.Copying) == 0
	}
	if len(v.Groups) == 1 {
		// A member without data has no leader of its own to show that it reaches the cluster, and that the data is there.
		v.Ready = v.Ready && cs.Leader.Member != "" && !slices.ContainsFunc(s.Table, func(g GroupID) bool { return s.Groups[g-1].Stage != Serving })
	}
	if d := in.n.ext.deployer; d != nil {
		d.Deploying(func(unit, step string) {
			if v.Ready {
				v.Ready, v.Deploying = false, fmt.Sprintf("unit %s is being deployed: %s", unit, step)
			}
		})
	}
	return v, busy
}

func (in inspector) memberViews() []memberView {
	seems := map[MemberID]string{}
	if in.n.Gossip != nil {
		for _, p := range in.n.Gossip.Members() {
			seems[p.Member] = p.Status.String()
		}
	}
	views := []memberView{}
	s := in.n.Cluster.State()
	for i := range s.Members {
		m := &s.Members[i]
		views = append(views, memberView{
			Member: m.ID, Incarnation: m.Incarnation, Boot: m.Boot, State: m.State.String(), Voter: m.Voter,
			Gossip: seems[m.ID], Peer: m.Peer, RESP: m.RESP, HTTP: m.HTTP, Zone: m.Zone,
		})
	}
	return views
}

// eachReplica runs fn for each partition of every local replica, between two commands. It skips
// replicas that are still loading.
func (in inspector) eachReplica(ctx context.Context, fn func(*groupReplica, *group.Hosted)) error {
	for i := range in.n.groups {
		h := in.n.groups[i].Load()
		if h == nil || h.FSM.Loading.Load() {
			continue
		}
		err := h.Raft.Inspect(ctx, func() {
			for _, p := range group.SortedPartitions(h.FSM.All()) {
				fn(h, p)
			}
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (in inspector) partitionViews(ctx context.Context) ([]partitionView, error) {
	views := []partitionView{}
	err := in.eachReplica(ctx, func(h *groupReplica, p *group.Hosted) {
		st := p.Status()
		v := partitionView{
			Partition: st.ID, Group: h.ID, History: st.History.String(), Epoch: st.Epoch, Seq: st.Seq, Floor: st.Floor,
			Entries: st.Entries, Bytes: st.Bytes, LogBytes: st.LogBytes, Answers: st.Answers, Repeats: st.Repeats, Waiting: st.Waiting,
		}
		for _, w := range st.Watermarks {
			if w.Sink == space.StoreSink {
				v.Durable = w.Seq
			}
		}
		views = append(views, v)
	})
	return views, err
}

// digestViews takes a snapshot of every local partition, and computes the digests without blocking
// writers.
func (in inspector) digestViews(ctx context.Context) ([]digestView, error) {
	type cut struct {
		of      *groupReplica
		id      space.PartitionID
		history space.History
		applied uint64
		image   *space.Image
	}
	var cuts []cut
	err := in.eachReplica(ctx, func(h *groupReplica, p *group.Hosted) {
		cuts = append(cuts, cut{h, p.ID(), p.History(), h.Raft.Applied(), p.Image()})
	})
	if err != nil {
		return nil, err
	}
	views := []digestView{}
	for _, c := range cuts {
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		if err := c.of.Logged(ctx); err != nil {
			return nil, err
		}
		d := c.image.Digest()
		views = append(views, digestView{
			Group: c.of.ID, Attempt: c.of.Attempt, Partition: c.id, History: c.history.String(), Seq: d.Seq, Applied: c.applied,
			Content: hex.EncodeToString(d.Content[:]), State: hex.EncodeToString(d.State[:]),
		})
	}
	return views, nil
}

// pumpView shows the progress of this member's store.
func (in inspector) pumpView() any {
	if s := in.n.ext.storeStatus; s != nil {
		return s.Inspect()
	}
	views := []map[string]any{}
	if in.n.cfg.Store == nil {
		return views
	}
	marks := in.n.cfg.Store.Watermarks()
	for i := range in.n.groups {
		h := in.n.groups[i].Load()
		if h == nil {
			continue
		}
		for _, p := range group.SortedPartitions(h.FSM.All()) {
			last := p.Changelog().Last()
			views = append(views, map[string]any{
				"partition": p.ID(), "seq": last, "durable": marks[p.ID()], "backlog": last - min(last, marks[p.ID()]),
			})
		}
	}
	return views
}
