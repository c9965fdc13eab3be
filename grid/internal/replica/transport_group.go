package replica

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// GroupTransportConfig configures one group's endpoint on a Transport.
type GroupTransportConfig struct {
	// ID names the group; every member uses the same one.
	ID uint32
	// Self is this replica's server id: member and incarnation. Requests for any other id are
	// rejected.
	Self raft.ServerID

	// LastIndex returns the raft instance's LastIndex. It is called from raft's main goroutine when
	// raft begins to read a snapshot. It is required with OnSnapshotInstalled.
	LastIndex func() uint64
	// OnSnapshotInstalled is called after raft has installed a snapshot that ends at snapIndex over
	// a log that ended at lastBefore. If RestartAfterSnapshot is true for them, the owner must shut
	// this raft instance down and start a new one, and this GroupTransport rejects all further
	// requests with ErrGroupRestarting. The callback runs on one of the transport's goroutines, so
	// it must hand the work off and return. If it is nil, there is no restart and no request is
	// rejected.
	OnSnapshotInstalled func(lastBefore, snapIndex uint64)

	// onGone is called when a member's process appears to be gone (its connections have closed and
	// its address refuses new ones), after raft has answered all requests from it. onLossReport
	// receives other replicas' reports of a lost leader. onVoteRefused is called when raft refuses
	// its vote to a candidate. All three are called from the transport's goroutines, must not
	// block, and may be nil.
	onGone        func(member raft.ServerAddress)
	onLossReport  func(leaderLossReport)
	onVoteRefused func(candidateInfo)
	// awaitDurable is called before a reply from raft is sent, and may block. If it fails, its
	// error is sent instead. If it is nil, replies are sent immediately.
	awaitDurable func(context.Context) error
	// follows reports, without blocking, whether the replica follows leader in term, and returns
	// its last log index. It may be nil.
	follows func(leader raft.ServerID, term uint64) (last uint64, ok bool)
	// mute reports whether the replica must stop sending AppendEntries. Nil means never.
	mute func() bool
	// declinesTransfer reports whether the replica rejects a leadership transfer to it. Nil means
	// never.
	declinesTransfer func() bool
	// group answers queries for the read index. It may be nil.
	group *Group
}

// RestartAfterSnapshot reports whether a raft instance whose log ended at lastBefore must be
// restarted after installing a snapshot that ends at snapIndex.
//
// Raft caches the end of the old log. If that is at or beyond the snapshot, raft checks later
// entries against a log that has been deleted, and rejects them forever. A new instance on the
// emptied log, with NoSnapshotRestoreOnStart and a monotonic log store, continues from the
// snapshot.
func RestartAfterSnapshot(lastBefore, snapIndex uint64) bool { return lastBefore >= snapIndex }

// GroupTransport is one group's raft.Transport. Raft closes it when it shuts down, and a new one
// can then be registered for the same group.
type GroupTransport struct {
	t   *Transport
	cfg GroupTransportConfig

	ctx      context.Context // canceled when this or the Transport closes
	cancel   context.CancelFunc
	wg       sync.WaitGroup
	consumer chan raft.RPC
	queue    chan *inboundRPC
	taken    chan *inboundRPC // accepted by raft and not answered yet, in order
	working  atomic.Int32     // number of requests that raft is working on
	// halted is set once an installed snapshot requires a restart of raft.
	halted atomic.Bool
}

var (
	_ raft.Transport   = (*GroupTransport)(nil)
	_ raft.WithPreVote = (*GroupTransport)(nil)
	_ raft.WithClose   = (*GroupTransport)(nil)
)

// Group registers a group and starts delivering its requests. It fails when the
// group is registered already.
func (t *Transport) Group(cfg GroupTransportConfig) (*GroupTransport, error) {
	if cfg.Self == "" || len(cfg.Self) > maxName {
		return nil, fmt.Errorf("replica: group %d: server id of %d bytes, want 1 to %d", cfg.ID, len(cfg.Self), maxName)
	}
	if cfg.OnSnapshotInstalled != nil && cfg.LastIndex == nil {
		return nil, fmt.Errorf("replica: group %d: OnSnapshotInstalled needs LastIndex", cfg.ID)
	}
	g := &GroupTransport{
		t: t, cfg: cfg,
		consumer: make(chan raft.RPC),
		queue:    make(chan *inboundRPC, maxQueued),
		taken:    make(chan *inboundRPC, maxTaken),
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.mu.closed:
		return nil, ErrTransportClosed
	case t.mu.groups[cfg.ID] != nil:
		return nil, fmt.Errorf("replica: group %d is registered already; close it first", cfg.ID)
	}
	g.ctx, g.cancel = context.WithCancel(t.ctx)
	g.wg.Go(g.deliver)
	g.wg.Go(g.answer)
	t.mu.groups[cfg.ID] = g
	return g, nil
}

// Close stops delivery, fails requests in progress and waits for the group's
// goroutines. Raft calls it at the end of Shutdown; calling it before makes
// Shutdown quick. Closing twice is harmless.
func (g *GroupTransport) Close() error {
	g.t.mu.Lock()
	if g.t.mu.groups[g.cfg.ID] == g {
		delete(g.t.mu.groups, g.cfg.ID)
	}
	g.t.mu.Unlock()
	g.stop()
	return nil
}

// stop is Close for a GroupTransport that has already been unregistered.
func (g *GroupTransport) stop() {
	g.cancel()
	g.wg.Wait()
}

// Consumer returns the channel of requests for raft.
func (g *GroupTransport) Consumer() <-chan raft.RPC { return g.consumer }

// LocalAddr returns the member's id, which every Transport uses as its address.
func (g *GroupTransport) LocalAddr() raft.ServerAddress { return g.t.cfg.Self }

// EncodePeer returns the address as bytes.
func (g *GroupTransport) EncodePeer(_ raft.ServerID, addr raft.ServerAddress) []byte {
	return []byte(addr)
}

// DecodePeer reverses EncodePeer.
func (g *GroupTransport) DecodePeer(b []byte) raft.ServerAddress { return raft.ServerAddress(b) }

// SetHeartbeatHandler does nothing: heartbeats go through Consumer. See
// Transport for why.
func (g *GroupTransport) SetHeartbeatHandler(func(raft.RPC)) {}

// AppendEntries sends entries or a heartbeat, and waits for the reply. It may truncate args.Entries
// to what fits into one frame. Raft then continues after the last entry left in args.
func (g *GroupTransport) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	ctx, cancel := context.WithTimeout(g.ctx, g.t.cfg.StaleAfter)
	defer cancel()
	call, err := g.startAppend(ctx, id, target, args)
	if err != nil {
		return err
	}
	return call.wait(ctx, resp)
}

// RequestVote asks for a vote.
func (g *GroupTransport) RequestVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	return call(g, id, target, kindRequestVote, args, appendRequestVote, parseRequestVoteResponse, resp)
}

// RequestPreVote asks for a pre-vote.
func (g *GroupTransport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	return call(g, id, target, kindRequestPreVote, args, appendRequestPreVote, parseRequestPreVoteResponse, resp)
}

// TimeoutNow tells a follower to campaign immediately.
func (g *GroupTransport) TimeoutNow(id raft.ServerID, target raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	return call(g, id, target, kindTimeoutNow, args, appendTimeoutNow, parseTimeoutNowResponse, resp)
}

// call makes one request on the control link and overwrites resp with the
// reply.
func call[Q, R any](g *GroupTransport, id raft.ServerID, target raft.ServerAddress, kind uint8, args *Q,
	encode func([]byte, *Q) []byte, parse func(*wire.Parser) R, resp *R) error {
	return callIn(g.ctx, g, id, target, kind, args, encode, parse, resp)
}

// callIn is like call, but is also canceled by ctx.
func callIn[Q, R any](ctx context.Context, g *GroupTransport, id raft.ServerID, target raft.ServerAddress, kind uint8, args *Q,
	encode func([]byte, *Q) []byte, parse func(*wire.Parser) R, resp *R) error {
	ctx, cancel := context.WithTimeout(ctx, g.t.cfg.RPCTimeout)
	defer cancel()
	defer context.AfterFunc(g.ctx, cancel)()
	l, err := g.t.link(target, wire.PurposeControl)
	if err != nil {
		return err
	}
	body, err := l.request(ctx, kind, func(dst []byte) []byte { return encode(appendAddress(dst, g.cfg.ID, id), args) })
	if err != nil {
		return err
	}
	return parseReply(body, parse, resp)
}

// parseReply overwrites resp with the reply in body. On error, resp is unchanged.
func parseReply[R any](body []byte, parse func(*wire.Parser) R, resp *R) error {
	p := wire.NewParser(body)
	r := parse(p)
	if err := p.End(); err != nil {
		return fmt.Errorf("replica: reply of type %T: %w", r, err)
	}
	*resp = r
	return nil
}

// appendCall is an AppendEntries that has been sent.
type appendCall struct {
	l       *peerLink
	pending *wire.Pending
	started time.Time
	stale   time.Duration
}

// startAppend sends an AppendEntries request. Heartbeats use the control link. Everything else uses
// the bulk link, which preserves the order.
func (g *GroupTransport) startAppend(ctx context.Context, id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest) (*appendCall, error) {
	if g.cfg.mute != nil && g.cfg.mute() {
		return nil, errDiskHangs
	}
	started := time.Now()
	purpose := wire.PurposeBulk
	if isHeartbeat(args) {
		purpose = wire.PurposeControl
	}
	l, err := g.t.link(target, purpose)
	if err != nil {
		return nil, err
	}
	conn, err := l.get(ctx)
	if err != nil {
		return nil, err
	}
	args.Entries = entriesWithin(args.Entries, int(l.appendBytes.Load()))
	pending, err := conn.Start(ctx, kindAppendEntries, func(dst []byte) []byte {
		return appendAppendEntries(appendAddress(dst, g.cfg.ID, id), args)
	})
	if err != nil {
		return nil, err
	}
	return &appendCall{l: l, pending: pending, started: started, stale: g.t.cfg.StaleAfter}, nil
}

// wait waits for the reply and rejects it if it is stale. It measures the age instead of relying on
// ctx, because after a process pause the reply and ctx's deadline are ready at the same time.
func (c *appendCall) wait(ctx context.Context, resp *raft.AppendEntriesResponse) error {
	body, err := c.pending.Wait(ctx)
	age := time.Since(c.started)
	switch {
	case err == nil && age > c.stale:
		err = fmt.Errorf("%w: after %v, limit %v", ErrStaleReply, age, c.stale)
	case err == nil:
		if age < c.stale/4 {
			c.l.growAppend()
		}
		return parseReply(body, parseAppendEntriesResponse, resp)
	}
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, ErrStaleReply) {
		c.l.shrinkAppend()
	}
	return decodeError(err)
}

// isHeartbeat reports whether r is one of raft's heartbeats, which carry only a term.
func isHeartbeat(r *raft.AppendEntriesRequest) bool {
	return r.PrevLogEntry == 0 && r.PrevLogTerm == 0 && len(r.Entries) == 0 && r.LeaderCommitIndex == 0
}

// entriesWithin returns the longest prefix of entries that fits into bytes, but at least one entry.
// Sending fewer entries is safe and equivalent to a smaller MaxAppendEntries: raft counts as stored
// only what the request holds when the reply arrives.
func entriesWithin(entries []*raft.Log, bytes int) []*raft.Log {
	for i, l := range entries {
		bytes -= logSize(l)
		if bytes < 0 && i > 0 {
			return entries[:i]
		}
	}
	return entries
}
