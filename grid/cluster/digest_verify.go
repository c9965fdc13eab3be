package cluster

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/replica"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/wake"
)

const (
	// DefaultVerifyEvery is how long the leaders take to compare the replicas of
	// all partitions once. It is what a damaged replica may stay unseen for, and
	// it sets the price: every replica hashes all that it holds once in that time,
	// a second or two of one core for each gigabyte, and a fifth of a percent of the
	// core at the default. The goroutine that applies stands still for the cut of an
	// image, some microseconds, and copies a page or part when it first writes to it
	// afterwards.
	DefaultVerifyEvery = 10 * time.Minute
	// verifyTime bounds the comparison of one partition: the slowest replica has to
	// apply the command and to hash its state.
	verifyTime = 30 * time.Second
	// mendAgain is how soon a replica that must go asks again to be let go, and how soon
	// a leader sees that replicas which differed have been replaced.
	mendAgain = time.Second
)

// What a comparison has come to.
const (
	replicasEqual  = "equal"
	replicasDiffer = "replicas differ" // with no majority for one state: for a person to decide
	replicaMended  = "mended"          // one or more differed from a majority and were taken out
	notCompared    = "not compared"
)

// checkView is how the replicas of one partition compared.
type checkView struct {
	Partition space.PartitionID `json:"partition"`
	Group     GroupID           `json:"group"`
	Result    string            `json:"result"`
	Reason    string            `json:"reason,omitempty"`
	Seq       space.Seq         `json:"seq"` // on the leader
	Replicas  []checkedReplica  `json:"replicas,omitempty"`
}

type checkedReplica struct {
	Member MemberID `json:"member"`
	// State is the digest, empty if the replica gave none in time.
	State string `json:"state,omitempty"`
	Odd   bool   `json:"odd,omitempty"`
}

// replicaVerifier are what is known of how the replicas of a group compare.
type replicaVerifier struct {
	h    *groupReplica
	slot chan struct{} // holds a value while a partition is compared
	told wake.Bell     // this replica is quarantined, or replicas differ

	mu sync.Mutex
	// Both are of this replica's current leadership. differs has the last conclusive
	// verdict, answered the voters that took part in the last comparison.
	differs  map[space.PartitionID]bool
	answered map[space.PartitionID][]replica.ServerID
}

func (c *replicaVerifier) init(h *groupReplica) {
	c.h, c.slot = h, make(chan struct{}, 1)
	c.differs, c.answered = map[space.PartitionID]bool{}, map[space.PartitionID][]replica.ServerID{}
}

// note keeps who has answered the comparison of a partition.
func (c *replicaVerifier) note(p space.PartitionID, opinions []voterDigest) {
	var answered []replica.ServerID
	for _, o := range opinions {
		if o.known {
			answered = append(answered, o.voter)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.answered[p] = answered
}

func (c *replicaVerifier) setVerdict(p space.PartitionID, differs bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.differs[p] = differs
}

func (c *replicaVerifier) verdict(p space.PartitionID) (differs, known bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	differs, known = c.differs[p]
	return differs, known
}

// foundDiffering returns, in no order, the partitions whose replicas this leader has found
// to differ without a majority.
func (c *replicaVerifier) foundDiffering() (ps []space.PartitionID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for p, differs := range c.differs {
		if differs {
			ps = append(ps, p)
		}
	}
	return ps
}

// comparedAmong reports whether exactly these voters answered the last comparison of a partition.
func (c *replicaVerifier) comparedAmong(p space.PartitionID, voters []replica.ServerID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Equal(c.answered[p], voters)
}

// forget begins anew, with a leadership. It wakes verifyAll for what earlier leaders
// have recorded in the control state.
func (c *replicaVerifier) forget() {
	c.mu.Lock()
	clear(c.differs)
	clear(c.answered)
	c.mu.Unlock()
	c.told.Ring()
}

// verifyAll compares the replicas of one partition after the other while this one
// leads, and asks for a replica in its own place once it is quarantined, until the
// group is closed.
func (h *groupReplica) verifyAll() {
	last, rested := -1, time.Now()
	for {
		told := h.verifier.told.Heard()
		pause := h.n.cfg.VerifyEvery / time.Duration(max(len(h.fsm.all()), 1))
		wait := pause - time.Since(rested)
		switch {
		case h.quarantined.Load(), len(h.verifier.differing()) > 0:
			wait = mendAgain
		case h.n.cfg.VerifyEvery < 0:
			wait = time.Hour
		}
		h.n.sleep(wait, told, h.ctx.Done())
		if h.ctx.Err() != nil {
			return
		}
		ctx, cancel := context.WithTimeout(h.ctx, verifyTime)
		l, due := h.serving(), h.n.cfg.VerifyEvery > 0 && time.Since(rested) >= pause
		switch {
		case h.quarantined.Load():
			if err := h.replaceReplica(ctx, h.self); err != nil && h.ctx.Err() == nil {
				h.log.Warn("this replica must not be used and is not replaced yet", "err", err)
			}
		case l != nil && due:
			last = h.verifyNext(ctx, l, last)
		case l != nil:
			h.reviewDiverged(ctx, l)
		}
		cancel()
		if due {
			rested = time.Now()
		}
	}
}

// verifyNext compares the partition that follows last in the round, and returns it.
func (h *groupReplica) verifyNext(ctx context.Context, l *leadership, last int) int {
	ps := sortedPartitions(h.fsm.all())
	if len(ps) == 0 {
		return last
	}
	next := ps[max(0, slices.IndexFunc(ps, func(p *hostedPartition) bool { return int(p.ID()) > last }))].ID()
	h.verify(ctx, l, next)
	return int(next)
}

// verify compares the replicas of one partition and acts upon it: replicas against
// which a majority agrees are taken out. It returns what it has found.
func (h *groupReplica) verify(ctx context.Context, l *leadership, p space.PartitionID) checkView {
	v := checkView{Partition: p, Group: h.id, Result: notCompared}
	select {
	case h.verifier.slot <- struct{}{}:
		defer func() { <-h.verifier.slot }()
	case <-ctx.Done():
		v.Reason = "others are being compared"
		return v
	}
	voters, reason := h.comparable()
	if reason != "" {
		v.Reason = reason
		return v
	}
	mark := rand.Uint64() | 1
	if err := h.proposeSystem(ctx, l, []systemCommand{{p, space.DigestCommand(mark)}}); err != nil {
		v.Reason = err.Error()
		return v
	}
	opinions, seq := h.collectDigests(ctx, voters, p, mark)
	v.Seq = seq
	found := judge(opinions)
	before, complete := slices.Contains(h.verifier.differing(), p), found.compared == len(voters)
	for _, o := range opinions {
		r := checkedReplica{Member: MemberID(o.voter.Member), Odd: slices.Contains(found.odd, o.voter)}
		if o.known {
			r.State = hex.EncodeToString(o.state[:])
		}
		v.Replicas = append(v.Replicas, r)
	}
	switch {
	case len(found.odd) > 0:
		v.Result = replicaMended
	case found.torn:
		v.Result = replicasDiffer
	case found.compared < 2:
		v.Reason = "no other replica has answered"
	case before && !complete:
		v.Reason = "the replicas have differed, and not all of them have answered"
	default:
		v.Result = replicasEqual
	}
	h.verifier.note(p, opinions)
	if found.torn || complete {
		h.verifier.setVerdict(p, found.torn)
	}
	switch {
	case v.Result == replicaMended:
		h.log.Error("replicas differ: those against which a majority agrees are replaced", "partition", p, "seq", seq, "odd", found.odd, "replicas", v.Replicas)
		h.expel(ctx, found.odd)
	case v.Result == replicasDiffer && !before:
		h.log.Error("replicas differ, and no majority says which is right: the leader serves on; start a member that is wrong with an empty data directory, and it takes the leader's state",
			"partition", p, "seq", seq, "replicas", v.Replicas)
		h.verifier.told.Ring()
	}
	h.recordDivergence(ctx, p)
	return v
}

// comparable returns the voters whose states are to be compared, or why that has
// to wait.
func (h *groupReplica) comparable() ([]replica.ServerID, string) {
	g, ok := h.n.control.State().Group(h.id)
	if !ok || !h.approved() {
		return nil, "the group does not serve yet"
	}
	members := h.members()
	voters := make([]replica.ServerID, 0, len(g.Replicas))
	for _, r := range g.Replicas {
		if id := serverID(g, r); r.Role == Voter && members[id] {
			voters = append(voters, id)
		}
	}
	switch {
	case len(voters) != len(members) || len(voters) != len(g.Replicas):
		return nil, "the group is changing its replicas"
	case len(voters) < 2:
		return nil, "there is one replica only"
	}
	slices.SortFunc(voters, compareServers)
	return voters, ""
}

func compareServers(a, b replica.ServerID) int {
	return cmp.Or(cmp.Compare(a.Member, b.Member), cmp.Compare(a.Incarnation, b.Incarnation))
}

// collectDigests asks every voter for its digest at a mark, and returns the Seq at which
// this one stood there.
func (h *groupReplica) collectDigests(ctx context.Context, voters []replica.ServerID, p space.PartitionID, mark uint64) ([]voterDigest, space.Seq) {
	opinions := make([]voterDigest, len(voters))
	var seq space.Seq
	var wg sync.WaitGroup
	for i, id := range voters {
		opinions[i].voter = id
		wg.Go(func() {
			if id == h.self {
				d, known := h.digests.wait(ctx, p, mark)
				opinions[i].known, opinions[i].state, seq = known, d.State, d.Seq
				return
			}
			q := digestRequest{group: h.id, incarnation: id.Incarnation, partition: p, mark: mark}
			b, err := h.n.call(ctx, MemberID(id.Member), rpc.CallDigest, q.encode())
			if err == nil {
				opinions[i].state, opinions[i].known, err = decodeDigest(b)
			}
			if err != nil && h.ctx.Err() == nil {
				h.log.Debug("a replica does not tell its digest", "replica", id.String(), "err", err)
			}
		})
	}
	wg.Wait()
	return opinions, seq
}

// expel makes replicas go: others are told that they are quarantined, and what the
// table says of them changes; this one first lets somebody else lead.
func (h *groupReplica) expel(ctx context.Context, odd []replica.ServerID) {
	for _, id := range odd {
		if id == h.self {
			continue
		}
		q := digestRequest{group: h.id, incarnation: id.Incarnation}
		if _, err := h.n.call(ctx, MemberID(id.Member), rpc.CallQuarantine, q.encode()); err != nil {
			h.log.Warn("a replica that differs is not told so, and will see it in the table", "replica", id.String(), "err", err)
		}
		if err := h.replaceReplica(ctx, id); err != nil {
			h.log.Warn("a replica that differs is not replaced yet", "replica", id.String(), "err", err)
		}
	}
	if slices.Contains(odd, h.self) {
		h.quarantine(errDiffers)
		h.handOver(ctx)
	}
}

// errDiffers says why a replica goes.
var errDiffers = errors.New("its state differs from that of a majority")

// quarantine ends all use of this replica's state at once.
func (h *groupReplica) quarantine(why error) {
	if h.quarantined.Swap(true) {
		return
	}
	h.lead.Store(nil)
	h.callers.release()
	h.hub.close()
	if h.ctx.Err() == nil { // a replica that ends while it still loads has not been replaced
		h.log.Error("this replica is not used any more, and another one takes its place", "err", why)
	}
	h.verifier.told.Ring()
	h.n.roles.Ring()
	wake.Signal(h.wake)
}

// replaceReplica begins another replica in the place of one that must not be used, unless
// that has been done.
func (h *groupReplica) replaceReplica(ctx context.Context, id replica.ServerID) error {
	g, ok := h.n.control.State().Group(h.id)
	if !ok {
		return nil
	}
	for _, r := range g.Replicas {
		if serverID(g, r) != id {
			continue
		}
		err := h.n.decideOrFail(ctx, &MendReplica{
			Group: g.ID, Member: r.Member, Incarnation: r.Incarnation, Times: g.MendedTimes(r.Member) + 1,
		})
		if err != nil {
			return fmt.Errorf("mend replica %v of group %d: %w", id, g.ID, err)
		}
		h.log.Warn("a replica is begun anew", "replica", id.String())
	}
	return nil
}

// markStoresSuspect notes, when a replica begins in the place of one that differed, that the
// store here may hold what that one has made of its changes.
func (h *groupReplica) markStoresSuspect(g *Group) error {
	empty, err := h.group.Empty()
	if err != nil || !empty || g.MendedTimes(h.n.name) == 0 {
		return err
	}
	for _, p := range h.n.control.State().PartitionsOf(h.id) {
		h.suspectStores.Store(p, struct{}{})
	}
	return nil
}
