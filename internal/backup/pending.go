package backup

import (
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// Point identifies the state that a restore has taken from a scheduled backup.
type Point struct {
	Cluster string    `json:"cluster"` // that wrote the log object Head
	Head    uint64    `json:"head"`    // the newest log object at the restore
	At      time.Time `json:"at"`
}

// Pending lists the sinks and readers of a restored grid that may not touch their databases and brokers yet.
type Pending struct {
	Point

	// Sinks have not been brought to the restored state. The text says what is in the way, once that is known.
	Sinks map[space.SinkID]string `json:"sinks,omitempty"`
	// Readers are the numbers of paused readers that have no sink. One with a sink is paused while that is pending.
	Readers []uint64 `json:"readers,omitempty"`
	// Reloads are the numbers of paused readers that must replace their spaces by their tables, and then go on.
	Reloads []uint64 `json:"reloads,omitempty"`
}

// HasSink reports whether a sink is pending.
func (p *Pending) HasSink(id space.SinkID) bool {
	_, ok := p.Sinks[id]
	return ok
}

// HasReader reports whether a reader is paused. sink is the reader's, or 0.
func (p *Pending) HasReader(number uint64, sink space.SinkID) bool {
	return sink != 0 && p.HasSink(sink) || slices.Contains(p.Readers, number)
}

// ReleaseReader removes a reader with its sink.
func (p *Pending) ReleaseReader(number uint64, sink space.SinkID) {
	is := func(n uint64) bool { return n == number }
	p.Readers, p.Reloads = slices.DeleteFunc(p.Readers, is), slices.DeleteFunc(p.Reloads, is)
	delete(p.Sinks, sink)
}

// IsEmpty reports whether nothing is pending.
func (p *Pending) IsEmpty() bool { return len(p.Sinks)+len(p.Readers)+len(p.Reloads) == 0 }
