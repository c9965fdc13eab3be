package replica

import (
	"bytes"
	"sync"

	"github.com/cockroachdb/pebble/v2"
)

// tableSplitter tells Pebble where to split sstables, so that compaction does not rewrite log
// entries.
//
// Between two flushes, a log grows at its end and is truncated at its front. A table that contained
// both, or the end of one log and the front of the next, would overlap all live entries and be
// merged with them repeatedly. With the split, new entries overlap nothing and move between levels
// without being read, and tombstones only overlap the entries that they delete.
type tableSplitter struct {
	fronts sync.Map // by group: the key before which its log has been truncated
}

// cut records that a group has no entries before index.
func (s *tableSplitter) cut(group uint32, index uint64) { s.fronts.Store(group, logKey(group, index)) }

// end is a pebble.SpanPolicyFunc. Pebble calls it while writers may be stalled, so it must not wait
// for them.
func (s *tableSplitter) end(start []byte) (pebble.SpanPolicy, []byte, error) {
	if len(start) < len(groupPrefix(0, 0)) || keyGroup(start) == memberGroup {
		return pebble.SpanPolicy{}, nil, nil
	}
	group := keyGroup(start)
	if front, ok := s.fronts.Load(group); ok && bytes.Compare(start, front.([]byte)) < 0 {
		return pebble.SpanPolicy{}, front.([]byte), nil
	}
	return pebble.SpanPolicy{}, groupPrefix(group+1, 0), nil
}
