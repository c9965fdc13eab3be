package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/hotkey"
	"github.com/spacegrid/spacegrid/grid/internal/keylock"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

var _ View = (*hotkey.View)(nil)

// newHotKeyScheduler returns the scheduler for the handler calls of a replica.
func newHotKeyScheduler(h *groupReplica) *hotkey.Scheduler {
	n := h.n
	return hotkey.NewScheduler(h.Ctx, hotkey.Config{
		Group: h.ID, Member: string(n.ID), Logger: h.Log, State: n.Cluster.State, Refresh: n.Agree, AdmitDeadline: n.backpressureDeadline, Bus: n.bus, Pool: &n.handlers,
		Invoke: func(ctx context.Context, call *Invocation, v *hotkey.View) ([]space.Op, error) {
			ops, err := n.cfg.Handlers.Invoke(ctx, call, v)
			if h.serving() != nil {
				n.monitor.Usage.Ops(ops, true)
			} else {
				n.monitor.Usage.Checks(ops) // the leader counts the writes
			}
			n.capacity.Evictor.NoteHandler(h.ID, ops)
			return ops, err
		},
	})
}

// hotKeyLeader implements [hotkey.Leader] for one term of a replica. It is a field of the leadership,
// so its address identifies the term and a call need not allocate one.
type hotKeyLeader struct {
	h *groupReplica
	l *leadership
}

func (x *hotKeyLeader) Serving() bool { return x.h.serving() == x.l }

func (x *hotKeyLeader) NotLeader() error { return x.h.NotLeader() }

func (x *hotKeyLeader) Partition(id space.PartitionID) hotkey.Partition {
	return x.h.partitionForCalls(id)
}

func (h *groupReplica) partitionForCalls(id space.PartitionID) hotkey.Partition {
	if p := h.FSM.Partition(id); p != nil {
		return p
	}
	return nil // a nil pointer would make a non-nil interface
}

func (x *hotKeyLeader) Clock(id space.PartitionID, now time.Time) space.Time { return x.l.At(id, now) }

func (x *hotKeyLeader) Admit(ctx context.Context, sub Submission, scratch []space.Op, until time.Time) ([]space.Op, error) {
	c := space.Command{Ops: scratch}
	err := x.h.accept(ctx, x.l, &sub, &c, until)
	if errors.Is(err, errPartElsewhere) {
		err = rpc.ErrOtherGroup
	}
	if err != nil {
		return scratch, err
	}
	for id, part := range group.PartsOf(sub.Partition, &c) {
		for i := range part.Ops {
			part.Ops[i].Home = id
		}
	}
	return c.Ops, nil
}

func (x *hotKeyLeader) Submit(ctx context.Context, subs []Submission) []Outcome {
	return x.h.commit(ctx, x.l, subs)
}

func (x *hotKeyLeader) Locks() *keylock.Table { return &x.h.locks.Table }

func (x *hotKeyLeader) Acquire(ctx context.Context, owner space.TxnID, keys map[keylock.Key]keylock.Mode) error {
	_, err := x.h.acquire(ctx, x.l, owner, keys, false)
	return err
}

func (x *hotKeyLeader) Confirm(ctx context.Context) error { return x.h.confirm(ctx, x.l) }

func (x *hotKeyLeader) Tick(ctx context.Context, id space.PartitionID) error {
	return x.l.Tick(ctx, id)
}

func (x *hotKeyLeader) Validate(ctx context.Context, sets []hotkey.ReadSet) error {
	here := true
	err := x.h.Inspect(ctx, func() {
		for i := range sets {
			here = here && sets[i].Validate(x)
		}
	})
	if err == nil && !here {
		return x.h.NotLeader()
	}
	return err
}

func (x *hotKeyLeader) FindJob(ctx context.Context, p hotkey.Partition, id space.ID, key []byte) (rpc.FoundJob, error) {
	var found rpc.FoundJob
	if err := x.inspect(ctx, p, func() { found.Entry, found.State, found.Exists = p.FindJob(id, key) }); err != nil {
		return rpc.FoundJob{}, err
	}
	return found, nil
}

// inspect runs fn while no command is being applied, unless p has left this replica.
func (x *hotKeyLeader) inspect(ctx context.Context, p hotkey.Partition, fn func()) error {
	here := false
	err := x.h.Inspect(ctx, func() {
		if here = x.Partition(p.ID()) == p; here {
			fn()
		}
	})
	if err == nil && !here {
		return x.h.NotLeader()
	}
	return err
}

func (x *hotKeyLeader) ReadArchived(ctx context.Context, p hotkey.Partition, id space.ID, key []byte) (found Found, err error) {
	err = x.h.archiver.ReadArchived(ctx, p.(*group.Hosted), &Get{Partition: p.ID(), Space: id, Key: key}, &found)
	return found, err
}

func (x *hotKeyLeader) EnsureDefined(ctx context.Context, p hotkey.Partition, id space.ID) error {
	return x.h.ensureDefined(ctx, x.l, p.(*group.Hosted), id)
}

func (x *hotKeyLeader) Match(ctx context.Context, id space.PartitionID, q Match, m Matched) (_ Matched, more bool, err error) {
	more, err = x.h.match(ctx, x.l, &q, id, group.MaxFoundBytes, &m)
	return m, more, err
}

func (x *hotKeyLeader) SearchGroup(ctx context.Context, p hotkey.Partition, q rpc.GroupSearch) (rpc.GroupMatches, bool) {
	return x.h.searchGroup(ctx, p.(*group.Hosted), &q)
}

func (x *hotKeyLeader) Rank(ctx context.Context, q Match) (Matched, error) {
	return x.h.rankUnexpired(ctx, x.l, &q)
}
