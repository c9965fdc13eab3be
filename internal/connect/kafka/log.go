package kafka

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/spacegrid/spacegrid/internal/connect/connector"
	"github.com/spacegrid/spacegrid/internal/connect/producer"
)

const (
	// maxMessages bounds a transaction. The pump's batches are far smaller.
	maxMessages = 1 << 20
	// transactionTimeout is when the brokers abort the transaction of a host that died and has no
	// successor. The sink gives up a commit earlier.
	transactionTimeout = 30 * time.Second
	// abortTimeout bounds the attempt to abort a failed transaction.
	abortTimeout = 2 * time.Second

	// batchOverhead and headerOverhead bound the bytes that Kafka's format adds to a record that is
	// alone in its batch, and to each of its headers.
	batchOverhead, headerOverhead = 128, 8
)

// The keys of the marks topic.
const (
	hostKey     = "host"   // a hostRecord
	probeKey    = "probe"  // marks the end of what a takeover has to read
	routePrefix = "topic/" // followed by a topic's name: its route
	statePrefix = "state/" // followed by a key of the sink's state
)

// hostRecord is written by each host when it takes over.
type hostRecord struct {
	Term  uint64 `json:"term"`
	Topic string `json:"topic"` // the setting
}

// route records how keys are spread over a topic. A different number of partitions would move keys,
// and consumers could then read a key's new changes before its old ones. So the number is kept until
// the settings name another.
type route struct {
	TopicID    []byte `json:"topic_id"`
	Partitions int32  `json:"partitions"`
}

// transactionalLog implements producer.Log.
type transactionalLog struct {
	cfg     Config
	claimed bool        // the marks topic has had this host's record
	reader  marksReader // zero unless a takeover is unfinished

	// topicNames memoizes Config.topicOf, which otherwise takes a third of the time for each message.
	topicNames map[string]string
	// Each Load sets the rest anew.
	client *kgo.Client
	cancel context.CancelFunc // ends the client's requests
	// batchLimits has each topic's maxBytes for the client, which reads it once, on its own goroutine.
	batchLimits *sync.Map
	marks       *marksCodec
	topics      map[string]topicInfo // the marks topic, and all others that the sink uses
	routes      map[string]route     // as committed
}

// Open returns the Kafka end of a sink. It does not connect.
func Open(c *Config) (producer.Log, error) {
	if err := c.Check(); err != nil {
		return nil, err
	}
	return &transactionalLog{cfg: *c, topicNames: map[string]string{}}, nil
}

// Load takes over, as the package comment describes.
func (l *transactionalLog) Load(ctx context.Context) (map[string][]byte, error) {
	l.disconnect()
	state, err := l.takeOver(ctx)
	if err != nil {
		l.disconnect()
		return nil, fmt.Errorf("kafka: %w", err)
	}
	return state, nil
}

func (l *transactionalLog) takeOver(ctx context.Context) (map[string][]byte, error) {
	if err := l.connect(ctx); err != nil {
		return nil, err
	}
	// The first transaction initializes the producer. Its record follows all that others have
	// committed, and unlike the topic's last offset it is certain to be visible to a reader.
	probe := l.marks.append(nil, probeKey, []byte("takeover"))
	if err := l.transact(ctx, probe); err != nil {
		return nil, err
	}
	records, err := l.reader.read(ctx, &l.cfg, l.topics[l.marks.topic], probe[0].Offset)
	if err != nil {
		return nil, err
	}
	var last hostRecord
	state := map[string][]byte{}
	for key, value := range l.marks.decode(records) {
		if name, ok := strings.CutPrefix(key, statePrefix); ok {
			state[name] = value
		} else if topic, ok := strings.CutPrefix(key, routePrefix); ok {
			var r route
			err = json.Unmarshal(value, &r)
			l.routes[topic] = r
		} else if key == hostKey {
			err = json.Unmarshal(value, &last)
		}
		if err != nil {
			return nil, fmt.Errorf("record %s of the marks topic %s is damaged: %w", key, l.marks.topic, err)
		}
	}
	if last.Term > l.cfg.Term {
		return nil, &connector.SupersededError{Term: last.Term}
	}

	if err := l.describe(ctx); err != nil {
		return nil, err
	}
	claim := l.marks.appendJSON(nil, hostKey, hostRecord{l.cfg.Term, l.cfg.Topic})
	// The sink has to send snapshots if the marks are gone, or if the messages so far are gone or in
	// other topics.
	lost := l.claimed && last.Term == 0
	for topic := range l.routes {
		if last.Topic != l.cfg.Topic || l.recreated(topic) {
			delete(l.routes, topic)
			claim, lost = l.marks.append(claim, routePrefix+topic, nil), true
		}
	}
	if lost {
		state[producer.LostKey] = []byte("1")
		claim = l.marks.append(claim, statePrefix+producer.LostKey, state[producer.LostKey])
	}
	if err := l.transact(ctx, claim); err != nil {
		return nil, err
	}
	l.claimed, l.reader = true, marksReader{}
	return state, nil
}

// connect creates the client, and the marks topic if that is missing.
func (l *transactionalLog) connect(ctx context.Context) (err error) {
	name, limits := l.cfg.marksTopic(), new(sync.Map)
	var lifetime context.Context
	lifetime, l.cancel = context.WithCancel(context.Background())
	l.client, err = l.cfg.newClient(kgo.WithContext(lifetime), kgo.TransactionalID(name), kgo.TransactionTimeout(transactionTimeout),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(retryTimeout/10),
		kgo.ProducerBatchMaxBytesFn(func(topic string) int32 {
			if limit, ok := limits.Load(topic); ok {
				return limit.(int32)
			}
			return minBatchBytes
		}))
	if err != nil {
		return err
	}
	marks, err := ensureMarks(ctx, l.client, name)
	if err != nil {
		return err
	}
	limits.Store(name, marks.maxBytes)
	l.batchLimits, l.marks = limits, newMarksCodec(name, marks.maxBytes)
	l.topics, l.routes = map[string]topicInfo{name: marks}, map[string]route{}
	return nil
}

// describe refreshes l.topics for the known topics and the given ones.
func (l *transactionalLog) describe(ctx context.Context, more ...string) error {
	names := slices.Concat(more, l.requiredTopics(), slices.Collect(maps.Keys(l.topics)), slices.Collect(maps.Keys(l.routes)))
	slices.Sort(names)
	topics, err := describeTopics(ctx, l.client, slices.Compact(names))
	if err != nil {
		return err
	}
	name := l.marks.topic
	if err := topics[name].checkMarks(name); err != nil {
		return err
	}
	if topics[name].id != l.topics[name].id {
		return fmt.Errorf("the marks topic %s was deleted and created again", name)
	}
	l.topics = topics
	for name, t := range topics {
		if t.err == nil {
			l.batchLimits.LoadOrStore(name, t.maxBytes)
		}
	}
	return nil
}

// requiredTopics returns the topics that are known from the settings alone.
func (l *transactionalLog) requiredTopics() []string {
	if !strings.Contains(l.cfg.Topic, spacePlaceholder) {
		return []string{l.cfg.Topic}
	}
	topics := make([]string, len(l.cfg.Spaces))
	for i, name := range l.cfg.Spaces {
		topics[i], _ = l.cfg.topicOf(name) // Open has checked it
	}
	return topics
}

// recreated reports whether a topic was deleted and created again since the sink wrote to it.
func (l *transactionalLog) recreated(topic string) bool {
	r, written := l.routes[topic]
	t := l.topics[topic]
	return written && t.err == nil && !slices.Equal(r.TopicID, t.id[:])
}

// spread returns how many of a topic's partitions receive keys.
func (l *transactionalLog) spread(topic string) int32 {
	return cmp.Or(l.cfg.Partitions[topic], l.routes[topic].Partitions, l.topics[topic].partitions)
}

// MaxMessages implements producer.Log.
func (*transactionalLog) MaxMessages() int { return maxMessages }

// Check rejects a message without a valid topic, or one that is too large for its topic if that is
// known already.
func (l *transactionalLog) Check(m *producer.Message) error {
	topic, err := l.topicOf(m.Space)
	if err != nil {
		return fmt.Errorf("kafka: %w", err)
	}
	return checkSize(m, topic, l.topics[topic].maxBytes)
}

// topicOf returns the topic of a space.
func (l *transactionalLog) topicOf(name string) (string, error) {
	if topic, ok := l.topicNames[name]; ok {
		return topic, nil
	}
	topic, err := l.cfg.topicOf(name)
	if err == nil {
		l.topicNames[name] = topic
	}
	return topic, err
}

// checkSize compares the uncompressed size with a limit, where 0 is unknown. The outcome must not
// depend on how well a batch happens to compress.
func checkSize(m *producer.Message, topic string, limit int32) error {
	size := batchOverhead + len(m.Key) + len(m.Value)
	for _, h := range m.Headers {
		size += headerOverhead + len(h.Name) + len(h.Value)
	}
	if limit > 0 && size > int(limit) {
		return fmt.Errorf("kafka: the record has %d bytes, but topic %s allows %d (raise its max.message.bytes, then replay)", size, topic, limit)
	}
	return nil
}

// Commit sends the messages and the updates in one transaction.
func (l *transactionalLog) Commit(ctx context.Context, messages []producer.Message, updates map[string][]byte) error {
	records := make([]*kgo.Record, 0, len(messages)+len(updates))
	used := map[string]int32{}                          // the spread of each topic
	byKey := kgo.StickyKeyPartitioner(nil).ForTopic("") // murmur2, as in Java's producer
	for i := range messages {
		m := &messages[i]
		topic, err := l.topicOf(m.Space)
		if err != nil {
			return &producer.RejectedError{Index: i, Err: err}
		}
		if used[topic] == 0 {
			if err := l.prepare(ctx, topic); err != nil {
				return fmt.Errorf("kafka: %w", err)
			}
			used[topic] = l.spread(topic)
		}
		if err := checkSize(m, topic, l.topics[topic].maxBytes); err != nil {
			return &producer.RejectedError{Index: i, Err: err}
		}
		r := &kgo.Record{Topic: topic, Key: m.Key, Value: m.Value}
		for _, h := range m.Headers {
			r.Headers = append(r.Headers, kgo.RecordHeader{Key: h.Name, Value: []byte(h.Value)})
		}
		if len(m.EntryKey) > 0 {
			r.Partition = int32(byKey.Partition(r, int(used[topic])))
			records = append(records, r)
			continue
		}
		// A reset concerns keys in every partition.
		for p := range used[topic] {
			records = append(records, &kgo.Record{Topic: topic, Partition: p, Key: r.Key, Value: r.Value, Headers: r.Headers})
		}
	}
	// From here on a failure is followed by Load, so the state in memory may run ahead of the commit.
	for topic, n := range used {
		if l.routes[topic].Partitions != n {
			id := l.topics[topic].id
			l.routes[topic] = route{TopicID: id[:], Partitions: n}
			records = l.marks.appendJSON(records, routePrefix+topic, l.routes[topic])
		}
	}
	for key, value := range updates {
		records = l.marks.append(records, statePrefix+key, value)
	}
	if err := l.transact(ctx, records); err != nil {
		return fmt.Errorf("kafka: %w", err)
	}
	return nil
}

// prepare returns why a topic cannot be written now, if there is a reason.
func (l *transactionalLog) prepare(ctx context.Context, topic string) error {
	if t, known := l.topics[topic]; !known || t.err != nil {
		if err := l.describe(ctx, topic); err != nil {
			return err
		}
	}
	switch t := l.topics[topic]; {
	case t.err != nil:
		return t.err
	case l.recreated(topic):
		return recreatedError(topic)
	case l.spread(topic) > t.partitions:
		return fmt.Errorf("topic %s has %d partitions, but the setting partitions asks for %d", topic, t.partitions, l.spread(topic))
	}
	return nil
}

func recreatedError(topic string) error {
	return fmt.Errorf("topic %s was deleted and created again (it will be filled from snapshots)", topic)
}

// transact commits records in one transaction. After an error the outcome is unknown, and the client
// must not be used again.
func (l *transactionalLog) transact(ctx context.Context, records []*kgo.Record) error {
	// BeginTransaction may initialize the producer, and takes no context.
	defer context.AfterFunc(ctx, l.cancel)()
	err := l.client.BeginTransaction()
	if err == nil {
		err = l.produce(ctx, records)
	}
	if err == nil {
		err = l.client.EndTransaction(ctx, kgo.TryCommit)
	}
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return fmt.Errorf("the brokers did not finish the transaction in time: %w", ctx.Err())
	case errors.Is(err, kerr.TransactionalIDAuthorizationFailed):
		return fmt.Errorf("a right is missing (grant Write on the transactional id %s): %w", l.marks.topic, err)
	}
	return err
}

// produce sends records and waits for all acknowledgements. It does not use ProduceSync, which waits
// for a record in flight even after ctx has ended.
func (l *transactionalLog) produce(ctx context.Context, records []*kgo.Record) error {
	results := make(chan error, len(records))
	done := func(r *kgo.Record, err error) {
		if err != nil {
			err = topicError(r.Topic, err)
		}
		results <- err
	}
	for _, r := range records {
		l.client.Produce(ctx, r, done)
	}
	if err := l.client.Flush(ctx); err != nil {
		return err
	}
	// Flush does not wait for the result of a record that the client has refused to buffer.
	for range records {
		if err := <-results; err != nil {
			// An open transaction holds consumers up until the next takeover, which may be a while.
			abort, cancel := context.WithTimeout(ctx, abortTimeout)
			_ = l.client.EndTransaction(abort, kgo.TryAbort)
			cancel()
			return err
		}
	}
	return nil
}

// Poll describes the topics again, and warns of those that are unusable or have more partitions.
func (l *transactionalLog) Poll(ctx context.Context) ([]string, error) {
	if err := l.describe(ctx); err != nil {
		return nil, fmt.Errorf("kafka: %w", err)
	}
	var warnings []string
	stale := false
	for _, topic := range slices.Sorted(maps.Keys(l.topics)) {
		t := l.topics[topic]
		switch n := l.spread(topic); {
		case t.err != nil:
			if slices.Contains(l.requiredTopics(), topic) {
				warnings = append(warnings, t.err.Error())
			}
			continue
		case l.recreated(topic):
			return nil, fmt.Errorf("kafka: %w", recreatedError(topic))
		case n != t.partitions:
			warnings = append(warnings, fmt.Sprintf("topic %s has %d partitions, but keys are spread over %d, which keeps each key in order "+
				"(once consumers have caught up, set partitions: {%[1]s: %[2]d})", topic, t.partitions, n))
		}
		limit, _ := l.batchLimits.Load(topic)
		stale = stale || limit != t.maxBytes
	}
	if stale {
		// Only a new client uses a new limit. The caller's state stays valid: if another host has
		// written meanwhile, it has a higher term and Load fails.
		if _, err := l.Load(ctx); err != nil {
			return nil, err
		}
	}
	return warnings, nil
}

// Close implements producer.Log.
func (l *transactionalLog) Close() error {
	l.disconnect()
	return nil
}

func (l *transactionalLog) disconnect() {
	if l.cancel != nil {
		l.cancel()
	}
	if l.client != nil {
		l.client.Close()
	}
	l.client, l.cancel = nil, nil
}
