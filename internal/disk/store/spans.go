package store

import (
	"encoding/binary"
	"maps"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/spacegrid/spacegrid/grid/space"
)

const (
	// apartTime is how long a partition keeps tables of its own: until they have sunk to where they stay.
	apartTime = 10 * time.Minute
	// apartMost bounds those partitions. Each may add two small tables to every flush.
	apartMost = 64
)

// spans tells Pebble where to end its tables, so that a partition that arrives whole is not
// merged with all others.
//
// A flush has a few rows of every partition. A table with some of those beside the many rows of one
// that arrives overlaps much of the store, which is then written again for each few flushes.
type spans struct {
	mu    sync.Mutex
	apart map[space.PartitionID]time.Time // until when
}

// KeepApart says that many rows of a partition are being written at once. It changes only how
// often they and others are written again.
func (s *Store) KeepApart(p space.PartitionID) { s.spans.add(p, time.Now()) }

func (s *spans) add(p space.PartitionID, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.apart == nil {
		s.apart = map[space.PartitionID]time.Time{}
	}
	if s.forget(now); len(s.apart) < apartMost {
		s.apart[p] = now.Add(apartTime)
	}
}

func (s *spans) forget(now time.Time) {
	maps.DeleteFunc(s.apart, func(_ space.PartitionID, until time.Time) bool { return now.After(until) })
}

// end is a pebble.SpanPolicyFunc: it returns the first bound of such a partition after start.
func (s *spans) end(start []byte) (pebble.SpanPolicy, []byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.forget(time.Now())
	var end []byte
	for p := range s.apart {
		for _, at := range []uint16{uint16(p), uint16(p) + 1} {
			bound := binary.BigEndian.AppendUint16([]byte{kindData}, at)
			if string(bound) > string(start) && (end == nil || string(bound) < string(end)) {
				end = bound
			}
		}
	}
	return pebble.SpanPolicy{}, end, nil
}
