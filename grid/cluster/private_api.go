package cluster

import (
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/internal/sys/admission"
	"github.com/spacegrid/spacegrid/internal/sys/friend"
)

// privateAPI is what the rest of this module may use of this package, and applications may not: see package friend.
type privateAPI struct{}

type friendAccess = friend.Access[privateAPI]

var _ friendAccess = Node{}.friendAccess

// ShieldOf is [router.ShieldOf], for packages outside grid.
func (privateAPI) ShieldOf(r *Router) *admission.Shield { return router.ShieldOf(r) }

// IsDeclared is [control.IsDeclared], for packages outside grid.
func (privateAPI) IsDeclared(r *Reader) bool { return control.IsDeclared(r) }

// SchemaOf is [control.SchemaOf], for packages outside grid.
func (privateAPI) SchemaOf(c *AlterSpace) *control.SchemaChange { return control.SchemaOf(c) }

// WithGroupsForMemory is [control.WithGroupsForMemory], for packages outside grid.
func (privateAPI) WithGroupsForMemory(c *SetScale) *SetScale { return control.WithGroupsForMemory(c) }

// WithFewestGroups is [control.WithFewestGroups], for packages outside grid.
func (privateAPI) WithFewestGroups(c *SetScale) *SetScale { return control.WithFewestGroups(c) }
