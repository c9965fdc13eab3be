package router

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/sys/admission"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
	"github.com/spacegrid/spacegrid/internal/sys/seal"
)

const (
	// DefaultTimeout applies to a request whose context has no deadline.
	DefaultTimeout = 10 * time.Second
	// dedupMargin is how long a deduplication record outlives its request, so that the last retry
	// still finds it.
	dedupMargin = 5 * time.Second
	// maxBudget caps the retry window in a command's deadline, however long the request's timeout is.
	// Partitions refuse to keep deduplication records for more than an hour.
	maxBudget = 10 * time.Minute

	// The typical overhead in bytes of a command and of a plain write, excluding key and value.
	commandMargin, opMargin = 48, 12

	// invocationLinks is the number of connections to each member for calls of handlers.
	invocationLinks = 4
)

// Topology tells a router which members host which partitions.
type Topology interface {
	// State returns the newest state known; it never blocks.
	State() *control.State
	// Refresh tries to fetch a newer state. It blocks for one exchange at most.
	Refresh(ctx context.Context) error
	// Agree blocks until State includes everything that the control group had committed when Agree
	// was called. It fails with ErrUnavailable if no member can confirm that.
	Agree(ctx context.Context) error
}

// RouterConfig configures a Router.
type RouterConfig struct {
	Topology Topology
	// Self and Local are the member in this process, if there is one.
	Self  control.MemberID
	Local rpc.Service
	// Peek is optional. It answers a read of level Local from the replica in this process without
	// blocking. If it returns false, the read goes through the Local service.
	Peek func(control.GroupID, *rpc.Get, *rpc.Found) bool
	// Dial opens connections to members.
	Dial wire.Dialer
}

// Router sends commands and reads to the leaders of their partitions, and retries them until their
// outcome is known. It has one session in every partition, which gives each command an identity for
// deduplicating retries. All methods are safe for concurrent use.
type Router struct {
	cfg   RouterConfig
	links rpc.Links
	// invocations are separate links for calls of handlers, chosen by partition. Calls that wait in a
	// per-key queue use up a connection's request slots, and must not block other requests.
	invocations [invocationLinks]rpc.Links
	calls       callLoad
	followers   followerCalls
	waits       waitPool
	txns        *Coordinator

	// These are nil in a client: see ReadFromReplicas and SpeculateOnReplicas.
	readReplicas, readSpeculative func(context.Context, []*Lookup) []*Lookup

	searches  leaderSearches
	refresher tableRefresher
	closed    atomic.Bool
	// refreshing is set for a group while a caller of Clock asks its leader ahead of time.
	refreshing [control.GroupLimit + 1]atomic.Bool
	// shedRetries limits the retries of requests that a member has shed.
	shedRetries retryBudget
	// shield limits a remote client's calls to what the members can commit. It is nil in a member.
	shield *admission.Shield

	writeBatchers [control.GroupLimit + 1]requestBatcher
	callBatchers  [control.GroupLimit + 1]callBatcher
	readBatchers  [control.GroupLimit + 1]requestBatcher // for reads by key
	// The phases and reads of transactions have batchers of their own. A plain write may wait for a lock, and
	// must not delay the commit that releases it. The reads need no quorum check.
	phaseBatchers, tentativeBatchers [control.GroupLimit + 1]requestBatcher
	waiters                          sync.Pool // of *batchWaiter
	// answers pools empty channels for batched calls. Pools of channels are not global, because a
	// channel belongs to the synctest bubble that made it.
	answers sync.Pool

	// sessions is indexed by partition. The slice is replaced under mu when it grows.
	sessions atomic.Pointer[[]*session]

	mu struct {
		sync.Mutex
		session space.SessionID
		leaders [control.GroupLimit + 1]control.MemberID // last known leaders; empty: try the preferred replica
	}
}

// NewRouter returns a router. Close it after use.
func NewRouter(cfg RouterConfig) *Router {
	r := &Router{cfg: cfg, links: rpc.NewLinks(cfg.Dial), waits: newWaitPool(cfg.Dial)}
	r.sessions.Store(new([]*session))
	r.txns = newCoordinator(r)
	r.calls.seed, r.calls.began = maphash.MakeSeed(), time.Now()
	for i := range r.invocations {
		r.invocations[i] = rpc.NewLinks(cfg.Dial)
	}
	if cfg.Local == nil {
		r.bindLinks()
	} else {
		r.markRelays()
	}
	for r.mu.session == 0 {
		r.mu.session = space.SessionID(rand.Uint64())
	}
	if cfg.Local == nil {
		r.shield = admission.NewShield()
	}
	return r
}

// Close closes the router's connections. Requests in flight end with an unknown outcome.
func (r *Router) Close() error {
	r.closed.Store(true)
	r.searches.close()
	r.refresher.close()
	r.txns.close()
	err := errors.Join(r.links.Close(), r.waits.close())
	for i := range r.invocations {
		err = errors.Join(err, r.invocations[i].Close())
	}
	return err
}

// State returns the control group's state as the router knows it.
func (r *Router) State() *control.State { return r.cfg.Topology.State() }

// Ready waits until the cluster is formed and its partition count known.
func (r *Router) Ready(ctx context.Context) error {
	var reason error
	for wait := backoff.Min; ; wait = backoff.Next(wait) {
		switch {
		case r.closed.Load():
			return rpc.ErrAfterClose
		case len(r.State().Table) > 0:
			return nil
		}
		reason = backoff.Reason(ctx, reason, r.cfg.Topology.Refresh(ctx))
		if !backoff.Pause(ctx, wait) {
			return fmt.Errorf("%w: the cluster is not formed: %w", rpc.ErrUnavailable, errors.Join(reason, ctx.Err()))
		}
	}
}

// Call is one command for one partition, and its outcome.
type Call struct {
	Partition   space.PartitionID
	Ops         []space.Op
	Independent bool // see space.Command
	Isolated    bool // see space.Command; from space.LevelAtomic on
	// Once makes an operation fail if it hits a transaction's lock. Otherwise the command is retried
	// until the deadline. For an Independent command that is not Isolated, only the affected
	// operations are retried.
	Once bool

	// Reply is valid if Err is nil. Err reports a failure to deliver the command or to get its reply;
	// rejected operations are reported in Reply.
	Reply space.Reply
	Err   error

	// in restricts the call to one history of the partition. Zero accepts the current one.
	in           space.History
	others       []space.Part // of a one-phase commit
	id           commandIdentity
	begun        bool
	borrowed     bool // id and body belong to a coalesced command, which other callers may also retry
	maybeApplied bool // an attempt may have taken effect
	body         []byte
	attempt      uint8 // number of proposals that hit a lock
	part         *callPart
}

// encode encodes the call's command into c.body.
func (c *Call) encode(session space.SessionID) {
	history := c.id.history
	if !c.in.IsZero() {
		history = c.in
	}
	cmd := space.Command{
		History: history, Session: session, Sequence: c.id.sequence, Acked: c.id.acked,
		Deadline: c.id.deadline, Attempt: c.attempt, Independent: c.Independent, Isolated: c.Isolated, Ops: c.Ops, Parts: c.others,
	}
	c.body = cmd.Append(slices.Grow(c.body[:0], c.size()))
}

// size estimates the size of the encoded command in bytes.
func (c *Call) size() int {
	size := commandMargin
	for i := range c.Ops {
		size += opMargin + len(c.Ops[i].Key) + len(c.Ops[i].Value)
	}
	return size
}

// Do runs the calls, and blocks until the outcome of each is known or ctx ends. Calls are retried
// individually, so operations whose order matters must be in the same call. Use Wait for blocking
// operations.
func (r *Router) Do(ctx context.Context, calls []*Call) {
	if table := r.State().Table; len(calls) == 1 && int(calls[0].Partition) < len(table) && table[calls[0].Partition] != 0 {
		if !r.refuseUnsendable(calls[0]) {
			r.submitBatched(ctx, table[calls[0].Partition], calls)
		}
		return
	}
	eachGroup(r, calls, func(c *Call) space.PartitionID { return c.Partition }, func(g control.GroupID, of []*Call) {
		if g == 0 {
			for _, c := range of {
				c.Err = errNoPartition(c.Partition)
			}
			return
		}
		if of = slices.DeleteFunc(of, r.refuseUnsendable); len(of) > 0 {
			r.submitBatched(ctx, g, of)
		}
	})
}

// refuseUnsendable fails a call that no member could decode, or that has a blocking operation,
// which would delay every other reply in its request. It reports whether it failed the call.
func (r *Router) refuseUnsendable(c *Call) bool {
	limit := space.MaxOps
	if len(c.Ops) > limit && c.Ops[0].Code == space.OpPrepare {
		limit = r.maxCommitOps()
	}
	if len(c.Ops) > limit {
		c.Err = errTooLarge(fmt.Sprintf("%d operations for one partition, more than the %d of one command", len(c.Ops), limit))
		return true
	}
	for i := range c.Ops {
		switch o := &c.Ops[i]; {
		case o.Wait != 0:
			c.Err = &space.Error{Code: space.CodeInvalid, Detail: "an operation that waits among others", Hint: "use Router.Wait"}
			return true
		case len(o.Mutations) > space.MaxOps:
			c.Err = errTooLarge(fmt.Sprintf("%d changes of fields, more than the %d of one operation", len(o.Mutations), space.MaxOps))
			return true
		}
	}
	return false
}

func errTooLarge(detail string) error {
	return &space.Error{Code: space.CodeTooLarge, Detail: detail, Hint: "nothing was changed; split it"}
}

func errNoPartition(p space.PartitionID) error {
	return fmt.Errorf("%w: partition %d is in no group", rpc.ErrUnavailable, p)
}

// eachGroup runs fn for the items of each group, concurrently if there are
// several groups. Group 0 stands for partitions that have none.
func eachGroup[T any](r *Router, items []T, partition func(T) space.PartitionID, fn func(control.GroupID, []T)) {
	s := r.State()
	if len(items) == 1 && int(partition(items[0])) < len(s.Table) {
		fn(s.Table[partition(items[0])], []T{items[0]})
		return
	}
	table, groups := s.Table, make([][]T, control.MaxGroups+1)
	if len(s.Groups) > control.MaxGroups {
		groups = make([][]T, len(s.Groups)+1)
	}
	for _, it := range items {
		g := control.GroupID(0)
		if p := int(partition(it)); p < len(table) {
			g = table[p]
		}
		groups[g] = append(groups[g], it)
	}
	var wg sync.WaitGroup
	var first control.GroupID // runs on this goroutine
	var firstOf []T
	for g, of := range groups {
		switch {
		case len(of) == 0:
		case firstOf == nil:
			first, firstOf = control.GroupID(g), of
		default:
			wg.Go(func() { fn(control.GroupID(g), of) })
		}
	}
	if firstOf != nil {
		fn(first, firstOf)
	}
	wg.Wait()
}

// Bounded applies DefaultTimeout to a context that has no deadline.
func Bounded(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, ok := ctx.Deadline(); ok {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, DefaultTimeout)
}

// until returns a context whose deadline is no later than end.
func until(ctx context.Context, end time.Time) (context.Context, context.CancelFunc) {
	if sooner, ok := ctx.Deadline(); ok && !sooner.After(end) {
		return ctx, func() {}
	}
	return context.WithDeadline(ctx, end)
}

// submit sends the calls of one group in batches until each has an outcome.
func (r *Router) submit(ctx context.Context, g control.GroupID, calls []*Call) {
	loop := r.newRetryLoop(ctx, g)
	defer loop.end()
	r.sendWithRetries(loop, calls, nil)
}

// sendWithRetries is the loop behind submit. If reason is not nil, an earlier attempt has failed
// with it.
func (r *Router) sendWithRetries(loop *retryLoop, calls []*Call, reason error) {
	most := rpc.MaxSubmissions // calls per request
	sent := len(calls)
	for len(calls) > 0 {
		switch {
		case reason == nil:
		case errors.Is(reason, rpc.ErrCut) && loop.ctx.Err() == nil:
			// The member is reachable and has the replies: retry a smaller batch without backoff.
			most = max(1, sent/2)
		case !loop.retry(reason):
			for _, c := range calls {
				c.fail(loop.reason)
				r.release(c)
			}
			return
		}
		var svc rpc.Service
		if svc, reason = loop.service(); reason != nil {
			continue
		}
		if sent, reason = r.begin(loop.attemptCtx, loop.group, svc, calls[:min(len(calls), most)]); reason != nil {
			continue
		}
		var again []*Call
		again, reason = r.attempt(loop.attemptCtx, loop.group, svc, calls[:sent])
		calls = append(again, calls[sent:]...)
	}
}

// attempt sends calls once. It returns those that need a retry and one of their reasons, which is
// ErrCut only if there is no other.
func (r *Router) attempt(ctx context.Context, g control.GroupID, svc rpc.Service, calls []*Call) (again []*Call, reason error) {
	if c := calls[0]; len(c.body) > space.MaxCommandBytes {
		// It is the only call: a batch of several never exceeds MaxSubmitBytes.
		c.Err = errTooLarge(fmt.Sprintf("%d bytes for one partition, more than the %d MiB of one command", len(c.body), space.MaxCommandBytes>>20))
		r.release(c)
		return nil, nil
	}
	subs := make([]rpc.Submission, len(calls))
	for i, c := range calls {
		subs[i] = rpc.Submission{Partition: c.Partition, Command: c.body}
	}
	return r.handleOutcomes(calls, svc.Submit(ctx, g, subs), len(calls) == 1)
}

// handleOutcomes processes the outcomes of calls, and returns the same as attempt. alone is true if
// the request had a single command.
func (r *Router) handleOutcomes(calls []*Call, outs []rpc.Outcome, alone bool) (again []*Call, reason error) {
	for i, c := range calls {
		err := outs[i].Err
		if err == nil {
			c.Reply, err = space.DecodeReply(outs[i].Reply)
		}
		if err == nil {
			err = r.handleReply(c)
		}
		if errors.Is(err, rpc.ErrIndeterminate) {
			c.maybeApplied = true
		}
		switch {
		case err == nil:
			r.release(c)
		case errors.Is(err, rpc.ErrCut) && alone, !rpc.Repeatable(err) && c.maybeApplied:
			// Either the reply does not fit into a frame even alone, or the rejection says nothing about
			// an earlier attempt that may have arrived.
			c.fail(err)
			r.release(c)
		case !rpc.Repeatable(err) && c.part != nil:
			// The first attempt took effect except for its locked operations, so the call as a whole must
			// not be reported as rejected.
			c.part.end(c)
			r.release(c)
		case !rpc.Repeatable(err):
			c.Err = err
			r.release(c)
		default:
			again = append(again, c)
			if reason == nil || errors.Is(reason, rpc.ErrCut) {
				reason = err
			}
		}
	}
	return again, reason
}

// handleReply processes the reply to a call. It returns the reason for a retry, or nil if the call
// has ended.
func (r *Router) handleReply(c *Call) error {
	v, err := r.classifyReply(c.Partition, c.Reply.Code, c.maybeApplied)
	over := c.Reply.Code == space.CodeHistory && !c.in.IsZero()
	switch v {
	case answered:
		return r.retryIfLocked(c)
	case outcomeLost:
		if c.Err = err; over {
			c.Err = fmt.Errorf("%w: %w", rpc.ErrIndeterminate, ErrBegunAnew)
		}
		return nil
	case noEffect:
		r.release(c)
		if over {
			c.Err = ErrBegunAnew
			return nil
		}
		c.begun = false
	}
	return err
}

// ErrBegunAnew is returned for a call that is tied to a history that has ended. The call had no
// effect, unless the error also matches rpc.ErrIndeterminate.
var ErrBegunAnew = errors.New("cluster: the partition has begun another history since, from its store")

// fail ends a call that cannot be retried any further.
func (c *Call) fail(reason error) {
	if c.part != nil && !c.maybeApplied {
		c.part.end(c) // the locked operations report the lock, and the rest took effect
		return
	}
	if c.maybeApplied {
		c.Err = rpc.Indeterminate(reason)
		return
	}
	c.Err = unavailable(reason)
}

// unavailable returns the error of a request that has had no effect, and whose last attempt has failed with reason.
func unavailable(reason error) error {
	if errors.Is(reason, admission.ErrRefused) || errors.Is(reason, seal.ErrSealed) { // they match ErrUnavailable, and have better advice
		return reason
	}
	return fmt.Errorf("%w: %w", rpc.ErrUnavailable, reason)
}

// begin assigns identities to the calls that lack one, for as many calls as fit into one request.
// It returns that number, which is at least one unless there is an error.
func (r *Router) begin(ctx context.Context, g control.GroupID, svc rpc.Service, calls []*Call) (int, error) {
	size := 0
	for i, c := range calls {
		if !c.begun {
			id, err := r.identify(ctx, g, svc, c.Partition)
			if err != nil {
				return 0, err
			}
			c.id, c.begun = id, true
			c.encode(r.mu.session)
		}
		if size += len(c.body); size > rpc.MaxSubmitBytes && i > 0 {
			return i, nil
		}
	}
	return len(calls), nil
}

// identify returns the identity for a new command. It does the handshake first if the partition is
// not known yet.
func (r *Router) identify(ctx context.Context, g control.GroupID, svc rpc.Service, p space.PartitionID) (commandIdentity, error) {
	deadline, _ := ctx.Deadline()
	return r.identifyIn(ctx, g, svc, p, r.session(p), budget(time.Until(deadline)))
}

// budget returns the retry window of a command whose caller has the given time left.
func budget(left time.Duration) time.Duration { return min(left, maxBudget) + dedupMargin }

// identifyIn is identify with an explicit session and retry window.
func (r *Router) identifyIn(ctx context.Context, g control.GroupID, svc rpc.Service, p space.PartitionID, s *session, budget time.Duration) (commandIdentity, error) {
	known := r.session(p)
	for range 2 {
		if s != known {
			s.learn(known)
		}
		now := time.Now()
		if id, ok := s.begin(now, budget); ok {
			return id, nil
		}
		greetings, err := r.hello(ctx, g, svc, p)
		if err != nil {
			if errors.Is(err, rpc.ErrIndeterminate) {
				// A lost handshake has no effect.
				err = fmt.Errorf("%w: %w", rpc.ErrUnavailable, context.Cause(ctx))
			}
			return commandIdentity{}, err
		}
		for _, x := range greetings {
			r.session(x.Partition).applyHandshake(x.History, x.Clock, now)
		}
	}
	return commandIdentity{}, fmt.Errorf("%w: group %d does not know partition %d yet", rpc.ErrUnavailable, g, p)
}

// hello does the handshake with a member of g, or with the partition's new group if it has moved.
func (r *Router) hello(ctx context.Context, g control.GroupID, svc rpc.Service, p space.PartitionID) ([]rpc.Greeting, error) {
	if ownerGroup(r.State(), g, p) == g {
		all, err := svc.Hello(ctx, Own(r.State(), g))
		if err != nil || slices.ContainsFunc(all, func(x rpc.Greeting) bool { return x.Partition == p }) {
			return all, err
		}
		if err := r.Refresh(ctx); err != nil || ownerGroup(r.State(), g, p) == g {
			return nil, fmt.Errorf("%w: group %d does not know partition %d yet", rpc.ErrUnavailable, g, p)
		}
	}
	return r.handshake(ctx, ownerGroup(r.State(), g, p))
}

func (r *Router) session(p space.PartitionID) *session {
	if all := *r.sessions.Load(); int(p) < len(all) {
		return all[p]
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	all := *r.sessions.Load()
	for len(all) <= int(p) {
		all = append(all, newSession(r.mu.session))
	}
	r.sessions.Store(&all)
	return all[p]
}

func (r *Router) release(c *Call) {
	if c.begun && !c.borrowed {
		r.session(c.Partition).release(c.id)
	}
}

// member returns the service of a member.
func (r *Router) member(ctx context.Context, id control.MemberID) (rpc.Service, error) {
	return r.memberOver(ctx, &r.links, id)
}

func (r *Router) memberOver(ctx context.Context, over *rpc.Links, id control.MemberID) (rpc.Service, error) {
	if id == r.cfg.Self && r.cfg.Local != nil {
		return r.cfg.Local, nil
	}
	m, ok := r.State().Member(id)
	if !ok || m.Peer == "" {
		return nil, fmt.Errorf("%w: member %s has no address", rpc.ErrUnavailable, id)
	}
	svc, err := over.Service(ctx, DialTarget(r, m))
	if t, ok := r.cfg.Topology.(*RemoteTopology); ok && err == nil {
		r.refresher.onRequest(t, svc.(*rpc.Remote))
	}
	return svc, err
}

// DialTarget returns what a router's dialer takes to reach m. A client dials the advertised address. A
// member's dialer takes the name, and finds the address itself.
func DialTarget(r *Router, m *control.Member) string {
	if _, byName := r.cfg.Topology.(interface{ DialsByName() }); byName {
		return string(m.ID)
	}
	return m.Peer
}

// Member returns the service of one member, for requests about that member itself.
func (r *Router) Member(ctx context.Context, id control.MemberID) (rpc.Service, error) {
	svc, err := r.member(ctx, id)
	if err != nil && r.cfg.Local == nil {
		// The member may have restarted at another address, which a client learns only by asking.
		if known := r.State(); r.Refresh(ctx) == nil && r.State() != known {
			return r.member(ctx, id)
		}
	}
	return svc, err
}

// Agree brings State up to date with everything that the control group had committed when Agree was
// called. Call it before reporting that something does not exist, because a member that has just
// restarted or is cut off has a stale state. It retries until ctx ends, or for DefaultTimeout if
// ctx has no deadline, and fails with ErrUnavailable if the cluster is still not formed or the
// control group's leader is still unreachable.
func (r *Router) Agree(ctx context.Context) error {
	ctx, cancel := Bounded(ctx)
	defer cancel()
	var reason error
	for wait := backoff.Min; ; wait = backoff.Next(wait) {
		if r.closed.Load() {
			return rpc.ErrAfterClose
		}
		err := r.cfg.Topology.Agree(ctx)
		if err == nil && !r.State().Formed() { // the contents of the stores are not loaded yet
			err = fmt.Errorf("%w: the cluster is not formed yet", rpc.ErrUnavailable)
		}
		if reason = backoff.Reason(ctx, reason, err); reason == nil || !backoff.Pause(ctx, wait) {
			return reason
		}
	}
}

// Refresh tries to fetch a newer control state.
func (r *Router) Refresh(ctx context.Context) error { return r.cfg.Topology.Refresh(ctx) }
