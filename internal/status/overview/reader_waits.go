package overview

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// maxUnguardedNames limits the constraints that an alarm names.
const maxUnguardedNames = 20

// ReaderWait counts the transactions that have waited for the database for one cause, since the members started. One that runs
// again after a conflict counts again.
type ReaderWait struct {
	Space string `json:"space"`
	// Constraint is empty for those that have asked to wait.
	Constraint string `json:"constraint,omitempty"`
	Count      uint64 `json:"count"`
}

// SumWaits returns one count for each cause, ordered by their names.
func SumWaits(lists ...[]ReaderWait) (sums []ReaderWait) {
	byCause := func(a, b ReaderWait) int {
		return cmp.Or(cmp.Compare(a.Space, b.Space), cmp.Compare(a.Constraint, b.Constraint))
	}
	for _, w := range slices.SortedFunc(slices.Values(slices.Concat(lists...)), byCause) {
		if last := len(sums) - 1; last >= 0 && byCause(sums[last], w) == 0 {
			sums[last].Count += w.Count
		} else {
			sums = append(sums, w)
		}
	}
	return sums
}

// UnguardedOf returns the Unguarded constraints of all tables, each with its table.
func UnguardedOf(r *Reader) (names []string) {
	for i := range r.Tables {
		for _, name := range r.Tables[i].Unguarded {
			names = append(names, name+" of "+r.Tables[i].Table)
		}
	}
	return names
}

func constraintsUnchecked(v *View, r *Reader) Alarm {
	names := UnguardedOf(r)
	if len(names) == 0 {
		return Alarm{}
	}
	list := strings.Join(names[:min(len(names), maxUnguardedNames)], ", ")
	if more := len(names) - maxUnguardedNames; more > 0 {
		list += fmt.Sprintf(" and %d more", more)
	}
	return Alarm{
		Says: fmt.Sprintf("Only the database checks %s. The grid acknowledges a write that breaks one, and the database refuses it later.", list),
		Do: "Let such writes wait for the database, with WaitForDatabase in the unit's Config or wait: true in the reader's table. " +
			"Or accept the risk by name, with AcceptConstraints or accept. To see the reasons:",
		Command: v.command("reader status " + shellWord(r.Name)),
	}
}
