package resp

import (
	"cmp"
	"errors"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
)

// execTries bounds how often a transaction in one partition is drafted.
const execTries = 256

// composition is what the commands of a draft reply, and the Writer's destination
// for it.
type composition struct {
	encoded []byte
	// ends says where the reply of each command ends. A command that looks at no
	// keys has an empty one: it replies when the draft is committed.
	ends     []int
	refusals []string
}

// Write implements io.Writer.
func (x *composition) Write(b []byte) (int, error) {
	if len(x.encoded)+len(b) > draftReplyBytes {
		return 0, errDraftReplies
	}
	x.encoded = append(x.encoded, b...)
	return len(b), nil
}

// compose carries a transaction out as a draft and replies.
func (d *dialog) compose(commands []Command, watches []watched) {
	x, err := d.commit(commands, watches)
	if err != nil {
		d.uncommitted(err)
		return
	}
	d.out.Array(len(commands))
	start := 0
	for i, end := range x.ends {
		if end > start {
			d.out.encoded(x.encoded[start:end])
		} else {
			spec, _ := d.commands.table.Resolve(commands[i])
			d.commands.actions[spec].local(d, commands[i])
		}
		start = end
	}
}

// composeOne carries out one command that has to be atomic as a transaction of its own.
func (d *dialog) composeOne(c Command) {
	x, err := d.commit([]Command{c}, nil)
	if err != nil {
		d.uncommitted(err)
		return
	}
	d.out.encoded(x.encoded)
}

// uncommitted replies for a transaction that came to nothing, or to nobody knows what.
func (d *dialog) uncommitted(err error) {
	switch {
	case errors.Is(err, errWatched):
		d.out.NullArray()
	case errors.Is(err, grid.ErrIndeterminate):
		d.fail(err)
	case errors.Is(err, errDraftOvertook), errors.Is(err, grid.ErrConflict), errors.Is(err, grid.ErrLocked):
		d.error(textTryAgain)
	default:
		d.fail(err)
	}
}

// commit writes drafts of a transaction until one takes effect, and returns the replies
// of that. Otherwise nothing has taken effect, unless the error is an ErrIndeterminate.
func (d *dialog) commit(commands []Command, watches []watched) (x *composition, err error) {
	if d.together(d.keysOf(commands, watches)) {
		for range execTries {
			part := &onePart{d: d, commit: d.commands.grid.NewAtomicBatch()}
			if x, err = d.draftFrom(part, commands, watches); err == nil {
				err = part.conclude()
			}
			if !errors.Is(err, errDraftOvertook) {
				break
			}
		}
	} else {
		err = d.commands.grid.Transact(d.ctx, func(tx *grid.Tx) (err error) {
			x, err = d.draftFrom(manyParts{tx}, commands, watches)
			return err
		})
		if e, ok := errors.AsType[*space.Error](err); ok && e.Code == space.CodeTooLarge && e.Detail != "" {
			err = &space.Error{Code: e.Code, Detail: e.Detail, Hint: "split it, give its keys a common {tag}, or send it without MULTI"}
		}
	}
	if err != nil {
		return nil, err
	}
	for _, text := range x.refusals {
		d.commands.errors.count(text)
		d.counts.fail(&d.commands.meters, d.counts.deferred(), text)
	}
	return x, nil
}

// draftFrom carries commands out on a new draft and leaves to its origin what is to be
// committed.
func (d *dialog) draftFrom(from origin, commands []Command, watches []watched) (*composition, error) {
	x := newDraft(d, from)
	for _, w := range watches {
		if err := x.holds(w); err != nil {
			return nil, err
		}
	}
	replies := &composition{}
	w := NewWriter(replies)
	w.SetProto(d.out.Proto())
	defer func(out *Writer, batch operations, db int) {
		d.out, d.batch, d.draft, d.declined = out, batch, nil, nil
		d.session.Select(db)
	}(d.out, d.batch, d.session.DB())
	d.out, d.batch, d.draft, d.declined = w, x, x, &declinedOps{}
	for _, c := range commands {
		d.carryOutWithin(c)
		if err := cmp.Or(x.failed, d.declined.outage, w.Flush()); err != nil {
			return nil, err
		}
		replies.ends = append(replies.ends, len(replies.encoded))
	}
	replies.refusals = x.refusals
	return replies, x.finish()
}

// carryOutWithin carries a command out on the draft. One that looks at no keys is left
// for later, but for what it means to those behind it.
func (d *dialog) carryOutWithin(c Command) {
	spec, _ := d.commands.table.Resolve(c)
	switch a := d.commands.actions[spec]; {
	case a.takesSteps(c):
		a.within(d, c)
	case a.stage != nil:
		a.stage(d, c)
		d.flush()
	default:
		d.selects(c)
	}
}
