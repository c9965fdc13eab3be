package replica

import (
	"fmt"
	"io"
	"net"
	"time"

	"github.com/hashicorp/raft"

	"github.com/spacegrid/spacegrid/internal/network/wire"
)

const (
	// maxQueued limits the requests queued for a group's raft. A leader has only a few in flight,
	// so any excess comes from other senders and is rejected.
	maxQueued = 128
	// maxTaken limits the requests that raft has accepted but not answered. Raft processes one at a
	// time.
	maxTaken = 16

	// minIdle is the minimum idle timeout of an inbound connection. The dialing side pings far more
	// often, so silence means that its host has disappeared.
	minIdle = 30 * time.Second
)

// inboundRPC is one request on its way to raft, with the means to reply.
type inboundRPC struct {
	cmd    any
	reader io.Reader // snapshot data; nil for other requests
	// finished is closed once a snapshot's result has been handled, and no other request is
	// delivered until then. It is nil for other requests.
	finished <-chan struct{}
	// answers has one slot, so raft never blocks on it.
	answers chan raft.RPCResponse
	// respond sends the reply. It does not block and is called once.
	respond func(raft.RPCResponse)
	// reached, if set, makes this a marker instead of a request for raft. It is called once raft
	// has answered all earlier requests.
	reached func()
	// stillValid, if set, is called just before delivery. If it returns false, the request is
	// dropped.
	stillValid func() bool
	// deadline is when the sender times out. The request does not wait for raft beyond it.
	deadline time.Time
}

// refuse fails a request that raft has not seen or will not answer.
func (d *inboundRPC) refuse(err error) { d.respond(raft.RPCResponse{Error: err}) }

// tracked wraps a Mux handler so that Close closes its connections and waits for it.
func (t *Transport) tracked(serve func(net.Conn)) func(net.Conn) {
	return func(nc net.Conn) {
		t.mu.Lock()
		if t.mu.closed {
			t.mu.Unlock()
			return
		}
		t.wg.Add(1)
		t.mu.serving[nc] = struct{}{}
		t.mu.Unlock()
		defer func() {
			nc.Close()
			t.mu.Lock()
			delete(t.mu.serving, nc)
			t.mu.Unlock()
			t.wg.Done()
		}()
		serve(nc)
	}
}

// peerConn is the server side of another member's link.
type peerConn struct {
	t      *Transport
	w      *wire.Writer
	nc     net.Conn
	member raft.ServerAddress // empty until the handshake
	opened time.Time
}

// serveLink reads requests from a control or bulk connection. It only decodes and queues them, in
// order of arrival; raft replies asynchronously.
func (t *Transport) serveLink(nc net.Conn) {
	a := &peerConn{t: t, nc: nc, w: wire.NewWriter(nc, t.cfg.MaxFrame), opened: time.Now()}
	defer a.w.Close()
	idle := max(minIdle, 4*t.cfg.RPCTimeout)
	frames := wire.NewFrameReader(&stallConn{Conn: nc, timeout: idle}, t.cfg.MaxFrame)
	var err error
	for err == nil {
		var f wire.Frame
		if f, err = frames.Next(); err == nil {
			err = a.handle(f)
		}
	}
	if a.member != "" {
		t.countInbound(a.member, -1)
		t.observe(a.member, LinkBroken, err)
		t.suspect(a.member)
	}
}

// handle answers or queues one request. An error closes the connection, and means that the peer has
// violated the protocol or is not reading its replies.
func (a *peerConn) handle(f wire.Frame) error {
	p := wire.NewParser(f.Body)
	switch f.Kind {
	case wire.KindPing:
		return a.w.Reply(f.ID, nil)
	case wire.KindCancel:
		return nil // queued requests expire on their own
	case kindHello:
		member := raft.ServerAddress(p.String(maxName))
		switch err := p.End(); {
		case err != nil:
			return fmt.Errorf("replica: introduction: %w", err)
		case member == "" || a.member != "" || !wire.MayBe(a.nc, string(member)):
			return fmt.Errorf("replica: introduction of %q as %q: %w", a.member, member, wire.ErrProtocol)
		}
		a.member = member
		a.t.countInbound(member, 1)
		a.t.observe(a.member, LinkUp, nil)
		return a.w.Reply(f.ID, nil)
	case kindConfirm:
		return a.confirm(f.ID, p)
	case kindReadIndex:
		return a.readIndex(f.ID, p)
	}
	group, target := parseAddress(p)
	var cmd any
	if f.Kind == kindLossReport {
		cmd = parseLossReport(p)
	} else {
		cmd = parseCommand(f.Kind, p)
	}
	if err := p.End(); err != nil {
		return fmt.Errorf("replica: request of kind %d: %w", f.Kind, err)
	}
	g, err := a.t.lookupTarget(group, target)
	if err != nil {
		return a.reject(f.ID, target, err)
	}
	if report, ok := cmd.(leaderLossReport); ok {
		a.handleLossReport(g, f.ID, report)
		return nil
	}
	if f.Kind == kindTimeoutNow && g.cfg.declinesTransfer != nil && g.cfg.declinesTransfer() {
		return a.w.Fail(f.ID, encodeError(ErrGroupBusy)) // the sender remains the leader
	}
	w, id := a.w, f.ID
	d := &inboundRPC{
		cmd:      cmd,
		answers:  make(chan raft.RPCResponse, 1),
		respond:  func(r raft.RPCResponse) { respond(w, id, r) },
		deadline: time.Now().Add(a.t.cfg.RPCTimeout),
	}
	if alive, ok := g.answerHeartbeat(cmd); ok {
		d.respond(alive)
		d.respond = func(raft.RPCResponse) {}
		if len(g.queue) > maxQueued/2 {
			return nil // enough requests from the leader are queued for raft already
		}
	}
	g.enqueue(d)
	return nil
}

// reject fails a request for a replica that is not here. If it is for another member, which had this address
// before, reject also ends the link, so that the sender resolves the address again. It does so only after
// redialMax, which limits the rate of those dials.
func (a *peerConn) reject(id uint64, target raft.ServerID, why error) error {
	to, err := ParseServerID(string(target))
	if err == nil && to.Member != string(a.t.cfg.Self) && time.Since(a.opened) >= redialMax {
		return fmt.Errorf("replica: the link is meant for member %s: %w", to.Member, why)
	}
	return a.w.Fail(id, encodeError(why))
}

// answerHeartbeat answers a heartbeat on raft's behalf while raft is busy with an earlier request.
// Raft would not reply until its disk write is done. A leader that does not hear from a quorum
// steps down, and the following election would wait for the same slow disks. The reply only
// confirms that the replica already follows that leader in that term. See [Transport] for why a
// heartbeat with a new term must go through raft.
func (g *GroupTransport) answerHeartbeat(cmd any) (raft.RPCResponse, bool) {
	r, ok := cmd.(*raft.AppendEntriesRequest)
	if !ok || !isHeartbeat(r) || g.working.Load() == 0 || g.halted.Load() || g.cfg.follows == nil {
		return raft.RPCResponse{}, false
	}
	last, ok := g.cfg.follows(raft.ServerID(r.ID), r.Term)
	return raft.RPCResponse{Response: &raft.AppendEntriesResponse{
		RPCHeader: raft.RPCHeader{ProtocolVersion: r.ProtocolVersion, ID: []byte(g.cfg.Self), Addr: []byte(g.cfg.Self)},
		Term:      r.Term, LastLog: last, Success: true,
	}}, ok
}

// parseCommand decodes a request for raft.
func parseCommand(kind uint8, p *wire.Parser) any {
	switch kind {
	case kindAppendEntries:
		r := parseAppendEntries(p)
		r.LeaderCommitIndex = clampCommitIndex(r)
		return r
	case kindRequestVote:
		return parseRequestVote(p)
	case kindRequestPreVote:
		return parseRequestPreVote(p)
	case kindTimeoutNow:
		return parseTimeoutNow(p)
	}
	p.Fail(wire.ErrProtocol)
	return nil
}

// clampCommitIndex caps a request's commit index at the last entry that the request matches against
// the leader's log. Raft's follower only caps LeaderCommitIndex at the end of its own log, which
// may contain uncommitted entries from an earlier leader, and would apply those. A later request
// commits the remainder. See "Receiver implementation", step 5, in figure 2 of Ongaro and
// Ousterhout, In Search of an Understandable Consensus Algorithm.
func clampCommitIndex(r *raft.AppendEntriesRequest) uint64 {
	last := r.PrevLogEntry
	if n := len(r.Entries); n > 0 {
		last = r.Entries[n-1].Index
	}
	return min(r.LeaderCommitIndex, last)
}

// respond sends raft's reply. If the peer does not read its replies, they are lost with the
// connection and the peer retries.
func respond(w *wire.Writer, id uint64, r raft.RPCResponse) {
	err := r.Error
	if err == nil {
		switch resp := r.Response.(type) {
		case *raft.AppendEntriesResponse:
			err = w.Reply(id, func(dst []byte) []byte { return appendAppendEntriesResponse(dst, resp) })
		case *raft.RequestVoteResponse:
			err = w.Reply(id, func(dst []byte) []byte { return appendRequestVoteResponse(dst, resp) })
		case *raft.RequestPreVoteResponse:
			err = w.Reply(id, func(dst []byte) []byte { return appendRequestPreVoteResponse(dst, resp) })
		case *raft.TimeoutNowResponse:
			err = w.Reply(id, func(dst []byte) []byte { return appendTimeoutNowResponse(dst, resp) })
		case *raft.InstallSnapshotResponse:
			err = w.Reply(id, func(dst []byte) []byte { return appendInstallSnapshotResponse(dst, resp) })
		default:
			panic(fmt.Sprintf("replica: raft answered with %T", resp))
		}
		if err == nil {
			return
		}
	}
	_ = w.Fail(id, encodeError(err))
}

// lookupTarget returns the group that a request is addressed to.
func (t *Transport) lookupTarget(group uint32, target raft.ServerID) (*GroupTransport, error) {
	g := t.group(group)
	switch {
	case g == nil:
		return nil, ErrNoGroup
	case g.cfg.Self != target:
		return nil, ErrWrongIncarnation
	}
	return g, nil
}

// enqueue queues a request for the group, or rejects it if the queue is full or closed.
func (g *GroupTransport) enqueue(d *inboundRPC) {
	if g.ctx.Err() != nil {
		d.refuse(ErrNoGroup)
		return
	}
	select {
	case g.queue <- d:
	default:
		d.refuse(ErrGroupBusy)
		return
	}
	if g.ctx.Err() != nil {
		g.refuseQueued() // deliver may have exited before d was queued
	}
}

// deliver passes the queued requests to raft, one at a time.
func (g *GroupTransport) deliver() {
	defer g.refuseQueued()
	defer close(g.taken)
	for {
		select {
		case d := <-g.queue:
			g.offer(d)
		case <-g.ctx.Done():
			return
		}
	}
}

// refuseQueued rejects the queued requests of a closed group.
func (g *GroupTransport) refuseQueued() {
	for {
		select {
		case d := <-g.queue:
			d.refuse(ErrNoGroup)
		default:
			return
		}
	}
}

// offer passes a request to raft, unless it has expired or become obsolete.
func (g *GroupTransport) offer(d *inboundRPC) {
	if g.halted.Load() {
		d.refuse(ErrGroupRestarting)
		return
	}
	if d.reached != nil {
		g.taken <- d
		return
	}
	if d.stillValid != nil && !d.stillValid() {
		return
	}
	if err := g.handToRaft(d); err != nil {
		d.refuse(err)
		return
	}
	g.working.Add(1)
	g.taken <- d
	if d.finished != nil {
		<-d.finished
	}
}

// handToRaft blocks until raft accepts a request, its deadline passes or the group closes.
func (g *GroupTransport) handToRaft(d *inboundRPC) error {
	rpc := raft.RPC{Command: d.cmd, Reader: d.reader, RespChan: d.answers}
	select {
	case g.consumer <- rpc: // raft is idle: no timer needed
		return nil
	default:
	}
	expired := time.NewTimer(time.Until(d.deadline))
	defer expired.Stop()
	select {
	case g.consumer <- rpc:
		return nil
	case <-expired.C:
		return ErrGroupBusy
	case <-g.ctx.Done():
		return ErrNoGroup
	}
}

// answer sends raft's replies until deliver has exited. Raft answers requests in the order in which
// it accepts them, so waiting for the oldest delays no other reply.
func (g *GroupTransport) answer() {
	for d := range g.taken {
		if d.reached != nil {
			d.reached()
			continue
		}
		select {
		case r := <-d.answers:
			d.respond(g.whenDurable(r))
			g.reportRefusedVote(d.cmd, r)
		case <-g.ctx.Done():
			d.refuse(ErrNoGroup)
		}
		g.working.Add(-1)
	}
}

// reportRefusedVote calls onVoteRefused if r denies a vote request.
func (g *GroupTransport) reportRefusedVote(cmd any, r raft.RPCResponse) {
	asked, ok := cmd.(*raft.RequestVoteRequest)
	vote, voted := r.Response.(*raft.RequestVoteResponse)
	if ok && voted && !vote.Granted && g.cfg.onVoteRefused != nil {
		g.cfg.onVoteRefused(candidateInfo{raft.ServerID(asked.ID), asked.Term, logPosition{asked.LastLogTerm, asked.LastLogIndex}})
	}
}

// whenDurable returns r once the term and the log that it reports are durable.
func (g *GroupTransport) whenDurable(r raft.RPCResponse) raft.RPCResponse {
	if _, empty := r.Response.(*raft.TimeoutNowResponse); empty || g.cfg.awaitDurable == nil {
		return r // the reply carries no state, and raft is about to need the disk for its campaign
	}
	if err := g.cfg.awaitDurable(g.ctx); err != nil {
		return raft.RPCResponse{Error: err}
	}
	return r
}
