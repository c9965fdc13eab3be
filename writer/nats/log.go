package nats

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"time"

	natsgo "github.com/nats-io/nats.go"

	"github.com/spacegrid/spacegrid/internal/connect/broker"
	"github.com/spacegrid/spacegrid/internal/connect/connector"
	"github.com/spacegrid/spacegrid/internal/connect/producer"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

const (
	// maxBatch is the server's default limit on the messages of an atomic batch, including the mark.
	maxBatch = 1000
	// batchHeaderBytes is an upper bound on the headers that publishing adds to a message.
	batchHeaderBytes = 256
	// takeOverTries limits the attempts to write the first mark while a former host still publishes.
	takeOverTries = 5
	// closeTimeout limits the last checkpoint.
	closeTimeout = time.Second

	keyHeader = "spacegrid-key"
)

// streamLog is a stream as a producer.Log.
type streamLog struct {
	cfg  Config
	conn *conn // nil before Load

	last         checkpoint // the latest mark that is known to be stored
	checkpointed uint64     // the sequence of the mark that the state stream has a copy of
	state        records
	chainBytes   int // about the size of the state stream

	messageBytes int // the limit of the server or the stream, whichever is lower
	batchHalved  int // how often the server has refused a batch as too large
	capacity     capacity
	fitting      int // how many messages are expected to fit capacity.bytes; 0 until a batch has not
}

var _ producer.Log = (*streamLog)(nil)

// inspection is what a new connection finds.
type inspection struct {
	stream  *streamInfo
	mark    mark   // zero if there is none
	markSeq uint64 // of the mark in the stream; 0 if it is a copy
	lost    bool   // the stream has had messages, but no mark is known for the last of them
}

// inspect connects, checks the stream and finds the latest mark. It writes nothing.
func (l *streamLog) inspect(ctx context.Context) (found inspection, err error) {
	l.disconnect()
	if l.conn, err = connect(&l.cfg); err != nil {
		return found, err
	}
	if found.stream, err = l.describe(ctx); err != nil {
		return found, err
	}
	stored, err := l.conn.get(ctx, l.cfg.Stream, lastOn(l.cfg.markSubject()))
	switch {
	case err != nil:
		return found, err
	case stored.Seq != 0:
		found.markSeq = stored.Seq
		if found.mark, err = parseMark(wire.NewParser(stored.Data)); err != nil {
			return found, fmt.Errorf("nats: message %d of stream %s is not a mark of this release: %w", stored.Seq, l.cfg.Stream, err)
		}
	case l.last.isLast(found.stream):
		found.mark = l.last.mark
	case found.stream.State.LastSeq > 0:
		if stored, err = l.conn.get(ctx, l.cfg.stateStream(), lastOn(l.cfg.checkpointSubject())); err != nil {
			return found, err
		}
		saved, err := parseCheckpoint(stored.Data)
		if found.lost = err != nil || !saved.isLast(found.stream); !found.lost {
			found.mark = saved.mark
		}
	}
	if owner := found.mark.owner; owner != "" && owner != l.cfg.owner() {
		return found, fmt.Errorf("nats: stream %s belongs to %s (use that name to continue it, or another stream)", l.cfg.Stream, owner)
	}
	return found, nil
}

// describe reads and checks the stream's configuration, and takes its limits from it.
func (l *streamLog) describe(ctx context.Context) (*streamInfo, error) {
	r, err := l.conn.streamAPI(ctx, "INFO", l.cfg.Stream, nil)
	if hasCode(err, codeNoStream) {
		return nil, fmt.Errorf("nats: there is no stream %s (create it: nats stream add %[1]s --subjects '%s.>' --allow-batch --allow-rollup --defaults)", l.cfg.Stream, l.cfg.Subject)
	}
	if err != nil {
		return nil, err
	}
	if err := r.Config.check(l.cfg.Subject); err != nil {
		return nil, fmt.Errorf("nats: stream %s %w", l.cfg.Stream, err)
	}
	if l.messageBytes = int(l.conn.nc.MaxPayload()); r.Config.MaxMsgSize > 0 {
		l.messageBytes = min(l.messageBytes, r.Config.MaxMsgSize)
	}
	if l.messageBytes < minMessageBytes {
		return nil, fmt.Errorf("nats: stream %s takes messages of up to %d bytes (raise max_msg_size and max_payload to at least %d)", l.cfg.Stream, l.messageBytes, minMessageBytes)
	}
	l.capacity = r.Config.capacity()
	return &r.streamInfo, nil
}

// Load implements producer.Log.
func (l *streamLog) Load(ctx context.Context) (map[string][]byte, error) {
	err := l.takeOver(ctx)
	for i := 1; i < takeOverTries && hasCode(err, codeWrongSequence, codeInFlight); i++ {
		err = l.takeOver(ctx)
	}
	if err == nil && l.chainIsBloated() { // by the remains of failed commits
		err = l.Commit(ctx, nil, nil)
	}
	if err != nil {
		l.disconnect()
	}
	return maps.Clone(l.state), err
}

// takeOver reads the state, and fences all batches that are still on their way by appending a mark.
func (l *streamLog) takeOver(ctx context.Context) error {
	found, err := l.inspect(ctx)
	if err != nil {
		return err
	}
	if found.mark.term > l.cfg.Term {
		return &connector.SupersededError{Term: found.mark.term}
	}
	if err := l.openStateStream(ctx, &found.stream.Config); err != nil {
		return err
	}
	m := found.mark
	state, err := l.readState(ctx, &m)
	if found.lost || errors.Is(err, errChainBroken) {
		m = mark{recent: records{producer.LostKey: {1}}}
		state, err = maps.Clone(m.recent), nil
	}
	if err != nil {
		return err
	}
	m.owner, m.term = l.cfg.owner(), l.cfg.Term
	// The mark may have come from a server that has just lost the leadership, so its sequence is
	// checked as well.
	message := l.markMessage(&m)
	message.Header.Set("Nats-Expected-Last-Sequence", decimal(found.stream.State.LastSeq))
	message.Header.Set("Nats-Expected-Last-Subject-Sequence", decimal(found.markSeq))
	ack, err := l.conn.request(ctx, message)
	if err != nil {
		return fmt.Errorf("nats: write to stream %s: %w", l.cfg.Stream, err)
	}
	l.last, l.state, l.checkpointed = checkpoint{m, found.stream.Created, ack.Seq}, state, 0
	return nil
}

// openStateStream creates the state stream if it is missing, with the storage and the replicas of the
// main one.
func (l *streamLog) openStateStream(ctx context.Context, main *streamConfig) error {
	name := l.cfg.stateStream()
	r, err := l.conn.streamAPI(ctx, "INFO", name, nil)
	if hasCode(err, codeNoStream) {
		r, err = l.createStateStream(ctx, main)
	}
	if err == nil {
		l.chainBytes = r.State.Bytes
	}
	return err
}

// Commit implements producer.Log.
func (l *streamLog) Commit(ctx context.Context, messages []producer.Message, updates map[string][]byte) error {
	m := l.last.mark
	m.recent = records{}
	maps.Copy(m.recent, l.last.recent)
	maps.Copy(m.recent, updates)
	l.state.apply(updates) // a failure is followed by Load
	var keepFrom uint64    // the start of a new chain, if one is written
	if m.recent.size() > l.markLimit() || updates == nil {
		anew := m.head.seq == 0 || l.chainIsBloated()
		if anew {
			m.head, m.recent, l.chainBytes = link{}, l.state, 0
		}
		head, first, err := l.appendChain(ctx, m.head, m.recent)
		if err != nil {
			return err
		}
		if m.head, m.recent = head, nil; anew {
			keepFrom = first
		}
	}
	seq, err := l.publish(ctx, messages, &m)
	l.fitBatches(messages, err)
	if hasCode(err, codeBatchTooLarge) {
		l.batchHalved++ // the server has a lower limit, which it does not advertise
	}
	if err != nil {
		return fmt.Errorf("nats: write to stream %s: %w", l.cfg.Stream, err)
	}
	l.last.mark, l.last.seq = m, seq
	if keepFrom > 0 {
		_, err = l.conn.streamAPI(ctx, "PURGE", l.cfg.stateStream(), fmt.Appendf(nil, `{"filter":%q,"seq":%d}`, l.cfg.chainSubject(), keepFrom))
	}
	return err
}

func (l *streamLog) chainIsBloated() bool { return l.chainBytes > 2*l.state.size()+compactSlack }

// publish sends messages and a mark as one atomic batch, and returns the mark's sequence.
func (l *streamLog) publish(ctx context.Context, messages []producer.Message, m *mark) (uint64, error) {
	id := []string{rand.Text()}
	for i := 0; ; i++ {
		var next *natsgo.Msg
		if i < len(messages) {
			next = l.dataMessage(&messages[i])
		} else {
			next = l.markMessage(m)
			next.Header.Set("Nats-Batch-Commit", "1")
		}
		next.Header["Nats-Batch-Id"] = id
		next.Header.Set("Nats-Batch-Sequence", strconv.Itoa(i+1))
		if i == 0 {
			next.Header.Set("Nats-Expected-Last-Sequence", decimal(l.last.seq))
		}
		// Only the first and the last message are acknowledged. The first tells why a batch cannot
		// start, and the last fails if any in between was lost.
		if i > 0 && i < len(messages) {
			if err := l.conn.nc.PublishMsg(next); err != nil {
				return 0, err
			}
			continue
		}
		switch ack, err := l.conn.request(ctx, next); {
		case err != nil:
			return 0, err
		case i == len(messages) && ack.Seq == 0:
			return 0, errors.New("the commit of a batch was not acknowledged")
		case i == len(messages):
			return ack.Seq, nil
		}
	}
}

func (l *streamLog) dataMessage(m *producer.Message) *natsgo.Msg {
	header := make(natsgo.Header, len(m.Headers)+4)
	for _, h := range m.Headers {
		header.Set(h.Name, h.Value)
	}
	if len(m.EntryKey) > 0 {
		header.Set(keyHeader, broker.Escape(string(m.EntryKey)))
	}
	return &natsgo.Msg{Subject: l.cfg.Subject + "." + subjectToken(m.Space) + "." + decimal(uint64(m.Partition)), Header: header, Data: m.Value}
}

// markMessage returns a mark as a rollup, which removes the previous one.
func (l *streamLog) markMessage(m *mark) *natsgo.Msg {
	return &natsgo.Msg{Subject: l.cfg.markSubject(), Header: natsgo.Header{"Nats-Rollup": {"sub"}}, Data: m.appendTo(nil)}
}

// Poll implements producer.Log. It also copies the latest mark to the state stream.
func (l *streamLog) Poll(ctx context.Context) ([]string, error) {
	stream, err := l.describe(ctx)
	switch {
	case err != nil:
		return nil, err
	case !l.last.isLast(stream):
		return nil, fmt.Errorf("nats: stream %s ends at sequence %d, not at this sink's mark %d", l.cfg.Stream, stream.State.LastSeq, l.last.seq)
	case l.checkpointed == l.last.seq:
		return nil, nil
	}
	_, err = l.conn.request(ctx, &natsgo.Msg{Subject: l.cfg.checkpointSubject(), Header: natsgo.Header{"Nats-Rollup": {"sub"}}, Data: l.last.encode()})
	if err != nil {
		return nil, l.stateWriteError(err)
	}
	l.checkpointed = l.last.seq
	return nil, nil
}

// Close implements producer.Log.
func (l *streamLog) Close() error {
	if l.conn != nil && l.checkpointed != l.last.seq {
		ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
		defer cancel()
		_, _ = l.Poll(ctx) // without the checkpoint, the mark itself is still in the stream
	}
	l.disconnect()
	return nil
}

func (l *streamLog) disconnect() {
	if l.conn != nil {
		l.conn.close()
		l.conn = nil
	}
}

func decimal(n uint64) string { return strconv.FormatUint(n, 10) }
