//go:build proof

package kafka

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	yaml "go.yaml.in/yaml/v3"

	"github.com/spacegrid/spacegrid/internal/connect/broker"
	"github.com/spacegrid/spacegrid/internal/connect/connector"
	"github.com/spacegrid/spacegrid/internal/connect/producer"
	"github.com/spacegrid/spacegrid/internal/connect/producer/producertest"
)

// config returns the configuration of a new sink, whose topic does not exist yet. Settings replace
// those of the plain listener.
func (s *Server) config(tb testing.TB, settings string) Config {
	tb.Helper()
	name := rand.Text()
	c := Config{Brokers: []string{s.Plain}, Topic: name, Sink: name, Term: 1}
	Must(tb, yaml.Unmarshal([]byte(settings), &c))
	return c
}

func open(tb testing.TB, c Config) *transactionalLog {
	tb.Helper()
	l, err := Open(&c)
	Must(tb, err)
	tb.Cleanup(func() { l.Close() })
	return l.(*transactionalLog)
}

// load takes over, with retries as a sink makes them.
func load(tb testing.TB, l producer.Log) (state map[string][]byte) {
	tb.Helper()
	Eventually(tb, func() (err error) {
		state, err = l.Load(tb.Context())
		return err
	})
	return state
}

// messages returns a message for each "key=value".
func messages(pairs ...string) []producer.Message {
	var all []producer.Message
	for _, pair := range pairs {
		key, value, _ := strings.Cut(pair, "=")
		all = append(all, producer.Message{Message: broker.Message{Key: []byte(key), Value: []byte(value)}, Space: "s", EntryKey: []byte(key)})
	}
	return all
}

// follow returns a function that returns all committed records of a topic's partition. It finds their
// end by writing a record of its own.
func (s *Server) follow(t *testing.T, topic string, partition int32) func() []broker.Message {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(s.Plain), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(fetchWait),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {partition: kgo.NewOffset().AtStart()}}))
	Must(t, err)
	t.Cleanup(client.Close)
	var all []broker.Message
	return func() []broker.Message {
		ctx, cancel := context.WithTimeout(t.Context(), Patience)
		defer cancel()
		end := &kgo.Record{Topic: topic, Partition: partition}
		Must(t, client.ProduceSync(ctx, end).FirstErr())
		for offset := int64(-1); offset < end.Offset; {
			fetches := client.PollFetches(ctx)
			Must(t, fetches.Err())
			for r := range fetches.RecordsAll() {
				m := broker.Message{Key: r.Key, Value: r.Value}
				for _, h := range r.Headers {
					m.Headers = append(m.Headers, broker.Header{Name: h.Key, Value: string(h.Value)})
				}
				if offset = r.Offset; r.Key != nil {
					all = append(all, m)
				}
			}
		}
		return all
	}
}

// Committed returns the committed records of a topic's partition, as "key=value".
func (s *Server) Committed(t *testing.T, topic string, partition int32) []string {
	t.Helper()
	var pairs []string
	for _, m := range s.follow(t, topic, partition)() {
		pairs = append(pairs, string(m.Key)+"="+string(m.Value))
	}
	return pairs
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Fatalf("got %v, want an error with %q", err, text)
	}
}

// The sink keeps the contract of all sinks.
func TestContract(t *testing.T) {
	s := SharedServer(t)
	t.Parallel()
	producertest.Run(t, func(t *testing.T) producertest.Destination {
		c := s.config(t, "")
		s.CreateTopic(t, c.Topic, 1)
		return producertest.Destination{Protocol: broker.Kafka, Consume: s.follow(t, c.Topic, 0), Open: func(term uint64) producer.Log {
			c.Term = term
			return open(t, c)
		}}
	})
}

// A host that is frozen inside a transaction commits nothing after a takeover. When it wakes it
// stands down, and although it has fenced the new host on the way, that one continues.
func TestStaleHostStandsDown(t *testing.T) {
	s, ctx := SharedServer(t), t.Context()
	t.Parallel()
	c := s.config(t, "")
	s.CreateTopic(t, c.Topic, 1)
	stale := open(t, c)
	load(t, stale)
	Must(t, stale.Commit(ctx, messages("a=1"), map[string][]byte{"mark": []byte("1")}))
	Must(t, stale.client.BeginTransaction())
	Must(t, stale.produce(ctx, stale.marks.append([]*kgo.Record{{Topic: c.Topic, Key: []byte("a"), Value: []byte("stale")}}, statePrefix+"mark", []byte("stale"))))

	c.Term = 2
	current := open(t, c)
	if state := load(t, current); string(state["mark"]) != "1" || len(state) != 1 {
		t.Fatalf("the new host finds %q", state)
	}
	if stale.client.EndTransaction(ctx, kgo.TryCommit) == nil {
		t.Fatal("the stale host has committed")
	}
	_, err := stale.Load(ctx)
	if superseded, ok := errors.AsType[*connector.SupersededError](err); !ok || superseded.Term != 2 {
		t.Fatalf("the stale host takes over again: %v", err)
	}
	if current.Commit(ctx, messages("a=fenced"), nil) == nil {
		t.Fatal("a fenced producer has committed")
	}
	load(t, current)
	Must(t, current.Commit(ctx, messages("a=2"), nil))
	if got := s.Committed(t, c.Topic, 0); !slices.Equal(got, []string{"a=1", "a=2"}) {
		t.Fatalf("consumers see %q", got)
	}
}

// A record that is too large is rejected and commits nothing, also if the limit was lowered a moment
// ago. It fits into the marks as a dead letter, and into the topic once the limit is raised.
func TestRecordTooLarge(t *testing.T) {
	s, ctx := SharedServer(t), t.Context()
	t.Parallel()
	c := s.config(t, "")
	s.CreateTopic(t, c.Topic, 1)
	l := open(t, c)
	load(t, l)
	random := make([]byte, 3<<20)
	rand.Read(random)
	batch, state := messages("a=1", "b="+string(random[:100_000])), map[string][]byte{"letter": random}

	s.SetMaxBytes(t, c.Topic, 50_000)
	if err := l.Commit(ctx, batch, state); !errors.Is(err, kerr.MessageTooLarge) {
		t.Fatalf("under a limit that the log does not know yet: %v", err)
	}
	if got := load(t, l); len(got) > 0 {
		t.Fatalf("the failed transaction has left %d keys", len(got))
	}
	wantError(t, l.Check(&batch[1]), "allows 50000")
	if rejected, ok := errors.AsType[*producer.RejectedError](l.Commit(ctx, batch, state)); !ok || rejected.Index != 1 {
		t.Fatalf("got %v, want the second message rejected", rejected)
	}
	// The largest message that passes the check also passes the broker, beside others.
	largest := messages("c="+string(random[:50_000-batchOverhead-1]), "d="+string(random[:40_000]))
	Must(t, l.Commit(ctx, largest, state))
	if got := load(t, l); !maps.EqualFunc(got, state, bytes.Equal) {
		t.Fatalf("the letter came back with %d bytes", len(got["letter"]))
	}

	s.SetMaxBytes(t, c.Topic, 200_000)
	_, err := l.Poll(ctx)
	Must(t, err)
	Must(t, l.Commit(ctx, batch, map[string][]byte{"letter": nil}))
	if got := s.Committed(t, c.Topic, 0); len(got) != 4 || got[2] != "a=1" || len(load(t, l)) > 0 {
		t.Fatalf("consumers see %d records, want 4, and the letter must be gone", len(got))
	}
}

// When a topic gets more partitions, keys stay where they are, also after a takeover. A warning lasts
// until the settings accept the new number.
func TestAddedPartitionsDoNotMoveKeys(t *testing.T) {
	s, ctx := SharedServer(t), t.Context()
	t.Parallel()
	c := s.config(t, "")
	s.CreateTopic(t, c.Topic, 1)
	l := open(t, c)
	load(t, l)
	batch := messages("a=", "b=", "c=", "d=", "e=", "f=")
	Must(t, l.Commit(ctx, batch, nil))
	s.AddPartitions(t, c.Topic, 2)
	for range 2 {
		warnings, err := l.Poll(ctx)
		if err != nil || len(warnings) != 1 || !strings.Contains(warnings[0], fmt.Sprintf("set partitions: {%s: 2}", c.Topic)) {
			t.Fatalf("got %q, %v", warnings, err)
		}
		Must(t, l.Commit(ctx, batch, nil))
		load(t, l)
	}
	if got := s.Committed(t, c.Topic, 1); len(got) > 0 {
		t.Fatalf("these keys have moved: %q", got)
	}

	c.Partitions = map[string]int32{c.Topic: 3}
	l = open(t, c)
	load(t, l)
	wantError(t, l.Commit(ctx, batch, nil), "asks for 3")
	c.Partitions[c.Topic] = 2
	load(t, l)
	Must(t, l.Commit(ctx, batch, nil))
	if warnings, err := l.Poll(ctx); err != nil || len(warnings) > 0 || len(s.Committed(t, c.Topic, 1)) == 0 {
		t.Fatalf("the new partition is not in use: %q, %v", warnings, err)
	}
}

// A topic that is deleted and created again, or replaced in the settings, makes the sink send snapshots.
// So does the loss of the marks.
func TestNewTopicAsksForSnapshots(t *testing.T) {
	s, ctx := SharedServer(t), t.Context()
	t.Parallel()
	c := s.config(t, "")
	s.CreateTopic(t, c.Topic, 2)
	l := open(t, c)
	load(t, l)
	Must(t, l.Commit(ctx, messages("a=1"), nil))
	s.deleteTopic(t, c.Topic)
	s.CreateTopic(t, c.Topic, 1)
	_, err := l.Poll(ctx)
	wantError(t, err, "deleted and created again")
	for range 2 { // the request survives a takeover
		if load(t, l)[producer.LostKey] == nil {
			t.Fatal("the lost messages went unnoticed")
		}
	}
	Must(t, l.Commit(ctx, messages("a=2"), map[string][]byte{producer.LostKey: nil}))
	if state := load(t, l); len(state) > 0 {
		t.Fatalf("the state is %q", state)
	}
	c.Topic += ".v2"
	if l = open(t, c); load(t, l)[producer.LostKey] == nil {
		t.Fatal("another topic would start without a snapshot")
	}
	s.deleteTopic(t, c.marksTopic())
	if load(t, l)[producer.LostKey] == nil {
		t.Fatal("the lost marks went unnoticed")
	}
}

// Each missing topic or right is named, is no reason for a dead letter, and the rights that the manual
// lists are enough.
func TestMissingTopicsAndRights(t *testing.T) {
	s, ctx := SharedServer(t), t.Context()
	t.Parallel()
	c := s.config(t, fmt.Sprintf("{brokers: [%q], tls: {ca: 'file:%s'}, sasl: {mechanism: plain, user: guest, password: 'file:%s'}}", s.sasl, s.path("cert.pem"), s.path("password")))
	Must(t, Verify(ctx, &c))
	l, marks := open(t, c), c.marksTopic()
	attempt := func() error {
		if _, err := l.Load(ctx); err != nil {
			return err
		}
		return l.Commit(ctx, messages("a=1"), nil)
	}
	waitsFor := func(text string) {
		t.Helper()
		Eventually(t, func() error {
			err := attempt()
			if _, rejected := errors.AsType[*producer.RejectedError](err); rejected || err == nil {
				t.Fatalf("got %v, want it to wait with %q", err, text)
			} else if !strings.Contains(err.Error(), text) {
				return fmt.Errorf("want %q: %w", text, err)
			}
			return nil
		})
	}
	waitsFor("topic " + marks + ": a right is missing")
	s.allowGuest(t, kmsg.ACLResourceTypeTopic, marks, kmsg.ACLOperationWrite, kmsg.ACLOperationDescribeConfigs)
	waitsFor("create the marks topic")
	s.allowGuest(t, kmsg.ACLResourceTypeTopic, marks, kmsg.ACLOperationCreate)
	waitsFor("grant Write on the transactional id " + marks)
	s.allowGuest(t, kmsg.ACLResourceTypeTransactionalId, marks, kmsg.ACLOperationWrite)
	waitsFor("topic " + marks + ": a right is missing")
	s.allowGuest(t, kmsg.ACLResourceTypeTopic, marks, kmsg.ACLOperationRead)
	s.allowGuest(t, kmsg.ACLResourceTypeTopic, c.Topic, kmsg.ACLOperationDescribe, kmsg.ACLOperationDescribeConfigs)
	waitsFor("topic " + c.Topic + " does not exist")
	s.CreateTopic(t, c.Topic, 1)
	waitsFor("topic " + c.Topic + ": a right is missing")
	s.allowGuest(t, kmsg.ACLResourceTypeTopic, c.Topic, kmsg.ACLOperationWrite)
	Eventually(t, attempt)
	if got := s.Committed(t, c.Topic, 0); !slices.Equal(got, []string{"a=1"}) {
		t.Fatalf("consumers see %q", got)
	}
}

// Every kind of login works, and Verify refuses a wrong password and an unknown authority.
func TestLogins(t *testing.T) {
	s := SharedServer(t)
	t.Parallel()
	login := func(mechanism, file string) string {
		return fmt.Sprintf("{brokers: [%q], tls: {ca: 'file:DIR/cert.pem'}, sasl: {mechanism: %s, user: grid, password: 'file:DIR/%s'}}", s.sasl, mechanism, file)
	}
	for settings, want := range map[string]string{
		login("plain", "password"):         "",
		login("scram-sha-256", "password"): "",
		login("scram-sha-512", "password"): "",
		login("scram-sha-512", "key.pem"):  "SASL_AUTHENTICATION_FAILED",
		login("plain", "none"):             "sasl.password",
		fmt.Sprintf("{brokers: [%q], tls: {ca: 'file:DIR/cert.pem', cert: 'file:DIR/cert.pem', key: 'file:DIR/key.pem'}}", s.mutual): "",
		fmt.Sprintf("{brokers: [%q], tls: {}}", s.mutual): "certificate",
	} {
		c := s.config(t, strings.ReplaceAll(settings, "DIR", s.dir))
		if want == "" {
			load(t, open(t, c))
			continue
		}
		Eventually(t, func() error { // Verify accepts a broker that is too slow
			if err := Verify(t.Context(), &c); err == nil || !strings.Contains(err.Error(), want) {
				return fmt.Errorf("%s: got %w, want %q", settings, err, want)
			}
			return nil
		})
	}
}

// A marks topic that retention could empty is never written.
func TestMarksTopicMustBeCompacted(t *testing.T) {
	s := SharedServer(t)
	t.Parallel()
	for _, policy := range []string{"delete", "compact,delete"} {
		c := s.config(t, "")
		s.CreateTopic(t, c.marksTopic(), 1, "cleanup.policy", policy)
		if _, err := open(t, c).Load(t.Context()); !errors.Is(err, errNotCompacted) {
			t.Errorf("%s: got %v", policy, err)
		}
	}
}
