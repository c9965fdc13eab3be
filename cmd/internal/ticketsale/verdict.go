package ticketsale

import (
	"bytes"
	"fmt"
	"maps"
	"slices"

	"github.com/spacegrid/spacegrid/grid"
)

// seatRow is a seat as the grid or a store has it.
type seatRow struct {
	buyer   string
	value   []byte
	version grid.Version
}

// seatRows are seats by their keys.
type seatRows map[string]seatRow

// observations are the input of the verdict.
type observations struct {
	seats         []string            // the keys put on sale
	receipts      []order             // acknowledged to buyers
	indeterminate []order             // asked for, outcome unknown to the buyer
	grid          seatRows            // what the grid answers
	stores        map[string]seatRows // what each member's store holds, by member
	errors        map[string]error    // stores that could not be read
}

// verdict is the result of comparing them.
type verdict struct {
	sold              int // seats that have a buyer
	doubleSold        int // acknowledgements of seats that were acknowledged before
	lost              int // acknowledged, but the seat is somebody else's or free
	phantom           int // seats whose buyer never got an answer that allows it
	missing           int // seats that are missing, or that nobody put on sale
	indeterminateSold int // unknown outcomes that turned out to be sales
	storeDifferences  int // rows of stores that differ from the grid's
	storesRead        int
	violations        []string // the first ones, as sentences
}

// maxViolations bounds the violations that are described.
const maxViolations = 12

// ok reports whether all checks have passed.
func (v *verdict) ok() bool {
	return v.doubleSold == 0 && v.lost == 0 && v.phantom == 0 && v.missing == 0 && v.storeMatches()
}

func (v *verdict) storeMatches() bool { return v.storesRead > 0 && v.storeDifferences == 0 }

func (v *verdict) violationf(format string, args ...any) {
	if len(v.violations) < maxViolations {
		v.violations = append(v.violations, fmt.Sprintf(format, args...))
	}
}

// check compares what buyers were told with what the grid has, and that with
// what the stores hold.
func check(o *observations) verdict {
	var v verdict
	v.checkSales(o)
	v.checkSeats(o)
	for _, member := range slices.Sorted(maps.Keys(o.errors)) {
		v.storeDifferences++
		v.violationf("the store of %s cannot be read: %v", member, o.errors[member])
	}
	for _, member := range slices.Sorted(maps.Keys(o.stores)) {
		v.storesRead++
		v.checkStore(member, o.grid, o.stores[member])
	}
	return v
}

// checkSales looks for seats sold twice and for lost sales.
func (v *verdict) checkSales(o *observations) {
	told := map[string][]string{} // buyers acknowledged, by seat
	for _, c := range o.receipts {
		told[c.seat] = append(told[c.seat], c.buyer)
	}
	unknown := map[order]bool{}
	for _, c := range o.indeterminate {
		unknown[c] = true
		if o.grid[c.seat].buyer == c.buyer {
			v.indeterminateSold++
		}
	}
	for _, key := range slices.Sorted(maps.Keys(told)) {
		buyers, has := told[key], o.grid[key].buyer
		if n := len(buyers) - 1; n > 0 {
			v.doubleSold += n
			v.violationf("seat %s was sold to %q and to %q", key, buyers[0], buyers[1])
		}
		if !slices.Contains(buyers, has) {
			v.lost++
			v.violationf("seat %s was sold to %q, but its buyer is %q", key, buyers[0], has)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(o.grid)) {
		buyer := o.grid[key].buyer
		if buyer == "" {
			continue
		}
		v.sold++
		if !unknown[order{key, buyer}] && len(told[key]) == 0 {
			v.phantom++
			v.violationf("seat %s belongs to %q, who was refused or never asked for it", key, buyer)
		}
	}
}

// checkSeats looks for seats that vanished or appeared.
func (v *verdict) checkSeats(o *observations) {
	offered := make(map[string]bool, len(o.seats))
	for _, key := range o.seats {
		offered[key] = true
		if _, ok := o.grid[key]; !ok {
			v.missing++
			v.violationf("seat %s is missing", key)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(o.grid)) {
		if !offered[key] {
			v.missing++
			v.violationf("seat %s was never put on sale", key)
		}
	}
}

// checkStore compares a store with the grid, row by row: keys, bytes, versions.
func (v *verdict) checkStore(member string, want, have seatRows) {
	for _, key := range slices.Sorted(maps.Keys(want)) {
		g := want[key]
		s, ok := have[key]
		switch {
		case !ok:
			v.storeDifferences++
			v.violationf("the store of %s lacks seat %s", member, key)
		case s.version != g.version || !bytes.Equal(s.value, g.value):
			v.storeDifferences++
			v.violationf("the store of %s has seat %s at version %d for %q, the grid at %d for %q", member, key, s.version, s.buyer, g.version, g.buyer)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(have)) {
		if _, ok := want[key]; !ok {
			v.storeDifferences++
			v.violationf("the store of %s has seat %s, which is not in the grid", member, key)
		}
	}
}
