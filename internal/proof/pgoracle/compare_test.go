package pgoracle

import (
	"strings"
	"testing"
)

// The comparison reports each broken promise, and accepts a rejection that the reference confirms.
func TestCompare(t *testing.T) {
	a, b := Key{"t0", "1"}, Key{"t0", "2"}
	rows := func(n Value) Rows { return Rows{a: {idColumn: "1", numberColumn: n}} }
	both := Transaction{{Key: a, Kind: Update, Set: Row{numberColumn: "2"}}, {Key: b, Kind: Delete}}
	for want, c := range map[string]struct {
		Expected
		Observed
	}{
		"n is 2 in the entry":          {Observed: Observed{Entries: rows("2"), Rows: rows("1"), Reference: rows("1")}},
		"the entry is missing it":      {Observed: Observed{Rows: rows("1"), Reference: rows("1")}},
		"the table is missing it":      {Observed: Observed{Entries: rows("1")}},
		"1 in the table, and 2 in SQL": {Observed: Observed{Entries: rows("1"), Rows: rows("1"), Reference: rows("2")}},
		"flush fails without a reason": {Observed: Observed{Flush: "no"}},
		"wait fails without a reason":  {Observed: Observed{Wait: "no"}},
		"although SQL commits":         {Observed: Observed{Flush: "no", Letters: map[Key]string{a: "x"}}},
		"although there are dead":      {Expected{AnyLetters: true}, Observed{Letters: map[Key]string{a: "x"}}},
		"1 of its 2 writes":            {Expected{Rejected: []Transaction{both}}, Observed{Flush: "no", Letters: map[Key]string{a: "x"}}},
		"only a part":                  {Expected{Doubtful: both}, Observed{Flush: "no", Letters: map[Key]string{a: "x"}}},
		"neither in the table":         {Expected{Doubtful: both}, Observed{Entries: rows("1"), Rows: rows("1")}},
		"": {
			Expected{Rejected: []Transaction{both}},
			Observed{Flush: "no", Letters: map[Key]string{a: "x", b: "x"}, Entries: rows("2"), Rows: rows("1"), Reference: rows("1")},
		},
	} {
		g := NewGenerator(&Schema{Tables: []*Table{{Name: "t0", Columns: []Column{{Name: numberColumn}}}}})
		g.Expected = c.Expected
		if got := strings.Join(g.Compare(&c.Observed), "\n"); !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// After a cold start, a child without an entry may keep a parent that was written again, and differ in nothing else.
func TestCompareAfterALostCascade(t *testing.T) {
	parent, child := Key{"t0", "1"}, Key{"t1", "1"}
	parents := &Table{Name: "t0"}
	children := &Table{Name: "t1", Parent: parents, Where: true, Columns: []Column{{Name: numberColumn}, {Name: parentColumn}}}
	entries := Rows{parent: {idColumn: "1"}}
	for name, c := range map[string]struct {
		event   Event
		entries Rows
		row     Row
		want    string
	}{
		"parent written again": {ColdStart, entries, Row{numberColumn: "-1", parentColumn: "1"}, ""},
		"parent deleted":       {ColdStart, nil, Row{numberColumn: "-1", parentColumn: "1"}, "parent is 1 in the table"},
		"another parent":       {ColdStart, entries, Row{numberColumn: "-1", parentColumn: "2"}, "parent is 2 in the table"},
		"another column":       {ColdStart, entries, Row{numberColumn: "-2", parentColumn: "1"}, "n is -2 in the table"},
		"nothing was lost":     {Crash, entries, Row{numberColumn: "-1", parentColumn: "1"}, "parent is 1 in the table"},
	} {
		g := NewGenerator(&Schema{Tables: []*Table{parents, children}})
		g.See(Snapshot{parent: {Version: "1"}, child: {Version: "1", Parent: "1", Outside: true}})
		g.NextRound(1)
		g.round, g.frozen[child] = Round{Event: c.event}, true
		got := strings.Join(g.Compare(&Observed{
			Entries: c.entries, Rows: Rows{parent: entries[parent], child: c.row}, Reference: Rows{parent: entries[parent], child: {numberColumn: "-1"}},
		}), "\n")
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

// A seed always gives the same schema, and the seeds of the full form have every feature and setting.
func TestSchemasHaveEveryFeature(t *testing.T) {
	var all strings.Builder
	for seed := range uint64(200) {
		s := DrawSchema(seed)
		if all.WriteString(s.DDL + s.Config("")); s.DDL != DrawSchema(seed).DDL {
			t.Fatalf("seed %d gives two schemas", seed)
		}
	}
	for _, feature := range []string{
		"DEFAULT 100", "AS IDENTITY", "STORED", "EXTERNAL", "BEFORE INSERT", "AFTER INSERT", "DOMAIN", "ENUM", "COLLATION", "FOR SELECT", "FOR UPDATE", "GRANT SELECT (",
		"PARTITION OF", "SET NULL", "DEFERRED", "WHERE code", "where:", "on-miss", "expire]", "[all]", "enforce: true",
		"follow: true", "owner: shared",
	} {
		if !strings.Contains(all.String(), feature) {
			t.Errorf("no schema has %s", feature)
		}
	}
}
