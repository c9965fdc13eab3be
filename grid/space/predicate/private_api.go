package predicate

import (
	"github.com/spacegrid/spacegrid/internal/encoding/sqltype"
	"github.com/spacegrid/spacegrid/internal/sys/friend"
)

// privateAPI is what the rest of this module may use of this package, and applications may not. Callers know it as
// private.Predicate, in internal/entry/private. Each method is documented at the function to which it leads.
type privateAPI struct{}

type friendAccess = friend.Access[privateAPI]

var _ friendAccess = Predicate{}.friendAccess

func (privateAPI) HasCasts(encoding []byte) bool { return hasCasts(encoding) }

func (privateAPI) Rename(p *Predicate, stored func(name string) string) (*Predicate, error) {
	return p.rename(stored)
}

func (privateAPI) WithColumns(p *Predicate, columnOf func(path string) sqltype.Column) (*Predicate, error) {
	return p.withColumns(columnOf)
}

func (privateAPI) WithSQLTypes(p *Predicate, typeOf func(path string) string) (*Predicate, error) {
	return p.withSQLTypes(typeOf)
}

func (privateAPI) CastBound(p *Predicate, path string, cast sqltype.Cast) (Bound, bool) {
	return p.castBound(path, cast)
}

func (privateAPI) WithCaseless(p *Predicate, columnOf func(path string) sqltype.Column) (*Predicate, error) {
	return p.withCaseless(columnOf)
}
