package replica

import (
	"bytes"
	"sync"

	"github.com/cockroachdb/pebble/v2"
)

// tableSplitter tells Pebble where to end its tables, so that it need not write an entry twice.
//
// Between two flushes a log grows at its end and is cut at its front. A table with both, or with the
// end of one log and the beginning of the next, would overlap all entries that stay, and be merged
// with them again and again. Apart, new entries overlap nothing and change their level without being
// read, and deletions meet only what they delete.
type tableSplitter struct {
	fronts sync.Map // by group: the key before which its log has been cut
}

// cut notes that a group has no entries before an index.
func (s *tableSplitter) cut(group uint32, index uint64) { s.fronts.Store(group, logKey(group, index)) }

// end is a pebble.SpanPolicyFunc. Pebble calls it while writers wait, so it waits for none of them.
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
