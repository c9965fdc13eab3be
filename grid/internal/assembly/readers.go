package assembly

import (
	"context"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/readers"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// StartReaders lets the member host readers and answer requests about them. It sets c.Node and c.Waits.
func (m *Member) StartReaders(c readers.Config) {
	c.Node, c.Waits = m.Node, m.sinks.waitCauses
	m.sinks.readers.Store(readers.Start(c))
}

// FindRows looks up rows for the leader of a partition that misses them.
func (s *sinks) FindRows(ctx context.Context, id space.ID, keys [][]byte) ([]source.Row, time.Duration, error) {
	if m := s.readers.Load(); m != nil {
		return m.FindRows(ctx, id, keys)
	}
	return nil, 0, cluster.ErrUnavailable
}

func (s *sinks) operateReaders(ctx context.Context, request []byte) ([]byte, error) {
	if m := s.readers.Load(); m != nil {
		return m.Operate(ctx, request)
	}
	return nil, cluster.ErrUnavailable
}

// notReaderState is datapump.Config.Wants for a sink of all spaces. The positions of readers and the reservations
// of unique values mean nothing outside the grid, and change all the time.
func (s *sinks) notReaderState(id space.ID) (bool, error) {
	node := s.node.Load()
	if node == nil {
		return false, datapump.ErrUnknownSpace
	}
	def, ok := node.Router().State().SpaceByID(id)
	return !ok || def.Name != source.StateSpace && def.Name != private.ReservationSpace, nil
}

// writeBackOf returns the reader whose tables a sink writes, as a Source, or nil for an ordinary sink.
// It fails if the sink has been removed, because then that cannot be told.
func writeBackOf(state *cluster.State, sink space.SinkID) (*space.Source, error) {
	if !slices.ContainsFunc(state.Sinks, func(s cluster.Sink) bool { return s.ID == sink }) {
		return nil, cluster.ErrNoSink
	}
	for _, r := range state.Readers {
		if r.Sink == sink {
			return &space.Source{Number: r.Number}, nil
		}
	}
	return nil, nil
}

// keeps is datapump.Config.Keeps. A reader's sink gets only the changes of entries that belong in its
// tables.
func (o *openSink) keeps(c *space.Change) bool {
	return o.writeBack == nil || c.Op == space.Defined || c.Op == space.Dropped || o.writeBack.WritesBack(c)
}
