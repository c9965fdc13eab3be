package cluster

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/callroute"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/status/meter"
	"github.com/spacegrid/spacegrid/internal/status/overview"
)

// opWords maps operations to the same metric labels that the other ports use. The operations that
// are not listed are the checks and steps of transactions.
var opWords = map[space.OpCode]string{
	space.OpWrite: "write", space.OpTake: "take", space.OpTakeMatch: "take_match", space.OpClear: "take_match",
	space.OpChange: "change", space.OpRenew: "change", space.OpStructure: "change", space.OpChangeMatch: "change_match",
	space.OpRead: "read", space.OpReadMatch: "read_match", space.OpClaim: "claim", space.OpClaimMatch: "claim",
	space.OpAck: "ack", space.OpNack: "nack", space.OpExtend: "extend", space.OpCancel: "cancel",
	space.OpWake: "jobs", space.OpDelay: "jobs", space.OpReadJobs: "jobs",
}

func opWord(code space.OpCode) string { return cmp.Or(opWords[code], "transaction") }

// newMonitor returns the monitor of a member, which labels embedded calls as the member port does.
func newMonitor(n *localNode) *overview.Monitor {
	m := overview.New(inspector{n}, n.Log)
	m.Embedded.Requests, m.Embedded.OpLabel, m.Embedded.ResultLabel = &m.Requests, opWord, resultWord
	return m
}

// uncounted is the result of requests that the client's router retries routinely, on this member or
// another.
const uncounted = ""

// codeWords maps result codes to the same metric labels that the other ports use. Codes that are
// not listed are uncounted.
var codeWords = [256]string{
	space.OK: meter.OK, space.CodeNotFound: "not_found", space.CodeExists: "exists", space.CodeConflict: "conflict",
	space.CodeAborted: "conflict", space.CodeWrongKind: "wrong_kind", space.CodeInvalid: "invalid", space.CodeTooLarge: "too_large",
	space.CodeNoSpace: "space_not_found", space.CodeScanRefused: "scan_refused", space.CodeRange: "out_of_range",
	space.CodeUnmet: "unmet", space.CodeFenced: "fenced", space.CodeClaimed: "claimed", space.CodeCancelled: "cancelled",
	space.CodeLocked: "locked", space.CodeTrimmed: "trimmed", space.CodeFull: meter.Full, space.CodeBusy: meter.Full,
	space.CodeLoading: "loading", space.CodeReadOnly: "read_only", space.CodeUnreachable: meter.Unavailable,
	space.CodeUnprepared: "unprepared", space.CodeArchived: "archived", space.CodeForgotten: meter.Indeterminate,
}

// meteredService wraps a Node's service to record metrics for client requests on the member port.
type meteredService struct {
	Service
	n        *localNode
	ops      [256]*meter.Op // by space.OpCode
	commands sync.Pool      // of *space.Command
}

func newMeteredService(n *localNode) *meteredService {
	c := &meteredService{Service: &admittedService{&n.front, n.monitor.Admission}, n: n, commands: sync.Pool{New: func() any { return new(space.Command) }}}
	for code := range c.ops {
		c.ops[code] = n.monitor.Requests.Op(meter.Member, opWord(space.OpCode(code)))
	}
	return c
}

// counts reports whether a request comes directly from a client. Below LevelManaged, members do not
// mark their connections, so nothing is counted: forwarded requests would count twice.
func (c *meteredService) counts(ctx context.Context) bool {
	return !wire.Relayed(ctx) && c.n.Cluster.State().Level >= space.LevelManaged
}

// Submit counts each operation of each command.
func (c *meteredService) Submit(ctx context.Context, g GroupID, subs []Submission) []Outcome {
	if !c.counts(ctx) {
		return c.Service.Submit(ctx, g, subs)
	}
	began := time.Now()
	outs := c.Service.Submit(ctx, g, subs)
	run := opRun{took: time.Since(began)}
	command := c.commands.Get().(*space.Command)
	for i := range outs {
		if space.DecodeCommand(command, subs[i].Command) == nil {
			c.countCommand(ctx, &run, command, &outs[i])
		}
	}
	run.end()
	c.commands.Put(command)
	return outs
}

func (c *meteredService) countCommand(ctx context.Context, run *opRun, command *space.Command, out *Outcome) {
	var reply space.Reply
	err := out.Err
	if err == nil {
		reply, err = space.DecodeReply(out.Reply)
	}
	whole := resultWord(reply.Code, err)
	if errors.Is(err, ErrIndeterminate) && errors.Is(ctx.Err(), context.Canceled) && len(command.Ops) > 0 && command.Ops[0].Wait > 0 {
		whole = codeWords[space.CodeCancelled] // the client goes on to cancel the wait, and so learns the outcome
	}
	for i := range command.Ops {
		result := whole
		if i < len(reply.Results) && (reply.Code == space.OK || i == reply.Failed) {
			result = codeWords[reply.Results[i].Code]
		}
		run.add(c.ops[command.Ops[i].Code], result)
	}
}

// Read counts each key.
func (c *meteredService) Read(ctx context.Context, g GroupID, level Level, gets []Get) ([]Found, error) {
	if !c.counts(ctx) {
		return c.Service.Read(ctx, g, level, gets)
	}
	began := time.Now()
	found, err := c.Service.Read(ctx, g, level, gets)
	run := opRun{op: c.ops[space.OpRead], took: time.Since(began)}
	if err != nil {
		run.result, run.n = resultWord(space.OK, err), len(gets)
	}
	for i := range found {
		run.add(run.op, codeWords[found[i].Code])
	}
	run.end()
	return found, err
}

// Match counts one step of a query.
func (c *meteredService) Match(ctx context.Context, g GroupID, level Level, q Match) (Matched, error) {
	began := time.Now()
	m, err := c.Service.Match(ctx, g, level, q)
	c.one(ctx, "query", began, m.Code, err)
	return m, err
}

// Browse counts one step of a query.
func (c *meteredService) Browse(ctx context.Context, g GroupID, level Level, q Browse) (Browsed, error) {
	began := time.Now()
	b, err := c.Service.Browse(ctx, g, level, q)
	c.one(ctx, "query", began, b.Code, err)
	return b, err
}

// Aggregate counts one step of an aggregation.
func (c *meteredService) Aggregate(ctx context.Context, g GroupID, level Level, q Aggregate) (Aggregated, error) {
	began := time.Now()
	a, err := c.Service.Aggregate(ctx, g, level, q)
	c.one(ctx, "aggregate", began, a.Code, err)
	return a, err
}

// Explain counts the request to one group.
func (c *meteredService) Explain(ctx context.Context, g GroupID, q Match) (Explained, error) {
	began := time.Now()
	e, err := c.Service.Explain(ctx, g, q)
	c.one(ctx, "explain", began, space.OK, err)
	return e, err
}

// Invoke counts the call. A handler's rejection counts as an ordinary answer here; the metrics of
// units distinguish the two.
func (c *meteredService) Invoke(ctx context.Context, g GroupID, call Invocation) ([]byte, error) {
	began := time.Now()
	b, err := c.Service.Invoke(ctx, g, call)
	if !errors.Is(err, rpc.ErrLeaderOnly) { // the leader counts that call
		c.one(ctx, "invoke", began, space.OK, err)
	}
	return b, err
}

// Usher implements rpc.Usher, and counts the call as Invoke does.
func (c *meteredService) Usher(ctx context.Context, g GroupID, call *Invocation, answer func(Outcome)) bool {
	h, l, err := c.n.leading(g)
	if err != nil || c.n.refuseSealed() != nil {
		return false
	}
	a, err := enterCall(ctx, c.n.monitor.Admission, call, true)
	if err != nil {
		return false // sent alone, it can wait
	}
	queued := h.enqueueCall(ctx, l, call, func(out Outcome) {
		a.leave(ctx)
		c.one(ctx, "invoke", a.began, space.OK, out.Err)
		answer(out)
	})
	if !queued {
		a.ticket.Release()
	}
	return queued
}

// LengthOf implements rpc.Usher.
func (c *meteredService) LengthOf(call *Invocation) callroute.Report { return c.n.lengthOf(call) }

// Control counts a change of spaces, sinks or members.
func (c *meteredService) Control(ctx context.Context, command Command) (Reply, error) {
	began := time.Now()
	r, err := c.Service.Control(ctx, command)
	c.one(ctx, "control", began, space.OK, err)
	return r, err
}

func (c *meteredService) one(ctx context.Context, op string, began time.Time, code space.Code, err error) {
	if result := resultWord(code, err); result != uncounted && c.counts(ctx) {
		c.n.monitor.Requests.Op(meter.Member, op).Add(1, result, time.Since(began))
	}
}

// resultWord returns the result label of a request, from its error or else from its code.
func resultWord(code space.Code, err error) string {
	if err == nil {
		return codeWords[code]
	}
	var elsewhere *NotLeaderError
	var refused *space.Error
	switch {
	case errors.As(err, &elsewhere):
		return uncounted
	case errors.Is(err, ErrIndeterminate):
		return meter.Indeterminate
	case errors.Is(err, ErrOverloaded), errors.Is(err, ErrHeldBack):
		return meter.Full
	case errors.Is(err, context.Canceled):
		return codeWords[space.CodeCancelled]
	case rpc.Repeatable(err):
		return meter.Unavailable
	case errors.Is(err, ErrUnknownHandler):
		return "unknown_handler"
	case errors.As(err, &refused):
		return codeWords[refused.Code]
	}
	return "refused"
}

// opRun counts a run of consecutive operations with the same kind and result in one metric update.
type opRun struct {
	took   time.Duration
	op     *meter.Op
	result string
	n      int
}

func (s *opRun) add(op *meter.Op, result string) {
	if op != s.op || result != s.result {
		s.end()
		s.op, s.result, s.n = op, result, 0
	}
	s.n++
}

func (s *opRun) end() {
	if s.result != uncounted {
		s.op.Add(s.n, s.result, s.took)
	}
}
