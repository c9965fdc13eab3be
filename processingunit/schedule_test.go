package processingunit

import (
	"strings"
	"testing"
	"time"
	_ "time/tzdata"
)

// TestTheDaysOnWhichClocksChange: a time of day comes once on each; times in every hour go by
// the hours that there are.
func TestTheDaysOnWhichClocksChange(t *testing.T) {
	for _, c := range []struct{ schedule, times string }{ // in UTC, from the first on
		{"30 2 * * *", "2026-03-28T12:00 2026-03-29T02:30 2026-03-30T02:30"},
		{"TZ=Europe/Berlin 30 2 * * *", "2026-03-28T01:30 2026-03-29T01:00 2026-03-30T00:30"},
		{"TZ=Europe/Berlin 30 2 * * *", "2026-10-24T00:30 2026-10-25T01:30 2026-10-26T01:30"},
		{"TZ=America/New_York 30 2,3 * * *", "2026-03-07T08:30 2026-03-08T07:00 2026-03-08T07:30 2026-03-09T06:30"},
		{"TZ=America/New_York 30 1 * * *", "2026-10-31T05:30 2026-11-01T05:30 2026-11-02T06:30"},
		{"TZ=Europe/Berlin 30 * * * *", "2026-10-24T23:30 2026-10-25T00:30 2026-10-25T01:30 2026-10-25T02:30"},
		{"0 0 29 2 *", "2096-02-29T00:00 2104-02-29T00:00"},
	} {
		s, err := parseSchedule(c.schedule)
		if err != nil {
			t.Fatal(err)
		}
		const layout = "2006-01-02T15:04"
		times := strings.Fields(c.times)
		for i, want := range times[1:] {
			from, _ := time.Parse(layout, times[i])
			if got := s.next(from).Format(layout); got != want {
				t.Errorf("%s: after %s comes %s, want %s", c.schedule, times[i], got, want)
			}
		}
	}
}

func TestWrongSchedulesAreRefused(t *testing.T) {
	for _, text := range []string{"", "* * *", "TZ=UTC", "TZ=Nowhere * * * * *", "0 0 30 2 *", "@every 10ms", "@every -1s", "61 * * * *"} {
		if _, err := parseSchedule(text); err == nil {
			t.Errorf("%q is taken", text)
		}
	}
}
