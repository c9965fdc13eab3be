package processingunit

import (
	"context"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

// Caller calls a method, a service or a scatter from the code of a unit, on the grid that the unit is deployed on.
// Until then its calls fail with grid.ErrInvalid.
type Caller[Request, Response any] struct {
	unit   *Unit
	callee callee[Request, Response]
	// scoped says that a request id needs the calling unit's scope to mean the same on its members and workers.
	scoped bool
}

// callee is a Method, a Service or a Scatter.
type callee[Request, Response any] interface {
	Call(ctx context.Context, g *grid.Grid, request Request) (Response, error)
	CallOnce(ctx context.Context, g *grid.Grid, id string, request Request) (Response, error)
}

// From declares that the services, routes or jobs of u call the method, which may be another unit's.
func (m Method[Request, Response]) From(u *Unit) *Caller[Request, Response] {
	return newCaller[Request, Response](u, m.Unit, m, m.Unit != u.name)
}

// From declares that the services, routes or jobs of u call the service, which may be another unit's.
func (s Service[Request, Response]) From(u *Unit) *Caller[Request, Response] {
	return newCaller[Request, Response](u, s.Unit, s, true)
}

// From declares that the services, routes or jobs of u call the scatter, which may be another unit's.
func (s Scatter[Request, Result]) From(u *Unit) *Caller[Request, Result] {
	return newCaller[Request, Result](u, s.Unit, s, s.Unit != u.name)
}

func newCaller[Request, Response any](u *Unit, calledUnit string, c callee[Request, Response], scoped bool) *Caller[Request, Response] {
	u.declare(func() { u.mu.rules = append(u.mu.rules, access.Rule{Right: access.Call, Name: calledUnit}) })
	return &Caller[Request, Response]{u, c, scoped}
}

// Call blocks and fails as the Call of the method, service or scatter does.
func (c *Caller[Request, Response]) Call(ctx context.Context, request Request) (Response, error) {
	return c.callee.Call(ctx, c.unit.Grid(), request)
}

// CallOnce is Call with a request id, such as [RequestID] or Job.ID. An id means the same on all members and workers
// of the calling unit. In a call of another unit or of a service, it differs from the same id of any other caller.
func (c *Caller[Request, Response]) CallOnce(ctx context.Context, id string, request Request) (Response, error) {
	if c.scoped && id != "" {
		id = access.UnitRequestID(c.unit.name, id)
	}
	return c.callee.CallOnce(ctx, c.unit.Grid(), id, request)
}
