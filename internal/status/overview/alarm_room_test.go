package overview

import (
	"testing"
	"time"
)

func withRefusingRoom(v *View, _ *Member) {
	v.Rooms = []Room{{Unit: "shop", Name: "sale", Refused: 2, PerAddress: 300, RefusedAddress: "203.0.113.5"}}
	noteRefusals(v.Rooms, []Room{{Unit: "shop", Name: "sale", Refused: 1, PerAddress: 300}}, v.At)
}

// Only new refusals raise the alarm. It ends a minute after the last, when the limit changes, and when the room begins anew.
func TestRoomAlarmFollowsNewRefusals(t *testing.T) {
	var earlier []Room
	v := healthy()
	for i, c := range []struct {
		after          time.Duration
		refused, limit int64
		want           bool
	}{
		{0, 50, 300, false}, {time.Second, 50, 300, false}, {time.Second, 51, 300, true}, {refusalLasts - time.Second, 51, 300, true},
		{time.Second, 51, 300, false}, {time.Second, 60, 300, true}, {time.Second, 61, 3000, false}, {time.Second, 62, 3000, true}, {time.Second, 0, 3000, false},
	} {
		v.At, v.Rooms = v.At.Add(c.after), []Room{{Unit: "shop", Name: "sale", Refused: c.refused, PerAddress: c.limit}}
		noteRefusals(v.Rooms, earlier, v.At)
		raised := false
		roomRefusing(v, func(Alarm) { raised = true })
		if earlier = v.Rooms; raised != c.want {
			t.Errorf("view %d: raised is %v", i, raised)
		}
	}
}
