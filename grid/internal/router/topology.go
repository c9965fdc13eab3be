package router

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/sys/seal"
)

// RemoteTopology fetches the state of a cluster from any of its members. It starts with seed
// addresses and adds those that it discovers.
//
// If the cluster is restored or replaced, the topology follows as long as the partition count and
// the numbers of spaces stay the same. Otherwise it and its routers fail from then on, with an
// error that matches ErrRouterClosed.
type RemoteTopology struct {
	links  rpc.Links
	state  atomic.Pointer[control.State]
	layout layoutHistory

	// refreshLock serializes refreshes. It is a channel so that waiting can be cancelled: a request
	// to a member that has vanished takes a while to time out.
	refreshLock chan struct{}
	addrs       []string  // addresses to try; the last one to answer comes first
	sought      time.Time // when seekPrimary last asked them
}

// NewRemoteTopology returns a topology with the given seed addresses and an empty state.
func NewRemoteTopology(dial wire.Dialer, addrs []string) *RemoteTopology {
	t := &RemoteTopology{links: rpc.NewLinks(dial), refreshLock: make(chan struct{}, 1), addrs: append([]string(nil), addrs...)}
	t.state.Store(&control.State{})
	return t
}

// State implements Topology.
func (t *RemoteTopology) State() *control.State { return t.state.Load() }

// Refresh implements Topology. It tries the members in order until one answers.
func (t *RemoteTopology) Refresh(ctx context.Context) error {
	return t.learnFrom(ctx, rpc.Service.State)
}

// Agree implements Topology. It tries the members in order until one returns the control group's
// committed state.
func (t *RemoteTopology) Agree(ctx context.Context) error {
	if err := t.learnFrom(ctx, rpc.Service.AgreedState); err != nil {
		return fmt.Errorf("%w: no member can say what the cluster has agreed on: %w", rpc.ErrUnavailable, err)
	}
	return nil
}

func (t *RemoteTopology) learnFrom(ctx context.Context, question func(rpc.Service, context.Context) (*control.State, error)) error {
	select {
	case t.refreshLock <- struct{}{}:
		defer func() { <-t.refreshLock }()
	case <-ctx.Done():
		return fmt.Errorf("cluster: members are being asked for others: %w", context.Cause(ctx))
	}
	if err := t.layout.err(); err != nil {
		return err
	}
	first, found := !t.State().Formed(), t.poll(ctx, question)
	if !found.foreign {
		err := t.learnPolled(found)
		if site := seal.ParseSite(t.State().Backups()); err == nil && (first && site.Name != "" || site.Seal.Phase.Sealed()) {
			err = t.adoptLatestSite(ctx)
		}
		return err
	}
	// The known cluster may have failed to answer only because it has no quorum at the moment.
	if again := t.poll(ctx, rpc.Service.State); !again.foreign || ctx.Err() != nil {
		return fmt.Errorf("%w: %s belongs to another cluster", rpc.ErrUnavailable, t.addrs[found.answered])
	}
	return t.learnPolled(found)
}

// pollResult is the best answer that the addresses gave.
type pollResult struct {
	state    *control.State // nil if there was none
	answered int            // index of the address
	foreign  bool           // the state is of another cluster than the known one
	failed   error          // of the addresses that did not answer
}

// poll asks one address after the other until a member of the known cluster answers. Failing
// that it returns the answer of another cluster, or else that of a member that has none yet.
func (t *RemoteTopology) poll(ctx context.Context, question func(rpc.Service, context.Context) (*control.State, error)) (best pollResult) {
	known := t.State()
	for i, addr := range t.addrs {
		s, err := t.ask(ctx, addr, question)
		if err == nil && mayBeReplayed(s, known) {
			s, err = t.ask(ctx, addr, rpc.Service.AgreedState)
		}
		switch {
		case err != nil:
			best.failed = errors.Join(best.failed, err)
		case superseded(s, known):
			best.failed = errors.Join(best.failed, fmt.Errorf("%w: %s belongs to a site that has been replaced", rpc.ErrUnavailable, addr))
		case !known.Formed() || s.Cluster == known.Cluster:
			return pollResult{state: s, answered: i}
		case !best.foreign:
			best.state, best.answered, best.foreign = s, i, s.Formed()
		}
		if ctx.Err() != nil {
			break
		}
	}
	return best
}

func (t *RemoteTopology) learnPolled(p pollResult) error {
	if p.state == nil {
		return p.failed
	}
	return t.learn(p.state, p.answered)
}

// AskTime is the timeout of a request to one member, so that an unresponsive member does not keep
// the others from being tried.
const AskTime = 500 * time.Millisecond

func (t *RemoteTopology) ask(ctx context.Context, addr string, question func(rpc.Service, context.Context) (*control.State, error)) (*control.State, error) {
	ctx, cancel := context.WithTimeout(ctx, AskTime)
	defer cancel()
	svc, err := t.links.Service(ctx, addr)
	if err != nil {
		return nil, err
	}
	return question(svc, ctx)
}

// learn adopts a state that is newer or comes from a cluster that has formed again, and moves the
// address that answered to the front. It fails if the client cannot follow that cluster.
func (t *RemoteTopology) learn(s *control.State, answered int) error {
	t.addrs[0], t.addrs[answered] = t.addrs[answered], t.addrs[0]
	old := t.state.Load()
	if reformed := !sameFormation(old, s); s.Formed() && !superseded(s, old) && (reformed || s.Version > old.Version) {
		if err := t.layout.check(old, s); err != nil {
			return err
		}
		t.layout.record(s)
		if t.state.Store(s); reformed {
			t.layout.generation.Add(1)
		}
	}
	for i := range s.Members {
		if peer := s.Members[i].Peer; peer != "" && !slices.Contains(t.addrs, peer) {
			t.addrs = append(t.addrs, peer)
		}
	}
	return nil
}

// Pin ties the topology to its present cluster: it will not follow another one at the same
// addresses, however alike. It does not block.
func (t *RemoteTopology) Pin() {
	if !t.layout.pinned.Load() {
		t.layout.pinned.Store(true)
	}
}

// Close closes the connections.
func (t *RemoteTopology) Close() error { return t.links.Close() }
