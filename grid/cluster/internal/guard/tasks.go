package guard

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

// The schedules and watches of all units are claims on entries of access.TaskSpace, and a worker has rules only for
// the keys of its unit. An ack, a nack or an extension names no key, and its token can be guessed. So the guard
// asks the partition whether the token is that of a key which the user may take. A token never changes its entry, so
// the answer still holds when the operation is applied.

// maxRunningTasks limits the claimed tasks of one partition that are compared with a token.
const maxRunningTasks = 1024

// noClaim is a token that no partition reaches.
var noClaim = space.Token{Epoch: 1, Number: math.MaxInt64}

// hasTaskToken reports whether an operation settles a claim on a task, and the caller may do that for some keys at most.
func (c caller) hasTaskToken(o *space.Op) bool {
	if o.Code != space.OpAck && o.Code != space.OpNack && o.Code != space.OpExtend {
		return false
	}
	def, ok := c.g.State().SpaceByID(o.Space)
	return ok && def.Name == access.TaskSpace && c.Pass().Rules.Whole(def.Name) < settleRight(o)
}

func settleRight(o *space.Op) access.Right {
	if len(o.Mutations) > 0 {
		return access.Write
	}
	return access.Take
}

// withoutTaskTokens returns the operations that confineToOwnTasks does not check.
func (c caller) withoutTaskTokens(ops []space.Op) []space.Op {
	for i := range ops {
		if c.hasTaskToken(&ops[i]) {
			return slices.DeleteFunc(slices.Clone(ops), func(o space.Op) bool { return c.hasTaskToken(&o) })
		}
	}
	return ops
}

// confineToOwnTasks replaces the tokens of a submission, which is decoded in cmd, that are not of the caller's tasks.
// Such an operation then fails as fenced. It is not refused here, because it may be the retry of one that has ended
// its claim, and must get the recorded reply.
func (c caller) confineToOwnTasks(ctx context.Context, sub *rpc.Submission, cmd *space.Command) error {
	partition, later, replaced := sub.Partition, cmd.Parts, false
	for i := range cmd.Ops {
		for ; len(later) > 0 && later[0].Start <= i; later = later[1:] {
			partition = later[0].Partition
		}
		o := &cmd.Ops[i]
		if !c.hasTaskToken(o) {
			continue
		}
		if err := c.Check(access.Need{Right: settleRight(o), Name: access.TaskSpace, Some: true}); err != nil {
			return err
		}
		own, err := c.holdsOwnTask(access.With(ctx, nil), partition, o)
		if err != nil {
			return fmt.Errorf("%w: the claim on a task could not be checked: %s", rpc.ErrUnavailable, err.Error())
		}
		if !own {
			o.Token, replaced = noClaim, true
		}
	}
	if replaced {
		sub.Command = cmd.Append(nil)
	}
	return nil
}

// holdsOwnTask reports whether the token of o is that of a running claim on a key that the caller's rules cover.
func (c caller) holdsOwnTask(ctx context.Context, p space.PartitionID, o *space.Op) (bool, error) {
	list := &router.Call{Partition: p, Ops: []space.Op{{Code: space.OpReadJobs, Space: o.Space, Target: uint64(space.JobRunning), Limit: maxRunningTasks}}}
	if c.g.router.Do(ctx, []*router.Call{list}); list.Err != nil || list.Reply.Err() != nil {
		return false, cmp.Or(list.Err, list.Reply.Err())
	}
	var probes []*router.Call
	for _, e := range list.Reply.Results[0].Entries {
		if c.May(access.Need{Right: settleRight(o), Name: access.TaskSpace, Key: e.Key}) == nil {
			probes = append(probes, &router.Call{Partition: p, Ops: tokenProbe(o, e.Key), Once: true})
		}
	}
	if len(probes) == 0 {
		return false, nil
	}
	c.g.router.Do(ctx, probes)
	var unknown error
	for _, probe := range probes {
		switch r := &probe.Reply; {
		case probe.Err != nil:
			unknown = probe.Err
		case r.Code != space.CodeAborted || r.Failed < 0 || r.Failed >= len(r.Results):
			unknown = cmp.Or(r.Err(), space.ErrInvalid)
		case r.Results[r.Failed].Code == space.CodeLocked:
			unknown = space.ErrLocked
		case r.Failed == probeRevealed && r.Results[r.Failed].Code == space.CodeConflict:
			return true, nil
		}
	}
	return false, unknown
}

// probeRevealed is the operation at which a tokenProbe fails if the token is that of its key.
const probeRevealed = 2

// tokenProbe returns a command that always fails, and so has no effect. It checks that a key is hidden, releases the
// claim of o, and checks the key again. If that passes too, releasing the claim a second time fails.
func tokenProbe(o *space.Op, key []byte) []space.Op {
	hidden := space.Op{Code: space.OpCheck, Space: o.Space, Key: key}
	release := space.Op{Code: space.OpNack, Space: o.Space, Token: o.Token, Flags: space.FlagUncounted}
	return []space.Op{hidden, release, hidden, release}
}
