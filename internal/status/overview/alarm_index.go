package overview

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"

	"github.com/spacegrid/spacegrid/internal/status/cost"
)

// MaxScans limits those in a sample.
const MaxScans = 32

// A missing index is an alarm from minScans recent searches of a space with minScannedEntries. A scan of fewer entries
// costs about as much as the rest of a call.
const (
	minScans          = 100
	minScannedEntries = 1000
)

// Scan is a search of a unit's function that the space still has no index for.
type Scan struct {
	cost.Scan
	Unit     string `json:"unit"`
	Function string `json:"function"` // its kind and name
}

// AddScan adds the count of a scan to that of the same one in scans, or else appends it.
func AddScan(scans []Scan, s *Scan) []Scan {
	i := slices.IndexFunc(scans, func(o Scan) bool { return o.Unit == s.Unit && o.Function == s.Function && o.Same(&s.Search) })
	if i < 0 {
		return append(scans, *s)
	}
	scans[i].Count += s.Count
	return scans
}

// indexMissing raises one alarm for each unit. Its advice is for the search that examines the most entries.
func indexMissing(v *View, raise func(Alarm)) {
	byUnit := map[string][]Scan{}
	for i := range v.Members {
		if s := v.Members[i].sample; s != nil {
			for _, scan := range s.Scans {
				byUnit[scan.Unit] = AddScan(byUnit[scan.Unit], &scan)
			}
		}
	}
	for _, unit := range slices.Sorted(maps.Keys(byUnit)) {
		scans := slices.DeleteFunc(byUnit[unit], func(s Scan) bool { return s.Count < minScans || v.entriesOf(s.Space) < minScannedEntries })
		if len(scans) == 0 {
			continue
		}
		examined := func(s *Scan) float64 { return float64(s.Count) * float64(v.entriesOf(s.Space)) }
		slices.SortFunc(scans, func(a, b Scan) int {
			return cmp.Or(cmp.Compare(examined(&b), examined(&a)), cmp.Compare(a.Function, b.Function), cmp.Compare(a.Space, b.Space))
		})
		var searches []string
		for _, s := range scans[:min(len(scans), maxListed)] {
			searches = append(searches, fmt.Sprintf("%s searches space %s (%s entries) by %s",
				s.Function, s.Space, humanize.Comma(v.entriesOf(s.Space)), list(s.Index().Fields)))
		}
		advice, args := scans[0].fix()
		if len(scans) > 1 {
			advice = "Begin with the first. " + advice
		}
		raise(Alarm{
			Where: "unit " + unit, Says: fmt.Sprintf("Searches of unit %s scan a space, because no index serves them: %s.", unit, strings.Join(searches, "; ")),
			Do: advice, Command: v.command(args),
		})
	}
}

// fix returns the advice for a scan, and the arguments of the command that adds its index.
func (s *Scan) fix() (advice, args string) {
	index, option := s.Index(), "index"
	if index.Ordered {
		option = "ordered"
	}
	tags := make([]string, len(index.Fields))
	for i, field := range index.Fields {
		options := option
		if len(tags) > 1 {
			options = fmt.Sprintf("index=%s:%d", strings.Join(index.Fields, "_"), i+1)
			if index.Ordered && i == len(tags)-1 {
				options += ",ordered"
			}
		}
		tags[i] = fmt.Sprintf(`",%s" to that of %s`, options, field)
	}
	advice = fmt.Sprintf("Extend the grid tags in the struct of space %s: append %s. A search by the key needs Read instead, and the removal of a parent "+
		"searches for its children.", s.Space, list(tags))
	return advice + " Or add the index now:",
		fmt.Sprintf("space alter %s --%s %s", shellWord(s.Space), option, shellWord(strings.Join(index.Fields, ",")))
}

// entriesOf returns the size of a space, or 0 if that is not known.
func (v *View) entriesOf(name string) int64 {
	if i := slices.IndexFunc(v.Spaces, func(s Space) bool { return s.Name == name }); i >= 0 && v.Spaces[i].Size != nil {
		return v.Spaces[i].Entries
	}
	return 0
}
