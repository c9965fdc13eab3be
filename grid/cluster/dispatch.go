package cluster

import (
	"context"
	"net"

	"go.opentelemetry.io/otel"

	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/internal/view"
	"github.com/spacegrid/spacegrid/internal/entry/jobstate"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/service/dispatch"
	"github.com/spacegrid/spacegrid/internal/status/overview"
	"github.com/spacegrid/spacegrid/internal/sys/seal"
)

func (n *localNode) Dispatcher() *dispatch.Dispatcher { return n.dispatch.Dispatcher }

// NewDispatcher returns the dispatcher of a client that uses r. It is exported for package grid.
func NewDispatcher(r *Router, dial wire.Dialer, views *view.Set) *dispatch.Dispatcher {
	cfg := router.DispatchConfig(r, dial, views.AwaitCopies)
	cfg.TracerProvider = otel.GetTracerProvider
	return dispatch.New(cfg)
}

// memberDispatch is a member's dispatcher, and implements dispatch.Self for it.
type memberDispatch struct {
	*dispatch.Dispatcher
	n *localNode
}

func (m *memberDispatch) open(n *localNode) {
	cfg := router.DispatchConfig(n.router, n.DialMember, n.views.AwaitCopies)
	cfg.Self, cfg.TracerProvider, m.n = m, otel.GetTracerProvider, n
	cfg.Pool.(*rpc.Links).Relays = n.Links.Relays
	m.Dispatcher = dispatch.New(cfg)
}

func (m *memberDispatch) serveWorker(nc net.Conn) {
	var who *access.Who
	if peer, secured := nc.(*wire.Peer); secured && peer.Member == "" {
		who = peer.Client.(*access.Who)
	}
	m.ServeWorker(nc, who)
}

// dispatchAs lets the guarded server of a user answer requests about services and channels, as that user.
func dispatchAs(who *access.Who, guarded, inner *rpc.Server) *rpc.Server {
	guarded.Dispatch = func(ctx context.Context, body []byte, send func([]byte) error) []byte {
		return inner.Dispatch(access.With(ctx, who), body, send)
	}
	guarded.Channels = userChannels{who, inner.Channels}
	return guarded
}

func (m *memberDispatch) Name() string { return string(m.n.ID) }

func (m *memberDispatch) Memory() float64 { return overview.MemoryShare() }

func (m *memberDispatch) Superseded() error {
	if refusal := m.n.monitor.Seal.State().Refusal(seal.Request); refusal != nil && refusal.Final {
		return refusal
	}
	return nil
}

// handlerIndex is an Invoker that can say which handlers it has.
type handlerIndex interface {
	Lookup(unit, name string) (method, expected bool)
}

func (m *memberDispatch) Lookup(unit, name string) (method, expected bool) {
	if index := m.n.ext.index; index != nil {
		return index.Lookup(unit, name)
	}
	return false, false
}

// Due looks only at spaces with a limit on attempts, which every queue of a unit has. Timers are no work for workers.
func (m *memberDispatch) Due() map[string]int {
	s, due := m.n.Cluster.State(), map[string]int{}
	for _, g := range s.Groups {
		h, _, err := m.n.leading(g.ID)
		if err != nil {
			continue
		}
		for i := range s.Spaces {
			if def := &s.Spaces[i]; def.MaxAttempts > 0 && !jobstate.HasTimers(def) {
				for _, p := range h.FSM.All() {
					due[def.Name] += p.Count(def.ID)
				}
			}
		}
	}
	return due
}
