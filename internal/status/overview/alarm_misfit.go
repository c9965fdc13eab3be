package overview

import (
	"fmt"
)

// DeclaredTables maps each space that a running unit declares as a table to the name of such a unit. It is immutable.
type DeclaredTables map[string]string

// Misfit says that the structs of a running unit no longer fit its tables.
type Misfit struct {
	Unit string `json:"unit"`
	// Problem is the first problem, with what to change, and More counts the others.
	Problem string `json:"problem"`
	More    int    `json:"more,omitempty"`
}

func tableMisfit(v *View, raise func(Alarm)) {
	zeroFields(v, raise)
	raised := map[string]bool{}
	for i := range v.Members {
		s := v.Members[i].sample
		for j := 0; s != nil && j < len(s.Misfits); j++ {
			m := s.Misfits[j]
			if raised[m.Unit] {
				continue
			}
			raised[m.Unit] = true
			says := fmt.Sprintf("Unit %s no longer fits its tables, so some of its reads or writes fail. %s.", m.Unit, m.Problem)
			if m.More > 0 {
				says += fmt.Sprintf(" The members' logs have %s.", some(uint64(m.More), "further problem"))
			}
			raise((&Unit{Name: m.Unit}).alarm(v, says, "Follow that advice, or undo the migration that has caused it. Then check:"))
		}
	}
}
