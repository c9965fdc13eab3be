package writer_test

import (
	"context"
	"encoding/binary"
	"math/rand/v2"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/disk/store"
	"github.com/spacegrid/spacegrid/writer"
)

const (
	benchPartitions = 64
	benchKeys       = 5_000_000
	benchValue      = 100 // bytes
	benchShare      = datapump.DefaultBatchChanges / benchPartitions
)

// endless is a partition that always has more changes: overwrites of uniformly
// drawn keys, 16 bytes long.
type endless struct {
	id      space.PartitionID
	rng     *rand.Rand
	value   []byte
	changes []space.Change
}

func newEndless(id space.PartitionID) *endless {
	e := &endless{id: id, rng: newRand(uint64(id)), value: make([]byte, benchValue)}
	for i := range e.value {
		e.value[i] = byte(e.rng.Uint32()) & 15 // compresses to about half
	}
	def := space.Definition{ID: 1, Name: "default"}
	e.changes = []space.Change{{Seq: 1, Op: space.Defined, Space: 1, Value: space.AppendDefinition(nil, &def)}}
	return e
}

func (e *endless) key() []byte {
	k := make([]byte, 16)
	binary.BigEndian.PutUint64(k[8:], e.rng.Uint64N(benchKeys/benchPartitions))
	return k
}

func (e *endless) Describe() datapump.Description {
	return datapump.Description{History: space.History{1}, Epoch: 1, Last: 1 << 40}
}

func (e *endless) Read(dst []space.Change, after space.Seq, _ int) ([]space.Change, error) {
	if after == 0 {
		return append(dst, e.changes[0]), nil
	}
	for i := range space.Seq(benchShare) {
		dst = append(dst, space.Change{
			Seq: after + i + 1, Op: space.Updated, Space: 1, Order: 1, Previous: 1, Key: e.key(), Value: e.value,
		})
	}
	return dst, nil
}

func (e *endless) Cut(context.Context) (datapump.Cut, error) { panic("never trimmed") }

// The pump into a store on disk, and plain Pebble batches of the same changes
// and the same size, each synced, in the same run: changes per second over the
// benchmark's time (-benchtime 5s).
func BenchmarkPump(b *testing.B) {
	b.Run("pump", func(b *testing.B) {
		s, err := store.Open(store.Config{Dir: b.TempDir(), OnFatal: func(err error) { b.Error(err) }})
		if err != nil {
			b.Fatal(err)
		}
		defer s.Close()
		var durable atomic.Int64
		target := make(chan struct{}, 1)
		p, err := datapump.Open(datapump.Config{Sink: writer.New(s, nil), BatchBytes: 1 << 20, OnDurable: func(datapump.Watermark) {
			if durable.Add(benchShare) >= int64(b.N) {
				select {
				case target <- struct{}{}:
				default:
				}
			}
		}})
		if err != nil {
			b.Fatal(err)
		}
		b.ResetTimer()
		for id := range space.PartitionID(benchPartitions) {
			if err := p.Add(id, newEndless(id)); err != nil {
				b.Fatal(err)
			}
		}
		<-target
		b.StopTimer()
		st := p.Status().Stats
		p.Close()
		b.ReportMetric(float64(st.Read)/float64(st.Batches), "changes/batch")
		b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "changes/s")
	})
	b.Run("pebble", func(b *testing.B) {
		db, err := pebble.Open(b.TempDir(), rawOptions())
		if err != nil {
			b.Fatal(err)
		}
		defer db.Close()
		src := newEndless(0)
		var changes []space.Change
		var key []byte
		b.ResetTimer()
		for n := 0; n < b.N; {
			batch := db.NewBatch()
			for id := range uint16(benchPartitions) {
				changes, _ = src.Read(changes[:0], 1, 0)
				for i := range changes {
					key = append(binary.BigEndian.AppendUint16(append(key[:0], 'd'), id), changes[i].Key...)
					if err := batch.Set(key, changes[i].Value, nil); err != nil {
						b.Fatal(err)
					}
				}
				n += len(changes)
			}
			if err := batch.Commit(pebble.Sync); err != nil {
				b.Fatal(err)
			}
			batch.Close()
		}
		b.StopTimer()
		b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "changes/s")
	})
}

func rawOptions() *pebble.Options {
	o := store.PebbleOptions()
	o.FormatMajorVersion, o.Logger = pebble.FormatNewest, quiet{}
	return o
}

type quiet struct{}

func (quiet) Infof(string, ...any)         {}
func (quiet) Errorf(string, ...any)        {}
func (quiet) Fatalf(f string, args ...any) { panic(f) }
