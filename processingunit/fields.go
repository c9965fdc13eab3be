package processingunit

import (
	"reflect"

	"github.com/spacegrid/spacegrid/internal/entry/evolution"
	"github.com/spacegrid/spacegrid/internal/sys/friend"
)

// privateAPI is what the rest of this module may use of this package, and applications may not: see package friend.
type privateAPI struct{}

type friendAccess = friend.Access[privateAPI]

var _ friendAccess = Unit{}.friendAccess

// ReportFields adds the fields that a unit stores in its spaces to a report. It connects the unit to package member,
// whose programs print it with --print-fields for spacegrid unit update.
func (privateAPI) ReportFields(u *Unit, r *evolution.Report) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for s, name := range u.spaces { // each is a *grid.Space[T], whose Read returns a T
		read, _ := reflect.TypeOf(s).MethodByName("Read")
		r.Add(name, read.Type.Out(0))
	}
}
