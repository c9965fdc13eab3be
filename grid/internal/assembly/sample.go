package assembly

import (
	"cmp"
	"path/filepath"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/disk/folder"
	"github.com/spacegrid/spacegrid/internal/status/overview"
)

// metaCopied is the record of the store that says when it was last copied, in RFC 3339.
const metaCopied = "copied"

// extendSamples has the member's samples tell of its sinks, and of its data directory dir.
func (m *Member) extendSamples(dir string, node *cluster.NodeConfig) {
	m.Node.Monitor().Extend(m.sinks.sample)
	if m.record == nil {
		return
	}
	var copied time.Time
	if b, err := m.record.store.Meta(metaCopied); err == nil && copied.UnmarshalText(b) == nil {
		m.sinks.copied.CompareAndSwap(nil, &copied)
	}
	whole, err := filepath.Abs(dir)
	if err != nil {
		whole = dir
	}
	m.Node.Monitor().Extend(func(s *overview.Sample) {
		if s.Disk == nil {
			return
		}
		s.Disk.Dir = whole
		s.Disk.Free, s.Disk.Total = folder.Room(node.Logs.FS, dir)
		if at := m.sinks.copied.Load(); at != nil {
			s.Disk.Copied = *at
		}
	})
}

func (s *sinks) sample(into *overview.Sample) {
	for _, x := range s.Inspect().([]SinkStatus) {
		into.Sinks = append(into.Sinks, overview.SinkSample{
			Sink: x.Sink, State: x.State, Alarm: x.Alarm, Alarms: x.Alarms, Trouble: x.Trouble, Warning: cmp.Or(x.Warnings...),
			Host: x.Host, HostTerm: x.HostTerm,
			Flow: overview.Flow{
				BacklogChanges: x.BacklogChanges, BacklogBytes: x.BacklogBytes, LagMillis: x.LagMillis,
				Rate: x.Rate, DeadLetters: x.DeadLetters, Parked: x.Parked,
			},
		})
	}
}

// noteCopy remembers that the store has just been copied; from LevelManaged on over restarts.
func (s *sinks) noteCopy() error {
	now := time.Now().UTC()
	s.copied.Store(&now)
	if node := s.node.Load(); node == nil || node.Router().State().Level < space.LevelManaged {
		return nil
	}
	return s.record.store.SetMeta(metaCopied, []byte(now.Format(time.RFC3339)))
}
