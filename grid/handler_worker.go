package grid

import (
	"bytes"
	"cmp"
	"context"
	"errors"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/internal/workerrun"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/service/pubsub"
)

// workerSource is the source of a method's run on a worker. It reads what its member has sent along, and the rest from
// the leaders. It never waits in a queue, and its commit only collects the operations for the member.
type workerSource struct {
	gridSource
	run     handlerRun
	call    cluster.Invocation // without an identity
	request workerrun.Request
	ops     []space.Op
}

// serveMember runs a method once for a member. It calls answer with the encoded result, or with nil if the member must
// run the method itself. After a timeout it calls answer while the handler still runs, and again when that has returned.
func (h *hostedHandler) serveMember(ctx context.Context, unit, name string, request []byte, answer func([]byte)) {
	s := &workerSource{}
	if s.request.Parse(request) != nil {
		answer(nil)
		return
	}
	s.gridSource = gridSource{g: h.g, queue: h.g.keyQueues.Begin(ctx, h.g.router), unversioned: true, tx: Tx{ctx: ctx, source: s}}
	s.queue.Bypass(true)
	s.call = cluster.Invocation{Partition: space.PartitionOf(s.request.Key, h.g.Partitions()), Unit: unit, Handler: name, Key: s.request.Key, Body: s.request.Body}
	s.run.attach(&s.tx, &s.call)
	s.run.onWorker = true
	response, err := h.run(&s.tx, func(late error) {
		answer((&workerrun.Result{Outcome: workerrun.TimedOut, Body: []byte(late.Error())}).Append(nil))
	})
	if failure := cmp.Or(s.tx.broken, s.tx.conflict); failure != nil || access.Refused(err) || router.TransientCode(err) != "" {
		h.reportDeclined(cmp.Or(failure, err))
		answer(nil)
		return
	}
	result := workerrun.Result{Body: response, Messages: s.tx.messages.list}
	if err != nil {
		refusal := h.g.refusalOf(err)
		result = workerrun.Result{Outcome: workerrun.Failed, Code: rpc.SentCode(refusal), Body: []byte(refusal.Message)}
		if _, meant := errors.AsType[*HandlerError](err); meant || isViolation(err) {
			result.Outcome = workerrun.Refused
		}
	}
	_ = s.commit(err == nil) // it cannot fail
	result.Ops = s.ops
	answer(result.Append(nil))
}

func (s *workerSource) level() space.Level { return s.request.Level }

// definition discards the run if a space is unknown, since the worker's user may only lack a rule for it.
func (s *workerSource) definition(name string) (*space.Definition, error) {
	def, err := s.gridSource.definition(name)
	return def, s.tx.failed(err)
}

func (s *workerSource) fetch(x *txEntry, versioned bool) error {
	for i := range s.request.Entries {
		if sent := &s.request.Entries[i]; sent.Space == x.key.space && bytes.Equal(x.entry.Key, s.request.Key) {
			x.found(&sent.Entry, sent.Present)
			return nil
		}
	}
	return s.gridSource.fetch(x, versioned)
}

// checkMessage leaves the right to a channel to the member.
func (s *workerSource) checkMessage(m *pubsub.Message) error {
	return s.g.host.PubSub().Check(s.tx.ctx, m)
}

// commit collects the operations in s.ops, with all checks before the writes.
func (s *workerSource) commit(writes bool) error {
	s.ops = s.tx.appendOps(nil, writes)
	return nil
}
