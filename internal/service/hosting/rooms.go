package hosting

import (
	"slices"
	"sync/atomic"
)

// RoomAnswer is what a waiting room has done with a request.
type RoomAnswer int

// The answers of a waiting room. After all but RoomAdmitted, the route does not run.
const (
	RoomAdmitted RoomAnswer = iota
	RoomWaiting
	RoomClosed
	RoomRepeated
	RoomTooManyTickets
	RoomTicketOverused
	RoomUnauthorized
	RoomUnavailable
	// RoomAnswers is their number.
	RoomAnswers
)

// String returns the label of a metric. Where the answer has a fixed refusal code, it is that.
func (a RoomAnswer) String() string {
	return [RoomAnswers]string{"admitted", "waiting", "closed", "repeated", "too-many-tickets", "ticket-overused", "unauthorized", "unavailable"}[a]
}

// RoomCounts counts the answers of one waiting room in this process.
type RoomCounts struct {
	Unit, Room string
	Answers    [RoomAnswers]atomic.Uint64
}

// Room returns the counters of a waiting room. They go on when its unit is deployed again.
func (h *Host) Room(unit, name string) *RoomCounts {
	h.mu.Lock()
	defer h.mu.Unlock()
	if i := slices.IndexFunc(h.rooms, func(c *RoomCounts) bool { return c.Unit == unit && c.Room == name }); i >= 0 {
		return h.rooms[i]
	}
	h.rooms = append(h.rooms, &RoomCounts{Unit: unit, Room: name})
	return h.rooms[len(h.rooms)-1]
}

// Rooms returns the counters of all waiting rooms.
func (h *Host) Rooms() []*RoomCounts {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.rooms)
}

// notAdmitted returns the number of requests that the room has answered itself.
func (c *RoomCounts) notAdmitted() (n uint64) {
	for a := RoomAdmitted + 1; a < RoomAnswers; a++ {
		n += c.Answers[a].Load()
	}
	return n
}
