//go:build proof

package nats

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/datapump/sinktest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/broker"
	"github.com/spacegrid/spacegrid/internal/connect/connector"
	"github.com/spacegrid/spacegrid/internal/connect/natstest"
	"github.com/spacegrid/spacegrid/internal/connect/producer"
	"github.com/spacegrid/spacegrid/internal/connect/producer/producertest"
)

func configFor(s *natstest.Server, stream string, term uint64) Config {
	return Config{URL: s.URL(), Stream: stream, Subject: stream, Format: "value", Name: "events", Partitions: 2, Term: term}
}

// The sink keeps the contract of all sinks, as a consumer of the stream sees it.
func TestContract(t *testing.T) {
	t.Parallel()
	s, streams := natstest.Start(t, "", ""), 0
	producertest.Run(t, func(*testing.T) producertest.Destination {
		streams++
		name := fmt.Sprint("s", streams)
		s.CreateStream(name, natstest.Fields{"storage": "memory"})
		return producertest.Destination{
			Protocol: broker.NATS,
			Open:     func(term uint64) producer.Log { return &streamLog{cfg: configFor(s, name, term)} },
			Consume: func() (all []broker.Message) {
				for _, m := range s.Consume(name, name+".*.*") {
					key, _ := url.PathUnescape(m.Headers[keyHeader])
					message := broker.Message{Key: []byte(key), Value: m.Data}
					for name, value := range m.Headers {
						message.Headers = append(message.Headers, broker.Header{Name: name, Value: value})
					}
					all = append(all, message)
				}
				return all
			},
		}
	})
}

// rig is one partition and a stream "shop" on a server of its own.
type rig struct {
	*testing.T

	server *natstest.Server
	src    *sinktest.Source
	sink   *producer.Sink
	term   uint64
}

func newRig(t *testing.T, jetstream string, stream natstest.Fields) *rig {
	t.Parallel()
	r := &rig{T: t, server: natstest.Start(t, "", jetstream), src: sinktest.NewSource(1, space.History{1})}
	r.server.CreateStream("shop", stream)
	r.src.Define(1)
	r.newHost()
	return r
}

func (r *rig) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

// newHost opens the sink with the next term, and leaves the previous one running.
func (r *rig) newHost() {
	r.term++
	sink, err := Open(configFor(r.server, "shop", r.term))
	r.must(err)
	own := sink.(*producer.Sink)
	r.sink = own
	r.Cleanup(func() { own.Close() })
}

// moveHost closes the sink and opens it with the next term.
func (r *rig) moveHost() {
	r.must(r.sink.Close())
	r.newHost()
}

// flush feeds the sink with a pump until it has everything.
func (r *rig) flush() {
	r.Helper()
	pump, err := datapump.Open(datapump.Config{Name: "events", Sink: r.sink, EveryChange: true, Backoff: datapump.Backoff{Base: time.Millisecond}})
	r.must(err)
	defer pump.Close()
	r.must(pump.Add(1, r.src))
	ctx, cancel := context.WithTimeout(r.Context(), time.Minute)
	defer cancel()
	if err := pump.Flush(ctx); err != nil {
		r.Fatalf("%v: %+v", err, pump.Status())
	}
}

// consumed returns the stream's messages as "key=value" or "reset". Values are cut short.
func (r *rig) consumed() (all []string) {
	for _, m := range r.server.Consume("shop", "shop.*.*") {
		if m.Headers["spacegrid-reset"] != "" {
			all = append(all, "reset")
		} else {
			all = append(all, fmt.Sprintf("%s=%.4s", m.Headers[keyHeader], m.Data))
		}
	}
	return all
}

func (r *rig) expect(want ...string) {
	r.Helper()
	if got := r.consumed(); !slices.Equal(got, want) {
		r.Fatalf("the stream has %d messages %.200s, want %d: %.200s", len(got), fmt.Sprint(got), len(want), fmt.Sprint(want))
	}
}

// writeCommand writes n keys in one command, and returns their messages.
func (r *rig) writeCommand(n int, value string) (messages []string) {
	var c space.Command
	for i := range n {
		c.Ops = append(c.Ops, space.Op{Code: space.OpWrite, Space: 1, Key: strconv.AppendInt(nil, int64(i), 10), Value: []byte(value)})
		messages = append(messages, fmt.Sprintf("%d=%.4s", i, value))
	}
	r.src.Apply(c)
	return messages
}

// failingLog loses the acknowledgement of its nth commit with messages.
type failingLog struct {
	*streamLog

	n atomic.Int32
}

func (l *failingLog) Commit(ctx context.Context, messages []producer.Message, updates map[string][]byte) error {
	err := l.streamLog.Commit(ctx, messages, updates)
	if err == nil && len(messages) > 0 && l.n.Add(-1) == 0 {
		return errors.New("the acknowledgement is lost")
	}
	return err
}

// failAt replaces the sink by one with a failingLog.
func (r *rig) failAt(n int32) {
	r.must(r.sink.Close())
	r.term++
	l := &failingLog{streamLog: &streamLog{cfg: configFor(r.server, "shop", r.term)}}
	l.n.Store(n)
	sink := producer.Open(producer.Config{Log: l, Encoder: broker.NewEncoder(l.cfg.format(), broker.NATS, "")})
	r.sink = sink
	r.Cleanup(func() { sink.Close() })
}

// A command with more changes than a batch holds arrives once and in order, also if the sink fails in
// the middle of it and the server is away for longer than its duplicate window.
func TestALargeCommandSurvivesAnOutage(t *testing.T) {
	const window = 100 * time.Millisecond
	r := newRig(t, "", natstest.Fields{"duplicate_window": window})
	want := r.writeCommand(1024, "1")
	r.failAt(1)
	_, err := r.sink.Fence(t.Context(), r.src.Fence())
	r.must(err)
	if r.sink.Apply(t.Context(), &datapump.Batch{Sections: []datapump.Section{r.src.Section(0, r.src.Last())}}) == nil {
		t.Fatal("the batch succeeded without an acknowledgement")
	}
	if got := len(r.consumed()); got == 0 || got >= maxBatch {
		t.Fatalf("the first commit has %d messages", got)
	}
	r.server.Kill()
	time.Sleep(2 * window)
	r.server.Restart()
	r.moveHost()
	r.flush()
	r.expect(want...)
}

// The sink finds out that a server takes smaller batches.
func TestALowerLimitOnBatches(t *testing.T) {
	r := newRig(t, "limits { batch { max_msgs: 200 } }", nil)
	want := r.writeCommand(450, "1")
	r.flush()
	r.expect(want...)
}

// A host that has been replaced writes nothing, and learns of the higher term.
func TestAStalePublisherIsRefused(t *testing.T) {
	r := newRig(t, "", nil)
	stale := &streamLog{cfg: configFor(r.server, "shop", 0)}
	defer stale.Close()
	_, err := stale.Load(t.Context())
	r.must(err)
	r.src.Put(1, "a b.>", "1")
	r.flush()
	message := producer.Message{Message: broker.Message{Value: []byte("1")}, Space: "x", EntryKey: []byte("a")}
	if err := stale.Commit(t.Context(), []producer.Message{message}, map[string][]byte{}); !hasCode(err, codeWrongSequence) {
		t.Errorf("the stale host's batch is answered with %v", err)
	}
	_, err = stale.Load(t.Context())
	if superseded, ok := errors.AsType[*connector.SupersededError](err); !ok || superseded.Term != r.term {
		t.Errorf("the stale host's takeover is answered with %v", err)
	}
	r.expect("a%20b.>=1")
}

// When the stream loses its mark, the next host continues from the checkpoint. Without a valid one, it
// sends a reset and a snapshot instead of repeating changes.
func TestARemovedMark(t *testing.T) {
	r := newRig(t, "", natstest.Fields{"max_age": 200 * time.Millisecond, "duplicate_window": 100 * time.Millisecond})
	r.src.Put(1, "a", "1")
	r.flush()
	r.moveHost()
	for deadline := time.Now().Add(time.Minute); r.server.API("STREAM.INFO.shop", nil)["state"].(map[string]any)["messages"] != 0.0; {
		if time.Sleep(20 * time.Millisecond); time.Now().After(deadline) {
			t.Fatal("the mark does not expire")
		}
	}
	r.server.UpdateStream("shop", nil)
	r.src.Put(1, "b", "2")
	r.flush()
	r.expect("b=2")

	r.src.Apply(space.Command{Ops: []space.Op{{Code: space.OpTake, Space: 1, Key: []byte("a")}}})
	r.moveHost()
	r.server.Publish("shop.stranger", nil)
	r.server.API("STREAM.PURGE.shop", nil)
	r.flush()
	r.expect("reset", "b=2")
}

// A message that is too large becomes a dead letter, which outlasts the stream's limits and the host.
// Once the limit is raised, a replay sends it and the changes behind it in order.
func TestTooLargeAMessageIsADeadLetter(t *testing.T) {
	r := newRig(t, "", natstest.Fields{"max_msg_size": minMessageBytes})
	r.src.Put(1, "0", strings.Repeat("x", 600<<10))
	dead := datapump.LetterID{Partition: 1, Seq: r.src.Last()}
	parked := r.writeCommand(1010, "2")
	r.src.Put(1, "other", "1")
	r.flush()
	r.expect("other=1")
	r.moveHost()
	r.server.API("STREAM.PURGE.shop", nil)
	if err := r.sink.Replay(t.Context(), dead); err == nil || !strings.Contains(err.Error(), "max_msg_size") {
		t.Fatalf("a replay under the same limit is answered with %v", err)
	}

	r.failAt(1)
	r.server.UpdateStream("shop", nil)
	if r.sink.Replay(t.Context(), dead) == nil {
		t.Fatal("the replay succeeded without an acknowledgement")
	}
	letters, err := r.sink.List(t.Context(), datapump.LetterID{}, 1)
	if err != nil || len(letters) != 1 || letters[0].Parked {
		t.Fatalf("an interrupted replay leaves %+v, %v", letters, err)
	}
	r.must(r.sink.Replay(t.Context(), letters[0].ID()))
	r.expect(append([]string{"0=xxxx"}, parked...)...)
}

// A first snapshot has no reset. One that follows a gap, or an interrupted snapshot, starts with one.
func TestSnapshotsStartWithAReset(t *testing.T) {
	r := newRig(t, "", nil)
	r.writeCommand(1200, "1")
	r.src.Trim(r.src.Last())
	r.failAt(1)
	r.flush()
	got := r.consumed()
	if at := slices.Index(got, "reset"); at != maxBatch-1 || len(slices.Compact(slices.Sorted(slices.Values(got[at+1:])))) != 1200 || len(got) != at+1201 {
		t.Fatalf("an interrupted snapshot gives %d messages, with a reset at %d", len(got), at)
	}
	r.src.Put(1, "0", "2")
	r.src.Trim(r.src.Last())
	r.flush()
	if more := r.consumed()[len(got):]; len(more) != 1201 || more[0] != "reset" || !slices.Contains(more, "0=2") {
		t.Fatalf("a gap gives %d messages: %.100s", len(more), fmt.Sprint(more))
	}
}

// The state stream does not grow with the updates of the state, and the state survives its compaction.
func TestTheStateStreamIsCompacted(t *testing.T) {
	r := newRig(t, "", nil)
	l := &streamLog{cfg: configFor(r.server, "shop", 1)}
	defer l.Close()
	_, err := l.Load(t.Context())
	r.must(err)
	r.must(l.Commit(t.Context(), nil, records{"kept": {1}, "deleted": {1}}))
	for i := range 40 {
		r.must(l.Commit(t.Context(), nil, records{"large": slices.Repeat([]byte{byte(i)}, 100<<10)}))
	}
	r.must(l.Commit(t.Context(), nil, records{"deleted": nil}))
	state, err := l.Load(t.Context())
	if err != nil || len(state) != 2 || state["kept"][0] != 1 || state["large"][0] != 39 || l.chainBytes > 2*compactSlack {
		t.Errorf("%d records in %d bytes: %v", len(state), l.chainBytes, err)
	}
	r.server.API("STREAM.DELETE.shop_spacegrid", nil)
	if state, err := l.Load(t.Context()); err != nil || state[producer.LostKey] == nil {
		t.Errorf("without the state stream, the state has %d records: %v", len(state), err)
	}
}

// Check names what is wrong with a server, a stream or the settings, and creates nothing.
func TestCheck(t *testing.T) {
	r := newRig(t, "", nil)
	r.flush()
	for name, config := range map[string]natstest.Fields{
		"queue": {"retention": "workqueue"}, "interest": {"retention": "interest"}, "plain": {"allow_atomic": false},
		"shared": {"subjects": []string{"shared.>", "more"}}, "tiny": {"max_msg_size": 1000}, "good": nil,
		"short": {"discard": "new", "max_msgs": 2},
	} {
		r.server.CreateStream(name, config)
	}
	stream := func(name string) func(*Config) { return func(c *Config) { c.Stream, c.Subject = name, name } }
	for want, change := range map[string]func(*Config){
		"":                          stream("good"),
		"policy workqueue":          stream("queue"),
		"policy interest":           stream("interest"),
		"--allow-batch":             stream("plain"),
		"serve this sink alone":     stream("shared"),
		"max_msgs to at least 3":    stream("short"),
		"up to 1000 bytes":          stream("tiny"),
		"there is no stream absent": stream("absent"),
		"belongs to sink events":    func(c *Config) { c.Name = "other" },
		"has version 2.11.4":        func(c *Config) { c.URL = oldServer(t) },
		"may not hold credentials":  func(c *Config) { c.URL = "nats://grid:secret@" + r.server.Addr },
		"url lists the servers":     func(c *Config) { c.URL = "" },
		"subject is a prefix":       func(c *Config) { c.Subject = "shop.>" },
		"stream is the name":        func(c *Config) { c.Stream = "a.b" },
		"go together":               func(c *Config) { c.User = "grid" },
		`format "avro" is unknown`:  func(c *Config) { c.Format = "avro" },
	} {
		c := configFor(r.server, "shop", 0)
		change(&c)
		if err := Check(t.Context(), c); (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	if names := r.server.API("STREAM.NAMES", nil); names["total"] != 9.0 {
		t.Errorf("the streams are %v", names["streams"])
	}
}

// oldServer answers one handshake as a server without atomic batches does.
func oldServer(t *testing.T) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		nc, err := l.Accept()
		if err != nil {
			return
		}
		defer nc.Close()
		fmt.Fprint(nc, "INFO {\"version\":\"2.11.4\",\"headers\":true,\"max_payload\":1048576}\r\n")
		for lines := bufio.NewScanner(nc); lines.Scan(); {
			if lines.Text() == "PING" {
				fmt.Fprint(nc, "PONG\r\n")
			}
		}
	}()
	return "nats://" + l.Addr().String()
}
