package overview

import (
	"reflect"
	"strings"
	"testing"
	"time"
)

// withView returns a change that gives m2 a view of orders. Without change, the view is just below
// the threshold of every alarm.
func withView(change func(*SpaceView)) func(*View, *Member) {
	return func(_ *View, m *Member) {
		view := SpaceView{
			Space: "orders", Mode: "eventual", Loaded: true, Bytes: 80<<20 - 1, MaxSize: 100 << 20, AgeSeconds: 4.9,
			Eventual: &Eventual{Pending: 3, PendingSeconds: 9.9, Dropped: 7},
		}
		change(&view)
		m.sample.Views = []SpaceView{view}
	}
}

var viewConditions = map[string]func(*View, *Member){
	"writes-pending space orders":     withView(func(s *SpaceView) { s.Eventual.PendingSeconds = 10 }),
	"view-stale space orders":         withView(func(s *SpaceView) { s.AgeSeconds = 5 }),
	"space-filling space orders":      withView(func(s *SpaceView) { s.Bytes++ }),
	"collisions-dropped space orders": withView(func(s *SpaceView) { s.Eventual.Dropping = true }),
	"writes-held space orders":        withView(func(s *SpaceView) { s.Eventual.ClockAhead = true }),
}

// A view that has just been opened raises no alarm. One that never catches up does.
func TestANewViewHasTimeToLoad(t *testing.T) {
	var state alarms
	loading := withView(func(s *SpaceView) { s.AgeSeconds = -1 })
	if got := look(&state, 0, loading); len(got) > 0 {
		t.Errorf("at once: %+v", got)
	}
	if got := look(&state, 10*time.Second, loading); len(got) != 1 || !strings.Contains(got[0].Says, "on m2 has not caught up") {
		t.Errorf("after ten seconds: %+v", got)
	}
}

// Emptying a journal ends the alarm about its dropped entries.
func TestAnEmptyJournalIsNoAlarm(t *testing.T) {
	for entries, want := range []int{0, 1} {
		got := look(&alarms{}, 0, func(v *View, m *Member) {
			viewConditions["collisions-dropped space orders"](v, m)
			v.Spaces = append(v.Spaces, Space{Name: "orders-collisions", Size: &Size{Entries: int64(entries)}})
		})
		if len(got) != want {
			t.Errorf("with %d entries: %+v", entries, got)
		}
	}
}

// What one member counts is summed, what all estimate is averaged, and the rest is the worst.
func TestViewsAreCombined(t *testing.T) {
	got := combineViews(map[string]SpaceView{
		"m1": {Loaded: true, Entries: 5, Bytes: 50, AgeSeconds: 1, Clients: 2, Eventual: &Eventual{
			Pending: 4, PendingSeconds: 1, Collisions: 1, Dropped: 1, CollisionRate: 1, PredictedRate: 2, DelaySeconds: 0.25,
		}},
		"m2": {Entries: 4, Bytes: 40, AgeSeconds: -1, Eventual: &Eventual{ClockAhead: true}},
		"m3": {Loaded: true, Entries: 5, Bytes: 50, AgeSeconds: 2, Clients: 1, Eventual: &Eventual{
			Pending: 3, PendingSeconds: 2, Collisions: 2, Dropped: 1, CollisionRate: 2, PredictedRate: 4, DelaySeconds: 0.75,
		}},
	})
	want := SpaceView{Entries: 5, Bytes: 50, AgeSeconds: -1, Clients: 3, Eventual: &Eventual{
		Pending: 4, PendingSeconds: 2, ClockAhead: true, Collisions: 3, Dropped: 2, CollisionRate: 3, PredictedRate: 3, DelaySeconds: 0.5,
	}}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v with %+v", got, got.Eventual)
	}
}
