//go:build proof

package kafka_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/broker"
	"github.com/spacegrid/spacegrid/internal/connect/kafka"
)

// BenchmarkSink measures how fast three members drain a backlog into Kafka: reading the changelogs,
// sending batches to the host, encoding, and committing with the marks. In turn with it, a bare
// producer commits the same records, encoded beforehand, in as many transactions.
func BenchmarkSink(b *testing.B) {
	const changes, partitions = 100_000, 4
	server := kafka.SharedServer(b)
	s, ctx := newShop(b, server), b.Context()
	server.CreateTopic(b, s.topic("sink"), partitions)
	server.CreateTopic(b, s.topic("bare"), partitions)
	kafka.Must(b, s.addSink("sink", ""))
	bare, err := kgo.NewClient(kgo.SeedBrokers(server.Plain), kgo.TransactionalID(s.name), kgo.DefaultProduceTopic(s.topic("bare")))
	kafka.Must(b, err)
	defer bare.Close()
	encoder := broker.NewEncoder(broker.Settings{}, broker.Kafka, s.name)
	batches := func() (n int) {
		for _, status := range s.status("sink") {
			n += int(status.Batches)
		}
		return n
	}

	keys := 0
	round := func() (sinkTime, bareTime time.Duration) {
		kafka.Must(b, s.AlterSink(ctx, "sink", grid.SinkAlteration{Paused: new(true)}))
		ops, records := make([]space.Op, changes), make([]*kgo.Record, changes)
		for i := range ops {
			keys++
			ops[i] = s.writeOp(fmt.Sprint("order-", keys), fmt.Sprintf(`{"customer":"customer-%d","total":%d.5,"status":"paid","city":"Bern","items":[%d,2,3]}`, keys%9973, keys%1000, keys))
			change := space.Change{Seq: space.Seq(keys), Op: space.Written, Kind: space.KindFields, Key: ops[i].Key, Value: ops[i].Value}
			messages, err := encoder.Append(nil, &broker.Event{Space: &s.orders, Change: &change, Time: time.Now()})
			kafka.Must(b, err)
			records[i] = &kgo.Record{Key: messages[0].Key, Value: messages[0].Value}
		}
		for part := range slices.Chunk(ops, 1000) {
			s.do(part...)
		}
		before, start := batches(), time.Now()
		kafka.Must(b, s.AlterSink(ctx, "sink", grid.SinkAlteration{Paused: new(false)}))
		s.flush("sink")
		sinkTime = time.Since(start)

		size := changes / max(batches()-before, 1)
		start = time.Now()
		for part := range slices.Chunk(records, size) {
			kafka.Must(b, bare.BeginTransaction())
			kafka.Must(b, bare.ProduceSync(ctx, part...).FirstErr())
			kafka.Must(b, bare.EndTransaction(ctx, kgo.TryCommit))
		}
		b.ReportMetric(float64(size), "changes/txn")
		return sinkTime, time.Since(start)
	}
	round() // warms up the JVM
	var sinkTime, bareTime time.Duration
	for b.Loop() {
		x, y := round()
		sinkTime, bareTime = sinkTime+x, bareTime+y
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(float64(b.N*changes)/sinkTime.Seconds(), "sink-changes/s")
	b.ReportMetric(float64(b.N*changes)/bareTime.Seconds(), "bare-records/s")
	b.ReportMetric(bareTime.Seconds()/sinkTime.Seconds(), "sink/bare")
}
