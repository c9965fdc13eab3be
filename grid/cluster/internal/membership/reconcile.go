package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/replica"
	"github.com/spacegrid/spacegrid/grid/space"
)

const (
	// governEvery is the interval between the controlReconciler's rounds while work is pending, and
	// governIdle is the interval otherwise.
	governEvery = 200 * time.Millisecond
	governIdle  = 2 * time.Second
	// governTime is the timeout of one round.
	governTime = 10 * time.Second
	// stepDownAgain is the pause between two attempts to transfer the leadership to a member that should lead.
	stepDownAgain = 5 * time.Second
	// BootstrapTime is how long an unreachable member may take to bootstrap a group before another
	// member is chosen.
	BootstrapTime = 10 * time.Second
)

// errOpen means that a round left work pending.
var errOpen = errors.New("cluster: not settled yet")

// controlReconciler is the reconciliation loop of the control group's leader. It admits members,
// manages the control group's voters and starts group bootstraps. Its caches are reset when the
// member loses the leadership.
type controlReconciler struct {
	*Env

	identity *Identity
	network  *PeerServer
	plane    *ControlPlane
	alive    func(control.MemberID) bool // by gossip

	// control caches each member's identity in the control group, with the incarnation and boot for
	// which it is valid.
	control map[control.MemberID]controlOf
	// begun records when each bootstrap was first seen in progress, by group and attempt.
	begun map[[2]uint64]time.Time
	// compared is when the members' control states were last compared.
	compared time.Time
	// offered is the last attempt to transfer the leadership because this member should not lead.
	offered time.Time
}

type controlOf struct {
	incarnation, boot uint64
	id                replica.ServerID
}

func newControlReconciler(cp *ControlPlane, alive func(control.MemberID) bool) *controlReconciler {
	return &controlReconciler{Env: cp.Env, identity: cp.identity, network: cp.network, plane: cp, alive: alive}
}

// run reconciles whenever this member leads the control group, until the member closes.
func (g *controlReconciler) run() {
	g.forget()
	for g.Ctx.Err() == nil {
		states, roles, peering := g.plane.States.Changed(), g.plane.roleChanged.Changed(), g.network.Peering.Changed()
		wait := governIdle
		if _, leads := g.plane.ControlRaft.Leading(); leads && g.plane.Cluster.State().Formed() && !g.plane.disk.Retiring() {
			ctx, cancel := context.WithTimeout(g.Ctx, governTime)
			if err := g.round(ctx); err != nil {
				wait = governEvery
				if errors.Is(err, errMissing) {
					wait = incompleteEvery
				}
				if !errors.Is(err, errOpen) && g.Ctx.Err() == nil {
					g.Log.Debug("an affair of the cluster is put off", "err", err)
				}
			}
			cancel()
		} else {
			g.forget()
			g.Sleep(governIdle, roles, nil)
			continue
		}
		g.sleepAny(wait, states, roles, peering)
	}
}

func (g *controlReconciler) forget() {
	g.control, g.begun = map[control.MemberID]controlOf{}, map[[2]uint64]time.Time{}
	g.reportMissing(nil)
}

// round runs each reconciliation step once. A failing step does not block the others.
func (g *controlReconciler) round(ctx context.Context) error {
	if g.stepDown(ctx) {
		return errOpen
	}
	err := errors.Join(g.admit(ctx), g.begin(ctx), g.vote(ctx))
	if err == nil {
		g.compare(ctx) // last, because it waits for unreachable members
	}
	return err
}

// stepDown transfers the leadership if this member should not lead and another voter should, and reports whether it has.
func (g *controlReconciler) stepDown(ctx context.Context) bool {
	s, group := g.plane.Cluster.State(), g.plane.ControlRaft
	if control.ShouldLead(s, g.identity.ID) || time.Since(g.offered) < stepDownAgain {
		return false
	}
	for _, m := range group.Status().Members {
		if id := control.MemberID(m.ID.Member); m.Voter && control.ShouldLead(s, id) && g.alive(id) && group.CaughtUp(m.ID) {
			if g.offered = time.Now(); group.Transfer(ctx, m.ID) == nil {
				return true
			}
		}
	}
	return false
}

// admit admits the peers that gossip has discovered, and updates the records of existing members.
func (g *controlReconciler) admit(ctx context.Context) error {
	var failed error
	for _, p := range g.network.Peers() {
		known, ok := g.plane.Cluster.State().Member(p.Member)
		if ok && known.Incarnation == p.Incarnation && known.Boot == p.Boot && known.Peer == p.Peer &&
			known.RESP == p.RESP && known.HTTP == p.HTTP && known.Zone == p.Zone {
			continue
		}
		if !ok && control.TargetOf(g.plane.Cluster.State()).Excludes(p.Member) {
			continue
		}
		if err := g.network.tooOld(&p); err != nil {
			failed = errors.Join(failed, err)
			continue
		}
		ask := probeRequest{}
		if ok {
			ask.Known = known.Incarnation
		}
		answer, err := g.plane.probe(ctx, p.Member, ask)
		if err == nil && !answer.Cluster.IsZero() && answer.Cluster != g.plane.Cluster.State().Cluster {
			err = fmt.Errorf("it belongs to cluster %s", answer.Cluster)
		}
		if err == nil && !ok && !answer.Blank {
			err = errors.New("it was removed (start it with an empty data directory to have it back)")
		}
		if err == nil {
			var reply control.Reply
			if reply, err = g.plane.Decide(ctx, &control.AdmitMember{Member: answer.Member}); err == nil {
				err = reply.Err()
			}
		}
		if err != nil {
			failed = errors.Join(failed, fmt.Errorf("admit member %s: %w", p.Member, err))
		}
	}
	return failed
}

// controlID returns a member's identity in the control group.
func (g *controlReconciler) controlID(ctx context.Context, m *control.Member) (replica.ServerID, error) {
	if m.ID == g.identity.ID {
		return g.identity.ControlID, nil
	}
	if c, ok := g.control[m.ID]; ok && c.incarnation == m.Incarnation && c.boot == m.Boot {
		return c.id, nil
	}
	answer, err := g.plane.probe(ctx, m.ID, probeRequest{})
	if err != nil {
		return replica.ServerID{}, err
	}
	c := controlOf{
		incarnation: answer.Member.Incarnation, boot: answer.Member.Boot,
		id: replica.ServerID{Member: string(m.ID), Incarnation: answer.Control},
	}
	g.control[m.ID] = c
	return c.id, nil
}

// vote adds every member to the control group as a learner, and promotes the desired voters. It
// makes one membership change per call.
func (g *controlReconciler) vote(ctx context.Context) error {
	s := g.plane.Cluster.State()
	in := map[replica.ServerID]bool{} // true for voters
	for _, m := range g.plane.ControlRaft.Status().Members {
		in[m.ID] = m.Voter
	}
	if done, err := g.dismissStale(ctx, in); done {
		return errors.Join(errOpen, err)
	}
	want := control.DesiredVoters(s)
	open := error(nil)
	current := map[string]replica.ServerID{}
	for i := range s.Members {
		m := &s.Members[i]
		if m.State == control.Lost {
			continue
		}
		id, err := g.controlID(ctx, m)
		if err != nil {
			// The member is unreachable, so it keeps its current role.
			for have := range in {
				if have.Member == string(m.ID) {
					current[have.Member] = have
				}
			}
			continue
		}
		current[id.Member] = id
		// Remove an earlier incarnation before this one votes, as partition groups do (outlived).
		for have := range in {
			if have.Member == id.Member && have.Incarnation < id.Incarnation && have != g.identity.ControlID {
				return errors.Join(errOpen, g.plane.ControlRaft.Remove(ctx, have))
			}
		}
		votes, there := in[id]
		switch {
		case !there:
			return errors.Join(errOpen, g.plane.ControlRaft.AddLearner(ctx, id))
		case !votes && slices.Contains(want, m.ID):
			if !g.plane.ControlRaft.CaughtUp(id) {
				open = errOpen
				continue
			}
			return errors.Join(errOpen, g.plane.ControlRaft.AddVoter(ctx, id))
		}
	}
	if open != nil {
		return open
	}
	if err := g.unvote(ctx, in, want, current); err != nil {
		return err
	}
	return g.recordVoters(ctx, in)
}

// unvote removes servers that do not belong in the control group, and demotes unwanted voters.
func (g *controlReconciler) unvote(ctx context.Context, in map[replica.ServerID]bool, want []control.MemberID, current map[string]replica.ServerID) error {
	for id, votes := range in {
		present := current[id.Member] == id
		switch {
		case id == g.identity.ControlID && votes && !slices.Contains(want, g.identity.ID):
			g.plane.HandOverControl(ctx)
			return errOpen
		case id == g.identity.ControlID:
		case !present, votes && !slices.Contains(want, control.MemberID(id.Member)):
			// A server that still belongs to the cluster is added back later, as a learner.
			return errors.Join(errOpen, g.plane.ControlRaft.Remove(ctx, id))
		}
	}
	return nil
}

func (g *controlReconciler) recordVoters(ctx context.Context, in map[replica.ServerID]bool) error {
	var votes []control.MemberID
	for id, voter := range in {
		if voter && !slices.Contains(votes, control.MemberID(id.Member)) {
			votes = append(votes, control.MemberID(id.Member))
		}
	}
	slices.Sort(votes)
	if slices.Equal(votes, g.plane.Cluster.State().Voters()) || len(votes) > control.MaxVoters {
		return nil
	}
	return g.plane.DecideOrFail(ctx, &control.SetVoters{Members: votes})
}

// HandOverControl transfers the control group's leadership to a caught-up voter, and reports
// whether that succeeded. The new leader may not have taken over yet.
func (cp *ControlPlane) HandOverControl(ctx context.Context) bool {
	for _, m := range group.ByFitness(cp.Cluster.State(), cp.ControlRaft) {
		if m.Voter && m.ID != cp.identity.ControlID && cp.ControlRaft.CaughtUp(m.ID) {
			if err := cp.ControlRaft.Transfer(ctx, m.ID); err == nil {
				return true
			}
		}
	}
	return false
}

// begin starts a bootstrap for each group without state: new groups, and groups whose replicas are
// all known to have lost it.
func (g *controlReconciler) begin(ctx context.Context) error {
	s := g.plane.Cluster.State()
	var stored map[control.MemberID]StoredGrid
	var lacking error // blocks only the affected groups
	defer func() { g.reportMissing(lacking) }()
	for i := range s.Groups {
		group := &s.Groups[i]
		who, due := g.due(s, group)
		if !due {
			continue
		}
		if who.Member == "" {
			return fmt.Errorf("group %d: no member that could begin it is in sight", group.ID)
		}
		// A retry reuses the sources of the previous attempt if they are still available.
		from := group.Bootstrap.Sources
		if !slices.Contains(s.Table, group.ID) {
			from = nil
		} else if group.Stage != control.Bootstrapping || g.sourceGone(s, group) {
			if stored == nil {
				var err error
				if stored, err = g.stores(ctx, s); err != nil {
					return err
				}
			}
			var err error
			if from, err = g.sources(s, group, stored); err != nil {
				lacking = errors.Join(lacking, err)
				continue
			}
		}
		if err := g.beginGroup(ctx, s, group, who, from); err != nil {
			return fmt.Errorf("begin group %d: %w", group.ID, err)
		}
	}
	return lacking
}

// due reports whether a group needs a bootstrap, and which replica should run it.
func (g *controlReconciler) due(s *control.State, group *control.Group) (who control.Replica, due bool) {
	switch group.Stage {
	case control.Bootstrapping:
		key := [2]uint64{uint64(group.ID), group.Bootstrap.Attempt}
		if _, seen := g.begun[key]; !seen {
			g.begun[key] = time.Now()
		}
		m, ok := s.Member(group.Bootstrap.Member)
		same := ok && m.Incarnation == group.Bootstrap.Incarnation && m.State != control.Lost
		if same && (g.alive(m.ID) || time.Since(g.begun[key]) < BootstrapTime) && !g.sourceGone(s, group) {
			return control.Replica{}, false
		}
	case control.Serving:
		for _, r := range group.Replicas {
			if m, ok := s.Member(r.Member); ok && m.State != control.Lost && m.Incarnation == r.Incarnation {
				return control.Replica{}, false
			}
		}
	}
	for _, r := range group.Replicas {
		if m, ok := s.Member(r.Member); ok && m.State != control.Lost && r.Role == control.Voter && g.alive(r.Member) {
			r.Incarnation = m.Incarnation
			return r, true
		}
	}
	return control.Replica{}, true
}

// sourceGone reports whether a running bootstrap waits for a store that it will never read: the
// store's member was removed or declared lost, or AcceptLoss is set and the member is unreachable
// after BootstrapTime.
func (g *controlReconciler) sourceGone(s *control.State, group *control.Group) bool {
	begun := g.begun[[2]uint64{uint64(group.ID), group.Bootstrap.Attempt}]
	accepted := g.cfg.AcceptLoss && time.Since(begun) >= BootstrapTime
	return slices.ContainsFunc(group.Bootstrap.Sources, func(src control.Source) bool {
		if src.Member == "" {
			return false
		}
		m, ok := s.Member(src.Member)
		return !ok || m.State == control.Lost || accepted && !g.alive(src.Member)
	})
}

// stores asks every member for the contents of its store. All must answer, or a majority if loss is
// accepted. Members that are declared lost do not count.
func (g *controlReconciler) stores(ctx context.Context, s *control.State) (map[control.MemberID]StoredGrid, error) {
	stored := map[control.MemberID]StoredGrid{}
	asked := 0
	var failed error
	for i := range s.Members {
		m := &s.Members[i]
		if m.State == control.Lost {
			continue
		}
		asked++
		grid, err := g.network.StoredOf(ctx, m.ID)
		if err != nil {
			failed = errors.Join(failed, fmt.Errorf("store of member %s: %w", m.ID, err))
			continue
		}
		stored[m.ID] = grid
	}
	if failed != nil && (!g.cfg.AcceptLoss || 2*len(stored) <= asked) {
		return nil, fmt.Errorf("%w (wait for it, declare it lost, or accept the loss of what only it has)", failed)
	}
	if failed != nil {
		g.Log.Warn("starting without some stores; what only they hold is lost", "err", failed)
	}
	return stored, nil
}

func (g *controlReconciler) beginGroup(ctx context.Context, s *control.State, group *control.Group, who control.Replica, from []control.Source) error {
	version := group.Version
	stateless := []control.MemberID{}
	// Replace the replicas of earlier incarnations with those of the current ones.
	rs, changed := present(s, group)
	for _, r := range rs {
		if group.Stage == control.Serving {
			stateless = append(stateless, r.Member)
		}
	}
	if changed {
		reply, err := g.plane.Decide(ctx, &control.SetReplicas{Group: group.ID, Version: version, Replicas: rs})
		if err == nil {
			err = reply.Err()
		}
		if err != nil {
			return err
		}
		version = reply.Group
	}
	reply, err := g.plane.Decide(ctx, &control.BeginBootstrap{
		Group: group.ID, Version: version, Member: who.Member, Incarnation: who.Incarnation,
		Stateless: stateless, Sources: from,
	})
	if err != nil {
		return err
	}
	return reply.Err()
}

// present returns a group's replicas with their members' current incarnations.
func present(s *control.State, group *control.Group) (rs []control.Replica, changed bool) {
	for _, r := range group.Replicas {
		if m, ok := s.Member(r.Member); ok && m.State != control.Lost && m.Incarnation != r.Incarnation {
			r.Incarnation, changed = m.Incarnation, true
		}
		if !slices.Contains(rs, r) {
			rs = append(rs, r)
		}
	}
	return rs, changed
}

// sources picks the most advanced store for each partition. It also records the highest epoch in
// any store, because the new history must supersede the stores that it is not loaded from too. If
// the stores of all replicas are at the same position, each replica loads from its own.
func sources(ps []space.PartitionID, replicas []control.Replica, stored map[control.MemberID]StoredGrid) []control.Source {
	best := map[space.PartitionID]StoredPartition{}
	from := map[space.PartitionID]control.MemberID{}
	epochs := map[space.PartitionID]space.Epoch{}
	at := map[space.PartitionID]map[control.MemberID]space.Position{}
	stays := func(m control.MemberID) bool {
		return slices.ContainsFunc(replicas, func(r control.Replica) bool { return r.Member == m })
	}
	for _, m := range sortedKeys(stored) {
		for _, p := range stored[m].Partitions {
			if p.Position.History.IsZero() {
				continue
			}
			epochs[p.ID] = max(epochs[p.ID], p.Epoch)
			if at[p.ID] == nil {
				at[p.ID] = map[control.MemberID]space.Position{}
			}
			at[p.ID][m] = p.Position
			// On a tie, prefer a replica's store, so that archived entries can stay where they are.
			b, ok := best[p.ID]
			if !ok || newer(&p, &b) || !newer(&b, &p) && stays(m) && !stays(from[p.ID]) {
				best[p.ID], from[p.ID] = p, m
			}
		}
	}
	out := make([]control.Source, len(ps))
	for i, p := range ps {
		out[i] = control.Source{Partition: p, Kind: control.FromNothing}
		if b, ok := best[p]; ok {
			out[i] = control.Source{
				Partition: p, Kind: control.FromStore, Member: from[p],
				History: b.Position.History, Seq: b.Position.Seq, Epoch: epochs[p],
			}
			// If one store has unfinished transactions, the others may have older ones.
			if b.Unfinished == 0 && !slices.ContainsFunc(replicas, func(r control.Replica) bool { return at[p][r.Member] != b.Position }) {
				out[i].Member = ""
			}
		}
	}
	return out
}

// newer reports whether store a is ahead of store b for one partition. Within a history, Seq
// decides, and the unfinished transactions break a tie. Across histories Epoch decides, because a
// later history starts above the epochs of earlier ones.
func newer(a, b *StoredPartition) bool {
	if a.Position.History == b.Position.History {
		return cmp.Or(cmp.Compare(a.Position.Seq, b.Position.Seq), cmp.Compare(a.Unfinished, b.Unfinished)) > 0
	}
	return cmp.Or(cmp.Compare(a.Epoch, b.Epoch), cmp.Compare(a.Position.Seq, b.Position.Seq)) > 0
}

func sortedKeys[K cmp.Ordered, V any](m map[K]V) []K {
	keys := make([]K, 0, len(m))
	for k := range m {
		keys = append(keys, k)
	}
	slices.Sort(keys)
	return keys
}

// dismissStale removes a replica from the control group if it has lost acknowledged log entries. Its
// member is still in the cluster, so it is added again as a learner and votes once it has caught up.
//
// The control group stores the table of replica incarnations and has none for itself, nor does it
// need one. A stale replica can do harm only by voting, which ends when the others commit its
// removal. By the time it votes again, its log has the whole term in which it was detected, so it
// rejects any candidate that it might have voted for before.
func (g *controlReconciler) dismissStale(ctx context.Context, in map[replica.ServerID]bool) (done bool, err error) {
	for id := range in {
		if id != g.identity.ControlID && g.plane.ControlRaft.RolledBack(id) {
			return true, g.plane.ControlRaft.Remove(ctx, id)
		}
	}
	return false, nil
}
