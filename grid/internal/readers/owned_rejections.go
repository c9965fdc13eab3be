package readers

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/entry/rejected"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/status/overview"
)

const (
	// rejectionNotice is how long a status tells of a rejection.
	rejectionNotice = 15 * time.Minute
	// maxRejectionLines limits the lines about rejections that a host logs in a minute, and maxLoggedKeys the keys in one. The
	// database has all of them.
	maxRejectionLines = 100
	maxLoggedKeys     = 8
	maxLoggedReason   = 300
)

// undoAnswers makes the recorded outcomes of rejected requests refusals, by compare-and-set. It comes before their jobs, so
// that no repeat is answered with an order whose rejection the application has handled.
func (b *outbox) undoAnswers(ctx context.Context, jobs []*rejected.Job) error {
	state := b.router.State()
	answers, exists := state.Space(access.AnswerSpace)
	jobs = slices.DeleteFunc(slices.Clone(jobs), func(j *rejected.Job) bool { return !exists || !validKey(j.Origin.Answer) })
	if len(jobs) == 0 {
		return nil
	}
	keys := make([][]byte, len(jobs))
	for i, j := range jobs {
		keys[i] = j.Origin.Answer
	}
	entries, err := readEntries(ctx, b.router, answers.ID, keys)
	if err != nil {
		return fmt.Errorf("read the outcomes of rejected requests: %w", err)
	}
	var calls []*cluster.Call
	for i := range entries {
		if refusal, ok := rejected.Undone(entries[i].Value, jobs[i].Origin.Nonce); ok {
			calls = append(calls, &cluster.Call{Partition: answers.PartitionOf(keys[i], len(state.Table)), Ops: []space.Op{
				{Code: space.OpCheck, Space: answers.ID, Key: keys[i], Match: entries[i].Version},
				{Code: space.OpWrite, Space: answers.ID, Key: keys[i], Kind: space.KindFields, Value: refusal, Flags: space.FlagKeepLease},
			}})
		}
	}
	if len(calls) > 0 {
		b.router.Do(ctx, slices.Clone(calls))
	}
	for _, c := range calls {
		if err := errorOf(c); err != nil { // also a conflict, after which the next attempt reads the record again
			return fmt.Errorf("mark a request as undone: %w", err)
		}
	}
	return nil
}

// decodeJobs returns the jobs of rejections. One that is malformed is empty, and its function gets the error.
func decodeJobs(all []source.Rejection) []*rejected.Job {
	jobs := make([]*rejected.Job, len(all))
	for i := range all {
		var err error
		if jobs[i], err = rejected.Decode(all[i].Job); errors.Is(err, rejected.ErrMalformed) {
			jobs[i] = new(rejected.Job)
		}
	}
	return jobs
}

// announce logs and counts a rejection whose job has just been made.
func (b *outbox) announce(r *source.Rejection, job *rejected.Job) {
	var keys []string
	for _, w := range job.Writes[:min(len(job.Writes), maxLoggedKeys)] {
		keys = append(keys, fmt.Sprintf("%s %.64q", w.Space, w.Key))
	}
	if more := len(job.Writes) - len(keys); more > 0 {
		keys = append(keys, fmt.Sprintf("and %d more", more))
	}
	entries, reason := strings.Join(keys, ", "), fmt.Sprintf("%.*s", maxLoggedReason, job.Reason)
	b.rejections.add(r.Space, entries+": "+reason)
	if b.lines.allow() {
		b.log.Warn("the database has rejected a transaction that the grid had acknowledged", "id", r.ID, "entries", entries, "reason", reason,
			"method", job.Origin.Method, "request_id", job.Origin.RequestID)
	}
}

// rejectionCounts are those of one host. Its methods may be called concurrently.
type rejectionCounts struct {
	mu      sync.Mutex
	bySpace map[string]uint64
	last    string
	lastAt  time.Time
}

func (c *rejectionCounts) add(spaceName, what string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.bySpace == nil {
		c.bySpace = map[string]uint64{}
	}
	c.bySpace[spaceName]++
	c.last, c.lastAt = what, time.Now()
}

// describe adds the counts to a status.
func (c *rejectionCounts) describe(s *overview.Reader) {
	c.mu.Lock()
	counts := maps.Clone(c.bySpace)
	if time.Since(c.lastAt) < rejectionNotice {
		s.LastRejection = c.last
	}
	c.mu.Unlock()
	for i := range s.Tables {
		s.Tables[i].Rejections = counts[s.Tables[i].Space]
	}
}

// lineBudget is a fixed window that keeps a burst of rejections from pushing everything else out of a member's events.
type lineBudget struct {
	mu    sync.Mutex
	since time.Time
	used  int
}

func (l *lineBudget) allow() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.since) > time.Minute {
		l.since, l.used = time.Now(), 0
	}
	l.used++
	return l.used <= maxRejectionLines
}
