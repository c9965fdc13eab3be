package handle

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

// These are grid.ErrLoading and grid.ErrReadOnly.
var (
	ErrLoading  error = &space.Error{Code: space.CodeLoading}
	ErrReadOnly error = &space.Error{Code: space.CodeReadOnly}
)

// CreateSpace implements grid.Grid.CreateSpace.
func (h *Handle) CreateSpace(ctx context.Context, def space.Definition) (space.Definition, error) {
	if err := def.Validate(); err != nil {
		return space.Definition{}, err
	}
	if err := h.checkMemoryLimit(def.Name, def.MemoryLimit); err != nil {
		return space.Definition{}, err
	}
	if err := def.CheckIndexes(); err != nil {
		return space.Definition{}, err
	}
	if err := h.needLevelOfTypes(ctx, def.Fields); err != nil {
		return space.Definition{}, err
	}
	if def.Evict != space.EvictToArchive {
		if err := h.NeedLevel(ctx, space.LevelEviction, "an eviction policy"); err != nil {
			return space.Definition{}, err
		}
	}
	if len(def.Constraints) > 0 {
		if err := h.NeedLevel(ctx, space.LevelConstraints, "a constraint"); err != nil {
			return space.Definition{}, err
		}
	}
	reply, err := h.Router.Control(ctx, &control.CreateSpace{Definition: def})
	if err != nil {
		return space.Definition{}, AsRefusal(err)
	}
	made, ok := h.Router.State().SpaceByID(reply.Space)
	if !ok {
		return space.Definition{}, NoSpace(def.Name) // dropped concurrently
	}
	if warning := declared.Scattered(made, h.Partitions()); warning != "" && h.Log != nil {
		h.Log.Warn("groups hold within each partition only", "space", made.Name, "hint", warning)
	}
	return made.Clone(), nil
}

// Describe implements grid.Grid.Describe.
func (h *Handle) Describe(ctx context.Context, name string) (space.Definition, error) {
	if h.Secured {
		if err := access.From(ctx).Knows(name); err != nil {
			return space.Definition{}, err
		}
	}
	if def, ok := h.Router.State().Space(name); ok {
		return def.Clone(), nil
	}
	// The space may have been created since this handle's state was last updated.
	if err := h.Router.Agree(ctx); err != nil {
		return space.Definition{}, err
	}
	if def, ok := h.Router.State().Space(name); ok {
		return def.Clone(), nil
	}
	if h.Secured && !h.Embedded {
		return space.Definition{}, &space.Error{
			Code: space.CodeNoSpace, Detail: fmt.Sprintf("space %q does not exist, or the user has no rule for it", name), Hint: "spacegrid user whoami shows the rules",
		}
	}
	return space.Definition{}, NoSpace(name)
}

// NoSpace returns the error for a space that does not exist.
func NoSpace(name string) error {
	return &space.Error{Code: space.CodeNoSpace, Detail: fmt.Sprintf("space %q does not exist", name), Hint: "create it first; spacegrid spaces lists those there are"}
}

// KnownSpaces returns the definitions that the caller may know of. They must not be changed.
func (h *Handle) KnownSpaces(ctx context.Context) []space.Definition {
	defs := h.Router.State().Spaces
	if !h.Secured {
		return defs
	}
	rules := access.From(ctx).Pass().Rules
	return slices.DeleteFunc(slices.Clone(defs), func(d space.Definition) bool { return !rules.Know(d.Name) })
}

// AlterSpace commits a change of the named space's definition, and returns the new one.
func (h *Handle) AlterSpace(ctx context.Context, name string, c *control.AlterSpace) (space.Definition, error) {
	if c.Lease != nil {
		if err := h.NeedLevel(ctx, space.LevelStructures, "altering the lease of a space"); err != nil {
			return space.Definition{}, err
		}
	}
	if err := h.needLevelOfTypes(ctx, c.AddFields); err != nil {
		return space.Definition{}, err
	}
	if c.Evict != nil {
		if err := h.NeedLevel(ctx, space.LevelEviction, "an eviction policy"); err != nil {
			return space.Definition{}, err
		}
	}
	if c.MemoryLimit != nil {
		if err := h.checkMemoryLimit(name, *c.MemoryLimit); err != nil {
			return space.Definition{}, err
		}
	}
	if schema := control.SchemaOf(c); len(schema.AddConstraints)+len(schema.DropConstraints) > 0 {
		return h.alterConstraints(ctx, name, c)
	}
	if _, err := h.Router.Control(ctx, c); err != nil {
		return space.Definition{}, AsRefusal(err)
	}
	return h.Describe(ctx, name)
}

// checkMemoryLimit rejects a limit so low that the space would soon stop accepting writes. The
// space's current limit is always accepted, because it may predate this check.
func (h *Handle) checkMemoryLimit(name string, limit int64) error {
	least := space.LeastMemoryLimit(h.Partitions())
	if limit <= 0 || limit >= least {
		return nil
	}
	if def, ok := h.Router.State().Space(name); ok && def.MemoryLimit == limit {
		return nil
	}
	return &space.Error{
		Code: space.CodeInvalid, Detail: fmt.Sprintf("space %q: a memory limit of %d bytes is too low for %d partitions", name, limit, h.Partitions()),
		Hint: fmt.Sprintf("give at least %d bytes (%dKiB), or 0 for no limit", least, least>>10),
	}
}

// AsRefusal converts the control group's error for an invalid definition into the *space.Error that
// the same mistake causes elsewhere.
func AsRefusal(err error) error {
	if refused, ok := errors.AsType[*control.Error](err); ok && refused.Code == control.CodeInvalid {
		return &space.Error{Code: space.CodeInvalid, Detail: strings.TrimPrefix(refused.Detail, "space: invalid: ")}
	}
	return err
}

// ReadOnlyError says why a space that a reader fills has refused an operation.
func (h *Handle) ReadOnlyError(o *space.Op) (err error) {
	if def, ok := h.Router.State().SpaceByID(o.Space); ok {
		err = def.Refusal(o)
	}
	return cmp.Or(err, space.CodeReadOnly.Err())
}
