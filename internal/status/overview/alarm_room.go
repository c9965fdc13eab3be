package overview

import (
	"context"
	"fmt"
	"time"
)

// refusalLasts is how long a room counts as refusing after its last refusal.
const refusalLasts = time.Minute

// Room is a waiting room.
type Room struct {
	Unit, Name string
	// Waiting, Admitted and Refused count tickets and requests. The last two are totals.
	Waiting, Admitted, Refused int64
	WaitSeconds, RatePerMinute int64
	// PerAddress is the limit that has caused the refusals, and RefusedAddress the address of a recent one.
	PerAddress     int64
	RefusedAddress string

	refusedAt time.Time // when a view has last seen Refused grow under this limit
}

// RoomSource returns the waiting rooms.
type RoomSource func(context.Context) ([]Room, error)

// WatchRooms makes waiting rooms and their alarm part of every view.
func (m *Monitor) WatchRooms(source RoomSource) { m.rooms.Store(&source) }

// readRooms fills in the rooms. While the grid cannot be read they are absent, and other alarms say why.
func (m *Monitor) readRooms(ctx context.Context, v *View) {
	source := m.rooms.Load()
	if source == nil {
		return
	}
	if rooms, err := (*source)(ctx); err == nil {
		noteRefusals(rooms, m.past.rooms, v.At)
		v.Rooms, m.past.rooms = rooms, rooms
	}
}

// noteRefusals compares the counters with earlier ones, so that no other process's clock matters.
func noteRefusals(rooms, earlier []Room, now time.Time) {
	for i := range rooms {
		r := &rooms[i]
		for _, was := range earlier {
			if was.Unit != r.Unit || was.Name != r.Name || was.PerAddress != r.PerAddress {
				continue
			}
			if r.Refused > was.Refused {
				r.refusedAt = now
			} else if r.Refused == was.Refused {
				r.refusedAt = was.refusedAt
			}
		}
	}
}

func roomRefusing(v *View, raise func(Alarm)) {
	for _, r := range v.Rooms {
		if r.refusedAt.IsZero() || v.At.Sub(r.refusedAt) >= refusalLasts {
			continue
		}
		raise(Alarm{
			Where: "room " + r.Unit + "/" + r.Name,
			Says: fmt.Sprintf("Waiting room %s of unit %s has refused %s so far, because an address had taken its %d places of the hour. The last came from %s.",
				r.Name, r.Unit, some(int(r.Refused), "request"), r.PerAddress, r.RefusedAddress),
			Do: "If that is a script, the limit does its job. If it is a proxy of yours, add it to TrustedProxies. " +
				"Until then, or if many visitors share the address, raise the limit:",
			Command: v.command(fmt.Sprintf("room set %s %s --per-address %d", shellWord(r.Unit), shellWord(r.Name), 10*r.PerAddress)),
		})
	}
}
