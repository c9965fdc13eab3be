package assembly

import (
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/order"
)

// sourceFor returns a partition as a sink reads it, which includes the sink's backlog.
func sourceFor(src cluster.StoreSource, sink space.SinkID) pumpSource {
	if scoped, ok := src.(interface {
		ForSink(sink space.SinkID) cluster.StoreSource
	}); ok {
		src = scoped.ForSink(sink)
	}
	return pumpSource{src}
}

// feedFor is sourceFor for a sink's pump.
func (s *sinks) feedFor(src cluster.StoreSource, def *cluster.Sink) datapump.Source {
	name := def.Name
	return noteFilter{sourceFor(src, def.ID), func(id space.ID) bool {
		d := s.definition(id)
		return d == nil || d.Source.Reader == name
	}}
}

// noteFilter withholds the notes of changes, which may have requests, from all sinks but that of their space's reader.
type noteFilter struct {
	pumpSource
	addressed func(space.ID) bool
}

func (f noteFilter) Read(dst []space.Change, after space.Seq, maxBytes int) ([]space.Change, error) {
	all, err := f.pumpSource.Read(dst, after, maxBytes)
	for i := len(dst); i < len(all); i++ {
		if c := &all[i]; len(c.Extra) > 0 && !f.addressed(c.Space) {
			c.Extra = order.WithoutNote(c.Extra)
		}
	}
	return all, err
}

// owns returns datapump.Config.Owns for a sink, which is nil if it gets all spaces. A reader's sink does not get
// the rows that the reader loads.
func (s *sinks) owns(def *cluster.Sink) func(*space.Change) bool {
	if def.Spaces == "" {
		return nil
	}
	name, spaces := def.Name, strings.Split(def.Spaces, ",")
	return func(c *space.Change) bool {
		d := s.definition(c.Space)
		if d == nil || !slices.Contains(spaces, d.Name) {
			return false
		}
		return d.Source.Reader != name || d.Source.ReadOnly || d.Source.WritesBack(c)
	}
}

// ignores reports whether a change of a partition that this member leads is known not to be for a sink.
func (s *sinks) ignores(def *cluster.Sink, id DeadLetterID) bool {
	s.mu.Lock()
	src := s.mu.led[id.Partition]
	s.mu.Unlock()
	if src == nil || def.Spaces == "" || id.Seq == 0 {
		return false
	}
	changes, err := src.Read(nil, id.Seq-1, 1)
	if err != nil || len(changes) == 0 {
		return false
	}
	d := s.definition(changes[0].Space)
	return d != nil && !def.Takes(d.Name)
}
