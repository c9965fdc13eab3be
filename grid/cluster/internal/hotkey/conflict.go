package hotkey

import "github.com/spacegrid/spacegrid/internal/status/cost"

// CountConflictIn names the meter that counts a conflict if this run has to be repeated.
func (v *View) CountConflictIn(m *cost.Meter) { v.q.conflicts = m }

// countConflict counts the call's last run as lost, once. It does nothing before the first run. A leader repeats a run
// only because of other transactions, so it calls this before each.
func (q *queuedCall) countConflict() {
	q.conflicts.CountConflict()
	q.conflicts = nil
}
