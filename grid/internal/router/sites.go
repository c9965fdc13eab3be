package router

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/internal/sys/seal"
)

// All sites of a grid have its cluster identity, and a former primary may still answer. So a client orders them by generation. It
// never goes back to an earlier one, and asks all its addresses for a later one when it is dialed, when it is refused, and when a
// refresh shows that its site is sealed.

// seekEvery is the least time between two searches for the primary.
const seekEvery = 100 * time.Millisecond

func generationOf(s *control.State) uint64 { return seal.ParseSite(s.Backups()).Generation }

// superseded reports whether s is the state of a site that was the primary before that of known.
func superseded(s, known *control.State) bool {
	if s.Backups() == "" || s.Cluster != known.Cluster || sameFormation(known, s) {
		return false
	}
	generation := generationOf(s)
	return generation != 0 && generation < generationOf(known)
}

// seekPrimary is adoptLatestSite for a request that was refused. It returns at once if another has just searched, or is doing so.
func (t *RemoteTopology) seekPrimary(ctx context.Context) {
	select {
	case t.refreshLock <- struct{}{}:
		defer func() { <-t.refreshLock }()
	default:
		return
	}
	if time.Since(t.sought) >= seekEvery {
		_ = t.adoptLatestSite(ctx) // the next attempt reports it
		t.sought = time.Now()
	}
}

// adoptLatestSite asks all addresses that are not of the known members, concurrently, and follows the latest generation. The caller
// holds refreshLock.
func (t *RemoteTopology) adoptLatestSite(ctx context.Context) error {
	known := t.State()
	states := make([]*control.State, len(t.addrs))
	var asking sync.WaitGroup
	for i, addr := range t.addrs {
		if !slices.ContainsFunc(known.Members, func(m control.Member) bool { return m.Peer == addr }) {
			asking.Go(func() {
				if s, err := t.ask(ctx, addr, rpc.Service.State); err == nil && s.Cluster == known.Cluster {
					states[i] = s
				}
			})
		}
	}
	asking.Wait()
	best, latest := -1, generationOf(known)
	for i, s := range states {
		if s != nil && generationOf(s) > latest {
			best, latest = i, generationOf(s)
		}
	}
	if best < 0 {
		return nil
	}
	return t.learn(states[best], best)
}

// afterSeal reacts to a failed attempt if a sealed site has refused it, and reports whether to go on. A client looks for the
// primary. A member cannot, so it tells its caller at once.
func (r *Router) afterSeal(ctx context.Context, err error) bool {
	refusal, sealed := errors.AsType[*seal.Error](err)
	if !sealed {
		return true
	}
	remote, ok := r.cfg.Topology.(*RemoteTopology)
	if ok {
		remote.seekPrimary(ctx)
	}
	return ok || !refusal.Final
}

// SiteConn is a connection for views or channels, which have no retry loop that would refresh the topology.
type SiteConn struct {
	router *Router
	inner  rpc.Views
}

// ConnectSite connects to a member. In a client of a grid with sites, any failure of that or of a request makes the router look for
// the primary.
func ConnectSite(ctx context.Context, r *Router, member control.MemberID, over func(*rpc.Remote) rpc.Views) (SiteConn, error) {
	c := SiteConn{router: r}
	svc, err := r.Member(ctx, member)
	if err != nil {
		return c, c.failed(ctx, err)
	}
	remote, ok := svc.(*rpc.Remote)
	if !ok {
		return c, fmt.Errorf("%w: %s is this member", rpc.ErrUnavailable, member)
	}
	c.inner = over(remote)
	return c, nil
}

// Call implements rpc.Views.
func (c SiteConn) Call(ctx context.Context, request []byte) ([]byte, error) {
	answer, err := c.inner.Call(ctx, request)
	return answer, c.failed(ctx, err)
}

// Stream implements rpc.Views.
func (c SiteConn) Stream(ctx context.Context, request []byte, each func([]byte) error) error {
	return c.failed(ctx, c.inner.Stream(ctx, request, each))
}

// failed returns err. The search outlives a context that has timed out at a site which is gone, by AskTime at most.
func (c SiteConn) failed(ctx context.Context, err error) error {
	if t, remote := c.router.cfg.Topology.(*RemoteTopology); remote && rpc.Repeatable(err) && !errors.Is(ctx.Err(), context.Canceled) && generationOf(t.State()) != 0 {
		t.seekPrimary(context.WithoutCancel(ctx))
	}
	return err
}
