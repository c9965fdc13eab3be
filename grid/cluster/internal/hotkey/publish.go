package hotkey

import (
	"bytes"
	"crypto/rand"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/service/pubsub"
)

// heldMessages are the messages of a handler's run, which wait for its commit.
//
// A successful reply does not prove that this run has committed: it may be the deduplication record of
// an earlier attempt, whose messages are already out. So the run's command responds with a nonce, and
// the messages are published only if the reply has it.
type heldMessages struct {
	nonce    [16]byte
	messages []*pubsub.Message
}

// Bus returns the member's channels.
func (v *View) Bus() *pubsub.Bus { return v.sc.cfg.Bus }

// PublishOnCommit holds the run's messages until it commits. It returns an operation that must be part of
// the run's command, before its response.
func (v *View) PublishOnCommit(messages []*pubsub.Message) space.Op {
	held := &heldMessages{messages: messages}
	rand.Read(held.nonce[:])
	v.q.held.Store(held)
	return space.Op{Code: space.OpRespond, Value: held.nonce[:]}
}

// publishHeld publishes the messages of a call's last run, if out shows that it has committed. It does not block.
func (sc *Scheduler) publishHeld(q *queuedCall, out rpc.Outcome) {
	held := q.held.Load()
	if held == nil || out.Err != nil || space.Aborted(out.Reply) || !bytes.Contains(out.Reply, held.nonce[:]) {
		return
	}
	for _, m := range held.messages {
		sc.cfg.Bus.Send(m)
	}
}
