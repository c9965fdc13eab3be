package processingunit

import (
	"go/ast"
	"go/parser"
	"go/token"
	"slices"
	"strings"
	"testing"
	"time"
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
		{"TZ=Africa/Cairo 15 * * * FRI", "2027-04-23T21:15 2027-04-29T22:15 2027-04-29T23:15"},
		{"TZ=Europe/Berlin 0 * 1 1 *", "2040-06-01T00:00 2040-12-31T23:00 2041-01-01T00:00"},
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

// Sunday is 0 or 7, and a range of days may reach or pass it.
func TestWeekdays(t *testing.T) {
	for field, want := range map[string]string{
		"0": "Sun", "7": "Sun", "6-7": "Sat Sun", "SAT-SUN": "Sat Sun", "fri-mon": "Mon Fri Sat Sun", "1-7/2": "Mon Wed Fri Sun",
		"2-7/2": "Tue Thu Sat", "1,7": "Mon Sun", "0-7": "Mon Tue Wed Thu Fri Sat Sun", "*/3": "Wed Sat Sun", "SUN-TUE": "Mon Tue Sun",
	} {
		s, err := parseSchedule("0 3 * * " + field)
		if err != nil {
			t.Errorf("%s: %v", field, err)
			continue
		}
		var days []string
		monday := time.Date(2026, time.March, 2, 0, 0, 0, 0, time.UTC)
		for at := s.next(monday); at.Before(monday.AddDate(0, 0, 7)); at = s.next(at) {
			days = append(days, at.Format("Mon"))
		}
		if got := strings.Join(days, " "); got != want {
			t.Errorf("%s runs on %s, want %s", field, got, want)
		}
	}
}

// The zone database is linked, so zones work on a machine that has none. This machine may have one,
// so the test looks at the imports.
func TestZoneDatabaseIsLinked(t *testing.T) {
	file, err := parser.ParseFile(token.NewFileSet(), "schedule.go", nil, parser.ImportsOnly)
	if err != nil {
		t.Fatal(err)
	}
	if !slices.ContainsFunc(file.Imports, func(i *ast.ImportSpec) bool { return i.Path.Value == `"time/tzdata"` }) {
		t.Error("time/tzdata is not imported")
	}
}

func TestWrongSchedulesAreRefused(t *testing.T) {
	for _, text := range []string{
		"", "* * *", "TZ=UTC", "TZ=Nowhere * * * * *", "0 0 30 2 *", "@every 10ms", "@every -1s", "61 * * * *",
		"TZ=UTC @every -5s", "CRON_TZ=UTC @every 1500ms", "0 0 * * 8", "0 0 * * 6-7/0",
	} {
		if _, err := parseSchedule(text); err == nil {
			t.Errorf("%q is taken", text)
		}
	}
}
