package handle

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
	"github.com/spacegrid/spacegrid/internal/entry/private"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

// The first and the longest pause between two looks at a constraint that is being verified.
const firstVerifyPoll, lastVerifyPoll = 5 * time.Millisecond, 250 * time.Millisecond

// alterConstraints is AlterSpace for an alteration with constraints. It waits until the stored entries have been checked, and
// takes the added constraints back if one of them is broken.
func (h *Handle) alterConstraints(ctx context.Context, name string, c *control.AlterSpace) (space.Definition, error) {
	if err := h.NeedLevel(ctx, space.LevelConstraints, "a constraint"); err != nil {
		return space.Definition{}, err
	}
	if err := (&space.Definition{Name: name, Shape: space.ShapeFields, Constraints: control.SchemaOf(c).AddConstraints}).Validate(); err != nil {
		return space.Definition{}, err
	}
	before, err := h.Describe(ctx, name)
	if err != nil {
		return before, err
	}
	c = h.withStoredNames(&before, c)
	if _, err := h.Router.Control(ctx, c); err != nil {
		return space.Definition{}, AsRefusal(err)
	}
	def, err := h.awaitVerified(ctx, name, control.SchemaOf(c).AddConstraints)
	if _, broken := errors.AsType[*space.ConstraintError](err); broken {
		if _, kept := h.Router.Control(ctx, undoConstraints(&before, c)); kept != nil {
			err = fmt.Errorf("%w; the constraint could not be dropped again, and applies to later writes: %s", err, kept.Error())
		}
	}
	return def, err
}

// withStoredNames returns the alteration with the aliases in its constraints resolved, since entries do not have those names.
func (h *Handle) withStoredNames(def *space.Definition, c *control.AlterSpace) *control.AlterSpace {
	stored := *c
	added := slices.Clone(control.SchemaOf(c).AddConstraints)
	for i := range added {
		parent, exists := h.Router.State().Space(added[i].Parent)
		if !exists {
			parent = &space.Definition{}
		}
		added[i] = declared.RenamedConstraint(&added[i], private.Space.StoredNames(def), private.Space.StoredNames(parent))
	}
	control.SchemaOf(&stored).AddConstraints = added
	return &stored
}

// awaitVerified returns the definition of a space once the given constraints are verified. A reader's rows are not waited for.
func (h *Handle) awaitVerified(ctx context.Context, name string, added []space.Constraint) (space.Definition, error) {
	for pause := firstVerifyPoll; ; pause = min(2*pause, lastVerifyPoll) {
		def, err := h.Describe(ctx, name)
		if err != nil || def.Source.Number != 0 {
			return def, err
		}
		if done, err := verified(&def, added); done || err != nil {
			return def, err
		}
		if !backoff.Pause(ctx, pause) {
			return space.Definition{}, fmt.Errorf("grid: space %q has its new constraints, which apply to later writes, and its stored entries are "+
				"still being checked (spacegrid space describe shows the outcome): %w", name, context.Cause(ctx))
		}
		_ = h.Router.Agree(ctx) // after a failure, the next look finds the same
	}
}

// verified reports whether all the given constraints of a space are verified, or why one will not be.
func verified(def *space.Definition, added []space.Constraint) (done bool, err error) {
	done = true
	for i := range added {
		want := &added[i]
		at := slices.IndexFunc(def.Constraints, func(c space.Constraint) bool { return private.Space.SameRule(&c, want) })
		violation := &space.ConstraintError{Space: def.Name, Name: want.Name, Kind: want.Kind}
		switch {
		case want.Kind == space.Referenced:
		case at < 0:
			return false, &space.Error{
				Code: space.CodeInvalid, Detail: violation.Error() + " was dropped before the stored entries had been checked",
				Hint: "another process may have found one that breaks it; add it again to see which",
			}
		case def.Constraints[at].Violation != "":
			refusal := private.Space.Because(violation, "%s", def.Constraints[at].Violation)
			refusal.Hint = "the constraint was not added; correct the stored entries first"
			return false, refusal
		default:
			done = done && def.Constraints[at].Verified
		}
	}
	return done, nil
}

// undoConstraints returns the alteration that gives a space back the constraints that it had before c.
func undoConstraints(before *space.Definition, c *control.AlterSpace) *control.AlterSpace {
	undo := &control.AlterSpace{Space: c.Space}
	schema := control.SchemaOf(undo)
	schema.AddConstraints = before.Constraints
	for _, added := range control.SchemaOf(c).AddConstraints {
		if !slices.ContainsFunc(before.Constraints, func(old space.Constraint) bool { return private.Space.SameRule(&old, &added) }) {
			schema.DropConstraints = append(schema.DropConstraints, added.Name)
		}
	}
	return undo
}
