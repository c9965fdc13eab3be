package shop

import (
	"errors"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/spacegrid/spacegrid/examples/shop/webshop"
	"github.com/spacegrid/spacegrid/grid"
)

// The proof finds every way in which the books can contradict what callers were told.
func TestProofFindsViolations(t *testing.T) {
	order := func(buyer string, number int) webshop.Order { return webshop.Order{Buyer: buyer, Number: number} }
	ann := order("ann", 1)
	calls := []call{
		{},
		{Visit: webshop.Visit{Buyer: "ann"}, page: webshop.Page{Order: &ann}},
		{Visit: webshop.Visit{Buyer: "bob"}, err: errors.New("unknown")},
		{Visit: webshop.Visit{Buyer: "eve"}, err: grid.ErrUnavailable},
	}
	for _, c := range []struct {
		orders []webshop.Order
		visits int
		want   string
	}{
		{[]webshop.Order{ann}, 2, ""},
		{[]webshop.Order{ann, order("bob", 2)}, 3, ""},
		{nil, 2, "is lost"},
		{[]webshop.Order{ann, order("ann", 2)}, 2, "is doubled"},
		{[]webshop.Order{ann, order("eve", 2)}, 2, "nothing had happened"},
		{[]webshop.Order{ann}, 1, "1 visits"},
		{[]webshop.Order{ann}, 4, "4 visits"},
	} {
		b := books{map[webshop.Order]bool{}, c.visits}
		for _, o := range c.orders {
			b.orders[o] = true
		}
		p := judge(calls, b)
		if got := strings.Join(p.Violations, "\n"); !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%+v: %q", c, got)
		}
		p.compareStore("same", b)
		p.compareStore("lagging", books{b.orders, b.visits - 1})
		p.compareStore("different", books{map[webshop.Order]bool{order("joe", 1): true}, b.visits})
		if p.Stores != 1 {
			t.Errorf("%+v: %d stores agree", c, p.Stores)
		}
	}
}

// The plots keep their width however long the run, and output that is no terminal gets plain lines.
func TestScreen(t *testing.T) {
	var samples []sample
	for i := range 200 {
		samples = append(samples, sample{lightPeakRate, 1 + i/10, time.Duration(i) * time.Second})
		for line := range strings.Lines(chart(samples, 60, 20)) {
			if utf8.RuneCountInString(line) > 60+labelWidth+1 {
				t.Fatalf("%d samples give the line %q", len(samples), line)
			}
		}
	}
	if got, want := chart([]sample{{lightQuietRate, 3, 0}, {lightPeakRate, 20, 0}}, 60, 20), " instances     │ █\n 20            │ █\n               │ █\n               │▅█\n"; !strings.Contains(got, want) {
		t.Errorf("the chart is\n%s", got)
	}
	var out strings.Builder
	newScreen(&out, 20).add(sample{24, 3, 52 * time.Millisecond})
	if got := out.String(); !strings.HasSuffix(got, "24 calls/s   3 instances  p99 52ms\n") || strings.Contains(got, "\x1b") {
		t.Errorf("the plain line is %q", got)
	}
}
