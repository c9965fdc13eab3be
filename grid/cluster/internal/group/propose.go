package group

import (
	"context"
	"encoding/binary"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/hotkey"
	"github.com/spacegrid/spacegrid/grid/internal/replica"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/order"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/sys/admission"
)

// stampBytes is the maximum size of the header that AppendCommand writes.
const stampBytes = 3 + 10

// stampBuffers pools the buffers that hold stamped commands during a proposal. Buffers larger than
// maxStampBuffer are not reused.
var stampBuffers = sync.Pool{New: func() any { return new([]byte) }}

const maxStampBuffer = 2 * hotkey.MaxBatchBytes

// Propose proposes encoded commands in order, stamped with the leader's time, and
// returns their outcomes.
func (l *Leadership) Propose(ctx context.Context, subs []rpc.Submission) []rpc.Outcome {
	stamps, err := l.DrawStamps(ctx, subs)
	if err != nil {
		return slices.Repeat([]rpc.Outcome{{Err: err}}, len(subs))
	}
	return l.ProposeStamped(ctx, subs, stamps)
}

// ProposeStamped is Propose for commands whose commit stamps have been drawn. It blocks until they are applied on this
// replica, or ctx ends.
func (l *Leadership) ProposeStamped(ctx context.Context, subs []rpc.Submission, stamps Stamps) []rpc.Outcome {
	if len(subs) == 0 {
		return nil
	}
	size := 0
	for i := range subs {
		size += len(subs[i].Command) + stampBytes
	}
	room := stampBuffers.Get().(*[]byte)
	w := &outcomeCollector{outs: make([]rpc.Outcome, len(subs)), left: len(subs), done: make(chan struct{}), submitted: time.Now()}
	buf := l.enqueue(slices.Grow((*room)[:0], size), subs, &stamps, w)
	outs := w.wait(ctx)
	if *room = buf; ctx.Err() == nil && cap(buf) <= maxStampBuffer { // otherwise the group may still read it
		stampBuffers.Put(room)
	}
	return outs
}

// enqueue appends the commands to buf in their log format, and queues them for the log.
func (l *Leadership) enqueue(buf []byte, subs []rpc.Submission, stamps *Stamps, w *outcomeCollector) []byte {
	h, now, all := l.of, w.submitted, false
	if stamps.needs != nil {
		l.stamps.mu.Lock()
		defer l.stamps.mu.Unlock()
		now, all = stamps.at, stamps.overtaken()
	}
	commit := func(i int) order.Stamp {
		if i < len(stamps.needs) && stamps.needs[i] != noStamp || all && subs[i].Partition != Itself {
			return l.nextLocked(h.ID)
		}
		return order.Stamp{}
	}

	level := h.Control.State().Level
	for next := 0; next < len(subs); {
		first, n, at := next, batchLength(subs[next:], level), len(buf)
		next += n
		if n == 1 {
			buf = l.appendStamped(buf, &subs[first], now, commit(first))
		} else {
			buf = l.appendBatch(buf, subs[first:next], now, func(i int) order.Stamp { return commit(first + i) })
		}
		replica.SubmitBatch(h.Raft, w, buf[at:len(buf):len(buf)], n, func(reply []byte, err error) { l.finish(w, first, n, reply, err) })
	}
	return buf
}

// finish passes on the outcomes of n submissions that were one command of the log.
func (l *Leadership) finish(w *outcomeCollector, first, n int, reply []byte, err error) {
	// The next entry is not proposed before this returns, so the last applied entry is the command's.
	h, replies := l.of, wire.NewParser(reply)
	index, err := h.Raft.Applied(), h.Translate(err)
	w.finish(first, n, func() rpc.Outcome {
		if n > 1 {
			reply = slices.Clip(replies.Bytes(replies.Len()))
		}
		out := rpc.Applied(reply, index)
		out.Err = err
		if err == nil && len(reply) == 0 {
			out.Err = &rpc.NotLeaderError{Group: h.ID} // the partition is not here
		}
		return out
	})
}

// appendStamped appends a command in its log format, stamped with the leader's time at now, and with a commit stamp
// unless that is zero.
func (l *Leadership) appendStamped(dst []byte, sub *rpc.Submission, now time.Time, commit order.Stamp) []byte {
	var parts []space.Part
	if sub.Partition != Itself {
		parts = space.PartsOf(make([]space.Part, 0, usualParts), sub.Command)
	}
	if len(parts) == 0 {
		return space.AppendStamped(AppendCommand(dst, sub.Partition, l.At(sub.Partition, now), nil), commit, sub.Command)
	}
	dst = binary.AppendUvarint(AppendCommand(dst, severalPartitions, 0, nil), uint64(sub.Partition))
	dst = binary.AppendUvarint(dst, uint64(1+len(parts)))
	dst = binary.AppendVarint(dst, int64(l.At(sub.Partition, now)))
	for _, part := range parts {
		dst = binary.AppendVarint(dst, int64(l.At(part.Partition, now)))
	}
	return space.AppendStamped(dst, commit, sub.Command)
}

// SystemCommand is a command of the grid itself, which passes no check and no admission.
type SystemCommand struct {
	Partition space.PartitionID
	Command   space.Command
}

// ProposeSystem proposes the grid's own commands and returns the first error.
func (l *Leadership) ProposeSystem(ctx context.Context, commands []SystemCommand) error {
	subs := make([]rpc.Submission, len(commands))
	for i := range commands {
		subs[i] = rpc.Submission{Partition: commands[i].Partition, Command: commands[i].Command.Append(nil)}
	}
	for _, out := range l.Propose(ctx, subs) {
		if out.Err != nil {
			return out.Err
		}
	}
	return nil
}

// outcomeCollector collects the outcomes of commands that were submitted together.
type outcomeCollector struct {
	mu   sync.Mutex
	outs []rpc.Outcome
	left int
	done chan struct{}

	submitted time.Time
	gaveUp    atomic.Bool
}

// GaveUp implements replica.Caller. It holds for all commands from one moment on, so none overtakes a dropped one.
func (w *outcomeCollector) GaveUp() bool { return w.gaveUp.Load() }

// finish takes n outcomes from next, beginning with that of the command first.
func (w *outcomeCollector) finish(first, n int, next func() rpc.Outcome) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i := range n {
		w.outs[first+i] = next()
	}
	if w.left -= n; w.left == 0 {
		close(w.done)
	}
}

// wait blocks until all outcomes are known or ctx ends. Commands without an outcome by then may still
// take effect, and get an indeterminate error.
func (w *outcomeCollector) wait(ctx context.Context) []rpc.Outcome {
	select {
	case <-w.done:
		return w.outs
	case <-ctx.Done():
	}
	// A caller that leaves sooner has not wanted the answer, and may still expect the effect.
	w.gaveUp.Store(time.Since(w.submitted) >= admission.MinPatience)
	w.mu.Lock()
	defer w.mu.Unlock()
	outs := append([]rpc.Outcome(nil), w.outs...)
	for i := range outs {
		if outs[i].Reply == nil && outs[i].Err == nil {
			outs[i].Err = rpc.Indeterminate(context.Cause(ctx))
		}
	}
	return outs
}
