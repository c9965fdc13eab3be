package overview

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// MaxPartialQueries limits those in a sample.
const MaxPartialQueries = 32

// PartialQuery is a function whose transactions search a space of which only some rows are in memory.
type PartialQuery struct {
	Unit     string `json:"unit"`
	Function string `json:"function"` // its kind and name
	Space    string `json:"space"`
}

func queryPartial(v *View, raise func(Alarm)) {
	byUnit := map[string][]string{}
	for i := range v.Members {
		if s := v.Members[i].sample; s != nil {
			for _, q := range s.Partial {
				byUnit[q.Unit] = append(byUnit[q.Unit], q.Function+" searches space "+q.Space)
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(byUnit)) {
		slices.Sort(byUnit[name])
		raise((&Unit{Name: name}).alarm(v,
			fmt.Sprintf("Transactions of unit %s miss the rows that have not been loaded from the database: %s.", name, strings.Join(slices.Compact(byUnit[name]), ", ")),
			"Read by key, or have the reader load the whole table. If the rows in memory are enough, call tx.AllowMemoryOnlyQuery. Then check:"))
	}
}
