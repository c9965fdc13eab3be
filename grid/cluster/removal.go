package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/space"
)

// ErrRemoved is the reason why a member stops after it has been removed from its cluster.
var ErrRemoved = errors.New("cluster: this member was removed from its cluster (its data directory can be deleted; with an empty one it can join again)")

// removalNotice tells a process that it has ceased to be a member.
type removalNotice struct {
	Cluster     ClusterID `json:"cluster"`
	Version     uint64    `json:"version"` // of the control state that records it
	Incarnation uint64    `json:"incarnation"`
	Lost        bool      `json:"lost"` // otherwise it was removed
	// Target is set, and nothing else, in a notice to a new process that the target keeps out.
	Target int `json:"target,omitempty"`
}

// removalHandler shuts down a member that the cluster has removed or declared lost.
type removalHandler struct {
	n    *localNode
	once sync.Once
	why  chan error // capacity 1

	ended    atomic.Bool // the member has been dismissed
	stopping atomic.Bool // see Node.PrepareStop
	keptOut  sync.Once   // logs that the target excludes this member
}

func (n *localNode) Dismissed() <-chan error { return n.dismissal.why }

func (n *localNode) PeerAddrs() []string {
	var addrs []string
	for _, p := range n.Peers() {
		if p.Member != n.ID {
			addrs = append(addrs, p.Peer)
		}
	}
	return addrs
}

// handleNotice reports whether a removal notice applies to this member, and if so shuts it down.
func (d *removalHandler) handleNotice(f removalNotice) bool {
	n := d.n
	if f.Target > 0 {
		d.keptOut.Do(func() {
			n.Log.Warn("this member is not admitted until spacegrid scale to raises the number of members", "members", f.Target)
		})
		return false
	}
	if s := n.Cluster.State(); !s.Formed() || s.Cluster != f.Cluster || s.Version > f.Version || n.Incarnation != f.Incarnation {
		return false
	}
	why := ErrRemoved
	if f.Lost {
		why = givenUpError{}
		if err := n.RenewAtNextStart(); err != nil {
			why = errors.Join(why, err)
		}
	}
	d.end(why)
	return true
}

// givenUpError is an ErrOutlived from which the next start recovers automatically.
type givenUpError struct{}

func (givenUpError) Error() string {
	return "cluster: this member was declared lost, and others hold its copies (start it again: it drops its logs and joins as a new member)"
}

func (givenUpError) Is(target error) bool { return target == ErrOutlived }

func (d *removalHandler) end(why error) {
	d.once.Do(func() {
		if errors.Is(why, ErrRemoved) {
			d.n.Log.Info("this member has left its cluster")
		} else {
			d.n.Log.Error("this member must not go on", "err", why)
		}
		d.ended.Store(true)
		d.why <- why
		// Close waits for the calling goroutine, so it needs a new one. The owner gets the error from
		// its own call of Close.
		go func() {
			if errors.Is(why, ErrRemoved) {
				d.n.Sleep(time.Minute, nil, nil)
			}
			if d.n.Ctx.Err() == nil {
				_ = d.n.Close()
			}
		}()
	})
}

// dismiss carries out an operator's DismissMember.
func (d *removalHandler) dismiss(ctx context.Context, c *DismissMember) (Reply, error) {
	n := d.n
	if err := n.Agree(ctx); err != nil {
		return Reply{}, err
	}
	s := n.Cluster.State()
	if _, known := s.Member(c.Member); known && c.Lost && !isLost(s, c.Member) && answers(ctx, n, c.Member) {
		return Reply{Code: CodeInvalid, Version: s.Version, Detail: fmt.Sprintf("member %s answers: let it leave, or stop it first", c.Member)}, nil
	}
	if s.Level >= space.LevelManaged {
		return n.Decide(ctx, c)
	}
	// A dead member blocks an upgrade, so dismissing must also work below LevelManaged.
	plain, refusal := control.Dismissal(s, c)
	if plain == nil {
		return refusal, nil
	}
	return n.Decide(ctx, plain)
}
