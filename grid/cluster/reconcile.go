package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/replica"
	"github.com/spacegrid/spacegrid/grid/space"
)

const (
	// governEvery is how often the leader of the control group compares what
	// there is with what there should be while something is open, and
	// governIdle while nothing is.
	governEvery = 200 * time.Millisecond
	governIdle  = 2 * time.Second
	// governTime bounds one round.
	governTime = 10 * time.Second
	// bootstrapTime is how long a member that does not answer may take over the
	// first state of a group before another one is asked.
	bootstrapTime = 10 * time.Second
)

// errOpen says that a round has found something that is not as it should be yet.
var errOpen = errors.New("cluster: not settled yet")

// controlReconciler is what the leader of the control group remembers from round to round.
type controlReconciler struct {
	*nodeEnv

	identity *memberIdentity
	network  *peerServer
	plane    *controlPlane
	alive    func(MemberID) bool // by gossip

	// control are the incarnations of members in the control group, and what of
	// the member they were asked for.
	control map[MemberID]controlOf
	// begun is when a bootstrap was first seen under way, by group and attempt.
	begun map[[2]uint64]time.Time
	// compared is when the members' control states were compared last.
	compared time.Time
}

type controlOf struct {
	incarnation, boot uint64
	id                replica.ServerID
}

func newControlReconciler(cp *controlPlane, alive func(MemberID) bool) *controlReconciler {
	return &controlReconciler{nodeEnv: cp.nodeEnv, identity: cp.identity, network: cp.network, plane: cp, alive: alive}
}

// run runs the cluster's affairs while this member leads the control group:
// it admits members, lets them vote, and has groups begun.
func (g *controlReconciler) run() {
	g.forget()
	for g.ctx.Err() == nil {
		states, roles, peering := g.plane.states.Heard(), g.plane.roleChanged.Heard(), g.network.peering.Heard()
		wait := governIdle
		if _, leads := g.plane.cgroup.Leading(); leads && g.plane.control.State().Formed() {
			ctx, cancel := context.WithTimeout(g.ctx, governTime)
			if err := g.round(ctx); err != nil {
				wait = governEvery
				if errors.Is(err, errMissing) {
					wait = incompleteEvery
				}
				if !errors.Is(err, errOpen) && g.ctx.Err() == nil {
					g.log.Debug("an affair of the cluster is put off", "err", err)
				}
			}
			cancel()
		} else {
			g.forget()
			g.sleep(governIdle, roles, nil)
			continue
		}
		g.sleepAny(wait, states, roles, peering)
	}
}

func (g *controlReconciler) forget() {
	g.control, g.begun = map[MemberID]controlOf{}, map[[2]uint64]time.Time{}
	g.reportMissing(nil)
}

// round settles one matter after the other. What has failed does not keep the
// others from being settled.
func (g *controlReconciler) round(ctx context.Context) error {
	err := errors.Join(g.admit(ctx), g.begin(ctx), g.vote(ctx))
	if err == nil {
		g.compare(ctx) // it waits for members that do not answer
	}
	return err
}

// admit makes members of those in sight who are not, and keeps what is known of
// the others up to date.
func (g *controlReconciler) admit(ctx context.Context) error {
	var failed error
	for _, p := range g.network.peers() {
		known, ok := g.plane.control.State().Member(p.Member)
		if ok && known.Incarnation == p.Incarnation && known.Boot == p.Boot && known.Peer == p.Peer &&
			known.RESP == p.RESP && known.HTTP == p.HTTP && known.Zone == p.Zone {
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
		if err == nil && !answer.Cluster.IsZero() && answer.Cluster != g.plane.control.State().Cluster {
			err = fmt.Errorf("it belongs to cluster %s", answer.Cluster)
		}
		if err == nil && !ok && !answer.Blank {
			err = errors.New("it was removed (start it with an empty data directory to have it back)")
		}
		if err == nil {
			var reply Reply
			if reply, err = g.plane.decide(ctx, &AdmitMember{Member: answer.Member}); err == nil {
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
func (g *controlReconciler) controlID(ctx context.Context, m *Member) (replica.ServerID, error) {
	if m.ID == g.identity.name {
		return g.identity.controlID, nil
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

// vote makes every member learn what the control group agrees on, and lets the
// right ones vote, one change at a time.
func (g *controlReconciler) vote(ctx context.Context) error {
	s := g.plane.control.State()
	in := map[replica.ServerID]bool{} // and whether it votes
	for _, m := range g.plane.cgroup.Status().Members {
		in[m.ID] = m.Voter
	}
	if done, err := g.dismissStale(ctx, in); done {
		return errors.Join(errOpen, err)
	}
	want := DesiredVoters(s)
	open := error(nil)
	current := map[string]replica.ServerID{}
	for i := range s.Members {
		m := &s.Members[i]
		if m.State == Lost {
			continue
		}
		id, err := g.controlID(ctx, m)
		if err != nil {
			// It is away. What it was in the group it stays.
			for have := range in {
				if have.Member == string(m.ID) {
					current[have.Member] = have
				}
			}
			continue
		}
		current[id.Member] = id
		// An earlier life of it goes before this one votes, as in a group of partitions (outlived).
		for have := range in {
			if have.Member == id.Member && have.Incarnation < id.Incarnation && have != g.identity.controlID {
				return errors.Join(errOpen, g.plane.cgroup.Remove(ctx, have))
			}
		}
		votes, there := in[id]
		switch {
		case !there:
			return errors.Join(errOpen, g.plane.cgroup.AddLearner(ctx, id))
		case !votes && slices.Contains(want, m.ID):
			if !g.plane.cgroup.CaughtUp(id) {
				open = errOpen
				continue
			}
			return errors.Join(errOpen, g.plane.cgroup.AddVoter(ctx, id))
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

// unvote removes from the control group who is no longer to be in it, and makes
// learners of those who are not to vote.
func (g *controlReconciler) unvote(ctx context.Context, in map[replica.ServerID]bool, want []MemberID, current map[string]replica.ServerID) error {
	for id, votes := range in {
		present := current[id.Member] == id
		switch {
		case id == g.identity.controlID && votes && !slices.Contains(want, g.identity.name):
			g.plane.handOverControl(ctx)
			return errOpen
		case id == g.identity.controlID:
		case !present, votes && !slices.Contains(want, MemberID(id.Member)):
			// One that still belongs to the cluster is added again, as a learner.
			return errors.Join(errOpen, g.plane.cgroup.Remove(ctx, id))
		}
	}
	return nil
}

func (g *controlReconciler) recordVoters(ctx context.Context, in map[replica.ServerID]bool) error {
	var votes []MemberID
	for id, voter := range in {
		if voter && !slices.Contains(votes, MemberID(id.Member)) {
			votes = append(votes, MemberID(id.Member))
		}
	}
	slices.Sort(votes)
	if slices.Equal(votes, g.plane.control.State().Voters()) || len(votes) > MaxVoters {
		return nil
	}
	return g.plane.decideOrFail(ctx, &SetVoters{Members: votes})
}

// handOverControl lets another voter lead the control group, and reports whether one does
// or is about to.
func (cp *controlPlane) handOverControl(ctx context.Context) bool {
	for _, m := range cp.cgroup.Status().Members {
		if m.Voter && m.ID != cp.identity.controlID && cp.cgroup.CaughtUp(m.ID) {
			if err := cp.cgroup.Transfer(ctx, m.ID); err == nil {
				return true
			}
		}
	}
	return false
}

// begin has groups begun that have no state: new ones, and those whose replicas
// are all known to be without it.
func (g *controlReconciler) begin(ctx context.Context) error {
	s := g.plane.control.State()
	var stored map[MemberID]StoredGrid
	var lacking error // holds up only the groups that it is about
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
		// Another attempt takes what the first one was to take, if that is still
		// to be had.
		from := group.Bootstrap.Sources
		if !slices.Contains(s.Table, group.ID) {
			from = nil
		} else if group.Stage != Bootstrapping || g.sourceGone(s, group) {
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

// due says whether a group is to be begun, and by which of its replicas.
func (g *controlReconciler) due(s *State, group *Group) (who Replica, due bool) {
	switch group.Stage {
	case Bootstrapping:
		key := [2]uint64{uint64(group.ID), group.Bootstrap.Attempt}
		if _, seen := g.begun[key]; !seen {
			g.begun[key] = time.Now()
		}
		m, ok := s.Member(group.Bootstrap.Member)
		same := ok && m.Incarnation == group.Bootstrap.Incarnation && m.State != Lost
		if same && (g.alive(m.ID) || time.Since(g.begun[key]) < bootstrapTime) && !g.sourceGone(s, group) {
			return Replica{}, false
		}
	case Serving:
		for _, r := range group.Replicas {
			if m, ok := s.Member(r.Member); ok && m.State != Lost && m.Incarnation == r.Incarnation {
				return Replica{}, false
			}
		}
	}
	for _, r := range group.Replicas {
		if m, ok := s.Member(r.Member); ok && m.State != Lost && r.Role == Voter && g.alive(r.Member) {
			r.Incarnation = m.Incarnation
			return r, true
		}
	}
	return Replica{}, true
}

// sourceGone reports whether a bootstrap that is under way waits for a store that
// it is not going to read: its member was declared lost, or is away for so long
// that its loss, if accepted, is a fact.
func (g *controlReconciler) sourceGone(s *State, group *Group) bool {
	begun := g.begun[[2]uint64{uint64(group.ID), group.Bootstrap.Attempt}]
	accepted := g.cfg.AcceptLoss && time.Since(begun) >= bootstrapTime
	return slices.ContainsFunc(group.Bootstrap.Sources, func(src Source) bool {
		if src.Member == "" {
			return false
		}
		m, ok := s.Member(src.Member)
		return !ok || m.State == Lost || accepted && !g.alive(src.Member)
	})
}

// stores asks every member what its store holds. All must answer, or a majority
// if loss is accepted; members that are declared lost do not count.
func (g *controlReconciler) stores(ctx context.Context, s *State) (map[MemberID]StoredGrid, error) {
	stored := map[MemberID]StoredGrid{}
	asked := 0
	var failed error
	for i := range s.Members {
		m := &s.Members[i]
		if m.State == Lost {
			continue
		}
		asked++
		grid, err := g.network.storedOf(ctx, m.ID)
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
		g.log.Warn("starting without some stores; what only they hold is lost", "err", failed)
	}
	return stored, nil
}

func (g *controlReconciler) beginGroup(ctx context.Context, s *State, group *Group, who Replica, from []Source) error {
	version := group.Version
	stateless := []MemberID{}
	// The replicas of earlier lives give way to those of the present ones.
	rs, changed := present(s, group)
	for _, r := range rs {
		if group.Stage == Serving {
			stateless = append(stateless, r.Member)
		}
	}
	if changed {
		reply, err := g.plane.decide(ctx, &SetReplicas{Group: group.ID, Version: version, Replicas: rs})
		if err == nil {
			err = reply.Err()
		}
		if err != nil {
			return err
		}
		version = reply.Group
	}
	reply, err := g.plane.decide(ctx, &BeginBootstrap{
		Group: group.ID, Version: version, Member: who.Member, Incarnation: who.Incarnation,
		Stateless: stateless, Sources: from,
	})
	if err != nil {
		return err
	}
	return reply.Err()
}

// present returns the replicas of a group under their members' present
// incarnations.
func present(s *State, group *Group) (rs []Replica, changed bool) {
	for _, r := range group.Replicas {
		if m, ok := s.Member(r.Member); ok && m.State != Lost && m.Incarnation != r.Incarnation {
			r.Incarnation, changed = m.Incarnation, true
		}
		if !slices.Contains(rs, r) {
			rs = append(rs, r)
		}
	}
	return rs, changed
}

// sources picks for each partition the store that has come furthest, and notes the
// highest epoch that any of them has seen: the new history has to outrank also
// those that it does not come from. Where the stores of all replicas have come equally
// far, each is to take its own.
func sources(ps []space.PartitionID, replicas []Replica, stored map[MemberID]StoredGrid) []Source {
	best := map[space.PartitionID]StoredPartition{}
	from := map[space.PartitionID]MemberID{}
	epochs := map[space.PartitionID]space.Epoch{}
	at := map[space.PartitionID]map[MemberID]space.Position{}
	stays := func(m MemberID) bool {
		return slices.ContainsFunc(replicas, func(r Replica) bool { return r.Member == m })
	}
	for _, m := range sortedKeys(stored) {
		for _, p := range stored[m].Partitions {
			if p.Position.History.IsZero() {
				continue
			}
			epochs[p.ID] = max(epochs[p.ID], p.Epoch)
			if at[p.ID] == nil {
				at[p.ID] = map[MemberID]space.Position{}
			}
			at[p.ID][m] = p.Position
			// Of equal ones that of a replica: archived entries can stay there.
			b, ok := best[p.ID]
			if !ok || newer(&p, &b) || !newer(&b, &p) && stays(m) && !stays(from[p.ID]) {
				best[p.ID], from[p.ID] = p, m
			}
		}
	}
	out := make([]Source, len(ps))
	for i, p := range ps {
		out[i] = Source{Partition: p, Kind: FromNothing}
		if b, ok := best[p]; ok {
			out[i] = Source{
				Partition: p, Kind: FromStore, Member: from[p],
				History: b.Position.History, Seq: b.Position.Seq, Epoch: epochs[p],
			}
			// Where one store has unfinished transactions, others may have earlier ones.
			if b.Unfinished == 0 && !slices.ContainsFunc(replicas, func(r Replica) bool { return at[p][r.Member] != b.Position }) {
				out[i].Member = ""
			}
		}
	}
	return out
}

// newer compares two stores of one partition. Within a history the numbers
// decide, and at one number the transactions that are not in it; a history that began
// later began above the epochs of those before.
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
