package cost

import (
	"maps"
	"sync"
	"sync/atomic"
)

// maxSpanSpaces limits the spaces that Spans names, because callers may choose those. Further ones are not reported.
const maxSpanSpaces = 16

// Spans is a sample of the runs that a function has made while the grid had several raft groups.
type Spans struct {
	Runs uint64 `json:"runs"`
	// Across counts the runs that have used another group than their own. That is the group of the routing key for a method,
	// and otherwise that of the first key.
	Across uint64 `json:"across"`
	// Spaces counts them by the spaces that they have used there. A reserved unique value counts under the name of its constraint.
	Spaces map[string]uint64 `json:"spaces,omitempty"`
}

// Add adds the counts of o, and keeps no reference to its map.
func (s *Spans) Add(o Spans) {
	s.Runs, s.Across = s.Runs+o.Runs, s.Across+o.Across
	for name, n := range o.Spaces {
		s.count(name, n)
	}
}

func (s *Spans) count(name string, n uint64) {
	if s.Spaces == nil {
		s.Spaces = map[string]uint64{}
	}
	if _, known := s.Spaces[name]; known || len(s.Spaces) < maxSpanSpaces {
		s.Spaces[name] += n
	}
}

// spanTable has the Spans of a meter. Only a sampled run takes the lock.
type spanTable struct {
	runs  atomic.Uint64
	mu    sync.Mutex
	spans Spans
}

// SamplesSpan reports whether a run is to be passed to CountSpan.
func (m *Meter) SamplesSpan() bool { return m.spans.runs.Add(1)%SampleEvery == 0 }

// CountSpan records a sampled run, with the distinct spaces that it has used outside its own group.
func (m *Meter) CountSpan(outside []string) {
	t := &m.spans
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.spans.Runs++; len(outside) > 0 {
		t.spans.Across++
	}
	for _, name := range outside {
		t.spans.count(name, 1)
	}
}

// Spans returns the sample since the start of the process.
func (m *Meter) Spans() Spans {
	m.spans.mu.Lock()
	defer m.spans.mu.Unlock()
	s := m.spans.spans
	s.Spaces = maps.Clone(s.Spaces)
	return s
}
