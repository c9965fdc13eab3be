package jobs

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/jobstate"
)

// The default and the maximum number of jobs in a listing.
const (
	DefaultLimit = 100
	MaxLimit     = space.MaxOps
)

// dueSlack is how much later than a recorded due time a delay may end, and still stand for that time.
const dueSlack = time.Second

// State is the state of a job.
type State string

// The states of a job.
const (
	Dead    State = "dead"    // in the dead-letter space
	Running State = "running" // claimed by a worker
	Waiting State = "waiting" // snoozed, rescheduled, backing off before a retry, or not yet in the tables
	Ready   State = "ready"   // due, and not claimed yet
)

// states is the order of a listing.
var states = []State{Dead, Running, Waiting, Ready}

var claimStates = map[State]space.JobState{Dead: space.JobReady, Running: space.JobRunning, Waiting: space.JobDelayed, Ready: space.JobReady}

// Job is one job of a listing.
type Job struct {
	Key   json.RawMessage `json:"key"` // as in the HTTP API
	State State           `json:"state"`
	// Attempts counts the failed attempts. For a dead job without a record of them, it is the queue's limit.
	Attempts int               `json:"attempts"`
	Due      time.Time         `json:"due,omitzero"`     // of a waiting job, or a timer
	Awaits   *jobstate.Awaits  `json:"awaits,omitempty"` // of a job that waits for the tables
	Failure  *jobstate.Failure `json:"failure,omitempty"`
	Value    json.RawMessage   `json:"value"` // without the reserved fields
}

// Listing is the size of a queue, and some of its jobs.
type Listing struct {
	Counts map[State]int `json:"counts"`
	Jobs   []Job         `json:"jobs"`
}

// Selection narrows a listing. The zero value only counts.
type Selection struct {
	State State  // empty for all states
	Key   []byte // nil for all keys
	Limit int    // at most MaxLimit
}

func (s Selection) selects(state State) bool { return s.State == "" || s.State == state }

// Queue is an open queue.
type Queue struct {
	g   *grid.Grid
	def space.Definition
	// notices is the space of its [jobstate.NoticeQueue], or 0.
	notices space.ID
}

// Open returns the queue in a space.
func Open(ctx context.Context, g *grid.Grid, name string) (*Queue, error) {
	def, err := g.Describe(ctx, name)
	if err == nil && !Supported(g) {
		err = engine.Router(g).Agree(ctx) // this handle may be the last to learn the level
	}
	switch {
	case err != nil:
		return nil, err
	case !Supported(g):
		return nil, invalid(fmt.Sprintf("managing jobs needs a grid at level %d", space.LevelStructures), "upgrade all members, then run spacegrid upgrade finish")
	case def.Mode == space.Eventual:
		return nil, invalid(fmt.Sprintf("space %q is eventual, so it is no queue", name), "")
	}
	q := &Queue{g: g, def: def}
	if notices, ok := engine.Router(g).State().Space(jobstate.NoticeQueue(name)); ok {
		q.notices = notices.ID
	}
	return q, nil
}

// DeadLetterSpace returns the name of the space that has the queue's dead jobs, or else the one that a unit would give it.
func (q *Queue) DeadLetterSpace() string {
	return cmp.Or(q.g.SpaceName(q.def.DeadLetter), q.def.Name+"-dead")
}

// SharesDeadLetters reports whether another queue has the same dead-letter space.
func (q *Queue) SharesDeadLetters() bool {
	return q.def.DeadLetter != 0 && slices.ContainsFunc(engine.Router(q.g).State().Spaces, func(other space.Definition) bool {
		return other.DeadLetter == q.def.DeadLetter && other.ID != q.def.ID
	})
}

// Supported reports whether the grid's level allows jobs to be recorded and managed.
func Supported(g *grid.Grid) bool { return engine.Router(g).State().Level >= space.LevelStructures }

func invalid(detail, hint string) error {
	return &space.Error{Code: space.CodeInvalid, Detail: detail, Hint: hint}
}

// part is the jobs of one state in one partition.
type part struct {
	state     State
	partition space.PartitionID
	from      uint64 // the first order number
	limit     int
	result    space.Result
}

// List counts the jobs in each selected state, and returns up to s.Limit of them: by state, then by
// partition, then oldest first. Timers are in the order of their times. It returns fewer if those of a partition exceed 4 MiB.
func (q *Queue) List(ctx context.Context, s Selection) (*Listing, error) {
	switch {
	case s.State != "" && !slices.Contains(states, s.State):
		return nil, invalid(fmt.Sprintf("there is no job state %q", s.State), "use ready, running, waiting or dead")
	case s.Limit < 0 || s.Limit > MaxLimit:
		return nil, invalid(fmt.Sprintf("a listing has 0 to %d jobs", MaxLimit), "narrow it by state or key")
	case jobstate.HasTimers(&q.def):
		return q.listTimers(ctx, s)
	}
	return q.list(ctx, s)
}

func (q *Queue) list(ctx context.Context, s Selection) (*Listing, error) {
	parts := q.parts(s)
	if err := q.read(ctx, parts, s.Key); err != nil {
		return nil, err
	}
	// The counts say which partitions to ask for how many jobs.
	l, left := &Listing{Counts: map[State]int{}, Jobs: []Job{}}, s.Limit
	for _, p := range parts {
		l.Counts[p.state] += p.result.Count
		p.limit = min(p.result.Count, left)
		left -= p.limit
	}
	parts = slices.DeleteFunc(parts, func(p *part) bool { return p.limit == 0 })
	for _, state := range states { // one state at a time, so that each has the whole size of a reply
		some := slices.DeleteFunc(slices.Clone(parts), func(p *part) bool { return p.state != state })
		if err := q.read(ctx, some, s.Key); err != nil {
			return nil, err
		}
	}
	for _, p := range parts {
		for i := range p.result.Entries {
			job, err := q.jobOf(&p.result.Entries[i], p.state, q.g.Wall())
			if err != nil {
				return nil, err
			}
			l.Jobs = append(l.Jobs, job)
		}
	}
	return l, nil
}

func (q *Queue) parts(s Selection) (parts []*part) {
	for _, state := range states {
		if !s.selects(state) {
			continue
		}
		for p := range space.PartitionID(q.g.Partitions()) {
			if s.Key == nil || p == q.def.PartitionOf(s.Key, q.g.Partitions()) {
				parts = append(parts, &part{state: state, partition: p})
			}
		}
	}
	return parts
}

// read fills in the results of parts, with one command per partition.
func (q *Queue) read(ctx context.Context, parts []*part, key []byte) (err error) {
	if q.def.DeadLetter == 0 {
		parts = slices.DeleteFunc(slices.Clone(parts), func(p *part) bool { return p.state == Dead })
	}
	b := q.g.NewBatch()
	for _, p := range parts {
		op := space.Op{Code: space.OpReadJobs, Space: q.def.ID, Key: key, Target: uint64(claimStates[p.state]), Match: space.Seq(p.from), Limit: p.limit}
		if p.state == Dead {
			op.Space = q.def.DeadLetter
		}
		b.DoIn(p.partition, op)
	}
	if len(parts) > 0 {
		err = q.g.Run(ctx, b)
	}
	for i := 0; i < len(parts) && err == nil; i++ {
		parts[i].result, err = b.Result(i)
	}
	return err
}

func (q *Queue) jobOf(e *space.Entry, state State, now time.Time) (j Job, err error) {
	j = Job{State: state, Attempts: e.Attempts}
	value, fields := msgp.AppendBytes(nil, e.Value), fieldsOf(e)
	if fields != nil {
		value = jobstate.Strip(fields)
	}
	if state == Waiting {
		j.Due = dueOf(e, now)
	}
	if j.Awaits = jobstate.AwaitsOf(fields); j.Awaits != nil {
		j.Due = j.Awaits.Due
	}
	if state != Dead && jobstate.HasTimers(&q.def) {
		j.Attempts, j.Due = jobstate.TimerAttempts(fields), jobstate.TimerDue(fields)
	}
	if state != Dead {
		j.Failure = jobstate.Explain(fields, j.Attempts)
	} else if j.Failure = jobstate.ExplainDead(fields, q.def.MaxAttempts); j.Failure != nil {
		j.Attempts = j.Failure.Attempts
	}
	if j.Key, err = msgp.AppendJSON(nil, msgp.AppendString(nil, e.Key)); err == nil {
		j.Value, err = msgp.AppendJSON(nil, value)
	}
	return j, err
}

// fieldsOf returns the value of an entry if it can have the reserved fields, and otherwise nil.
func fieldsOf(e *space.Entry) []byte {
	if e.Kind != space.KindFields {
		return nil
	}
	return e.Value
}

// dueOf returns when a delayed entry of a listing is due: at the end of its delay, unless it has recorded a later time.
func dueOf(e *space.Entry, now time.Time) time.Time {
	due := jobstate.DueOf(fieldsOf(e))
	// The delay of a rescheduled job has begun with its command, a moment after its length was worked out.
	if returns := now.Add(time.Duration(e.Deadline)); returns.Sub(due) > dueSlack {
		return returns.UTC().Truncate(time.Millisecond)
	}
	return due
}
