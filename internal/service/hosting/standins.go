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

	units sync.Map // by the name of a space
}

// Add records that a space stands in for a table of a unit.
func (s *StandIns) Add(space, unit string) { s.units.Store(space, unit) }

// UnitOf returns a unit that declares a space as a table, or "" if the space stands in for none.
func (s *StandIns) UnitOf(space string) string {
	unit, _ := s.units.Load(space)
	name, _ := unit.(string)
	return name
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
