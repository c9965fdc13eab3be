package nats

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/spacegrid/spacegrid/internal/connect/broker"
	"github.com/spacegrid/spacegrid/internal/connect/producer"
)

const (
	// These bound the state stream in an account that requires a size. A rewrite of the chain needs three
	// times the state, so the largest size has room for all dead letters that a host keeps.
	minStateBytes, maxStateBytes = 2 * compactSlack, 512 << 20
	// marksPerBatch is how many marks a stream counts against its limits when it admits a batch: the
	// batch's own, and the one that it replaces.
	marksPerBatch = 2
)

// capacity is what an empty stream admits in one batch. Only the discard policy new lowers it.
type capacity struct {
	messages int // without marks
	bytes    int // with marks; 0: unlimited
}

func (s *streamConfig) capacity() capacity {
	c := capacity{messages: maxBatch}
	if s.Discard != "new" {
		return c
	}
	if s.MaxMsgs > 0 {
		c.messages = s.MaxMsgs - marksPerBatch
	}
	if s.DiscardPerSubject && s.MaxMsgsPerSubject > 0 {
		c.messages = min(c.messages, s.MaxMsgsPerSubject)
	}
	c.bytes = max(s.MaxBytes, 0)
	return c
}

// MaxMessages implements producer.Log.
func (l *streamLog) MaxMessages() int {
	n := min(max(2, maxBatch>>l.batchHalved-1), l.capacity.messages)
	if l.fitting > 0 {
		n = min(n, l.fitting)
	}
	return n
}

// Check implements producer.Log.
func (l *streamLog) Check(m *producer.Message) error {
	if size := messageSize(m); size > l.messageBytes {
		return fmt.Errorf("the message has about %d bytes, and stream %s takes %d (raise max_payload of the servers or max_msg_size of the stream)", size, l.cfg.Stream, l.messageBytes)
	}
	if l.capacity.bytes > 0 && l.storedSize(m) > l.room() {
		return fmt.Errorf("the message has about %d bytes, and stream %s has room for %d when it is empty (raise its max_bytes)", l.storedSize(m), l.cfg.Stream, l.room())
	}
	return nil
}

func messageSize(m *producer.Message) int {
	size := len(m.Value) + len(broker.Escape(string(m.EntryKey))) + batchHeaderBytes
	for _, h := range m.Headers {
		size += len(h.Name) + len(h.Value) + len(": \r\n")
	}
	return size
}

// storedSize is an upper bound on what a message counts towards max_bytes.
func (l *streamLog) storedSize(m *producer.Message) int {
	return messageSize(m) + len(l.cfg.Subject) + len(subjectToken(m.Space))
}

// room returns the bytes that a stream with a limit has for messages, beside marks of the largest size.
func (l *streamLog) room() int {
	return max(0, l.capacity.bytes-marksPerBatch*(l.markLimit()+len(l.last.owner)+len(l.cfg.Subject)+batchHeaderBytes))
}

// markLimit returns how many bytes of records a mark may have.
func (l *streamLog) markLimit() int {
	limit := min(maxMarkBytes, l.messageBytes/2)
	if l.capacity.bytes > 0 {
		limit = min(limit, l.capacity.bytes/16)
	}
	return limit
}

// fitBatches adapts MaxMessages to the stream's max_bytes, given the outcome of a batch. A refused batch
// that even the empty stream may have no room for lowers it, and a small stored one raises it again.
func (l *streamLog) fitBatches(messages []producer.Message, outcome error) {
	if l.capacity.bytes == 0 {
		l.fitting = 0
		return
	}
	size := 0
	for i := range messages {
		size += l.storedSize(&messages[i])
	}
	switch {
	case hasCode(outcome, codeNotStored) && size > l.room():
		l.fitting = max(1, len(messages)/(size/max(l.room(), 1)+1))
	case outcome == nil && l.fitting > 0 && 4*size <= l.room():
		l.fitting = max(l.fitting, 2*len(messages)+1)
	}
}

// createStateStream creates the state stream, without a size if the account allows that. The account
// has to reserve a size, so it starts from that of the main stream, and is halved until there is room.
func (l *streamLog) createStateStream(ctx context.Context, main *streamConfig) (*response, error) {
	config := streamConfig{
		Name: l.cfg.stateStream(), Description: "The state of Spacegrid's " + l.cfg.owner(), Subjects: []string{l.cfg.chainSubject(), l.cfg.checkpointSubject()},
		Retention: "limits", Storage: main.Storage, Replicas: main.Replicas, AllowRollup: true,
		Discard: "new", // a limit must never remove state
	}
	for {
		body, err := json.Marshal(config)
		if err != nil {
			return nil, err
		}
		switch r, err := l.conn.streamAPI(ctx, "CREATE", config.Name, body); {
		case config.MaxBytes == 0 && hasCode(err, codeSizeRequired):
			config.MaxBytes = min(max(main.MaxBytes, minStateBytes), maxStateBytes)
		case config.MaxBytes == 0 || !hasCode(err, codesNoRoom...):
			return r, err
		case config.MaxBytes == minStateBytes:
			return nil, fmt.Errorf("%w (the stream was not created; it needs %d MiB for each replica, so raise the account's limits)", err, minStateBytes>>20)
		default:
			config.MaxBytes = max(config.MaxBytes/2, minStateBytes)
		}
	}
}

// stateWriteError describes a failed write to the state stream.
func (l *streamLog) stateWriteError(err error) error {
	if hasCode(err, codeNotStored) {
		err = fmt.Errorf("%w (the sink waits; if the stream is full, raise its max_bytes and do not purge it)", err)
	}
	return fmt.Errorf("nats: write to stream %s: %w", l.cfg.stateStream(), err)
}
