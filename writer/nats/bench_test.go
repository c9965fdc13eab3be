//go:build proof

package nats

import (
	"strconv"
	"testing"

	natsgo "github.com/nats-io/nats.go"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/natstest"
	"github.com/spacegrid/spacegrid/internal/connect/producer"
)

// BenchmarkPublish compares the sink with a bare publisher of atomic batches, on a stream on disk. An
// operation is one full batch of 100-byte values.
func BenchmarkPublish(b *testing.B) {
	const changes = maxBatch - 2
	server, value := natstest.Start(b, "", ""), make([]byte, 100)
	run := func(name string, open func(must func(error)) (batch func(n int))) {
		server.CreateStream(name, nil)
		b.Run(name, func(b *testing.B) {
			batch := open(func(err error) {
				if err != nil {
					b.Fatal(err)
				}
			})
			for n := 0; b.Loop(); n++ {
				batch(n)
			}
			b.ReportMetric(float64(b.N*changes)/b.Elapsed().Seconds(), "messages/s")
		})
	}
	run("bare", func(must func(error)) func(int) {
		c, err := connect(&Config{URL: server.URL()})
		must(err)
		b.Cleanup(c.close)
		return func(n int) {
			for i := 1; i <= changes; i++ {
				m := &natsgo.Msg{Subject: "bare.orders.1", Data: value, Header: natsgo.Header{"Nats-Batch-Id": {strconv.Itoa(n)}, "Nats-Batch-Sequence": {strconv.Itoa(i)}}}
				if i < changes {
					err = c.nc.PublishMsg(m)
				} else {
					m.Header.Set("Nats-Batch-Commit", "1")
					_, err = c.request(b.Context(), m)
				}
				must(err)
			}
		}
	})
	run("sink", func(must func(error)) func(int) {
		sink, err := Open(configFor(server, "sink", 1))
		must(err)
		b.Cleanup(func() { sink.(*producer.Sink).Close() })
		fence := datapump.Fence{Partition: 1, History: space.History{1}}
		standing, err := sink.Fence(b.Context(), fence)
		must(err)
		seq, def := standing.Seq, space.AppendDefinition(nil, &space.Definition{ID: 1, Name: "orders"})
		return func(int) {
			s := datapump.Section{Partition: 1, History: fence.History, After: seq, Changes: make([]space.Change, changes+1)}
			for i := range s.Changes {
				seq++
				s.Changes[i] = space.Change{Seq: seq, Op: space.Updated, Space: 1, Key: []byte("order-1"), Value: value}
			}
			s.Changes[0].Op, s.Changes[0].Value, s.Through = space.Defined, def, seq
			must(sink.Apply(b.Context(), &datapump.Batch{Sections: []datapump.Section{s}}))
		}
	})
}
