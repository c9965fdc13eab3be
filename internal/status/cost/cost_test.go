package cost

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

var seats = &space.Definition{Name: "seats", Indexes: []space.Index{
	{Fields: []string{"section"}}, {Fields: []string{"show", "price"}, Ordered: true}, {Fields: []string{"rank"}, Ordered: true},
}}

func template(t *testing.T, json string) []byte {
	t.Helper()
	encoded, err := msgp.FromJSON(nil, []byte(json))
	if err != nil {
		t.Fatal(err)
	}
	return encoded
}

// A search is a scan only if no index serves it and one could. The proposed index serves it.
func TestWhichSearchesLackAnIndex(t *testing.T) {
	for _, c := range []struct{ template, where, orderBy, want string }{
		{template: `{}`},
		{template: `{"section":"a","row":1}`},
		{template: `{"row":1}`, want: "[row] false"},
		{template: `{"show":"x"}`, want: "[show] false"},
		{template: `{"show":"x"}`, where: "price < 20"},
		{template: `{"show":"x"}`, orderBy: "price"},
		{template: `{"row":1}`, orderBy: "price", want: "[row price] true"},
		{template: `{}`, orderBy: "rank"},
		{template: `{}`, where: "section in ('a', 'b')"},
		{template: `{}`, where: "section > 'a'", want: "[section] true"},
		{template: `{}`, where: "price < 20 and row = 1", want: "[row price] true"},
		{template: `{}`, where: "row = 1 or seat = 2"},
	} {
		var condition []byte
		if c.where != "" {
			p, err := predicate.Parse(c.where)
			if err != nil {
				t.Fatal(err)
			}
			condition = p.Append(nil)
		}
		var m Meter
		m.Examine(seats, template(t, c.template), condition, c.orderBy)
		got := ""
		for _, s := range m.Scans() {
			index := s.Index()
			if got = fmt.Sprint(index.Fields, index.Ordered); s.LacksIndex(&space.Definition{Indexes: []space.Index{index}}) {
				t.Errorf("%+v: the index %s does not serve it", c, got)
			}
		}
		if got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

// A meter keeps a limited number of scans of a limited size, and forgets those that have stopped.
func TestScansAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m Meter
		search := func(field string) { m.Examine(seats, template(t, `{"`+field+`":1}`), nil, "") }
		if search(strings.Repeat("x", maxScanBytes+1)); len(m.Scans()) > 0 {
			t.Error("a long name is kept")
		}
		for i := range maxScans + 1 {
			search(fmt.Sprint("field", i))
		}
		if n := len(m.Scans()); n != maxScans {
			t.Errorf("%d scans", n)
		}
		time.Sleep(scanWindow / 2)
		search("field0")
		time.Sleep(scanWindow / 2)
		if got := m.Scans(); len(got) != 1 || got[0].Count != 2*SampleEvery {
			t.Errorf("after the others have stopped: %+v", got)
		}
	})
}

// Counting a call that searches by an indexed template allocates nothing, even if it is sampled.
func TestCountingAllocatesNothing(t *testing.T) {
	var m Meter
	indexed := template(t, `{"section":"a"}`)
	if n := testing.AllocsPerRun(100, func() {
		m.Samples()
		m.Examine(seats, indexed, nil, "")
		m.CountRun(Run{Time: time.Millisecond, Reads: 2, Writes: 1, Partitions: 64})
		m.CountAttempt()
	}); n > 0 {
		t.Errorf("%v allocations", n)
	}
}
