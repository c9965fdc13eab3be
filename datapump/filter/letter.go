package filter

import (
	"context"
	"errors"
	"slices"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/space"
)

// Resync is the command that brings what a letter does not hold. Those who know the
// name of the sink put it in the place of SINK.
const Resync = "spacegrid pump resync SINK --yes"

// ErrNotKept is why a letter cannot be replayed whose change a transform could not
// carry out: nothing rests in the sink that the pipe would have hidden.
var ErrNotKept = errors.New("its value is not kept, so it cannot be replayed, also behind another filter (" +
	Resync + " brings it from the grid; dropping the letter gives it up)")

// letters makes dead letters hold what the sink is to be given when they are
// replayed. What does not pass becomes a change that sinks pass over. A change that a
// transform cannot carry out is at fault itself, even if it came to wait for another:
// when that one is settled, it must not pass for applied. A command is replayed whole,
// so nothing of its command is kept either.
func (f *Filtered) letters(dead []datapump.DeadLetter) ([]datapump.DeadLetter, error) {
	out := slices.Clone(dead)
	command, lost := 0, false // where the command under way begins, and whether it is lost
	for i := range out {
		l := &out[i]
		c, _, err := space.DecodeChange(l.Change)
		if err != nil {
			return nil, err
		}
		end := c.More == 0
		refused, err := f.letter(&c)
		if err != nil {
			return nil, err
		}
		l.Change = c.Append(nil)
		if refused != nil {
			reason := refused.Error()
			l.Parked, l.Reason, lost = false, reason[:min(len(reason), datapump.MaxReasonBytes)], true
		}
		if !end {
			continue
		}
		for j := command; lost && j <= i; j++ {
			if out[j].Change, err = forget(dead[j].Change); err != nil {
				return nil, err
			}
		}
		command, lost = i+1, false
	}
	return out, nil
}

// letter runs the change of a letter through the pipe. refused says why a transform
// cannot carry it out.
func (f *Filtered) letter(c *space.Change) (refused, err error) {
	name, err := f.name(c)
	what := leaveOut
	switch {
	case err != nil && c.Op == space.Dropped:
		what = pass // as where it is no letter: the sink may have rows of the space
	case errors.Is(err, datapump.ErrDroppedSpace):
	case err != nil:
		return nil, err
	default:
		what, refused = f.pipe.change(name, f.definitionOf(c.Space), c, true)
	}
	if what == leaveOut {
		c.Op, c.Cause, c.Value, c.Before = space.Claimed, space.NoCause, nil, nil
	}
	return refused, nil
}

// forget returns a change without its values, as one that sinks pass over. A claim has
// no cause: in its place is what the change did, which tells it from all others.
func forget(change []byte) ([]byte, error) {
	c, _, err := space.DecodeChange(change)
	c.Op, c.Cause, c.Value, c.Before = space.Claimed, space.Cause(c.Op), nil, nil
	return c.Append(nil), err
}

// recall undoes forget, but for the values. It reports false if they were kept.
func recall(l *datapump.DeadLetter) (bool, error) {
	c, _, err := space.DecodeChange(l.Change)
	if err != nil || c.Op != space.Claimed || c.Cause == space.NoCause {
		return false, err
	}
	c.Op, c.Cause = space.ChangeOp(c.Cause), space.NoCause
	l.Change = c.Append(nil)
	return true, nil
}

// List implements datapump.DeadLetters. The reason of a letter that cannot be replayed
// says so.
func (f *Filtered) List(ctx context.Context, after datapump.LetterID, limit int) ([]datapump.Letter, error) {
	letters, err := f.FullSink.List(ctx, after, limit)
	if err != nil {
		return nil, err
	}
	for i := range letters {
		l := &letters[i].DeadLetter
		forgotten, err := recall(l)
		if err != nil {
			return nil, err
		}
		if forgotten {
			l.Reason += "; " + ErrNotKept.Error()
		}
	}
	return letters, nil
}

// Replay implements datapump.DeadLetters. A letter whose value is not kept is refused
// with ErrNotKept and stays.
func (f *Filtered) Replay(ctx context.Context, id datapump.LetterID) error {
	letters, err := f.FullSink.List(ctx, datapump.LetterID{Partition: id.Partition, Seq: id.Seq - 1}, 1)
	if err != nil {
		return err
	}
	if len(letters) == 1 && letters[0].ID() == id {
		forgotten, err := recall(&letters[0].DeadLetter)
		if err != nil {
			return err
		}
		if forgotten {
			return &datapump.RefusedError{Partition: id.Partition, Seq: id.Seq, Err: ErrNotKept}
		}
	}
	return f.FullSink.Replay(ctx, id)
}
