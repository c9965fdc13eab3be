package router

import (
	"hash/maphash"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/callroute"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

const (
	// handlerBuckets is the size of the tables that a router keeps by the hash of a handler. Handlers that collide get
	// the routes of each other at times.
	handlerBuckets = 256
	// lengthTime is how long a router relies on what a leader has said of a handler's length.
	lengthTime = time.Second
)

// callLoad is what a router knows of its calls of handlers, for the choice of their routes.
type callLoad struct {
	seed  maphash.Seed
	began time.Time
	// lengthHere is nil outside of a member.
	lengthHere func(*rpc.Invocation) callroute.Report

	inProgress atomic.Int32
	keys       [callroute.KeyBuckets]keyLoad
	lengths    [handlerBuckets]reportedLength
}

// keyLoad counts the calls in progress for the keys with one hash, which detects hot keys.
type keyLoad struct{ calls atomic.Int32 }

// reportedLength is what a leader has last said of a handler.
type reportedLength struct {
	length atomic.Uint32
	until  atomic.Int64 // since callLoad.began
}

// MeasureLocally makes the router of a member use that member's own measurements for the groups that it leads. Call it
// before r is used.
func MeasureLocally(r *Router, length func(*rpc.Invocation) callroute.Report) {
	r.calls.lengthHere = length
}

func (c *callLoad) enter(key []byte) *keyLoad {
	load := &c.keys[maphash.Bytes(c.seed, key)%callroute.KeyBuckets]
	load.calls.Add(1)
	c.inProgress.Add(1)
	return load
}

func (c *callLoad) leave(load *keyLoad) {
	load.calls.Add(-1)
	c.inProgress.Add(-1)
}

// lengthOf returns the reported length of a handler. If that is old, it tells one caller to probe for it.
func (c *callLoad) lengthOf(bucket int) (length callroute.Report, probe bool) {
	known, now := &c.lengths[bucket], time.Since(c.began)
	until := known.until.Load()
	return callroute.Report(known.length.Load()), now >= time.Duration(until) && known.until.CompareAndSwap(until, int64(now+lengthTime))
}

func (c *callLoad) report(bucket int, length callroute.Report) {
	if known := &c.lengths[bucket].length; known.Load() != uint32(length) {
		known.Store(uint32(length))
	}
}

// factsOf returns the facts of a call that has not been sent yet.
func (r *Router) factsOf(x *pendingInvocation, load *keyLoad) callroute.Facts {
	c := &r.calls
	f := callroute.Facts{Place: callroute.Caller, Calls: int(c.inProgress.Load())}
	if f.Calls < callroute.MinCalls {
		return f
	}

	x.bucket = int((maphash.String(c.seed, x.Unit)*31 + maphash.String(c.seed, x.Handler)) % handlerBuckets)
	f.Level, f.KeyCalls, f.Leads = r.State().Level, int(load.calls.Load()), r.leadsHere(x.group)
	f.Large, f.Script = len(x.Body)+len(x.ID) > maxBatchedCallBytes, x.Unit == access.PortUnit
	if f.Leads && c.lengthHere != nil {
		f.Handler = c.lengthHere(&x.Invocation).Handler()
	} else {
		report, probe := c.lengthOf(x.bucket)
		f.Handler, f.Probe = report.Handler(), probe
	}
	return f
}

// leadsHere reports whether the member in this process is the presumed leader of a group.
func (r *Router) leadsHere(id control.GroupID) bool {
	if r.cfg.Local == nil {
		return false
	}
	g, ok := r.State().Group(id)
	return ok && len(g.Replicas) > 0 && r.presumedLeader(id, g, 0) == r.cfg.Self
}
