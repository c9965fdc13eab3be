package hosting

import (
	"sync"
	"sync/atomic"
)

// PendingSpace has the transactions that a test's tables lack: see [StandIns.Paused].
const PendingSpace = "gridtest-pending"

// StandIns are the ordinary spaces that stand in for tables in a grid without a database. A transaction is in such a table as
// soon as it commits. The zero value has none, and the methods may be called concurrently.
type StandIns struct {
	// Paused is set while a test plays a sink that is behind. Each transaction of these spaces then adds an entry to
	// PendingSpace, which Pending numbers, and its jobs wait for the test's verdict.
	Paused  atomic.Bool
	Pending atomic.Uint64

	tables sync.Map // of standIn, by the name of a space
}

type standIn struct {
	unit     string
	counters []string
}

// Add records that a space stands in for a table of a unit. Nil counters keep those of an earlier declaration.
func (s *StandIns) Add(space, unit string, counters []string) {
	if counters == nil {
		counters = s.CountersOf(space)
	}
	s.tables.Store(space, standIn{unit, counters})
}

// UnitOf returns a unit that declares a space as a table, or "" if the space stands in for none.
func (s *StandIns) UnitOf(space string) string { return s.of(space).unit }

// CountersOf returns the counters of the table that a space stands in for.
func (s *StandIns) CountersOf(space string) []string { return s.of(space).counters }

func (s *StandIns) of(space string) standIn {
	found, _ := s.tables.Load(space)
	table, _ := found.(standIn)
	return table
}

// StandIns returns those of the handle.
func (h *Host) StandIns() *StandIns {
	if s := h.standIns.Load(); s != nil {
		return s
	}
	h.standIns.CompareAndSwap(nil, new(StandIns))
	return h.standIns.Load()
}

// ShareStandIns makes the handle use those of a test's cluster. It is called before any unit is deployed.
func (h *Host) ShareStandIns(s *StandIns) { h.standIns.Store(s) }
