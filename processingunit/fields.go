package processingunit

import (
	"reflect"

	"github.com/spacegrid/spacegrid/internal/entry/evolution"
)

// ReportFields adds the fields that the unit stores in its spaces to a report. It connects the unit to package member,
// whose programs print it with --print-fields for spacegrid unit update; applications do not need it.
//
// Deprecated: It is internal to the grid.
func (u *Unit) ReportFields(r *evolution.Report) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for s, name := range u.spaces { // each is a *grid.Space[T], whose Read returns a T
		read, _ := reflect.TypeOf(s).MethodByName("Read")
		r.Add(name, read.Type.Out(0))
	}
}
