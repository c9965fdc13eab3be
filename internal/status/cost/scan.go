package cost

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

const (
	// SampleEvery says of how many runs with searches one is examined. A prime does not fall into step with a caller's loop.
	SampleEvery = 17
	// scanWindow is how long a scan is reported after it was last seen.
	scanWindow = 10 * time.Minute
	// maxScans limits the scans of a meter, and maxScanBytes the names of the fields of each, because callers may choose
	// those. Further and larger ones are not reported.
	maxScans     = 8
	maxScanBytes = 512
)

// Scan is a search that no index has served.
type Scan struct {
	Search
	// Count estimates how often it has run since its last pause of ten minutes.
	Count uint64 `json:"count"`

	seen time.Time
}

// scanTable has the recent scans of a meter. Only a sampled search that lacks an index takes the lock.
type scanTable struct {
	searching atomic.Uint64 // runs that have searched
	mu        sync.Mutex
	recent    []Scan
}

// Samples reports whether the searches of a run are to be passed to Examine. Call it at the run's first search.
func (m *Meter) Samples() bool { return m.scans.searching.Add(1)%SampleEvery == 0 }

// Examine records a sampled search if it lacks an index. The filter is encoded, and orderBy may be empty.
func (m *Meter) Examine(def *space.Definition, template, condition []byte, orderBy string) {
	if templateIsServed(def, template) {
		return
	}
	if s := describe(def.Name, template, condition, orderBy); s.LacksIndex(def) && s.bytes() <= maxScanBytes {
		m.scans.add(s)
	}
}

func (t *scanTable) add(s Search) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.expire()
	switch i := slices.IndexFunc(t.recent, func(known Scan) bool { return known.Same(&s) }); {
	case i >= 0:
		t.recent[i].Count += SampleEvery
		t.recent[i].seen = time.Now()
	case len(t.recent) < maxScans:
		t.recent = append(t.recent, Scan{Search: s, Count: SampleEvery, seen: time.Now()})
	}
}

func (t *scanTable) expire() {
	t.recent = slices.DeleteFunc(t.recent, func(s Scan) bool { return time.Since(s.seen) >= scanWindow })
}

// Scans returns the recent scans. The caller must not modify their lists of fields.
func (m *Meter) Scans() []Scan {
	m.scans.mu.Lock()
	defer m.scans.mu.Unlock()
	m.scans.expire()
	return slices.Clone(m.scans.recent)
}
