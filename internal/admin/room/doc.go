// Package room is the waiting room of a processing unit.
//
// Every visitor draws a number from a counter in the grid, and keeps it as a signed ticket (ticket.go). The grid also has
// the number that is being served. A process compares the two in its own memory (gate.go), so a visitor who waits costs
// the members nothing, and may return to any process.
//
// A process that has visitors reads the room's state four times a second, and draws for all who have arrived meanwhile with
// one write (loop.go). There is no elected owner. The process that has last advanced the served number goes on doing so, with
// a compare-and-swap, and another takes over when the number stands still. A process without visitors does nothing.
//
// Two things take an entry for each visitor: the one place of a login (login.go), and, under a limit of active visitors, the
// record that an admission was collected (collect.go).
//
// The decisions are pure functions: progress.go admits and expires, lapse.go finds the admissions that are overdue, rate.go
// follows the load, and shuffle.go orders those who came before the start. store.go has the entries, and manage.go the
// operator's side.
package room
