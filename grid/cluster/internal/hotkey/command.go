package hotkey

import (
	"cmp"
	"context"
	"math"
	"slices"
	"sync"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// A run's operations have their partition in the field Home until they are encoded. If all are for the call's home,
// they are an ordinary command. Otherwise they are a one-phase commit: see space.ApplyOnePhase.

// usualOps is the number of operations for which a new commandBuffer has room. One that has had more than maxPooledOps
// is not reused.
const usualOps, maxPooledOps = 8, 256

// commandBuffer is reusable memory for building commands. An operation has about 250 bytes, so these slices would be
// most of what a call allocates.
type commandBuffer struct {
	run     []space.Op // for the handler's run
	decoded []space.Op // for the check of the command
	order   []int32
	ops     []space.Op
	parts   []space.Part
}

var commandBuffers = sync.Pool{New: func() any { return &commandBuffer{run: make([]space.Op, 0, usualOps)} }}

// release returns a buffer to the pool. The handler that has used it must have returned.
func (b *commandBuffer) release() {
	if max(cap(b.ops), cap(b.decoded)) <= maxPooledOps {
		b.fit()
		clear(b.run[:cap(b.run)])
		clear(b.decoded[:cap(b.decoded)])
		clear(b.ops)
		commandBuffers.Put(b)
	}
}

// fit enlarges the buffer if the last run has outgrown it, since the next one probably would too.
func (b *commandBuffer) fit() {
	if cap(b.run) < len(b.ops) {
		b.run = make([]space.Op, 0, 2*len(b.ops))
	}
}

// command encodes the next attempt of a call's command. All attempts share one identity, so at most one takes
// effect.
func (sc *Scheduler) command(buf *commandBuffer, q *queuedCall, ops []space.Op) []byte {
	c := identityOf(q.call)
	c.Attempt, c.Ops = q.attempt, ops
	if spans(q.call.Partition, ops) {
		c.Ops, c.Parts = buf.byPartition(q.call.Partition, space.TxnID{Session: sc.session, Number: q.number}, ops)
	}
	size := 64
	for i := range c.Ops {
		size += 24 + len(c.Ops[i].Key) + len(c.Ops[i].Value)
	}
	return c.Append(make([]byte, 0, size))
}

func identityOf(call *rpc.Invocation) space.Command {
	return space.Command{History: call.History, Session: call.Session, Sequence: call.Sequence, Acked: call.Acked, Deadline: call.Deadline}
}

// spans reports whether an operation is for another partition than home.
func spans(home space.PartitionID, ops []space.Op) bool {
	for i := range ops {
		if ops[i].Home != home && ops[i].Code != space.OpRespond {
			return true
		}
	}
	return false
}

// byPartition returns the operations and parts of a one-phase commit: the home, the other partitions in ascending order,
// and then the response. The order within a partition stays. The results are valid until the next call.
func (b *commandBuffer) byPartition(home space.PartitionID, txn space.TxnID, ops []space.Op) ([]space.Op, []space.Part) {
	rank := func(i int32) int {
		switch o := &ops[i]; {
		case o.Code == space.OpRespond:
			return math.MaxInt
		case o.Home == home:
			return -1
		default:
			return int(o.Home)
		}
	}
	b.order, b.parts = b.order[:0], b.parts[:0]
	for i := range ops {
		b.order = append(b.order, int32(i))
	}
	slices.SortStableFunc(b.order, func(x, y int32) int { return cmp.Compare(rank(x), rank(y)) })
	b.ops = append(slices.Grow(b.ops[:0], 1+len(ops)), space.Op{Code: space.OpPrepare, Flags: space.FlagCommit | space.FlagSettled, Txn: txn})
	if rank(b.order[0]) >= 0 {
		// The run has used only other partitions, and an OpPrepare may not stand alone. Callers read only the last responses.
		b.ops = append(b.ops, space.Op{Code: space.OpRespond})
	}
	last := home
	for _, i := range b.order {
		if o := &ops[i]; o.Home != last && o.Code != space.OpRespond {
			b.parts, last = append(b.parts, space.Part{Partition: o.Home, Start: len(b.ops)}), o.Home
		}
		b.ops = append(b.ops, ops[i])
	}
	return b.ops, b.parts
}

// failedOp returns an operation of an encoded command, with its partition in Home. It is zero if there is no such one.
func failedOp(sub *rpc.Submission, i int) (o space.Op) {
	var c space.Command
	if space.DecodeCommand(&c, sub.Command) != nil || i >= len(c.Ops) {
		return o
	}
	o = c.Ops[i]
	o.Home = sub.Partition
	for _, part := range c.Parts {
		if part.Start <= i {
			o.Home = part.Partition
		}
	}
	return o
}

// Fence closes a call's identity: afterwards no command of an earlier attempt takes effect. If one has done so, or the
// partition no longer knows, Fence returns the reply for the caller. Otherwise the reply is nil, and the call may commit
// by other means.
func Fence(ctx context.Context, l Leader, call *rpc.Invocation) (reply []byte, err error) {
	// No space has the ID 0, so this command aborts at every level.
	c := identityOf(call)
	c.Attempt, c.Ops = space.FinalAttempt, []space.Op{{Code: space.OpCheck, Key: call.Key}}
	out := l.Submit(ctx, []rpc.Submission{{Partition: call.Partition, Command: c.Append(nil)}})[0]
	if out.Err != nil || space.Aborted(out.Reply) {
		return nil, out.Err
	}
	return out.Reply, nil
}
