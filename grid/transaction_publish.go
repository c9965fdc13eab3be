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

// maxTxMessageBytes limits the messages of a transaction. They are published in one burst, which has to
// fit into a subscriber's queue.
const maxTxMessageBytes = pubsub.MaxQueueBytes / 2

// txMessages are the messages that a transaction publishes after its commit.
type txMessages struct {
	list  []*pubsub.Message
	bytes int
}

// publishingView is the view of a handler whose run ends in a commit.
type publishingView interface {
	Bus() *pubsub.Bus
	PublishOnCommit(messages []*pubsub.Message) space.Op
}

// Publish publishes a message after the transaction has committed, as [Grid.Publish] does. A run that is
// retried, refused or aborted publishes nothing. The messages of a transaction have at most 4 MiB
// together, and arrive in order. Publish fails with ErrDenied if the user may not publish there, which a
// dialled handle asks a member once for each channel of the transaction.
//
// The message is not part of the commit. It is lost if the process stops just after the commit, or if
// the outcome is unknown. A failure to send it is logged, and does not fail the transaction.
func (tx *Tx) Publish(channel string, payload []byte) error {
	var broker pubsub.Broker
	ctx := tx.ctx
	switch v, ok := tx.view.(publishingView); {
	case ok && !tx.scope.Scatter:
		broker, ctx = v.Bus(), access.With(ctx, nil) // a handler has the member's rights
	case tx.local():
		return &space.Error{Code: space.CodeInvalid, Detail: "a scatter only reads, and cannot publish", Hint: "publish from its caller"}
	default:
		broker = tx.g.host.PubSub()
	}
	m := newMessage(channel, payload)
	if err := broker.Check(ctx, m); err != nil {
		return err
	}
	if client, ok := broker.(*pubsub.Client); ok && tx.mustAuthorize(m.To) {
		if err := client.Authorize(ctx, m.To); err != nil {
			return err
		}
	}
	if tx.messages.bytes+m.Size() > maxTxMessageBytes {
		return &space.Error{Code: space.CodeTooLarge, Detail: fmt.Sprintf("a transaction publishes more than %d MiB", maxTxMessageBytes>>20), Hint: "split it"}
	}
	tx.messages = txMessages{append(tx.messages.list, m), tx.messages.bytes + m.Size()}
	return nil
}

// mustAuthorize reports whether a dialled handle has to ask a member for its user's right to a channel. After the
// commit, a refusal could only drop the message.
func (tx *Tx) mustAuthorize(to pubsub.Topic) bool {
	return tx.g.remote.LoggedIn && tx.g.router.State().Level >= space.LevelStrict &&
		!slices.ContainsFunc(tx.messages.list, func(m *pubsub.Message) bool { return m.To == to })
}

// appendMessages hands a handler's messages to the member, and appends the operation by which that
// recognizes their commit.
func (tx *Tx) appendMessages(ops []space.Op) []space.Op {
	if len(tx.messages.list) == 0 {
		return ops
	}
	return append(ops, tx.view.(publishingView).PublishOnCommit(tx.messages.list))
}

// publishCommitted publishes the messages of a run of Transact that has committed. The commit may have
// used up the caller's time, so they get their own.
func (tx *Tx) publishCommitted() {
	if len(tx.messages.list) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(tx.ctx), cluster.DefaultTimeout)
	defer cancel()
	for _, m := range tx.messages.list {
		if _, err := tx.g.host.PubSub().Publish(ctx, m); err != nil {
			cmp.Or(tx.g.log, slog.Default()).Warn("a transaction has committed, but its message may not be published", "channel", m.To.Name, "err", err)
		}
	}
}
