package main

import (
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
)

// The status of a sink says in one look what is wrong and what to do, and says
// nothing when all is well.
func TestAdvice(t *testing.T) {
	def := grid.SinkDefinition{Name: "db", Kind: "postgres", Required: true}
	ok := func() grid.SinkStatus {
		return grid.SinkStatus{
			PumpStatus: grid.PumpStatus{Sink: "db", State: "following", Alarm: "ok"}, Breaker: "closed",
			Partitions: []grid.SinkPartitionStatus{{Partition: 3, State: "following"}},
		}
	}
	for _, x := range []struct {
		name   string
		paused bool
		change func(*grid.SinkStatus)
		want   []string // each in a line of its own; none: no line
	}{
		{"all is well", false, func(*grid.SinkStatus) {}, nil},
		{"a moment behind", false, func(s *grid.SinkStatus) { s.BacklogChanges, s.LagMillis, s.State = 100, 20, "behind" }, nil},
		{"down", false, func(s *grid.SinkStatus) {
			s.State, s.Trouble, s.Breaker, s.RetryMS, s.BacklogChanges, s.LagMillis = "failing", "connection refused", "open", 3000, 9, 60000
		}, []string{"connection refused (on m1)", "the next retry is in 3s; delivery resumes once this is fixed", "writes will be held back"}},
		{"one partition", false, func(s *grid.SinkStatus) { s.Partitions[0].Trouble = "another grid's" }, []string{"another grid's (on m1, partition 3)"}},
		{"paused", true, func(s *grid.SinkStatus) { s.State, s.BacklogChanges = "paused", 7 }, []string{"7 changes wait: spacegrid pump resume db"}},
		{"paused while away", true, func(s *grid.SinkStatus) {
			s.State, s.BacklogChanges, s.RetryMS, s.Partitions[0].Trouble = "paused", 7, 3000, "connection refused"
		}, []string{"connection refused", "7 changes wait: spacegrid pump resume db"}},
		{"dead letters", false, func(s *grid.SinkStatus) { s.DeadLetters, s.Parked = 2, 5 },
			[]string{"2 dead letters, 5 changes wait for them: spacegrid pump dead list db"}},
		{"slow", false, func(s *grid.SinkStatus) { s.BacklogChanges, s.LagMillis, s.Rate = 6000, 30000, 100 },
			[]string{"about 1m0s to catch up at the current rate", "writes will be held back"}},
		{"stuck", false, func(s *grid.SinkStatus) { s.BacklogChanges, s.LagMillis, s.Rate = 1, 42000, 3 },
			[]string{"1 changes wait, the oldest for 42s: ", "writes will be held back"}},
		{"held back", false, func(s *grid.SinkStatus) { s.Alarm, s.BacklogChanges, s.Rate = "held back", 9, 1 },
			[]string{"writes are held back until it has caught up: fix it, or make it optional: spacegrid sink alter db"}},
		{"resync", false, func(s *grid.SinkStatus) { s.Partitions[0].State = "resyncing" }, []string{"1 of 1 partitions are being rebuilt"}},
	} {
		t.Run(x.name, func(t *testing.T) {
			s, d := ok(), def
			x.change(&s)
			d.Paused = x.paused
			lines := sumSinks([]told[[]grid.SinkStatus]{{Member: "m1", Answer: []grid.SinkStatus{s}}}, []grid.SinkDefinition{d})
			got := lines[0].advice()
			if len(got) != len(x.want) {
				t.Fatalf("%d lines, want %d:\n%s", len(got), len(x.want), strings.Join(got, "\n"))
			}
			for i := range got {
				if !strings.Contains(got[i], x.want[i]) {
					t.Errorf("line %d is %q, want %q in it", i, got[i], x.want[i])
				}
			}
		})
	}
}

// Of what members say of a sink the worst counts, in one word.
func TestSinkState(t *testing.T) {
	for _, x := range []struct {
		say  []string // state and alarm of each member
		want string
	}{
		{[]string{"following", "ok", "behind", "ok"}, "ok"},
		{[]string{"behind", "behind", "following", "ok"}, "behind"},
		{[]string{"failing", "ok"}, "retrying"},
		{[]string{"failing", "away", "failing", "refused"}, "away"},
		{[]string{"paused", "behind"}, "paused"},
		{[]string{"paused", "away"}, "paused"},
		{[]string{"paused", "held back"}, "held back"},
	} {
		var all []told[[]grid.SinkStatus]
		for i := 0; i < len(x.say); i += 2 {
			s := grid.SinkStatus{PumpStatus: grid.PumpStatus{Sink: "db", State: x.say[i], Alarm: x.say[i+1]}}
			all = append(all, told[[]grid.SinkStatus]{Answer: []grid.SinkStatus{s}})
		}
		if got := sumSinks(all, []grid.SinkDefinition{{Name: "db"}})[0].state; got != x.want {
			t.Errorf("%v is summed up as %q, want %q", x.say, got, x.want)
		}
	}
}

// Letters are named as they are listed.
func TestLetterID(t *testing.T) {
	id, err := letterID("17:4711")
	if err != nil || id.Partition != 17 || id.Seq != 4711 {
		t.Errorf("17:4711 is %+v, %v", id, err)
	}
	for _, s := range []string{"", "17", ":", "17:", "x:1", "99999:1", "1:-1"} {
		if _, err := letterID(s); err == nil {
			t.Errorf("%q was taken for a letter", s)
		}
	}
}
