package cluster

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/control"
	"github.com/spacegrid/spacegrid/grid/space"
)

// DefaultSpace is the space that every cluster has from its start.
const DefaultSpace = "default"

const (
	// foundEvery is how often a member that belongs to no cluster looks around.
	foundEvery = 100 * time.Millisecond
	// incompleteEvery is how often all stores are read while members are missing;
	// one that comes is heard at once.
	incompleteEvery = 2 * time.Second
	// consentTime is how long a member holds to the founder it has agreed to.
	consentTime = 5 * time.Second
	// foundTime bounds one attempt to found, in which every member is asked what
	// its store holds.
	foundTime = 30 * time.Second
	// sayAgain is how often the log repeats why no cluster forms, for as long as the
	// reason stays the same.
	sayAgain = 30 * time.Second
)

// bootstrapVote makes sure that of several members that might found a cluster, a given
// member goes along with one.
type bootstrapVote struct {
	mu    sync.Mutex
	to    MemberID
	until time.Time
}

// grant agrees to a founder unless another one has been agreed to a moment ago.
func (c *bootstrapVote) grant(to MemberID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	if c.to != to && now.Before(c.until) {
		return false
	}
	c.to, c.until = to, now.Add(consentTime)
	return true
}

// blank reports whether this member has never been part of a cluster.
func (cp *controlPlane) blank() bool {
	if cp.control.State().Formed() {
		return false
	}
	empty, err := cp.cgroup.Empty()
	return err == nil && empty
}

// logThrottle is what the log was told last of one matter, and when.
type logThrottle struct {
	text string
	at   time.Time
}

// due reports whether the log is to be told a text: it is another one than before, or
// was said a while ago. If so, it counts as told.
func (n *logThrottle) due(text string, now time.Time) bool {
	if text == n.text && now.Sub(n.at) < sayAgain {
		return false
	}
	n.text, n.at = text, now
	return true
}

// bootstrapper gets a member into a cluster. It is one goroutine.
type bootstrapper struct {
	*nodeEnv

	identity *memberIdentity
	network  *peerServer
	plane    *controlPlane
}

func newBootstrapper(cp *controlPlane) bootstrapper {
	return bootstrapper{nodeEnv: cp.nodeEnv, identity: cp.identity, network: cp.network, plane: cp}
}

// run founds a cluster, or waits until this member has become part of one;
// afterwards it keeps what others are told of this member true.
func (f bootstrapper) run() {
	var why logThrottle
	for f.ctx.Err() == nil && !f.plane.control.State().Formed() {
		states, peering := f.plane.states.Heard(), f.network.peering.Heard()
		wait := foundEvery
		if f.plane.blank() {
			ctx, cancel := context.WithTimeout(f.ctx, foundTime)
			if err := f.bootstrap(ctx); err != nil && f.ctx.Err() == nil {
				f.plane.unformed.Store(new(err.Error()))
				if why.due(err.Error(), time.Now()) {
					f.log.Info("not forming a cluster yet", "reason", err)
				}
				if errors.Is(err, errIncomplete) {
					wait = incompleteEvery
				}
			}
			cancel()
		}
		f.sleep(wait, states, peering)
	}
	if f.network.gossip == nil {
		return
	}
	// The description has the cluster's identity once the level allows it.
	for told := (Meta{}); told.Cluster.IsZero() && f.ctx.Err() == nil; {
		states := f.plane.states.Heard()
		meta := f.network.describe()
		if meta == told {
			f.sleep(time.Hour, states, nil)
			continue
		}
		told = meta
		if err := f.network.gossip.UpdateMeta(meta); err != nil && f.ctx.Err() == nil {
			f.log.Warn("others are not told that this member is part of the cluster", "err", err)
		}
	}
}

// bootstrap makes a cluster out of the members in sight, if this is the one to do
// it: all are as new as this one, there are as many as are expected, none has a
// lower name, all agree, and nobody is missing of a cluster that their stores
// know. An error says what is missing.
func (f bootstrapper) bootstrap(ctx context.Context) error {
	if err := f.identity.checkLostLogs(); err != nil {
		return err
	}
	if f.network.gossip != nil && len(f.cfg.Seeds) > 0 {
		select {
		case <-f.network.gossip.Joined():
		default:
			return fmt.Errorf("no seed has answered")
		}
	}
	peers := f.network.peers()
	for _, p := range peers {
		if p.Flags&FlagAdmitted != 0 {
			return fmt.Errorf("member %s belongs to a cluster, which will admit this one", p.Member)
		}
	}
	switch {
	case len(peers) == 0:
		return fmt.Errorf("this member does not see itself yet")
	case len(peers) < f.cfg.Expect:
		return fmt.Errorf("%d of %d members are there", len(peers), f.cfg.Expect)
	case slices.MinFunc(peers, func(a, b Peer) int { return cmp.Compare(a.Member, b.Member) }).Member != f.identity.name:
		return fmt.Errorf("another member is to form the cluster")
	}
	form := &Form{
		Partitions: f.cfg.Partitions, Copies: f.cfg.Copies, Groups: f.cfg.Groups, Durability: f.cfg.Durability,
	}
	roll := knownMembers{there: map[MemberID]bool{}}
	level := space.LevelFirst // of the cluster that the stores know
	var err error
	if form.Members, err = f.collectVotes(ctx, peers); err != nil {
		return err
	}
	for _, p := range peers {
		grid, err := f.network.storedOf(ctx, p.Member)
		if err != nil {
			return fmt.Errorf("store of member %s: %w", p.Member, err)
		}
		roll.markPresent(p.Member, &grid)
		if err := recall(form, p.Member, &grid); err != nil {
			return err
		}
		level = max(level, grid.Level)
	}
	for _, p := range peers {
		if p.Newest < level {
			return fmt.Errorf("the cluster that the stores know is at level %d, and the program of member %s knows levels up to %d (start it with a newer release)", level, p.Member, p.Newest)
		}
	}
	if err := roll.complete(f.cfg.AcceptLoss); err != nil {
		return err
	}
	if absent := roll.absent(); len(absent) > 0 {
		f.log.Warn("forming the cluster anew without some of its members; what only they hold is lost", "absent", absent)
	}
	// Reading the stores may have taken longer than consent lasts.
	again, err := f.collectVotes(ctx, peers)
	if err != nil {
		return err
	}
	if !slices.Equal(again, form.Members) {
		return errors.New("a member was started again meanwhile")
	}
	if form.Cluster.IsZero() {
		rand.Read(form.Cluster[:])
		level = newestOfAll(peers)
	}
	form.Partitions = cmp.Or(form.Partitions, PartitionsFor(len(form.Members)))
	return f.bootstrapWith(ctx, form, level, roll.access)
}

// newestOfAll returns the highest level that all members know. A new cluster begins there:
// it has nothing yet that an earlier release could go on with.
func newestOfAll(peers []Peer) space.Level {
	return slices.MinFunc(peers, func(a, b Peer) int { return cmp.Compare(a.Newest, b.Newest) }).Newest
}

// collectVotes asks members to let this one found, and returns them as they want to
// be admitted. All must agree.
func (f bootstrapper) collectVotes(ctx context.Context, peers []Peer) ([]Member, error) {
	var members []Member
	for _, p := range peers {
		answer, err := f.plane.probe(ctx, p.Member, probeRequest{Founder: f.identity.name})
		switch {
		case errors.Is(err, ErrIndeterminate): // it gossips before it takes requests, and is asked again
			return nil, fmt.Errorf("member %s does not answer yet", p.Member)
		case err != nil:
			return nil, fmt.Errorf("member %s: %w", p.Member, err)
		case !answer.Blank:
			return nil, fmt.Errorf("member %s belongs to a cluster", p.Member)
		case !answer.Granted:
			return nil, fmt.Errorf("member %s has agreed to another founder, or has lost its logs and waits for its cluster", p.Member)
		}
		members = append(members, answer.Member)
	}
	return members, nil
}

// recall takes over what a store knows of the cluster that it belonged to.
func recall(c *Form, m MemberID, g *StoredGrid) error {
	if g.Cluster.IsZero() {
		return nil
	}
	if !c.Cluster.IsZero() && c.Cluster != g.Cluster {
		return fmt.Errorf("cluster: the store of member %s belongs to cluster %s, others to %s (start it apart, or with an empty store)", m, g.Cluster, c.Cluster)
	}
	if c.Cluster.IsZero() || g.Version > c.Version {
		c.Version, c.Spaces, c.Sinks = g.Version, g.Spaces, g.Sinks
	}
	c.Cluster, c.Partitions, c.LastSpace = g.Cluster, g.Count, max(c.LastSpace, g.LastSpace)
	return nil
}

// errIncomplete puts a founding off until more members are there.
var errIncomplete = errors.New("cluster: members are missing")

// knownMembers is who was in the cluster that the stores know, by the newest of their
// accounts, and who of them is there.
type knownMembers struct {
	version uint64
	members []MemberID
	access  string // the users of a closed grid
	there   map[MemberID]bool
}

// markPresent notes that a member is there, and its store. The store may have got into
// other hands; it is there all the same.
func (r *knownMembers) markPresent(m MemberID, g *StoredGrid) {
	r.there[m] = true
	if g.Cluster.IsZero() {
		return
	}
	r.there[g.Owner] = true
	if len(r.members) == 0 || g.Version > r.version {
		r.version, r.members, r.access = g.Version, g.Members, g.Access
	}
}

// absent returns the members that are not there.
func (r *knownMembers) absent() []MemberID {
	return slices.DeleteFunc(slices.Clone(r.members), func(m MemberID) bool { return r.there[m] })
}

// complete says why the cluster must not be formed anew: a store that is not
// there may be the newest.
func (r *knownMembers) complete(acceptLoss bool) error {
	absent := r.absent()
	all := len(r.members)
	there := all - len(absent)
	hint := "start the others, or accept the loss"
	switch {
	case there == all, acceptLoss && 2*there > all:
		return nil
	case acceptLoss:
		hint = "start the others; to accept the loss takes more than half"
	}
	return fmt.Errorf("%w: %d of %d members of the cluster that the stores know are there, not %v: %s", errIncomplete, there, all, absent, hint)
}

// bootstrapWith makes the formed state the first one of the control group.
func (f bootstrapper) bootstrapWith(ctx context.Context, form *Form, level space.Level, access string) error {
	commands := []Command{form}
	if len(form.Spaces) == 0 {
		commands = append(commands, &CreateSpace{Definition: space.Definition{Name: DefaultSpace, Shape: space.ShapeAny}})
	}
	commands = append(commands, &SetSink{Name: control.StoreSinkName, Required: f.cfg.Store != nil})
	first, err := control.FirstState(commands, level)
	if err != nil {
		return err
	}
	first = control.WithAccess(first, access)
	// Another founder may have been quicker. What its control group applies here is
	// not to be replaced, neither now nor when founding fails.
	var put bool
	err = f.plane.cgroup.Inspect(ctx, func() {
		if before := f.plane.control.State(); !before.Formed() {
			put = control.SwapState(f.plane.control, before, first)
		}
	})
	switch {
	case err != nil:
		return err
	case !put:
		return errors.New("cluster: this member has become part of a cluster meanwhile")
	}
	if err := f.plane.cgroup.Found(); err != nil {
		control.SwapState(f.plane.control, first, &State{})
		return fmt.Errorf("cluster: found the control group: %w", err)
	}
	f.plane.states.Ring()
	f.log.Info("has formed the cluster", "cluster", form.Cluster.String(), "members", len(form.Members))
	return nil
}
