package replica

import (
	"fmt"
	"io"
	"net"
	"time"

	"github.com/hashicorp/raft"

	"github.com/spacegrid/spacegrid/internal/wire"
)

const (
	// maxQueued bounds the requests that wait for a group's raft. A leader has
	// a handful in flight; what is beyond comes from others and is refused.
	maxQueued = 128
	// maxTaken bounds the requests that raft has taken and not answered. Raft
	// works on one at a time.
	maxTaken = 16

	// minIdle is how long a link may at least be silent before the answering
	// side gives it up. The asking side pings far more often, so silence means
	// that its host has vanished.
	minIdle = 30 * time.Second
)

// inboundRPC is one request on its way to raft and back.
type inboundRPC struct {
	cmd    any
	reader io.Reader // of a snapshot, else nil
	// finished is closed when a snapshot's consequences are drawn; nothing else
	// is delivered until then. nil for other requests.
	finished <-chan struct{}
	// answers has one slot, so raft never waits for us.
	answers chan raft.RPCResponse
	// respond sends the answer back. It does not block and is called once.
	respond func(raft.RPCResponse)
	// reached, if set, is called instead of handing a request to raft: when raft
	// has answered all requests before this one.
	reached func()
	// still, if set, is asked just before raft gets the request.
	stillValid func() bool
	// deadline is when the sender has given up: raft should not be bothered then.
	deadline time.Time
}

// refuse answers a request that raft has not seen, or will not answer.
func (d *inboundRPC) refuse(err error) { d.respond(raft.RPCResponse{Error: err}) }

// tracked wraps a handler for the Mux so that Close ends its connections and
// waits for it.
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

// peerConn is another member's link, seen from the side that answers.
type peerConn struct {
	t      *Transport
	w      *wire.Writer
	nc     net.Conn
	member raft.ServerAddress // empty until it has introduced itself
}

// serveLink reads a control or bulk connection. It only decodes and queues, in
// the order of arrival; raft answers in its own time.
func (t *Transport) serveLink(nc net.Conn) {
	a := &peerConn{t: t, nc: nc, w: wire.NewWriter(nc, t.cfg.MaxFrame)}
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

// handle answers or queues one request. An error ends the connection: the asker
// has broken the protocol, or does not read its replies.
func (a *peerConn) handle(f wire.Frame) error {
	p := wire.NewParser(f.Body)
	switch f.Kind {
	case wire.KindPing:
		return a.w.Reply(f.ID, nil)
	case wire.KindCancel:
		return nil // what is queued expires by itself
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
		return a.w.Fail(f.ID, encodeError(err))
	}
	if report, ok := cmd.(leaderLossReport); ok {
		a.handleLossReport(g, f.ID, report)
		return nil
	}
	if f.Kind == kindTimeoutNow && g.cfg.declinesTransfer != nil && g.cfg.declinesTransfer() {
		return a.w.Fail(f.ID, encodeError(ErrGroupBusy)) // the leader that asked goes on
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
			return nil // raft hears of its leader often enough
		}
	}
	g.enqueue(d)
	return nil
}

// answerHeartbeat answers a heartbeat in place of raft while that is busy with an earlier request:
// for as long as the disk takes, it would answer nothing. A leader that hears nothing of a
// majority gives up, and the election after it needs the same disks. The answer says no
// more than that the replica follows that leader in that term; see [Transport] for why a
// heartbeat may not tell of another one.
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

// clampCommitIndex returns how much of the receiver's log a request may call agreed on: what
// the leader has agreed on, up to the last entry that this request compares with the
// leader's own. Raft's follower takes LeaderCommitIndex up to the end of its whole log,
// where entries of an earlier leader may stand that nobody agreed on, and applies them.
// The rest is agreed on with a later request. See "Receiver implementation", step 5, in
// figure 2 of Ongaro and Ousterhout, In Search of an Understandable Consensus Algorithm.
func clampCommitIndex(r *raft.AppendEntriesRequest) uint64 {
	last := r.PrevLogEntry
	if n := len(r.Entries); n > 0 {
		last = r.Entries[n-1].Index
	}
	return min(r.LeaderCommitIndex, last)
}

// respond sends raft's answer. When the member does not read its replies they
// are lost with its connection, and it asks again.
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

// lookupTarget finds the group that a request is meant for.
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

// enqueue hands a request to the group, or refuses it.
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
		g.refuseQueued() // deliver may have gone before d was there
	}
}

// deliver offers the queued requests to raft, one after the other.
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

// refuseQueued empties the queue of a closed group.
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

// offer gives raft a request, unless it is too late to.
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

// handToRaft waits until raft takes a request.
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

// answer sends raft's answers back, until deliver has ended. Raft answers in
// the order in which it takes requests, so waiting for the oldest delays none
// of the others.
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

// reportRefusedVote tells of a candidate that raft has not voted for.
func (g *GroupTransport) reportRefusedVote(cmd any, r raft.RPCResponse) {
	asked, ok := cmd.(*raft.RequestVoteRequest)
	vote, voted := r.Response.(*raft.RequestVoteResponse)
	if ok && voted && !vote.Granted && g.cfg.onVoteRefused != nil {
		g.cfg.onVoteRefused(candidateInfo{asked.Term, logPosition{asked.LastLogTerm, asked.LastLogIndex}})
	}
}

// whenDurable returns an answer when what it says of this replica is durable.
func (g *GroupTransport) whenDurable(r raft.RPCResponse) raft.RPCResponse {
	if _, empty := r.Response.(*raft.TimeoutNowResponse); empty || g.cfg.awaitDurable == nil {
		return r // it says nothing; and raft is about to stand, which takes the disk
	}
	if err := g.cfg.awaitDurable(g.ctx); err != nil {
		return raft.RPCResponse{Error: err}
	}
	return r
}
