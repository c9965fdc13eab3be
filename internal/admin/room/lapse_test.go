package room

import (
	"math/rand/v2"
	"testing"
	"time"
)

// newLapsing returns a room whose visitors have all joined at processes of this release.
func newLapsing(visitors int64) *simulation {
	s := newSimulation(Limits{Active: 3, Stay: time.Hour}, 0)
	s.in.lapses = true
	s.run(tick)
	s.Drawn, s.Tracked = visitors, visitors
	return s
}

// Whenever a turn comes, it can be collected for longer than any visitor is told to stay away. Its place is freed a period
// after that, and within a minute.
func TestAnAdmissionLapsesInTime(t *testing.T) {
	s, random := newLapsing(1000), rand.New(rand.NewPCG(1, 2))
	var admittedAt []time.Duration
	for now := time.Duration(0); now < 20*time.Minute; now += tick {
		if random.IntN(10) == 0 {
			s.in.spent++
		}
		for s.run(tick); int64(len(admittedAt)) < s.admitted(); {
			admittedAt = append(admittedAt, now)
		}
		for position, at := range admittedAt {
			waited, late, freed := now-at, s.Lapse.isLate(int64(position)), int64(position) < s.Lapse.Freed
			if late && waited < collectWithin || freed && waited < collectWithin+lapsePeriod || !freed && waited > time.Minute {
				t.Fatalf("%v after its turn, position %d is late: %v, freed: %v", waited, position, late, freed)
			}
		}
	}
}

// Time in which visitors could not have been answered, or in which nobody waits for their places, does not count.
func TestNothingLapsesWithoutAServedQueue(t *testing.T) {
	for name, pass := range map[string]func(*simulation){
		"an outage":   func(s *simulation) { s.in.clock += 10 * time.Minute },
		"a pause":     func(s *simulation) { s.in.phase = Paused; s.run(10 * time.Minute); s.in.phase = Open },
		"an old grid": func(s *simulation) { s.in.lapses = false; s.run(10 * time.Minute); s.in.lapses = true },
	} {
		s := newLapsing(10)
		s.run(5 * time.Second)
		pass(s)
		if s.run(maxRetry); s.Serving != 3 || s.Lapse.isLate(0) {
			t.Errorf("after %s: %d admitted, %+v", name, s.Serving, s.Lapse)
		}
	}
}

// A process of 0.7.0 does not record whom it admits. Nobody lapses who has joined while it gave out places, also after it has
// made a step, which drops the state. Later visitors do.
func TestNothingLapsesBesideAnOldProcess(t *testing.T) {
	s := newLapsing(10)
	s.Drawn++
	s.run(2 * time.Minute)
	s.Lapse = lapse{}
	s.run(2 * time.Minute)
	s.Drawn, s.Tracked, s.in.spent = s.Drawn+10, s.Tracked+10, 10
	s.run(time.Minute)
	for position := range s.Serving {
		if late := s.Lapse.isLate(position); late != (position >= 11) || s.Serving != 13 {
			t.Errorf("position %d of %d is late: %v", position, s.Serving, late)
		}
	}
}
