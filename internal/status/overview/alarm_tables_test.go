package overview

import (
	"strings"
	"testing"
	"time"
)

// lasting returns the text of the alarm with a name, once a condition has lasted, or "".
func lasting(name string, bring func(*View, *Member)) string {
	var state alarms
	look(&state, 0, bring)
	for _, a := range look(&state, time.Minute, bring) {
		if a.Name == name {
			return strings.Join([]string{a.Says, a.Do, a.Command}, " ")
		}
	}
	return ""
}

// The alarm about a job that waits for the tables asks for a decision only if nothing else explains the wait.
func TestAlarmAboutAJobThatWaitsForTheTables(t *testing.T) {
	waiting := func(age time.Duration, more func(*SinkSample)) string {
		return lasting("jobs-old", func(v *View, m *Member) {
			v.Queues = []Queue{{"payments", Jobs{Waiting: 1, Unstored: &UnstoredJob{Reader: "shop", Seconds: age.Seconds()}}}}
			more(&m.sample.Sinks[0])
		})
	}
	if got := waiting(UnstoredJobAge-time.Second, func(*SinkSample) {}); got != "" {
		t.Errorf("a short wait raises %q", got)
	}
	for want, more := range map[string]func(*SinkSample){
		"jobs release":        func(*SinkSample) {},
		"pump dead list shop": func(s *SinkSample) { s.DeadLetters = 1 },
		"has caught up":       func(s *SinkSample) { s.LagMillis = UnstoredJobAge.Milliseconds() },
	} {
		if got := waiting(UnstoredJobAge, more); !strings.Contains(got, want) {
			t.Errorf("the alarm lacks %q: %q", want, got)
		}
	}
}

// Rejections raise an alarm that tells the backlog of a function from a missing one.
func TestAlarmAboutRejections(t *testing.T) {
	rejecting := func(unhandled int) string {
		return lasting("reader-refused", func(v *View, m *Member) {
			r := &m.sample.Readers[0]
			r.LastRejection, r.Tables = `seats "7": it has changed`, []ReaderTable{{Table: "seats", Space: "seats", Rejections: 400, Rejected: unhandled}}
			v.Queues = []Queue{{"seats-rejected", Jobs{Ready: 300}}}
		})
	}
	if got := rejecting(0); !strings.Contains(got, "rejected 400 transactions") || !strings.Contains(got, `seats "7"`) ||
		!strings.Contains(got, "has yet to handle 300") || strings.Contains(got, "OnRejected") {
		t.Errorf("with a function: %q", got)
	}
	if got := rejecting(300); !strings.Contains(got, "no function takes them") {
		t.Errorf("without a function: %q", got)
	}
}
