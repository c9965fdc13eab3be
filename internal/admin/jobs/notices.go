package jobs

import (
	"context"
	"errors"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/jobstate"
)

// A job may die in the state machine, where no application code runs. So the function for a queue's dead jobs gets them
// through a second queue, as from an outbox: each death becomes a job there, its notice. The command that adds the notice
// also marks the dead job as announced, or removes it, and is conditional on its version. Any number of processes may
// therefore try, and one succeeds. The mark is part of the failure, which a retry removes.

// Announce adds the notice for the dead job under a key, unless that has one or is gone. It returns grid.ErrNoSpace if the
// queue has no [jobstate.NoticeQueue].
func (q *Queue) Announce(ctx context.Context, key []byte) error {
	if q.notices == 0 {
		return &space.Error{Code: space.CodeNoSpace, Detail: "there is no space " + jobstate.NoticeQueue(q.def.Name), Hint: "restart the unit, which creates it"}
	}
	err := q.onDead(ctx, key, q.announce)
	if errors.Is(err, grid.ErrNotFound) {
		return nil
	}
	return err
}

func (q *Queue) announce(ctx context.Context, e *space.Entry) error {
	if !q.owesNotice(e) {
		return nil
	}
	failure := q.deathOf(e).Failure
	failure.Announced = true
	record, err := msgp.AppendValue(nil, failure.Fields())
	if err != nil {
		return err
	}
	mark := q.deadOp(space.OpChange, e.Key)
	mark.Match, mark.Mutations = e.Version, []space.Mutation{{Code: space.MutSet, Field: jobstate.FailureField, Arg: record}}
	return q.withNotice(ctx, e, mark)
}

// withNotice runs operations on a dead job as one command, which also adds its notice if it has none yet.
func (q *Queue) withNotice(ctx context.Context, e *space.Entry, ops ...space.Op) error {
	if q.owesNotice(e) {
		death := q.deathOf(e)
		value, err := death.Notice(e.Value)
		if err != nil {
			return err
		}
		// The key is in the job's partition, and the version makes it unique. Both are at its start.
		key := space.DeadLetterKey(death.Key, e.Version)
		key = key[:min(len(key), space.MaxKeyBytes)]
		ops = append(ops, space.Op{Code: space.OpWrite, Mode: space.ModeInsert, Space: q.notices, Key: key, Kind: space.KindFields, Value: value})
	}
	_, err := q.atomically(ctx, ops...)
	return err
}

func (q *Queue) owesNotice(e *space.Entry) bool {
	return q.notices != 0 && e.Kind == space.KindFields && !jobstate.Announced(e.Value)
}

func (q *Queue) deathOf(e *space.Entry) jobstate.Death {
	return jobstate.DeathOf(space.OriginalKey(e.Key), e.Value, q.def.MaxAttempts, q.g.Wall())
}
