package history

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/jobstate"
	"github.com/spacegrid/spacegrid/internal/entry/rejected"
	"github.com/spacegrid/spacegrid/internal/service/changescan"
)

// tell returns the story of the facts.
func (f *facts) tell() *Story {
	s := &Story{Events: f.events(), Jobs: []Job{}}
	s.State, s.Why = f.outcome()
	for i := range f.jobs {
		s.Jobs = append(s.Jobs, f.jobs[i].tell())
	}
	if len(f.rejections) > 0 || !slices.ContainsFunc(f.changes, func(c changescan.Change) bool { return c.Call != nil }) && f.hasShared() {
		f.endf("The database keeps its trace of rejections for a week.")
	}
	if !slices.ContainsFunc(f.changes, func(c changescan.Change) bool { return c.Call != nil }) {
		f.endf("A call and its request id are recorded only if it writes to a reader with a shared table. One that fails writes nothing: see spacegrid events.")
	}
	s.Ends = append([]string{}, f.ends...)
	return s
}

// hasShared reports whether some table has a queue for its rejections.
func (f *facts) hasShared() bool {
	names := map[string]bool{}
	for _, def := range f.spaces {
		names[def.Name] = true
	}
	for _, def := range f.spaces {
		if def.Source.Number != 0 && names[rejected.Queue(def.Name).Name] {
			return true
		}
	}
	return false
}

// sortChanges orders changes by time, and by seq within a partition. The writes of a transaction follow its earliest, in their order.
func sortChanges(changes []changescan.Change) {
	slices.SortStableFunc(changes, func(a, b changescan.Change) int {
		return cmp.Or(a.At.Compare(b.At), cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Seq, b.Seq))
	})
	for i := 0; i < len(changes); {
		end := i + 1
		for j := end; j < len(changes) && changes[i].Transaction != ""; j++ {
			if c := changes[j]; c.Transaction == changes[i].Transaction {
				copy(changes[end+1:j+1], changes[end:j])
				changes[end], end = c, end+1
				changes[end-1].At = changes[i].At
			}
		}
		slices.SortStableFunc(changes[i:end], func(a, b changescan.Change) int { return cmp.Compare(a.Write, b.Write) })
		i = end
	}
}

func (f *facts) events() []Event {
	events := []Event{}
	sortChanges(f.changes)
	type entry struct {
		space space.ID
		key   string
	}
	jobs := map[entry]jobState{} // as the changes so far have left them
	for i := range f.changes {
		c := &f.changes[i]
		if i == 0 || c.Transaction == "" || c.Transaction != f.changes[i-1].Transaction {
			events = append(events, callOf(f.changes[i:])...)
		}
		def, id := f.definition(c.Space), entry{c.Space, string(c.Key.Key)}
		what, detail := describe(c, def, jobs[id])
		jobs[id] = jobs[id].after(c)
		if what != "" && !c.Withheld() {
			events = append(events, Event{At: c.At, What: what, Space: def.Name, Key: keyText(c.Key.Key), Detail: detail})
		}
	}
	for _, l := range f.letters {
		e := Event{At: l.At, What: "dead letter", Space: l.Space, Key: keyText(l.Key), Detail: l.Reason}
		if l.Parked {
			e.What = "waits behind a dead letter"
		}
		events = append(events, e)
	}
	for _, r := range f.rejections {
		e := Event{At: r.At, What: "rejected", Space: r.Entries[0].Space, Key: r.Entries[0].Key, Detail: r.Reason}
		if r.Method != "" {
			e.Detail = callText(r.Method, r.RequestID) + ": " + r.Reason
		}
		events = append(events, e)
	}
	slices.SortStableFunc(events, func(a, b Event) int { return a.At.Compare(b.At) })
	return events
}

// callOf returns the event of the call that the first transaction among changes was made for, if that is known.
func callOf(changes []changescan.Change) []Event {
	for i, c := range changes {
		if i > 0 && (c.Transaction == "" || c.Transaction != changes[0].Transaction) {
			break
		}
		if c.Call != nil {
			return []Event{{At: c.At, What: "called", Detail: sentence(callText(c.Call.Method, c.Call.RequestID), c.Call.Request)}}
		}
	}
	return nil
}

func callText(method, requestID string) string {
	if requestID == "" {
		return method
	}
	return fmt.Sprintf("%s, request %q", method, requestID)
}

// jobState is what the changes of a job have said so far.
type jobState struct {
	changescan.Job
	hidden bool
}

func (j jobState) after(c *changescan.Change) jobState {
	if j.hidden = c.Op == space.Claimed; !j.hidden || !c.Job.FailedAt.IsZero() { // a plain claim has no value
		j.Job = c.Job
	}
	return j
}

// describe returns the words for a change, which are empty if it says nothing new. before is the job that it has found.
func describe(c *changescan.Change, def *space.Definition, before jobState) (what, detail string) {
	switch {
	case jobstate.HasTimers(def):
		return describeTimer(c, before)
	case isQueue(def):
		return describeJob(c, before)
	case holdsSomeRows(def) && !c.ForTable && c.Op == space.Removed:
		return "left memory", ""
	case def.Source.Number != 0 && !c.ForTable && c.Op == space.Removed && c.Cause != space.Expired && c.Cause != space.Evicted:
		return "removed by the reader", "the table has no such row, or none that the reader selects"
	case def.Source.Number != 0 && !c.ForTable && (c.Op == space.Written || c.Op == space.Updated):
		return "read from the table", c.Fields
	case c.Op == space.Removed:
		return "removed", c.Cause.String()
	}
	return c.Op.String(), c.Fields
}

func describeTimer(c *changescan.Change, before jobState) (what, detail string) {
	switch {
	case c.Op == space.Removed:
		return "timer ended", "it has fired, was cancelled, or is out of attempts"
	case c.Job.FailedAt.After(before.FailedAt):
		return "timer failed", sentence(c.Job.Failure, dueText(c.Job.Due))
	}
	return "timer set", sentence(dueText(c.Job.Due), c.Fields)
}

func describeJob(c *changescan.Change, before jobState) (what, detail string) {
	switch {
	case c.Op == space.Removed && before.Awaits:
		return "job removed", "it has not run: its transaction was refused, or it was cancelled"
	case c.Op == space.Removed && c.Cause == space.Exhausted:
		return "job died", "it is out of attempts"
	case c.Op == space.Removed:
		return "job ended", "it is done, dead or cancelled"
	case c.Job.FailedAt.After(before.FailedAt):
		return "job failed", c.Job.Failure
	case c.Op == space.Written && c.Job.Awaits:
		return "job added", sentence("it waits for the tables", c.Fields)
	case c.Op == space.Written:
		return "job added", sentence(dueText(c.Job.Due), c.Fields)
	case c.Job.Awaits, c.Op == space.Claimed && (before.Awaits || before.Due.After(c.At)): // its delay begins, or is renewed
		return "", ""
	case before.Awaits:
		return "job released", sentence("it no longer waits for the tables", dueText(c.Job.Due))
	case c.Op == space.Claimed && before.hidden:
		return "job held", "its claim was extended, or has become a delay"
	case c.Op == space.Claimed:
		return "job claimed", ""
	case c.Op == space.Released:
		return "job ready", ""
	}
	return "job changed", sentence(dueText(c.Job.Due), c.Fields)
}

func (j *foundJob) tell() Job {
	var parts []string
	if j.Awaits != nil {
		parts = append(parts, "until its transaction is in the tables of reader "+j.Awaits.Reader)
	}
	if parts = append(parts, dueText(j.Due)); j.Failure != nil {
		parts = append(parts, fmt.Sprintf("attempt %d has failed: %s", j.Failure.Attempts, j.Failure.Error))
	}
	return Job{Queue: j.queue, Key: keyText(j.key), State: string(j.State), Detail: sentence(parts...), SameKey: j.sameKey}
}

func dueText(due time.Time) string {
	if due.IsZero() {
		return ""
	}
	return "due at " + due.UTC().Format(time.RFC3339)
}

func keyText(key []byte) string { return rejected.TraceText(string(key)) }

// sentence joins the parts that are not empty.
func sentence(parts ...string) string {
	return strings.Join(slices.DeleteFunc(parts, func(part string) bool { return part == "" }), "; ")
}
