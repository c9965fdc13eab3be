// Package workload says what an application provides to be measured, and sends its requests.
//
// A [Workload] has the tables, both implementations and the [Users]. A [Conn] sends the requests of one [Session], and
// [Check] compares the tables with what the users were told.
package workload

import (
	"github.com/spacegrid/spacegrid/internal/proof/apps/peer"
	"github.com/spacegrid/spacegrid/processingunit"
)

// Workload is an application with one kind of load.
type Workload struct {
	Name string
	// Summary says in a line what the requests are.
	Summary string
	// Baseline names another workload, by whose rate the report divides this one's. It is optional.
	Baseline string
	// Tables returns the SQL that creates and fills the tables, which are the same for both implementations.
	Tables func(Size) string
	// Unit returns the application on the grid.
	Unit func() *processingunit.Unit
	// Peer is the application on PostgreSQL alone.
	Peer peer.Application
	// GridQueues and PeerQueues are the spaces and the tables whose jobs and timers must have run before a run ends.
	GridQueues, PeerQueues []string
	// Users returns the users of one run.
	Users func(Size) Users
}

// Size says how many rows the tables have before a run.
type Size struct {
	// Scale multiplies the workload's usual number of seats, items or warehouses.
	Scale float64
	// Existing is the number of earlier orders.
	Existing int
	// Warehouses, unless it is 0, replaces the scaled number of warehouses.
	Warehouses int
}

// Of scales a usual number, to at least 1.
func (s Size) Of(usual int) int { return max(1, int(s.Scale*float64(usual))) }

// Users make the requests of a run, and remember what was acknowledged.
type Users interface {
	// Session returns the user of one more connection. It is not called concurrently.
	Session(seed uint64) Session
	// Conditions returns what must hold in the tables. Call it after every request has been answered.
	Conditions() []Condition
}

// Session makes requests one after another. It is used by one goroutine.
type Session interface {
	// Next fills in an empty request.
	Next(r *Request) error
	// Answered takes the response to the last request, and reports whether the application may give it. It must not keep body.
	Answered(status int, body []byte) bool
}
