package processingunit_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/admin/manage"
	"github.com/spacegrid/spacegrid/internal/admin/unitload"
	"github.com/spacegrid/spacegrid/processingunit"
)

// spanHandlers each write the counter of their routing key, and use the space receipts in their own way.
var spanHandlers = map[string]func(receipts grid.TxSpace[counter], r cart) error{
	"tagged": func(receipts grid.TxSpace[counter], r cart) error {
		return receipts.Write(counter{Name: r.First + "-receipt"})
	},
	"new-key": func(receipts grid.TxSpace[counter], r cart) error {
		return receipts.Write(counter{Name: r.Order})
	},
	"search": func(receipts grid.TxSpace[counter], _ cart) error {
		return errorOf(receipts.Query(grid.Template{"n": -1}))
	},
}

func spanUnit() *processingunit.Unit {
	u := processingunit.New("carts")
	counters, receipts := processingunit.Space[counter](u, "counters"), processingunit.Space[counter](u, "receipts")
	for name, use := range spanHandlers {
		processingunit.Method[cart, int]{Unit: "carts", Name: name}.Handle(u, func(_ context.Context, tx *grid.Tx, r cart) (int, error) {
			if err := use(receipts.In(tx), r); err != nil {
				return 0, err
			}
			return 0, counters.In(tx).Write(counter{Name: r.First})
		})
	}
	return u
}

// callSpanning has each of cartCallers call one of spanHandlers so often, with new keys.
func callSpanning(t *testing.T, g *grid.Grid, name string, each int) {
	t.Helper()
	var calls atomic.Int64
	callTogether(each, func(int) {
		n := calls.Add(1)
		must(processingunit.Method[cart, int]{Unit: "carts", Name: name}.Call(t.Context(), g, cart{First: fmt.Sprintf("{%s%d}", name, n), Order: fmt.Sprint("order", n)}))
	})
}

// The load tells which methods use another group than that of their routing key, and in which spaces.
func TestTheLoadNamesSpacesInOtherGroups(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		c.Deploy(spanUnit)
		g := c.Dial()
		callSpanning(t, g, "search", 100/cartCallers+1)
		callSpanning(t, g, "tagged", 400/cartCallers)
		callSpanning(t, g, "new-key", 400/cartCallers)
		functions := must(unitload.Read(t.Context(), g, "carts")).Functions
		if len(functions) != len(spanHandlers) {
			t.Fatalf("the functions are %+v", functions)
		}
		for _, f := range functions {
			s, spaces := f.Spans, slices.Collect(maps.Keys(f.Spans.Spaces))
			right := map[string]bool{"tagged": s.Across == 0, "new-key": s.Across > 0, "search": s.Across == s.Runs}[f.Name]
			if !right || s.Runs == 0 || s.Across > 0 && !slices.Equal(spaces, []string{"receipts"}) {
				t.Errorf("%s: %+v", f.Name, s)
			}
		}
	}, gridtest.WithConfig(func(c *grid.Config) { c.Groups = 2 }))
}

// A unique value in another group is reported under its constraint, and not under the internal space that reserves it.
func TestTheLoadNamesAUniqueConstraint(t *testing.T) {
	type ticket struct {
		ID   string `grid:"id,key"`
		Code string `grid:"code,unique"`
	}
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		c.Deploy(func() *processingunit.Unit {
			u := processingunit.New("carts")
			tickets := processingunit.Space[ticket](u, "tickets")
			processingunit.Method[cart, int]{Unit: "carts", Name: "issue"}.Handle(u, func(_ context.Context, tx *grid.Tx, r cart) (int, error) {
				return 0, tickets.In(tx).Write(ticket{ID: r.First, Code: r.Order})
			})
			return u
		})
		g := c.Dial()
		callSpanning(t, g, "issue", 800/cartCallers)
		spans := must(unitload.Read(t.Context(), g, "carts")).Functions[0].Spans
		if spans.Spaces["the unique constraint tickets_code_key of tickets"] == 0 || spans.Spaces["spacegrid.unique"] > 0 {
			t.Errorf("%+v", spans)
		}
	}, gridtest.WithConfig(func(c *grid.Config) { c.Groups = 2 }))
}

// A grid of one group tells from its commits whether a second one would help.
func TestScaleStatusJudgesTheCommits(t *testing.T) {
	for name, want := range map[string]string{
		"tagged":  "more groups would help: with 2 groups on 6 members, 0% of",
		"new-key": "NextID, it is 0% and 2.0 times",
	} {
		gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
			c.Deploy(spanUnit)
			g := c.Dial()
			if said := must(manage.Status(t.Context(), g)).MoreGroups; said != "" {
				t.Errorf("without commits: %s", said)
			}
			callSpanning(t, g, name, 2400/cartCallers)
			if said := must(manage.Status(t.Context(), g)).MoreGroups; !strings.Contains(said, want) {
				t.Errorf("%s: %q", name, said)
			}
		})
	}
}
