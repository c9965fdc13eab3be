// Package checked sends the plain writes that a constraint concerns to a member, which runs them as a transaction. It is a
// call of a handler, and so takes effect exactly once, and waits its turn at a contended value. The light client has no
// transactions of its own, and uses the same route.
package checked

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/private"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

// Handler is the name of the handler of access.WriteUnit. Its request is a space.Command, and its response a space.Reply.
const Handler = "write"

// maxParallel limits the calls of one Do that are in progress. Each may use every partition.
const maxParallel = 16

// Router is what Do sends through.
type Router interface {
	State() *control.State
	Agree(context.Context) error
	Do(context.Context, []*router.Call)
	Read(context.Context, rpc.Level, []*router.Lookup)
}

// Caller calls a handler on the leader of a key of a space.
type Caller interface {
	CallIn(ctx context.Context, id space.ID, unit, handler string, key, request []byte) ([]byte, error)
}

// Do is Router.Do for calls of which some may need a transaction. It blocks until all have their outcome.
func Do(ctx context.Context, r Router, caller Caller, calls []*router.Call) {
	state := r.State()
	needs := func(c *router.Call) bool { return needsTransaction(state, c) }
	var checked []*router.Call
	if slices.ContainsFunc(calls, needs) {
		checked = slices.DeleteFunc(slices.Clone(calls), func(c *router.Call) bool { return !needs(c) })
		calls = slices.DeleteFunc(slices.Clone(calls), needs)
	}
	if len(calls) > 0 {
		r.Do(ctx, calls)
	}
	// A partition may know a constraint before this process does.
	if slices.ContainsFunc(calls, refusedUnchecked) && r.Agree(ctx) == nil {
		for _, c := range calls {
			if refusedUnchecked(c) && needsTransaction(r.State(), c) {
				checked = append(checked, c)
			}
		}
	}
	if len(checked) > 0 {
		callAll(ctx, r, caller, checked)
	}
}

// needsTransaction reports whether a call needs the handler, and the handler can run it. If not, its partition says why.
func needsTransaction(state *control.State, c *router.Call) bool {
	if state.Level < space.LevelConstraints {
		return false
	}
	for i := range c.Ops {
		if def, ok := state.SpaceByID(c.Ops[i].Space); ok && private.Space.NeedsTransaction(def, &c.Ops[i]) {
			return !slices.ContainsFunc(c.Ops, func(o space.Op) bool { return !Supports(&o) })
		}
	}
	return false
}

// Supports reports whether the handler runs an operation: it names one entry, and does not wait.
func Supports(o *space.Op) bool {
	switch o.Code {
	case space.OpWrite, space.OpTake, space.OpChange, space.OpRenew, space.OpCheck, space.OpRead:
		return o.Wait == 0
	default:
		return false
	}
}

// refusedUnchecked reports whether a call has had no effect, for lack of a transaction.
func refusedUnchecked(c *router.Call) bool {
	if c.Err != nil || len(c.Reply.Results) == 0 || c.Reply.Code != space.CodeAborted && len(c.Ops) > 1 {
		return false
	}
	return private.Space.Unchecked(&c.Reply.Results[min(max(c.Reply.Failed, 0), len(c.Reply.Results)-1)])
}

func callAll(ctx context.Context, r Router, caller Caller, calls []*router.Call) {
	var wg sync.WaitGroup
	slots := make(chan struct{}, maxParallel)
	for _, c := range calls {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			c.Reply, c.Err = call(ctx, caller, c)
			if c.Err == nil && c.Reply.Code == space.OK {
				readVersions(ctx, r, c)
			}
		})
	}
	wg.Wait()
}

func call(ctx context.Context, caller Caller, c *router.Call) (reply space.Reply, err error) {
	request := &space.Command{Independent: c.Independent, Ops: c.Ops}
	if err := request.Validate(); err != nil {
		return reply, err
	}
	response, err := caller.CallIn(ctx, c.Ops[0].Space, access.WriteUnit, Handler, c.Ops[0].Key, request.Append(nil))
	if refused, ok := errors.AsType[*space.Error](err); ok && !errors.Is(err, rpc.ErrIndeterminate) && len(c.Ops) > 1 {
		return Aborted(len(c.Ops), 0, refused), nil // a batch then sends its operations apart
	}
	if err != nil {
		return reply, err
	}
	if reply, err = space.DecodeReply(response); err != nil || len(reply.Results) != len(c.Ops) {
		return reply, rpc.Indeterminate(errors.New("the answer to a checked write is malformed"))
	}
	return reply, nil
}

// Aborted returns the reply to a command of n operations, one of which has failed.
func Aborted(n, failed int, err *space.Error) space.Reply {
	reply := space.Reply{Code: space.CodeAborted, Failed: failed, Results: make([]space.Result, n)}
	for i := range reply.Results {
		reply.Results[i].Code = space.CodeAborted
	}
	reply.Results[failed] = Refused(err)
	return reply
}

// Refused returns the result of an operation that has failed, with the explanation that a partition would give.
func Refused(err *space.Error) space.Result {
	result := space.Result{Code: err.Code}
	if err.Detail != "" && (err.Code == space.CodeInvalid || err.Code == space.CodeLoading || err.Code == space.CodeTooLarge) {
		result.Entries = []space.Entry{{Value: []byte(err.Detail)}}
	}
	return result
}

// Written is the version that the handler gives to a write of its own. It responds before the commit, which assigns the real one.
const Written = ^space.Seq(0)

// readVersions replaces Written in the results of a call. The handler ends each such result with one more entry, whose value
// is the fingerprint of what it has left. If the stored entry differs from that by now, the result gets a version that no
// entry has, so that a write with that version is a conflict.
func readVersions(ctx context.Context, r Router, c *router.Call) {
	const outdated = 1 // a partition's first change defines a space
	var lookups []*router.Lookup
	var results []*space.Result
	for i := range c.Reply.Results {
		if result := &c.Reply.Results[i]; result.Version == Written && len(result.Entries) > 0 {
			results = append(results, result)
			lookups = append(lookups, &router.Lookup{Get: rpc.Get{Partition: c.Partition, Space: c.Ops[i].Space, Key: c.Ops[i].Key}})
		}
	}
	if len(lookups) > 0 {
		r.Read(ctx, rpc.Linearizable, lookups)
	}
	for i, result := range results {
		l, last := lookups[i], len(result.Entries)-1
		result.Version = outdated
		if l.Err == nil && l.Found.Code == space.OK && bytes.Equal(space.Fingerprint(l.Found.Entry.Value), result.Entries[last].Value) {
			result.Version = l.Found.Entry.Version
		}
		result.Entries = result.Entries[:last]
		for j := range result.Entries {
			if e := &result.Entries[j]; e.Version == Written {
				e.Version, e.Deadline = result.Version, l.Found.Entry.Deadline
			}
		}
	}
}
