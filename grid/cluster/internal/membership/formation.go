package membership

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/gossip"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// DefaultSpace is the name of the space that every new cluster starts with.
const DefaultSpace = "default"

const (
	// foundEvery is how often a member without a cluster tries to form one.
	foundEvery = 100 * time.Millisecond
	// incompleteEvery is how often all stores are read again while members are missing. A member
	// that arrives triggers an attempt immediately.
	incompleteEvery = 2 * time.Second
	// consentTime is how long a bootstrapVote is binding.
	consentTime = 5 * time.Second
	// foundTime is the timeout of one attempt to form a cluster, which includes querying every
	// member's store.
	foundTime = 30 * time.Second
	// SayAgain is how often an unchanged reason for not forming a cluster is logged again.
	SayAgain = 30 * time.Second
)

// bootstrapVote is a member's time-limited vote for the member that may form the cluster. When
// several candidates compete, it supports only one of them at a time.
type bootstrapVote struct {
	mu    sync.Mutex
	to    control.MemberID
	until time.Time
}

// grant votes for a candidate, unless an unexpired vote went to another one.
func (c *bootstrapVote) grant(to control.MemberID) bool {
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
func (cp *ControlPlane) blank() bool {
	if cp.Cluster.State().Formed() {
		return false
	}
	empty, err := cp.ControlRaft.Empty()
	return err == nil && empty
}

// logThrottle suppresses repeats of a log message. It holds the last message and its time.
type logThrottle struct {
	text string
	at   time.Time
}

// due reports whether text should be logged, because it differs from the last message or SayAgain
// has passed. If so, it records text as logged.
func (n *logThrottle) due(text string, now time.Time) bool {
	if text == n.text && now.Sub(n.at) < SayAgain {
		return false
	}
	n.text, n.at = text, now
	return true
}

// bootstrapper forms a new cluster, or waits for the member to be admitted to an existing one. It
// runs on one goroutine.
type bootstrapper struct {
	*Env

	identity *Identity
	network  *PeerServer
	plane    *ControlPlane
	waiting  *admissionWait
	seen     *seenCluster
}

func newBootstrapper(cp *ControlPlane) bootstrapper {
	return bootstrapper{Env: cp.Env, identity: cp.identity, network: cp.network, plane: cp, waiting: &admissionWait{}, seen: &seenCluster{}}
}

// run loops until this member is part of a cluster, and then updates its gossip metadata to say so.
func (f bootstrapper) run() {
	var why logThrottle
	for f.Ctx.Err() == nil && !f.plane.Cluster.State().Formed() {
		states, peering := f.plane.States.Changed(), f.network.Peering.Changed()
		wait := foundEvery
		if f.plane.blank() {
			ctx, cancel := context.WithTimeout(f.Ctx, foundTime)
			if err := f.bootstrap(ctx); err != nil && f.Ctx.Err() == nil {
				f.plane.Unformed.Store(new(err.Error()))
				if why.due(err.Error(), time.Now()) {
					f.Log.Info("not forming a cluster yet", "reason", err)
				}
				if errors.Is(err, errIncomplete) || errors.Is(err, errMoments) {
					wait = incompleteEvery
				}
			}
			cancel()
		}
		f.Sleep(wait, states, peering)
	}
	if f.network.Gossip == nil {
		return
	}
	// The metadata includes the cluster id once the level allows it.
	for told := (gossip.Meta{}); told.Cluster.IsZero() && f.Ctx.Err() == nil; {
		states := f.plane.States.Changed()
		meta := f.network.describe()
		if meta == told {
			f.Sleep(time.Hour, states, nil)
			continue
		}
		told = meta
		if err := f.network.Announce(); err != nil && f.Ctx.Err() == nil {
			f.Log.Warn("others are not told that this member is part of the cluster", "err", err)
		}
	}
}

// bootstrap forms a cluster from the visible peers. It requires that all of them are blank, at
// least Expect are present, this member has the lowest name, all vote for it, and no member is
// missing from a previous cluster that their stores record. The error names the unmet condition.
func (f bootstrapper) bootstrap(ctx context.Context) error {
	if err := f.identity.CheckLostLogs(); err != nil {
		return err
	}
	if f.network.Gossip != nil && len(f.cfg.Seeds) > 0 {
		select {
		case <-f.network.Gossip.Joined():
		default:
			return fmt.Errorf("no seed has answered")
		}
	}
	peers := f.network.Peers()
	f.seen.note(peers)
	for _, p := range peers {
		if p.Flags&gossip.FlagAdmitted != 0 {
			return f.waiting.explain(ctx, f.network, p.Member)
		}
	}
	if err := f.plane.disk.checkPresent(peers); err != nil {
		return err
	}
	if err := f.seen.checkEnded(peers); err != nil && !f.plane.disk.AcceptsLoss() {
		return err
	}
	if slices.MinFunc(peers, func(a, b gossip.Peer) int { return cmp.Compare(a.Member, b.Member) }).Member != f.identity.ID {
		return fmt.Errorf("another member is to form the cluster")
	}
	form := &control.Form{
		Partitions: f.cfg.Partitions, Copies: f.cfg.Copies, Groups: max(f.cfg.Groups, 0), Durability: f.cfg.Durability,
	}
	roll := knownMembers{there: map[control.MemberID]bool{}}
	level := space.LevelFirst // of the previous cluster, according to the stores
	var err error
	if form.Members, err = f.collectVotes(ctx, peers); err != nil {
		return err
	}
	stored := map[control.MemberID]StoredGrid{}
	for _, p := range peers {
		grid, err := f.network.StoredOf(ctx, p.Member)
		if err != nil {
			return fmt.Errorf("store of member %s: %w", p.Member, err)
		}
		roll.markPresent(p.Member, &grid)
		if err := recall(form, p.Member, &grid); err != nil {
			return err
		}
		level, stored[p.Member] = max(level, grid.Level), grid
	}
	if err := cmp.Or(checkMoments(stored), f.restoreIfEmpty(form)); err != nil {
		return err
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
		f.Log.Warn("forming the cluster again without some of its members; data that only they hold is lost", "absent", absent)
	}
	warnOfMixedStores(stored, f.Log)
	// The votes may have expired while the stores were read.
	again, err := f.collectVotes(ctx, peers)
	if err != nil {
		return err
	}
	if !slices.Equal(again, form.Members) {
		return errors.New("a member was started again meanwhile")
	}
	if form.Cluster.IsZero() {
		rand.Read(form.Cluster[:])
		level, roll.settings = newestOfAll(peers), control.DefaultSettings(f.cfg.Groups)
	}
	form.Partitions = cmp.Or(form.Partitions, control.PartitionsUnder(f.cfg.Groups, len(form.Members), form.Copies))
	return f.bootstrapWith(ctx, form, level, &roll)
}

// newestOfAll returns the highest level that all peers support. A new cluster starts at that level,
// because it has no data that an older release would need to read.
func newestOfAll(peers []gossip.Peer) space.Level {
	return slices.MinFunc(peers, func(a, b gossip.Peer) int { return cmp.Compare(a.Newest, b.Newest) }).Newest
}

// collectVotes asks every peer to vote for this member, and returns the records to admit them with.
// The vote must be unanimous.
func (f bootstrapper) collectVotes(ctx context.Context, peers []gossip.Peer) ([]control.Member, error) {
	var members []control.Member
	for _, p := range peers {
		answer, err := f.plane.probe(ctx, p.Member, probeRequest{Founder: f.identity.ID})
		switch {
		case errors.Is(err, rpc.ErrIndeterminate): // a member gossips before it serves; the next attempt retries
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

// recall merges a store's metadata about its previous cluster into c.
func recall(c *control.Form, m control.MemberID, g *StoredGrid) error {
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

// errIncomplete postpones forming a cluster until more members are present.
var errIncomplete = errors.New("cluster: members are missing")

// knownMembers tracks the members of the previous cluster, according to the newest store, and which
// of them are present.
type knownMembers struct {
	version uint64
	members []control.MemberID
	access  string // the users of a secured grid
	readers []control.Reader
	there   map[control.MemberID]bool

	settings string // see State.Settings
}

// markPresent records that a member and its store are present. The store's original owner counts as
// present too, even if another member has the store now.
func (r *knownMembers) markPresent(m control.MemberID, g *StoredGrid) {
	r.there[m] = true
	if g.Cluster.IsZero() {
		return
	}
	r.there[g.Owner] = true
	if len(r.members) == 0 || g.Version > r.version {
		r.version, r.members, r.access, r.readers = g.Version, g.Members, g.Access, g.Readers
		r.settings = g.Settings
	}
}

// absent returns the known members that are not present.
func (r *knownMembers) absent() []control.MemberID {
	return slices.DeleteFunc(slices.Clone(r.members), func(m control.MemberID) bool { return r.there[m] })
}

// complete returns an error if too few members are present for a cold start. An absent member's
// store may be the newest one.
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

// bootstrapWith builds the initial control state and bootstraps the control group with it.
func (f bootstrapper) bootstrapWith(ctx context.Context, form *control.Form, level space.Level, roll *knownMembers) error {
	commands := []control.Command{form}
	if len(form.Spaces) == 0 {
		commands = append(commands, &control.CreateSpace{Definition: space.Definition{Name: DefaultSpace, Shape: space.ShapeAny}})
	}
	commands = append(commands, &control.SetSink{Name: control.StoreSinkName, Required: f.cfg.Store != nil})
	first, err := control.FirstState(commands, level)
	if err != nil {
		return err
	}
	if len(form.Spaces) == 0 { // the commands above run before the state has its level
		control.SetUpDefault(first, f.cfg.Together)
	}
	first = control.WithReaders(control.WithAccess(first, roll.access), roll.readers)
	if first, err = control.WithSettings(first, roll.settings); err != nil {
		return err
	}
	// Another member may have formed a cluster first. State that its control group has applied here
	// must not be overwritten, either now or by the rollback below.
	var put bool
	err = f.plane.ControlRaft.Inspect(ctx, func() {
		if before := f.plane.Cluster.State(); !before.Formed() {
			put = control.SwapState(f.plane.Cluster, before, first)
		}
	})
	switch {
	case err != nil:
		return err
	case !put:
		return errors.New("cluster: this member has become part of a cluster meanwhile")
	}
	if err := f.plane.ControlRaft.Found(); err != nil {
		control.SwapState(f.plane.Cluster, first, &control.State{})
		return fmt.Errorf("cluster: found the control group: %w", err)
	}
	f.plane.States.Notify()
	f.Log.Info("has formed the cluster", "cluster", form.Cluster.String(), "members", len(form.Members))
	return nil
}

// errRestored makes the bootstrapper read the stores again.
var errRestored = errors.New("the backup has been restored; the cluster is formed from it next")

// restoreIfEmpty fills the founder's store from its backup, if no member has data. The others then load
// their partitions from that store, as in any cold start. It returns nil if there is nothing to restore.
func (f bootstrapper) restoreIfEmpty(form *control.Form) error {
	if f.cfg.Restore == nil || !form.Cluster.IsZero() {
		return nil
	}
	f.plane.Unformed.Store(new("this member is restoring a backup"))
	if err := f.cfg.Restore(f.Ctx); err != nil {
		return err
	}
	return errRestored
}
