package grid

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/service/pubsub"
)

var errScatterPublishes = &space.Error{Code: space.CodeInvalid, Detail: "a scatter only reads, and cannot publish", Hint: "publish from its caller"}

// maxTxMessageBytes limits the messages of a transaction. They are published in one burst, which has to
// fit into a subscriber's queue.
const maxTxMessageBytes = pubsub.MaxQueueBytes / 2

// txMessages are the messages that a transaction publishes after its commit.
type txMessages struct {
	list  []*pubsub.Message
	bytes int
}

// Publish publishes a message after the transaction has committed, as [Grid.Publish] does. A run that is
// retried, refused or aborted publishes nothing. The messages of a transaction have at most 4 MiB
// together, and arrive in order. Publish fails with ErrDenied if the user may not publish there, which a
// dialled handle asks a member once for each channel of the transaction.
//
// The message is not part of the commit. It is lost if the process stops just after the commit, or if
// the outcome is unknown. A failure to send it is logged, and does not fail the transaction.
func (tx *Tx) Publish(channel string, payload []byte) error {
	m := newMessage(channel, payload)
	if err := tx.source.checkMessage(m); err != nil {
		return err
	}
	if tx.messages.bytes+m.Size() > maxTxMessageBytes {
		return &space.Error{Code: space.CodeTooLarge, Detail: fmt.Sprintf("a transaction publishes more than %d MiB", maxTxMessageBytes>>20), Hint: "split it"}
	}
	tx.messages = txMessages{append(tx.messages.list, m), tx.messages.bytes + m.Size()}
	return nil
}

func (s *gridSource) checkMessage(m *pubsub.Message) error {
	broker := s.g.host.PubSub()
	if err := broker.Check(s.tx.ctx, m); err != nil {
		return err
	}
	if client, ok := broker.(*pubsub.Client); ok && s.mustAuthorize(m.To) {
		return client.Authorize(s.tx.ctx, m.To)
	}
	return nil
}

// mustAuthorize reports whether a dialled handle has to ask a member for its user's right to a channel. After the
// commit, a refusal could only drop the message.
func (s *gridSource) mustAuthorize(to pubsub.Topic) bool {
	return s.g.remote.LoggedIn && s.g.router.State().Level >= space.LevelStrict &&
		!slices.ContainsFunc(s.tx.messages.list, func(m *pubsub.Message) bool { return m.To == to })
}

func (s *groupSource) checkMessage(m *pubsub.Message) error {
	if s.run.scope.Scatter {
		return errScatterPublishes
	}
	return s.view.Bus().Check(access.With(s.tx.ctx, nil), m) // a handler has the member's rights
}

// appendMessages hands a handler's messages to the member, and appends the operation by which that
// recognizes their commit.
func (s *groupSource) appendMessages(ops []space.Op) []space.Op {
	if len(s.tx.messages.list) == 0 {
		return ops
	}
	return append(ops, s.view.PublishOnCommit(s.tx.messages.list))
}

// publishCommitted publishes the messages of a run of Transact that has committed. The commit may have
// used up the caller's time, so they get their own.
func (s *gridSource) publishCommitted() {
	if len(s.tx.messages.list) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(s.tx.ctx), cluster.DefaultTimeout)
	defer cancel()
	for _, m := range s.tx.messages.list {
		if _, err := s.g.host.PubSub().Publish(ctx, m); err != nil {
			cmp.Or(s.g.log, slog.Default()).Warn("a transaction has committed, but its message may not be published", "channel", m.To.Name, "err", err)
		}
	}
}
