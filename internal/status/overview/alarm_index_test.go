package overview

import (
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/internal/status/cost"
)

// withScans gives the space of a search some entries, and has two members make the searches between them.
func withScans(entries int64, searches uint64, search cost.Search) func(*View, *Member) {
	return func(v *View, _ *Member) {
		v.Spaces = append(v.Spaces, Space{Name: search.Space})
		for i, count := range []uint64{searches / 2, searches - searches/2, 0} {
			s := v.Members[i].sample
			s.Scans = []Scan{{Scan: cost.Scan{Search: search, Count: count}, Unit: "shop", Function: "handler sell"}}
			s.Groups[1].Content = &Content{Partitions: map[int]int64{0: entries}, Spaces: map[string]Size{search.Space: {Entries: entries}}}
		}
	}
}

// A missing index is no alarm for a small space or a few searches. Otherwise the advice has the tags and the command.
func TestAdviceForAMissingIndex(t *testing.T) {
	email := cost.Search{Space: "customers", Equal: []string{"email"}}
	for name, c := range map[string]struct {
		entries    int64
		searches   uint64
		search     cost.Search
		tags, args string
	}{
		"a small space": {minScannedEntries - 1, 1 << 30, email, "", ""},
		"few searches":  {1 << 30, minScans - 1, email, "", ""},
		"a value":       {minScannedEntries, minScans, email, `append ",index" to that of email.`, "space alter customers --index email "},
		"a range":       {minScannedEntries, minScans, cost.Search{Space: "seats", Ordered: []string{"price"}}, `append ",ordered" to that of price.`, "space alter seats --ordered price "},
		"both": {
			minScannedEntries, minScans, cost.Search{Space: "seats", Equal: []string{"show"}, Ordered: []string{"price"}, Other: []string{"note"}},
			`append ",index=show_price:1" to that of show and ",index=show_price:2,ordered" to that of price.`, "space alter seats --ordered 'show,price' ",
		},
	} {
		got := look(new(alarms), 0, withScans(c.entries, c.searches, c.search))
		if c.tags == "" && len(got) > 0 || c.tags != "" && (len(got) != 1 || !strings.Contains(got[0].Do, c.tags) || !strings.Contains(got[0].Command, c.args)) {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
