package grid

import (
	"context"
	"fmt"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/space"
)

// Alteration lists the changes to make to an existing space. Fields that are left unset change
// nothing.
type Alteration struct {
	// AddIndexes and DropIndexes (by name) are idempotent. A new index is used once it has been built;
	// until then searches run as before. See [Grid.Building].
	AddIndexes  []space.Index
	DropIndexes []string
	// AddFields declares fields, or changes the type of those already declared. DropFields are paths.
	AddFields  []space.Field
	DropFields []string
	// AddConstraints replaces those of the same names. AlterSpace then blocks until the stored entries have been checked.
	// If one breaks a new constraint, the constraints are as before, and the error is a [*ConstraintError] that names it.
	// They need [space.LevelConstraints]. DropConstraints are names.
	AddConstraints  []space.Constraint
	DropConstraints []string
	// A ClaimLease of 0 selects the default, and a MaxAttempts of 0 means no limit. See
	// space.Definition.
	ClaimLease  *time.Duration
	MaxAttempts *int
	// DeadLetter names the dead-letter space, which must have the same shape. Empty means none.
	DeadLetter *string
	// MemoryLimit is in bytes; 0 means no limit. Raising it gradually loads archived entries back, as
	// far as they fit. Removing it loads all of them, so the members need enough memory.
	MemoryLimit *int64
	// Evict is what the space does at that limit. It needs [space.LevelEviction]. A policy that deletes begins at once,
	// and also deletes entries that were archived.
	Evict *space.Eviction
	// MaxSize (bytes) and OfflineFor apply to replicated and eventual spaces; 0 selects the default.
	// See space.Definition.
	MaxSize    *int64
	OfflineFor *time.Duration
	// Lease is the default lease of later writes; 0 means none. Existing entries keep theirs. It needs
	// [space.LevelStructures], and cannot be changed for an eventual space.
	Lease *time.Duration
	// LargeHashes applies to later writes: see space.Definition. It needs [space.LevelStructures].
	LargeHashes *bool
}

// AlterSpace atomically changes the definition of a space and returns the new definition.
func (g *Grid) AlterSpace(ctx context.Context, name string, a Alteration) (space.Definition, error) {
	def, err := g.Describe(ctx, name)
	if err != nil {
		return space.Definition{}, err
	}
	c := &cluster.AlterSpace{
		Space: def.ID, AddIndexes: a.AddIndexes, DropIndexes: a.DropIndexes, AddFields: a.AddFields, DropFields: a.DropFields,
		ClaimLease: a.ClaimLease, MaxAttempts: a.MaxAttempts, MemoryLimit: a.MemoryLimit, MaxSize: a.MaxSize, OfflineFor: a.OfflineFor,
		Lease: a.Lease, LargeHashes: a.LargeHashes, Evict: a.Evict,
	}
	*control.SchemaOf(c) = control.SchemaChange{AddConstraints: a.AddConstraints, DropConstraints: a.DropConstraints}
	if a.DeadLetter != nil {
		c.DeadLetter = new(space.ID)
		if *a.DeadLetter != "" {
			dead, err := g.DeadLetterSpace(ctx, *a.DeadLetter, def.Shape)
			if err != nil {
				return space.Definition{}, err
			}
			*c.DeadLetter = dead
		}
	}
	return g.handle.AlterSpace(ctx, name, c)
}

// DeadLetterSpace returns the id of the named space, after checking that it can be the dead-letter
// space of a space with the given shape. If it cannot, the error has CodeInvalid.
func (g *Grid) DeadLetterSpace(ctx context.Context, name string, shape space.Shape) (space.ID, error) {
	dead, err := g.Describe(ctx, name)
	if err != nil {
		return 0, err
	}
	if dead.Shape != shape {
		return 0, &space.Error{
			Code: space.CodeInvalid, Detail: fmt.Sprintf("the space for dead letters, %q, is of shape %s and not %s", name, dead.Shape, shape),
			Hint: "use a space of the same shape",
		}
	}
	return dead.ID, nil
}

// SpaceName returns the name of the space with the given id, or "" if this handle does not know it.
func (g *Grid) SpaceName(id space.ID) string {
	if def, ok := g.router.State().SpaceByID(id); ok {
		return def.Name
	}
	return ""
}
