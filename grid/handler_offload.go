package grid

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync/atomic"

	"github.com/spacegrid/spacegrid/grid/internal/callroute"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/internal/workerrun"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/service/dispatch"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
)

// This file is a member's side of methods on workers; handler_worker.go is the worker's. The member passes one run to a
// worker, and gets back its checks, its writes and its response. It commits them as if it had run the handler itself.
// So the worker neither sees the call's identity nor commits anything, and a run that is lost or late has no effect.
// Whatever goes wrong, the member runs the handler.

const (
	// maxSentSpaces limits the spaces whose entry under the routing key goes along with a run, and maxSentBytes the
	// value of each.
	maxSentSpaces = 4
	maxSentBytes  = 16 << 10
)

// methodOffload is a member's state for a method that workers may run.
type methodOffload struct {
	method *dispatch.Method
	// keySpaces are the spaces in which runs on workers have read the routing key. The next ones probably will too, so
	// sending those entries along saves them a round trip.
	keySpaces atomic.Pointer[[]space.ID]
}

// offloadSource is the source of a run that may be passed to a worker.
type offloadSource interface {
	// contended reports whether the run must stay here, because it has lost a conflict or others wait for its key.
	contended() bool
	// delays reports whether other calls wait for the run, for its key or in a lane.
	delays() bool
	// peek returns an entry if this process has it in memory. Its commit must validate it.
	peek(id space.ID, key []byte) (e space.Entry, present, known bool)
	// reach reports whether the source can commit to a partition.
	reach(p space.PartitionID) bool
}

func (s *groupSource) contended() bool { return s.view.Queued() || s.confined() }

func (s *groupSource) delays() bool { return s.view.Delays() }

func (s *groupSource) peek(id space.ID, key []byte) (e space.Entry, present, known bool) {
	if s.member.together(id) {
		return e, false, false
	}
	e, code := s.view.Get(id, key)
	return e, code == space.OK, code == space.OK || code == space.CodeNotFound
}

func (s *groupSource) reach(p space.PartitionID) bool { return s.view.Reach(p) }

func (s *gridSource) contended() bool {
	return s.retried || s.level() < space.LevelMethods || s.g.keyQueues.HasKey(string(s.tx.handler.call.Key))
}

func (s *gridSource) delays() bool { return false }

func (s *gridSource) peek(space.ID, []byte) (e space.Entry, present, known bool) {
	return e, false, false
}

func (s *gridSource) reach(space.PartitionID) bool { return true }

// execute runs the handler once, here or on a worker. Its results are those of run. After a run on a worker,
// tx.imported is not nil.
func (h *hostedHandler) execute(tx *Tx, s offloadSource, abandon func(error)) (response []byte, err error) {
	defer h.noteOrigin(tx)
	if h.offload == nil || h.g.host.StandIns().Paused.Load() { // a worker does not know the request id, which a test's record has
		return h.run(tx, abandon)
	}
	contended, kind := s.contended(), dispatch.ShortRun
	facts := callroute.Facts{Place: callroute.Runner, Handler: h.profile(), Awaited: contended || s.delays()}
	if callroute.Choose(&facts) == callroute.Worker {
		kind = dispatch.MovableRun
		if result, ok := h.runOnWorker(tx, s); ok {
			tx.beginCost(h.task) // the worker has counted the run
			defer tx.countAttempt()
			return importResult(tx, s, &result, abandon)
		}
	} else if contended {
		kind = dispatch.ContendedRun
	}
	local := h.offload.method.BeginLocal(kind)
	defer local.End()
	return h.run(tx, abandon)
}

// runOnWorker passes a run to a worker if one has room, and reports whether there is a result that may be committed.
func (h *hostedHandler) runOnWorker(tx *Tx, s offloadSource) (workerrun.Result, bool) {
	worker := h.offload.method.Reserve()
	if worker == nil {
		return workerrun.Result{}, false
	}
	call, state := tx.handler.call, h.g.unguarded.State()
	check := worker.User().Checker(state)
	request := workerrun.Request{Level: tx.source.level(), Key: call.Key, Body: call.Body}
	known := h.offload.spaces()
	for _, id := range known {
		if worker.User() != nil && check.Key(access.Read, id, call.Key) != nil {
			continue
		}
		if e, present, ok := s.peek(id, call.Key); ok && len(e.Value) <= maxSentBytes {
			request.Entries = append(request.Entries, workerrun.Entry{Space: id, Present: present, Entry: e})
		}
	}
	answer, ok := worker.Run(tx.ctx, request.Append(nil))
	if !ok {
		return workerrun.Result{}, false
	}
	result, err := workerrun.ParseResult(answer, len(state.Table))
	if err == nil {
		err = h.permit(tx.ctx, worker.User(), &result)
	}
	if err != nil {
		h.reportDeclined(err)
		return result, false
	}
	h.offload.learn(known, call.Key, result.Ops)
	return result, true
}

// permit returns an error unless a worker's user may do all that its run has done. who is nil if the grid is not secured.
func (h *hostedHandler) permit(ctx context.Context, who *access.Who, result *workerrun.Result) error {
	state := h.g.unguarded.State()
	for i := range result.Ops {
		if _, ok := state.SpaceByID(result.Ops[i].Space); !ok {
			return ErrNoSpace // one of the two processes has not heard of a change yet
		}
	}
	if who != nil {
		check := who.Checker(state)
		if err := check.Commit(result.Ops); err != nil {
			return err
		}
	}
	for _, m := range result.Messages {
		if err := h.g.host.PubSub().Check(access.With(ctx, who), m); err != nil {
			return err
		}
	}
	return nil
}

// reportDeclined warns once if workers cannot run a method for lack of a right. It would otherwise not scale in silence.
func (h *hostedHandler) reportDeclined(err error) {
	// A worker is told only of the spaces for which its user has a rule. On a member, ErrNoSpace passes by itself.
	if access.Refused(err) || errors.Is(err, ErrNoSpace) && h.g.node == nil && h.g.secured() {
		h.task.WarnOnce(hosting.Topic{Space: "\x00workers"}, "a worker lacks a right that a method needs, so members run such calls", "err", err,
			"hint", "declare it with Unit.Needs, and grant the rules of --print-rules to the workers' user")
	}
}

// importResult makes a worker's run that of tx, and returns what run would have.
func importResult(tx *Tx, s offloadSource, result *workerrun.Result, abandon func(error)) ([]byte, error) {
	if result.Outcome == workerrun.TimedOut {
		abandon(&HandlerError{Code: codeTimeout, Message: string(result.Body)})
		tx.broken = errAbandoned
		return nil, tx.broken
	}
	for i := range result.Ops {
		if !s.reach(result.Ops[i].Home) {
			tx.broken = rpc.ErrOtherGroup
			return nil, tx.broken
		}
		tx.writes = max(tx.writes, result.Ops[i].Place.Write)
	}
	if tx.imported, tx.messages.list = result.Ops, result.Messages; tx.imported == nil {
		tx.imported = []space.Op{}
	}
	switch result.Outcome {
	case workerrun.Refused:
		return nil, rpc.ReceivedError(result.Code, string(result.Body))
	case workerrun.Failed:
		return nil, workerRunError{rpc.ReceivedError(result.Code, string(result.Body))}
	default:
		return result.Body, nil
	}
}

func (o *methodOffload) spaces() []space.ID {
	if known := o.keySpaces.Load(); known != nil {
		return *known
	}
	return nil
}

// learn adds a space in which a run has read its routing key. It replaces the oldest one, which may have been dropped.
func (o *methodOffload) learn(known []space.ID, key []byte, ops []space.Op) {
	for i := range ops {
		if op := &ops[i]; op.Code == space.OpCheck && bytes.Equal(op.Key, key) && !slices.Contains(known, op.Space) {
			o.keySpaces.Store(new(append([]space.ID{op.Space}, known[:min(len(known), maxSentSpaces-1)]...)))
			return
		}
	}
}
