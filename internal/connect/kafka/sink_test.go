//go:build proof

package kafka_test

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/connect/kafka"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
	"github.com/spacegrid/spacegrid/internal/server/sinkkinds"
)

// shop is a grid of three members in this process, with a space "orders".
type shop struct {
	testing.TB
	*grid.Grid

	name    string // of the grid, and the start of its topics' names
	cluster *gridtest.Cluster
	broker  *kafka.Server
	orders  space.Definition
}

func newShop(tb testing.TB, broker *kafka.Server) *shop {
	tb.Helper()
	s := &shop{TB: tb, name: rand.Text(), broker: broker}
	s.cluster = gridtest.New(tb, 3, gridtest.WithConfig(func(c *grid.Config) { c.Sinks = sinkkinds.All(s.name) }), groupstest.PerMember)
	s.Grid = s.cluster.Dial()
	var err error
	s.orders, err = s.CreateSpace(tb.Context(), space.Definition{Name: "orders", Shape: space.ShapeFields, Fields: []space.Field{{Path: "total", Type: predicate.Number}}})
	kafka.Must(tb, err)
	return s
}

func (s *shop) topic(sink string) string { return s.name + "." + sink }

func (s *shop) addSink(name, settings string, spaces ...string) error {
	config := fmt.Sprintf("brokers: [%q]\ntopic: %s\n%s", s.broker.Plain, s.topic(name), settings)
	return s.AddSink(s.Context(), grid.SinkDefinition{Name: name, Kind: "kafka", Required: true, Spaces: spaces, Config: config})
}

// writeOp returns the operation that writes an order, given as JSON.
func (s *shop) writeOp(key, value string) space.Op {
	fields, err := msgp.FromJSON(nil, []byte(value))
	kafka.Must(s, err)
	return space.Op{Code: space.OpWrite, Space: s.orders.ID, Key: []byte(key), Kind: space.KindFields, Value: fields}
}

func (s *shop) do(ops ...space.Op) {
	s.Helper()
	b := s.NewBatch()
	for _, op := range ops {
		b.Do(op)
	}
	kafka.Must(s, s.Run(s.Context(), b))
	for i := range ops {
		_, err := b.Result(i)
		kafka.Must(s, err)
	}
}

func (s *shop) flush(sink string) {
	s.Helper()
	ctx, cancel := context.WithTimeout(s.Context(), kafka.Patience)
	defer cancel()
	kafka.Eventually(s, func() error { return s.FlushSink(ctx, sink) })
}

// status returns a sink's status on each member.
func (s *shop) status(sink string) (all []grid.SinkStatus) {
	for i := range 3 {
		raw, err := s.Inspect(s.Context(), grid.MemberID(s.cluster.Name(i)), "sinks")
		kafka.Must(s, err)
		var sinks []grid.SinkStatus
		kafka.Must(s, json.Unmarshal(raw, &sinks))
		all = append(all, slices.DeleteFunc(sinks, func(x grid.SinkStatus) bool { return x.Sink != sink })...)
	}
	return all
}

// awaitStatus waits until a member's status of a sink is as wanted.
func (s *shop) awaitStatus(sink, what string, want func(grid.SinkStatus) bool) {
	s.Helper()
	kafka.Eventually(s, func() error {
		if all := s.status(sink); !slices.ContainsFunc(all, want) {
			return fmt.Errorf("no member reports %s: %+v", what, all)
		}
		return nil
	})
}

// Kafka Connect's JsonConverter and the CloudEvents SDK decode every kind of message, with every type
// of value, and find each record in the partition that Java would choose. A filter applies to changes
// and to snapshots, and the grid's own spaces stay private.
func TestJavaDecodesEveryFormat(t *testing.T) {
	broker := kafka.SharedServer(t)
	t.Parallel()
	s, ctx := newShop(t, broker), t.Context()
	formats := map[string]string{
		"debezium": "", "schemas": "schemas: true", "cloudevents": "format: cloudevents",
		"value": "format: value\nfilter: {steps: [{drop: [all], in: [orders]}]}",
	}
	var topics []string
	for name, settings := range formats {
		broker.CreateTopic(t, s.topic(name), 3)
		kafka.Must(t, s.addSink(name, settings))
		topics = append(topics, s.topic(name), name)
	}
	flush := func() {
		for name := range formats {
			s.flush(name)
		}
	}
	flush()
	blobs, err := s.CreateSpace(ctx, space.Definition{Name: "blobs", Shape: space.ShapeBytes})
	kafka.Must(t, err)
	system, err := s.CreateSpace(ctx, space.Definition{Name: "spacegrid.answers"})
	kafka.Must(t, err)
	s.do(space.Op{Code: space.OpWrite, Space: system.ID, Key: []byte("private")}, s.writeOp("o 1é", `{"total":1}`), s.writeOp("gone", `{"total":3}`))
	s.do(s.writeOp("o 1é", `{"total":2.5}`),
		s.writeOp("types", `{"total":9007199254740993,"all":[{"a":null}],"b":{"$bytes":"aGk="},"t":{"$time":"2026-01-02T03:04:05Z"},"u":18446744073709551615,"i":{"$float":"+Inf"},"y":true}`),
		space.Op{Code: space.OpTake, Space: s.orders.ID, Key: []byte("gone")},
		space.Op{Code: space.OpWrite, Space: blobs.ID, Key: []byte("empty")},
		space.Op{Code: space.OpWrite, Space: blobs.ID, Key: []byte{0xff}, Value: []byte{0xfe}})
	flush()
	kafka.Must(t, s.DropSpace(ctx, "blobs"))
	for name := range formats {
		kafka.Must(t, s.ResyncSink(ctx, name))
	}
	flush()

	seen := map[string]string{} // by sink and key
	resets := map[string][3]int{}
	type message struct {
		row        string
		resets     int  // in its partition of the topic, so far
		afterReset bool // one of them came since the key's previous message
	}
	last := map[string]message{}
	for _, r := range broker.ConsumeInJava(t, topics...) {
		sink := strings.TrimPrefix(r.Topic, s.topic(""))
		if n := resets[sink]; r.Op == "m" {
			n[r.Partition]++
			resets[sink] = n
		}
		// A snapshot that is interrupted starts again with another reset, so its rows may come once after each.
		key, row := sink+" "+r.Key, strings.TrimPrefix(r.Op, "spacegrid.entry.")+r.Value+" "
		before, known := last[key]
		now := message{row, resets[sink][r.Partition], known && before.resets < resets[sink][r.Partition]}
		if last[key] = now; !now.afterReset || !before.afterReset || before.row != row {
			seen[key] += row
		}
	}
	const (
		plain = `{"all":[{"a":null}],"b":"aGk=","i":"Infinity","t":"2026-01-02T03:04:05Z","total":9007199254740993,"u":"18446744073709551615","y":true}`
		typed = `{"all":"[{\"a\":null}]","b":"aGk=","i":"Infinity","t":"2026-01-02T03:04:05Z","total":9007199254740993,"u":"18446744073709551615","y":true}`
		kept  = `{"b":"aGk=","i":"Infinity","t":"2026-01-02T03:04:05Z","u":"18446744073709551615","y":true,"total":9007199254740993}`
	)
	for key, want := range map[string]string{
		"debezium o 1é":    `c{"total":1} u{"total":2.5} r{"total":2.5} `,
		"debezium private": "",
		"debezium gone":    `c{"total":3} d tombstone `,
		"debezium types":   "c" + plain + " r" + plain + " ",
		"debezium /w==":    `c{"encoding":"base64","value":"/g=="} `,
		"schemas o 1é":     `c{"total":1.0} u{"total":2.5} r{"total":2.5} `,
		"schemas gone":     `c{"total":3.0} d tombstone `,
		"schemas types":    "c" + typed + " r" + typed + " ",
		"schemas empty":    `c{"encoding":null,"value":""} `,
		"cloudevents o 1é": `created{"total":1} updated{"total":2.5} snapshot{"total":2.5} `,
		"cloudevents gone": `created{"total":3} deleted{"total":3} `,
		"cloudevents %FF":  "created\ufffd ",
		"value gone":       `value{"total":3} tombstone `,
		"value types":      "value" + kept + " value" + kept + " ",
		"value empty":      "value ",
	} {
		if seen[key] != want {
			t.Errorf("%s:\n got %s\nwant %s", key, seen[key], want)
		}
	}
	for name := range formats {
		if n := resets[name]; n[0] < 2 || n[0] != n[1] || n[0] != n[2] {
			t.Errorf("%s: the partitions have %v resets, want the same in each", name, n)
		}
	}
}

// A sink that cannot work is refused when it is added. One that lacks its topic waits and says so. A
// record that is too large becomes a dead letter, which holds back only its key and can be replayed.
func TestSinkReportsItsProblems(t *testing.T) {
	broker := kafka.SharedServer(t)
	t.Parallel()
	s, ctx := newShop(t, broker), t.Context()
	broker.CreateTopic(t, s.topic("loose"), 1)
	long := strings.Repeat("x", space.MaxNameBytes)
	_, err := s.CreateSpace(ctx, space.Definition{Name: long})
	kafka.Must(t, err)
	config := fmt.Sprintf("{brokers: [%q], topic: '%s.{space}'}", broker.Plain, long)
	if err := s.AddSink(ctx, grid.SinkDefinition{Name: "bad", Kind: "kafka", Spaces: []string{long}, Config: config}); err == nil || !strings.Contains(err.Error(), "not a topic name") {
		t.Fatalf("a space whose topic's name is too long gives %v", err)
	}
	kafka.Eventually(t, func() error {
		err := s.addSink("bad", "marks_topic: "+s.topic("loose"))
		if err == nil { // the broker was too slow
			kafka.Must(t, s.RemoveSink(ctx, "bad"))
		} else if strings.Contains(err.Error(), "cleanup.policy=compact") {
			return nil
		}
		return fmt.Errorf("a marks topic that is not compacted gives %w", err)
	})

	kafka.Must(t, s.addSink("events", "format: value", "orders"))
	s.do(s.writeOp("a", `{"total":1}`))
	s.awaitStatus("events", "the missing topic", func(x grid.SinkStatus) bool { return strings.Contains(x.Trouble, "does not exist (create it)") })
	broker.CreateTopic(t, s.topic("events"), 1, "max.message.bytes", "2000")
	s.flush("events")

	large := `{"note":"` + strings.Repeat("x", 3000) + `"}`
	for _, op := range []space.Op{s.writeOp("a", large), s.writeOp("a", `{"total":3}`), s.writeOp("b", `{"total":4}`)} {
		s.do(op)
	}
	s.flush("events")
	letters, err := s.DeadLetters(ctx, "events", grid.DeadLetterID{}, 10)
	if err != nil || len(letters) != 2 || !strings.Contains(letters[0].Reason, "allows 2000") || !letters[1].Parked {
		t.Fatalf("the dead letters are %+v, %v", letters, err)
	}
	broker.SetMaxBytes(t, s.topic("events"), 5000)
	kafka.Must(t, s.ReplayDeadLetter(ctx, "events", letters[0].DeadLetterID))
	if got, want := broker.Committed(t, s.topic("events"), 0), []string{`a={"total":1}`, `b={"total":4}`, "a=" + large, `a={"total":3}`}; !slices.Equal(got, want) {
		t.Errorf("consumers see %.60q, want %.60q", got, want)
	}

	broker.AddPartitions(t, s.topic("events"), 2)
	s.awaitStatus("events", "the new partition", func(x grid.SinkStatus) bool {
		return len(x.Warnings) == 1 && strings.Contains(x.Warnings[0], "has 2 partitions")
	})
}
