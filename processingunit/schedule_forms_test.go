package processingunit

import (
	"strings"
	"testing"
	"time"
)

const minuteLayout = "2006-01-02T15:04"

func mustSchedule(t *testing.T, text string) schedule {
	t.Helper()
	s, err := parseSchedule(text)
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return s
}

func minute(text string) time.Time {
	at, _ := time.Parse(minuteLayout, text)
	return at
}

// The usual extensions of cron give the expected times, and ambiguous ones are refused.
func TestCronForms(t *testing.T) {
	for text, times := range map[string]string{
		"0 0 L * *":                  "2028-01-31T00:00 2028-02-29T00:00 2028-03-31T00:00 2028-04-30T00:00",
		"TZ=Asia/Tokyo 0 0 L * ?":    "2027-01-01T00:00 2027-01-30T15:00 2027-02-27T15:00",
		"0 9 * * FRI#2":              "2027-01-01T00:00 2027-01-08T09:00 2027-02-12T09:00",
		"0,30 9 * * 5L":              "2027-01-01T00:00 2027-01-29T09:00 2027-01-29T09:30 2027-02-26T09:00",
		"0 9 * FEB mon#5":            "2027-01-01T00:00 2044-02-29T09:00",
		"0 22-1 * * *":               "2027-01-01T12:00 2027-01-01T22:00 2027-01-01T23:00 2027-01-02T00:00 2027-01-02T01:00 2027-01-02T22:00",
		"0 0 1 November-January *":   "2027-06-01T00:00 2027-11-01T00:00 2027-12-01T00:00 2028-01-01T00:00 2028-11-01T00:00",
		"5/25 8 * * Saturday,Monday": "2027-01-01T00:00 2027-01-02T08:05 2027-01-02T08:30 2027-01-02T08:55 2027-01-04T08:05",
		"@DAILY":                     "2027-01-01T12:00 2027-01-02T00:00",
		"@every 2d":                  "2027-01-01T12:00 2027-01-03T12:00",
	} {
		s, want := mustSchedule(t, text), strings.Fields(times)
		for i := range want[1:] {
			if got := s.next(minute(want[i])).Format(minuteLayout); got != want[i+1] {
				t.Errorf("%s: after %s comes %s, want %s", text, want[i], got, want[i+1])
			}
		}
	}
	for _, text := range []string{"0 0 3 * * *", "0 0 L * MON", "0 0 1 * FRI#2", "0 0 * * FRI#6", "0 0 * * MON,FRI#1", "0 0 * * L", "0 24 * * *", "0 0 * 0-3 *", "@every 0d"} {
		if _, err := parseSchedule(text); err == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}

// A changed schedule neither repeats nor skips the run of the day, and a run that has begun keeps its time.
func TestChangingASchedule(t *testing.T) {
	for _, c := range []struct{ old, changed, last, begun, now, want string }{
		{"0 3 * * *", "0 4 * * *", "01T03:00", "", "01T12:00", "02T04:00"},
		{"0 3 * * *", "0 4 * * *", "01T03:00", "", "01T03:30", "02T04:00"},
		{"0 4 * * *", "0 3 * * *", "01T04:00", "", "02T03:30", "02T03:00"},
		{"0 * * * *", "0 3 * * *", "01T02:00", "", "01T02:30", "01T03:00"},
		{"0 3 * * *", "0 * * * *", "01T03:00", "", "01T03:30", "01T04:00"},
		{"0 3 * * *", "0 4 * * *", "01T03:00", "02T03:00", "02T03:30", "02T03:00"},
		{"", "0 4 * * *", "01T03:50", "", "01T03:55", "01T04:00"}, // it has never run
	} {
		const month = "2027-01-"
		task := taskEntry{Last: minute(month + c.last), LastSchedule: c.old, Next: minute(month + c.begun)}
		if tick, _ := mustSchedule(t, c.changed).pending(&task, c.begun != "", minute(month+c.now)); !tick.At.Equal(minute(month + c.want)) {
			t.Errorf("%+v: the next run is at %v", c, tick.At)
		}
	}
}
