package cluster

import (
	"context"
	"net"
	"slices"
	"sync"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/membership"
	"github.com/spacegrid/spacegrid/grid/internal/codec"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/connector"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

func (n *localNode) Connectors() *connector.Host { return n.connectors.host }

// connectorPlane runs a member's connector.Host, and is its access to the control group.
type connectorPlane struct {
	n    *localNode
	host *connector.Host
	stop func() // stops the connectors, releases them and waits; nil until start
}

func (c *connectorPlane) start(n *localNode) {
	c.n, c.host = n, connector.NewHost(c, n.Log)
	ctx, cancel := context.WithCancel(n.Ctx)
	n.Mux.Handle(wire.PurposeConnector, func(nc net.Conn) { c.host.Serve(ctx, nc) })
	var running sync.WaitGroup
	running.Go(func() { c.host.Run(ctx) })
	n.wg.Go(running.Wait)
	c.stop = func() {
		cancel()
		running.Wait()
	}
}

// View implements connector.Cluster.
func (c *connectorPlane) View() (connector.View, <-chan struct{}) {
	changed := c.n.States.Changed()
	s, self := c.n.Cluster.State(), c.n.Record()
	var v connector.View
	for _, m := range s.Members {
		if m.ID == self.ID && m.Incarnation == self.Incarnation && m.Boot == self.Boot && s.Level >= space.LevelOrigins {
			v.Self = string(m.ID)
		}
		if m.State != Active {
			v.Leaving = append(v.Leaving, string(m.ID))
		} else if c.n.Staying(m.ID) {
			v.Candidates = append(v.Candidates, string(m.ID))
		}
	}
	for _, h := range control.Hosts(s) {
		v.Assignments = append(v.Assignments, connector.Assignment{Name: h.Connector, Member: string(h.Member), Term: h.Term})
	}
	return v, changed
}

// Claim implements connector.Cluster.
func (c *connectorPlane) Claim(ctx context.Context, name string, before, above uint64) error {
	self := c.n.Record()
	return c.n.DecideOrFail(ctx, &control.ClaimHost{Before: before, Host: control.Host{
		Connector: name, Member: self.ID, Incarnation: self.Incarnation, Boot: self.Boot,
		Term: max(above+1, uint64(max(0, c.n.cfg.Wall().UnixMicro()))),
	}})
}

// Release implements connector.Cluster.
func (c *connectorPlane) Release(ctx context.Context, name string, term uint64) error {
	return c.n.DecideOrFail(ctx, &control.ReleaseHost{Connector: name, Term: term})
}

// Confirm implements connector.Cluster.
func (c *connectorPlane) Confirm(ctx context.Context) error { return c.n.Refresh(ctx) }

// Probe implements connector.Cluster.
func (c *connectorPlane) Probe(ctx context.Context, member string) bool {
	return answers(ctx, c.n, MemberID(member))
}

// Send implements connector.Cluster.
func (c *connectorPlane) Send(ctx context.Context, member, name string, request []byte) ([]byte, error) {
	return c.n.Call(ctx, MemberID(member), rpc.CallConnector, append(wire.AppendString(nil, name), request...))
}

// answer handles the request that Send sends.
func (c *connectorPlane) answer(ctx context.Context, body []byte) ([]byte, error) {
	d := &codec.Decoder{B: body}
	name := d.String(control.MaxConnectorBytes)
	if d.Err != nil {
		return nil, rpc.Malformed(d.Err)
	}
	return c.host.Answer(ctx, name, d.B)
}

// Dial implements connector.Cluster.
func (c *connectorPlane) Dial(ctx context.Context, member string) (net.Conn, error) {
	if err := c.n.CheckLevel(MemberID(member)); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, membership.CallTime)
	defer cancel()
	return wire.Open(ctx, c.n.DialMember, member, wire.PurposeConnector)
}

// sinkChecker is a Sinks that can refuse the definition of a sink before it is proposed.
type sinkChecker interface {
	CheckSink(ctx context.Context, def Sink) error
}

// checkSink returns the refusal of a command that defines a sink or changes its settings, and the zero
// Reply for all others.
func (c *connectorPlane) checkSink(ctx context.Context, command Command) Reply {
	s := c.n.Cluster.State()
	named := func(name string) int { return slices.IndexFunc(s.Sinks, func(x Sink) bool { return x.Name == name }) }
	var def Sink
	switch command := command.(type) {
	case *AddSink:
		if named(command.Sink.Name) < 0 { // otherwise it is a repeat or a conflict
			def = command.Sink
		}
	case *AlterSink:
		if i := named(command.Name); i >= 0 && command.Config != nil && *command.Config != s.Sinks[i].Config {
			def = s.Sinks[i]
			def.Config = *command.Config
		}
	}
	if checker := c.n.ext.sinkChecker; checker != nil && def.Kind != "" {
		if err := checker.CheckSink(ctx, def); err != nil {
			return Reply{Code: CodeInvalid, Version: s.Version, Detail: err.Error()}
		}
	}
	return Reply{}
}
