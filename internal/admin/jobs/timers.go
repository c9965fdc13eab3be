package jobs

import (
	"context"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/jobstate"
)

// listTimers is List for a queue of timers, which tells those that wait from those that are ready by their due time.
func (q *Queue) listTimers(ctx context.Context, s Selection) (*Listing, error) {
	if s.Key != nil {
		return q.listTimer(ctx, s)
	}
	l, err := &Listing{Counts: map[State]int{}, Jobs: []Job{}}, error(nil)
	if s.selects(Dead) {
		l, err = q.list(ctx, Selection{State: Dead, Limit: s.Limit})
	}
	now := q.g.Wall()
	if err == nil && s.selects(Waiting) {
		err = q.addTimers(ctx, l, Waiting, grid.Where(jobstate.TimerDueField+" > ?", now), s.Limit)
	}
	if err == nil && s.selects(Ready) {
		err = q.addTimers(ctx, l, Ready, grid.Where(jobstate.TimerDueField+" <= ?", now), s.Limit)
	}
	if err != nil {
		return nil, err
	}
	if s.selects(Running) {
		l.Counts[Running] = 0
	}
	return l, nil
}

// addTimers adds the timers that match a filter to a listing, earliest first, until it has limit jobs.
func (q *Queue) addTimers(ctx context.Context, l *Listing, state State, f grid.Filter, limit int) error {
	count, err := q.g.Count(ctx, q.def.Name, f)
	l.Counts[state] = int(count)
	if err != nil || count == 0 || len(l.Jobs) >= limit {
		return err
	}
	page, err := q.g.QueryPage(ctx, q.def.Name, f, grid.QueryOptions{OrderBy: jobstate.TimerDueField, Limit: limit - len(l.Jobs)})
	if err != nil {
		return err
	}
	for _, e := range page.Values {
		job, err := q.jobOf(&space.Entry{Key: e.Key, Value: e.Value, Kind: e.Kind}, state, q.g.Wall())
		if err != nil {
			return err
		}
		l.Jobs = append(l.Jobs, job)
	}
	return nil
}

// listTimer lists the live and the dead timer of one key.
func (q *Queue) listTimer(ctx context.Context, s Selection) (*Listing, error) {
	l, err := q.list(ctx, Selection{Key: s.Key, Limit: len(states)})
	if err != nil {
		return nil, err
	}
	for i := range l.Jobs {
		if j := &l.Jobs[i]; j.State == Ready && j.Due.After(q.g.Wall()) {
			j.State, l.Counts[Waiting], l.Counts[Ready] = Waiting, 1, 0
		}
	}
	for _, state := range states {
		if !s.selects(state) {
			delete(l.Counts, state)
		}
	}
	l.Jobs = slices.DeleteFunc(l.Jobs, func(j Job) bool { return !s.selects(j.State) })
	l.Jobs = l.Jobs[:min(len(l.Jobs), s.Limit)]
	return l, nil
}

// moveTimer is Reschedule for a queue of timers.
func (q *Queue) moveTimer(ctx context.Context, key []byte, at time.Time) error {
	if now := q.g.Wall(); at.Before(now) {
		at = now
	}
	move := space.Mutation{Code: space.MutSet, Field: jobstate.TimerDueField, Arg: msgp.AppendTime(nil, at)}
	_, err := q.atomically(ctx, q.op(space.OpChange, key, move))
	return q.explain(key, "timer", err)
}
