package replica

import (
	"context"
	"encoding/binary"
	"time"

	"github.com/hashicorp/raft"

	"github.com/spacegrid/spacegrid/internal/network/wire"
)

const (
	// A dying process closes its connections before its listener, so the first dials may still
	// succeed. A probe makes up to probeDials dials, probePause apart, until two in a row are
	// refused.
	probeDials = 10
	probePause = 2 * time.Millisecond
	// probeTimeout is the timeout of one dial. A refusal arrives quickly.
	probeTimeout = 200 * time.Millisecond
)

// connected reports whether member has an open inbound connection that has completed the handshake.
func (t *Transport) connected(member raft.ServerAddress) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.callers[member] > 0
}

// countInbound adjusts the count of inbound connections from member.
func (t *Transport) countInbound(member raft.ServerAddress, delta int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.callers[member] += delta; t.mu.callers[member] == 0 {
		delete(t.mu.callers, member)
	}
}

// suspect is called when a connection to or from member has ended. It starts a probe, unless the
// member still has an inbound connection or is already being probed.
func (t *Transport) suspect(member raft.ServerAddress) {
	t.mu.Lock()
	probe := !t.mu.closed && t.mu.callers[member] == 0 && !t.mu.probing[member]
	if probe {
		t.mu.probing[member] = true
		t.wg.Go(func() { t.probe(member) })
	}
	t.mu.Unlock()
}

// probe dials a member that has lost its connections, and notifies all groups if its process is
// gone.
func (t *Transport) probe(member raft.ServerAddress) {
	gone := t.refusesDials(member)
	t.mu.Lock()
	delete(t.mu.probing, member)
	var groups []*GroupTransport
	if gone && t.mu.callers[member] == 0 {
		for _, g := range t.mu.groups {
			groups = append(groups, g)
		}
	}
	t.mu.Unlock()
	for _, g := range groups {
		if g.cfg.onGone != nil {
			g.afterQueued(func() { g.cfg.onGone(member) })
		}
	}
}

// refusesDials reports whether the member's address refuses connections.
func (t *Transport) refusesDials(member raft.ServerAddress) bool {
	refused := 0
	for range probeDials {
		if t.refusesOnce(member) {
			refused++
		} else {
			refused = 0
		}
		if refused == 2 {
			return true
		}
		select {
		case <-time.After(probePause):
		case <-t.ctx.Done():
			return false
		}
	}
	return false
}

func (t *Transport) refusesOnce(member raft.ServerAddress) bool {
	addr, err := t.cfg.Resolve(member)
	if err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(t.ctx, probeTimeout)
	defer cancel()
	nc, err := t.cfg.Dial(ctx, addr)
	if err == nil {
		// Nothing was sent on the connection, so a close error does not matter.
		_ = nc.Close()
	}
	return wire.IsRefused(err)
}

// afterQueued calls f once raft has answered all requests that the group has received so far. f
// must not block. It is not called if the group's queue is full or the group closes first.
func (g *GroupTransport) afterQueued(f func()) {
	g.enqueue(&inboundRPC{reached: f, respond: func(raft.RPCResponse) {}})
}

// campaignNow queues a TimeoutNow request for this replica's own raft, behind all requests received
// so far. The request is dropped unless stillValid returns true just before its delivery.
func (g *GroupTransport) campaignNow(stillValid func() bool) {
	g.enqueue(&inboundRPC{
		cmd: &raft.TimeoutNowRequest{RPCHeader: g.ownHeader()}, stillValid: stillValid,
		answers: make(chan raft.RPCResponse, 1), respond: func(raft.RPCResponse) {},
		deadline: time.Now().Add(g.t.cfg.RPCTimeout),
	})
}

// grantsPreVote reports whether a voter would vote for this replica in a term, given the end of this
// replica's log. A voter that knows a leader would not. It blocks for at most RPCTimeout.
func (g *GroupTransport) grantsPreVote(id raft.ServerID, term uint64, last logPosition) bool {
	ask := raft.RequestPreVoteRequest{RPCHeader: g.ownHeader(), Term: term, LastLogTerm: last.term, LastLogIndex: last.index}
	var answer raft.RequestPreVoteResponse
	return g.RequestPreVote(id, member(id), &ask, &answer) == nil && answer.Granted
}

// ownHeader returns the header of a request from this replica.
func (g *GroupTransport) ownHeader() raft.RPCHeader {
	self := []byte(g.cfg.Self)
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: self, Addr: self}
}

// sendLossReport sends a report to another replica. It returns once that replica's raft has
// answered all requests that it received earlier.
func (g *GroupTransport) sendLossReport(ctx context.Context, id raft.ServerID, target raft.ServerAddress, t *leaderLossReport) error {
	var none struct{}
	return callIn(ctx, g, id, target, kindLossReport, t, appendLossReport, func(*wire.Parser) struct{} { return none }, &none)
}

// handleLossReport queues another replica's report, in order with the group's other requests.
func (a *peerConn) handleLossReport(g *GroupTransport, id uint64, t leaderLossReport) {
	d := &inboundRPC{respond: func(r raft.RPCResponse) {
		if r.Error != nil {
			_ = a.w.Fail(id, encodeError(r.Error))
		}
	}}
	d.reached = func() {
		if g.cfg.onLossReport != nil {
			g.cfg.onLossReport(t)
		}
		// The sender does not depend on the reply.
		_ = a.w.Reply(id, nil)
	}
	g.enqueue(d)
}

func appendLossReport(dst []byte, t *leaderLossReport) []byte {
	dst = wire.AppendString(wire.AppendString(dst, string(t.from)), string(t.leader))
	for _, n := range []uint64{t.term, t.last.term, t.last.index} {
		dst = binary.AppendUvarint(dst, n)
	}
	return wire.AppendBool(dst, t.campaigning)
}

func parseLossReport(p *wire.Parser) leaderLossReport {
	return leaderLossReport{
		from: raft.ServerID(p.String(maxName)), leader: raft.ServerID(p.String(maxName)),
		term: p.Uvarint(), last: logPosition{p.Uvarint(), p.Uvarint()}, campaigning: p.Bool(),
	}
}
