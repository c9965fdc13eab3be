package cluster

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/replica"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/sys/wake"
)

const (
	// DefaultVerifyEvery is the default of [NodeConfig.VerifyEvery]: the period in which the leaders
	// compare the replicas of every partition once. A corrupt replica can go undetected for that
	// long. The period also sets the cost, because every replica hashes all of its data once per
	// period. That takes one or two seconds of one core per gigabyte, which is about 0.2% of a core
	// at the default. The apply goroutine pauses for some microseconds to take a snapshot, and
	// afterwards copies each page or part when it first writes to it.
	DefaultVerifyEvery = 10 * time.Minute
	// verifyTime is the timeout for comparing one partition. The slowest replica must apply the mark
	// and hash its state in that time.
	verifyTime = 30 * time.Second
	// mendAgain is the interval at which a quarantined replica retries its own replacement, and at
	// which a leader checks whether diverged replicas have been replaced.
	mendAgain = time.Second
)

// Results of a comparison.
const (
	replicasEqual  = "equal"
	replicasDiffer = "replicas differ" // no state has a majority; an operator must decide
	replicaMended  = "mended"          // replicas that differed from a majority were quarantined
	notCompared    = "not compared"
)

// checkView is the result of comparing the replicas of one partition.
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
	// State is the digest. It is empty if the replica did not return one in time.
	State string `json:"state,omitempty"`
	Odd   bool   `json:"odd,omitempty"`
}

// replicaVerifier detects diverged replicas by comparing digests of their state (anti-entropy). The
// leader writes a mark to a partition's log, every voter hashes the partition at that mark, and the
// leader compares the results. Replicas that differ from a majority are quarantined and replaced.
// Without a majority the divergence is only reported; see digest_diverged.go.
type replicaVerifier struct {
	*group.Group
	member      verifierMember
	every       time.Duration   // NodeConfig.VerifyEvery
	singleVoter func() bool     // see groupReplica.singleVoter
	quarantine  func(why error) // see groupReplica.quarantine

	digests group.DigestWorker
	slot    chan struct{} // a semaphore: one comparison at a time
	changed wake.Notifier // this replica is quarantined, or replicas differ

	mu sync.Mutex
	// Both maps cover the current leadership. differs has the last conclusive verdict, and answered
	// has the voters that took part in the last comparison.
	differs  map[space.PartitionID]bool
	answered map[space.PartitionID][]replica.ServerID
}

// verifierMember is what a replicaVerifier needs from its member.
type verifierMember interface {
	Call(ctx context.Context, to MemberID, kind uint8, body []byte) ([]byte, error)
	DecideOrFail(ctx context.Context, c Command) error
	SeemsAlive(m MemberID) bool
	Sleep(d time.Duration, a, b <-chan struct{})
}

func (c *replicaVerifier) init() {
	c.digests.Init()
	c.slot = make(chan struct{}, 1)
	c.differs, c.answered = map[space.PartitionID]bool{}, map[space.PartitionID][]replica.ServerID{}
}

// note records which voters answered the comparison of a partition.
func (c *replicaVerifier) note(p space.PartitionID, digests []group.VoterDigest) {
	var answered []replica.ServerID
	for _, o := range digests {
		if o.Known {
			answered = append(answered, o.Voter)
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

// forget clears the results at the start of a leadership. It wakes verifyAll to review the
// divergences that earlier leaders recorded in the control state.
func (c *replicaVerifier) forget() {
	c.mu.Lock()
	clear(c.differs)
	clear(c.answered)
	c.mu.Unlock()
	c.changed.Notify()
}

// verifyAll is the verifier's goroutine and runs until the group closes. While this replica leads, it
// verifies the partitions round-robin. Once this replica is quarantined, it requests a replacement.
func (c *replicaVerifier) verifyAll() {
	last, rested := -1, time.Now()
	for {
		changed := c.changed.Changed()
		pause := c.every / time.Duration(max(len(c.FSM.All()), 1))
		wait := pause - time.Since(rested)
		switch {
		case c.Quarantined.Load(), len(c.differing()) > 0:
			wait = mendAgain
		case c.every < 0:
			wait = time.Hour
		}
		c.member.Sleep(wait, changed, c.Ctx.Done())
		if c.Ctx.Err() != nil {
			return
		}
		ctx, cancel := context.WithTimeout(c.Ctx, verifyTime)
		l, due := c.Leadership(), c.every > 0 && time.Since(rested) >= pause
		switch {
		case c.Quarantined.Load():
			if err := c.replaceReplica(ctx, c.Self); err != nil && c.Ctx.Err() == nil {
				c.Log.Warn("this replica must not be used and is not replaced yet", "err", err)
			}
		case l != nil && due:
			last = c.verifyNext(ctx, l, last)
		case l != nil:
			c.reviewDiverged(ctx, l)
		}
		cancel()
		if due {
			rested = time.Now()
		}
	}
}

// verifyNext verifies the next partition after last, wrapping around, and returns its number.
func (c *replicaVerifier) verifyNext(ctx context.Context, l *group.Leadership, last int) int {
	ps := group.SortedPartitions(c.FSM.All())
	if len(ps) == 0 {
		return last
	}
	next := ps[max(0, slices.IndexFunc(ps, func(p *group.Hosted) bool { return int(p.ID()) > last }))].ID()
	c.verify(ctx, l, next)
	return int(next)
}

// verify compares the replicas of one partition, expels those that differ from a majority, and
// returns the result.
func (c *replicaVerifier) verify(ctx context.Context, l *group.Leadership, p space.PartitionID) checkView {
	v := checkView{Partition: p, Group: c.ID, Result: notCompared}
	select {
	case c.slot <- struct{}{}:
		defer func() { <-c.slot }()
	case <-ctx.Done():
		v.Reason = "others are being compared"
		return v
	}
	voters, reason := c.comparable()
	if reason != "" {
		v.Reason = reason
		return v
	}
	mark := rand.Uint64() | 1
	if err := l.ProposeSystem(ctx, []group.SystemCommand{{Partition: p, Command: space.DigestCommand(mark)}}); err != nil {
		v.Reason = err.Error()
		return v
	}
	digests, seq := c.collectDigests(ctx, voters, p, mark)
	v.Seq = seq
	found := group.Judge(digests)
	before, complete := slices.Contains(c.differing(), p), found.Compared == len(voters)
	for _, o := range digests {
		r := checkedReplica{Member: MemberID(o.Voter.Member), Odd: slices.Contains(found.Odd, o.Voter)}
		if o.Known {
			r.State = hex.EncodeToString(o.State[:])
		}
		v.Replicas = append(v.Replicas, r)
	}
	switch {
	case len(found.Odd) > 0:
		v.Result = replicaMended
	case found.Torn:
		v.Result = replicasDiffer
	case found.Compared < 2:
		v.Reason = "no other replica has answered"
	case before && !complete:
		v.Reason = "the replicas have differed, and not all of them have answered"
	default:
		v.Result = replicasEqual
	}
	c.note(p, digests)
	if found.Torn || complete {
		c.setVerdict(p, found.Torn)
	}
	switch {
	case v.Result == replicaMended:
		c.Log.Error("replicas differ: those against which a majority agrees are replaced", "partition", p, "seq", seq, "odd", found.Odd, "replicas", v.Replicas)
		c.expel(ctx, found.Odd)
	case v.Result == replicasDiffer && !before:
		c.Log.Error("replicas differ, and no majority says which is right: the leader serves on; start a member that is wrong with an empty data directory, and it takes the leader's state",
			"partition", p, "seq", seq, "replicas", v.Replicas)
		c.changed.Notify()
	}
	c.recordDivergence(ctx, p)
	return v
}

// comparable returns the voters to compare, or the reason why the group cannot be verified now.
func (c *replicaVerifier) comparable() ([]replica.ServerID, string) {
	g, ok := c.Control.State().Group(c.ID)
	if !ok || !c.Approved() {
		return nil, "the group does not serve yet"
	}
	members := c.Members()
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
	slices.SortFunc(voters, group.CompareServers)
	return voters, ""
}

// collectDigests asks every voter for its digest at a mark. It also returns this replica's Seq at
// that mark.
func (c *replicaVerifier) collectDigests(ctx context.Context, voters []replica.ServerID, p space.PartitionID, mark uint64) ([]group.VoterDigest, space.Seq) {
	digests := make([]group.VoterDigest, len(voters))
	var seq space.Seq
	var wg sync.WaitGroup
	for i, id := range voters {
		digests[i].Voter = id
		wg.Go(func() {
			if id == c.Self {
				d, known := c.digests.Wait(ctx, p, mark)
				digests[i].Known, digests[i].State, seq = known, d.State, d.Seq
				return
			}
			q := digestRequest{group: c.ID, incarnation: id.Incarnation, partition: p, mark: mark}
			b, err := c.member.Call(ctx, MemberID(id.Member), rpc.CallDigest, q.encode())
			if err == nil {
				digests[i].State, digests[i].Known, err = decodeDigest(b)
			}
			if err != nil && c.Ctx.Err() == nil {
				c.Log.Debug("a replica does not tell its digest", "replica", id.String(), "err", err)
			}
		})
	}
	wg.Wait()
	return digests, seq
}

// expel quarantines diverged replicas and has the control group replace them. If this replica is one
// of them, it hands over leadership; verifyAll then requests its replacement.
func (c *replicaVerifier) expel(ctx context.Context, odd []replica.ServerID) {
	for _, id := range odd {
		if id == c.Self {
			continue
		}
		q := digestRequest{group: c.ID, incarnation: id.Incarnation}
		if _, err := c.member.Call(ctx, MemberID(id.Member), rpc.CallQuarantine, q.encode()); err != nil {
			c.Log.Warn("a replica that differs is not told so, and will see it in the table", "replica", id.String(), "err", err)
		}
		if err := c.replaceReplica(ctx, id); err != nil {
			c.Log.Warn("a replica that differs is not replaced yet", "replica", id.String(), "err", err)
		}
	}
	if slices.Contains(odd, c.Self) {
		c.quarantine(errDiffers)
		c.HandOver(ctx)
	}
}

// errDiffers is the reason for quarantining a diverged replica.
var errDiffers = errors.New("its state differs from that of a majority")

// quarantine immediately stops all use of this replica's state.
func (h *groupReplica) quarantine(why error) {
	if h.Quarantined.Swap(true) {
		return
	}
	h.lead.Store(nil)
	h.callers.release()
	h.hub.Close()
	if h.Ctx.Err() == nil { // a replica that is closed while it loads is not being replaced
		h.Log.Error("this replica is not used any more, and another one takes its place", "err", why)
	}
	h.verifier.changed.Notify()
	h.n.Roles.Notify()
	wake.Signal(h.wake)
}

// replaceReplica asks the control group to replace a quarantined or stale replica with a new one on
// the same member. It does nothing if that has already happened.
func (c *replicaVerifier) replaceReplica(ctx context.Context, id replica.ServerID) error {
	g, ok := c.Control.State().Group(c.ID)
	if !ok {
		return nil
	}
	for _, r := range g.Replicas {
		if serverID(g, r) != id {
			continue
		}
		err := c.member.DecideOrFail(ctx, &MendReplica{
			Group: g.ID, Member: r.Member, Incarnation: r.Incarnation, Times: g.MendedTimes(r.Member) + 1,
		})
		if err != nil {
			return fmt.Errorf("mend replica %v of group %d: %w", id, g.ID, err)
		}
		c.Log.Warn("rebuilding a replica", "replica", id.String())
	}
	return nil
}

// markStoresSuspect marks the group's partitions as suspect in this member's store if this replica is
// a fresh replacement. Its predecessor may have written wrong changes to the store.
func (h *groupReplica) markStoresSuspect(g *Group) error {
	empty, err := h.Raft.Empty()
	if err != nil || !empty || g.MendedTimes(h.n.ID) == 0 {
		return err
	}
	for _, p := range h.n.Cluster.State().PartitionsOf(h.ID) {
		h.suspectStores.Store(p, struct{}{})
	}
	return nil
}

// marked handles a digest mark. It skips digests that will not be requested: those of a learner, and
// those of a follower during a move, where only the leaders of the two groups compare.
func (c *replicaVerifier) marked(p *space.Partition) {
	mv, moving := control.ScaleOf(c.Control.State()).MoveOf(c.ID)
	moving = moving && !mv.Decided && mv.Partition == p.ID()
	if c.Leadership() == nil && (moving || c.Opened.Load() && !c.Members()[c.Self]) {
		c.digests.Skip(p)
		return
	}
	c.digests.Cut(p)
}
