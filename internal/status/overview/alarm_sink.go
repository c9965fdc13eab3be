package overview

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// The alarms of sinks. The pumps have judged them, by limits that the operator sets; here they
// are summed up over the members, and of a cause and its effect the cause is told.

// eachSink asks of every sink whether an alarm holds; one that says nothing does not.
func eachSink(find func(*View, *Sink) Alarm) func(*View, func(Alarm)) {
	return func(v *View, raise func(Alarm)) {
		for i := range v.Sinks {
			if a := find(v, &v.Sinks[i]); a.Says != "" {
				a.Where = "sink " + v.Sinks[i].Name
				raise(a)
			}
		}
	}
}

func (sink *Sink) has(alarm string) bool { return len(sink.alarms[alarm]) > 0 }

// lacks says how far the sink is behind.
func (sink *Sink) lacks() string {
	if sink.BacklogChanges == 0 { // the lag is that of a snapshot, which is not counted in changes
		return "has not been up to date for " + rough(time.Duration(sink.LagMillis)*time.Millisecond)
	}
	return fmt.Sprintf("is behind by %s, with a lag of %s", some(sink.BacklogChanges, "change"), rough(time.Duration(sink.LagMillis)*time.Millisecond))
}

func sinkHeldBack(v *View, s *Sink) Alarm {
	if !s.has("held back") {
		return Alarm{}
	}
	a := Alarm{
		Says:    fmt.Sprintf("Writes are rejected because the required sink %s %s.", s.Name, s.lacks()),
		Do:      "Bring the sink back, or make it optional so that writes resume; it then gets a snapshot when it returns:",
		Command: v.command("sink alter " + shellWord(s.Name) + " --required=false"),
	}
	if s.isDown() {
		a.Says += fmt.Sprintf(" It is failing: %s.%s", cmp.Or(s.Trouble, "it does not answer"), v.effectsOnReader(s))
	}
	flush := v.command("pump flush " + shellWord(s.Name))
	switch {
	case s.Kind == kindStore:
		a.Do, a.Command = fmt.Sprintf("Check the disks of %s. Then wait for the stores:", list(s.alarms["held back"])), flush
	case slices.ContainsFunc(v.Readers, func(r Reader) bool { return r.Name == s.Name }): // its tables must not miss a change
		a.Do, a.Command = "Bring its database back; writes resume by themselves. Then wait until it has caught up:", flush
	}
	return a
}

// isDown reports whether the sink is failing, and is retried.
func (sink *Sink) isDown() bool {
	return sink.has("away") && !sink.Paused && !strings.Contains(sink.Trouble, chooseSide)
}

// chooseSide is part of the trouble of every sink that waits for an operator's choice. No retry ends that.
const chooseSide = "nothing is written until you choose a side"

// AwaitsChoice is part of the trouble of a sink that is ahead of a restored grid.
const AwaitsChoice = chooseSide + ", because the sink may have the only copy of lost writes"

func sinkAway(v *View, s *Sink) Alarm {
	if !s.has("away") || s.Paused || s.isDown() && s.has("held back") { // that alarm then has the cause
		return Alarm{}
	}
	if strings.Contains(s.Trouble, chooseSide) {
		return Alarm{
			Says: fmt.Sprintf("Sink %s is waiting: %s.", s.Name, s.Trouble),
			Do:   "Run one of those commands. Then wait until it has caught up:", Command: v.command("pump flush " + shellWord(s.Name)),
		}
	}
	means := "it gets a snapshot if they are no longer kept"
	if s.Required {
		means = "none is lost"
	}
	name := s.Name
	if s.Host != "" {
		name += ", hosted by " + s.Host + ","
	}
	return Alarm{
		Says: fmt.Sprintf("Sink %s is failing on %s: %s. It is behind by %s; %s.%s",
			name, list(s.alarms["away"]), cmp.Or(s.Trouble, "it does not answer"), some(s.BacklogChanges, "change"), means, v.effectsOnReader(s)),
		Do:      "Bring it back; delivery is retried automatically. Then wait until it has caught up:",
		Command: v.command("pump flush " + shellWord(s.Name)),
	}
}

// Parts of the warnings of a PostgreSQL sink, which tell their kinds apart. Members of earlier releases send only the text.
const (
	fieldWithoutColumn = "had no column and was not written"
	foreignRows        = "that the sink did not write"
)

func sinkRefused(v *View, s *Sink) Alarm {
	switch {
	case s.DeadLetters > 0:
		return Alarm{
			Says:    fmt.Sprintf("Sink %s has refused %s permanently. Later changes to the same keys are queued; other keys are not affected.", s.Name, some(s.DeadLetters, "change")),
			Do:      "Fix the causes that its dead letters report. Then replay them:",
			Command: v.command("pump dead replay " + shellWord(s.Name) + " --all"),
		}
	case s.has("refused") && s.Trouble != "":
		return Alarm{
			Says:    fmt.Sprintf("Sink %s refuses whole partitions and receives none of their changes: %s.", s.Name, s.Trouble),
			Do:      "Fix the cause. To list the affected partitions:",
			Command: v.command("pump status " + shellWord(s.Name)),
		}
	case s.warning != "" && s.Host != "":
		return Alarm{
			Says:    fmt.Sprintf("Sink %s, hosted by %s, needs attention: %s", s.Name, s.Host, s.warning),
			Do:      "Delivery continues. To see all of its warnings:",
			Command: v.command("pump status " + shellWord(s.Name)),
		}
	case strings.Contains(s.warning, fieldWithoutColumn):
		return Alarm{
			Says:    fmt.Sprintf("Sink %s has left a field out of its table: %s.", s.Name, s.warning),
			Do:      "Add the column and write the field again, or stop writing it. To see all such fields:",
			Command: v.command("pump status " + shellWord(s.Name)),
		}
	case s.warning != "" && !strings.Contains(s.warning, foreignRows):
		return Alarm{
			Says:    fmt.Sprintf("Sink %s needs attention: %s", s.Name, s.warning),
			Do:      "Delivery continues. To see all of its warnings:",
			Command: v.command("pump status " + shellWord(s.Name)),
		}
	case s.warning != "":
		return Alarm{
			Says:    fmt.Sprintf("Sink %s refuses to delete rows: %s", s.Name, s.warning),
			Do:      "Load the rows, or set foreign_rows. Then recount them:",
			Command: v.command("pump flush " + shellWord(s.Name)),
		}
	}
	return Alarm{}
}

func sinkPaused(v *View, s *Sink) Alarm {
	if !s.Paused || !s.has("behind") {
		return Alarm{}
	}
	return Alarm{
		Says: fmt.Sprintf("Sink %s is paused. It %s.", s.Name, s.lacks()),
		Do:   "Resume it:", Command: v.command("pump resume " + shellWord(s.Name)),
	}
}

func sinkBehind(v *View, s *Sink) Alarm {
	if !s.has("behind") || s.has("away") || s.Paused {
		return Alarm{}
	}
	return Alarm{
		after:   askTime, // a sink that has just come back is done in a moment
		Says:    fmt.Sprintf("Sink %s %s.", s.Name, s.lacks()),
		Do:      "Check the sink for a lock or a slow disk. Then wait until it has caught up:",
		Command: v.command("pump flush " + shellWord(s.Name)),
	}
}
