// Package cmdstats counts the calls, errors and durations of each command of a port.
//
// A connection counts commands in its own [Batch], with plain integers, and adds the batch to the shared [Table]
// once it has run. The cost of shared memory is therefore paid for each batch and kind of command, not for each
// command. The package reads no clock.
package cmdstats

import (
	"math/bits"
	"sync/atomic"
	"time"
)

const (
	// Buckets is the size of a histogram. Its bounds double from 1 µs to 69 s, and the last bucket also takes
	// anything longer.
	Buckets    = 27
	firstBound = 1024 * time.Nanosecond
)

// ID identifies a command in a [Table]. IDs start at 1, and 0 stands for no command.
type ID uint16

// Table holds the statistics of all connections. It is safe for concurrent use.
type Table struct{ rows []row }

type row struct {
	buckets [Buckets]atomic.Uint64
	// Microseconds alone would round short commands to nothing, and nanoseconds alone would overflow within months
	// where thousands of connections wait at once. Each duration goes into one of the two.
	nanos, micros    atomic.Uint64
	rejected, failed atomic.Uint64
}

// NewTable returns a table for the IDs 1 to last.
func NewTable(last ID) *Table { return &Table{rows: make([]row, int(last)+1)} }

// Record counts the commands of a batch that took the given time, and empties it. Each command enters its histogram
// with the whole time, because that is how long it waited. The total time is shared equally among them.
func (t *Table) Record(b *Batch, took time.Duration) {
	took = max(took, 1)
	bucket := min(bits.Len64(uint64((took-1)/firstBound)), Buckets-1)
	for _, id := range b.used {
		r, calls := &t.rows[id], b.calls[id]
		r.buckets[bucket].Add(uint64(calls))
		if share := took * time.Duration(calls) / time.Duration(b.total); share < time.Millisecond {
			r.nanos.Add(uint64(share))
		} else {
			r.micros.Add(uint64(share / time.Microsecond))
		}
		b.calls[id] = 0
	}
	b.used, b.total = b.used[:0], 0
}

// Reject counts a command that was refused before it ran. It is not a call.
func (t *Table) Reject(id ID) { t.rows[id].rejected.Add(1) }

// Fail counts a call that was answered with an error.
func (t *Table) Fail(id ID) { t.rows[id].failed.Add(1) }

// Reset sets all statistics to zero. A batch that is recorded at the same time may be kept in part.
func (t *Table) Reset() {
	for i := range t.rows {
		r := &t.rows[i]
		for j := range r.buckets {
			r.buckets[j].Store(0)
		}
		r.nanos.Store(0)
		r.micros.Store(0)
		r.rejected.Store(0)
		r.failed.Store(0)
	}
}

// Stats is a copy of the statistics of one command.
type Stats struct {
	Calls, Rejected, Failed uint64
	Micros                  uint64
	Histogram               [Buckets]uint64 // calls by bucket
}

// Read returns the statistics of a command.
func (t *Table) Read(id ID) Stats {
	r := &t.rows[id]
	s := Stats{Rejected: r.rejected.Load(), Failed: r.failed.Load(), Micros: r.micros.Load() + r.nanos.Load()/1000}
	for i := range r.buckets {
		s.Histogram[i] = r.buckets[i].Load()
		s.Calls += s.Histogram[i]
	}
	return s
}

// BoundMicros returns the label of a bucket: 1, 2, 4, 8, 16, 33, 66, 132 and so on. These are the labels of Redis,
// whose histogram rounds each bound up by 1/128.
func BoundMicros(bucket int) int64 {
	bound := firstBound << bucket
	return (bound + bound/128 - 1).Microseconds()
}

// Batch counts the commands that one connection runs together. The zero value is empty. It allocates only until it
// has seen each command once.
type Batch struct {
	calls []uint32 // by ID
	used  []ID     // those with calls
	total int
}

// Add counts one call.
func (b *Batch) Add(id ID) {
	if int(id) >= len(b.calls) || b.calls[id] == 0 {
		b.use(id)
	}
	b.calls[id]++
	b.total++
}

func (b *Batch) use(id ID) {
	if missing := int(id) + 1 - len(b.calls); missing > 0 {
		b.calls = append(b.calls, make([]uint32, missing)...)
	}
	b.used = append(b.used, id)
}
