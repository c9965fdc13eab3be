package cmdstats

import (
	"testing"
	"time"
)

// The commands of a batch share its time, and each enters the histogram with all of it.
func TestRecord(t *testing.T) {
	table := NewTable(9)
	var b Batch
	for _, took := range []time.Duration{400 * time.Microsecond, 4 * time.Hour} {
		for _, id := range []ID{9, 2, 9, 9} {
			b.Add(id)
		}
		table.Record(&b, took)
	}
	table.Fail(9)
	table.Reject(2)
	const hour = 3_600_000_000
	for id, want := range map[ID]Stats{
		1: {},
		2: {Calls: 2, Rejected: 1, Micros: hour + 100, Histogram: [Buckets]uint64{9: 1, Buckets - 1: 1}},
		9: {Calls: 6, Failed: 1, Micros: 3*hour + 300, Histogram: [Buckets]uint64{9: 3, Buckets - 1: 3}},
	} {
		if got := table.Read(id); got != want {
			t.Errorf("command %d: %+v, want %+v", id, got, want)
		}
	}
	if table.Reset(); table.Read(2) != (Stats{}) || table.Read(9) != (Stats{}) {
		t.Error("a reset has left counts")
	}
}

// The buckets have the labels that Redis prints.
func TestBounds(t *testing.T) {
	for bucket, want := range []int64{1, 2, 4, 8, 16, 33, 66, 132, 264, 528, 1056, 2113, 4227, 8454} {
		if got := BoundMicros(bucket); got != want {
			t.Errorf("bucket %d: %d, want %d", bucket, got, want)
		}
	}
}
