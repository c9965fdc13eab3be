package processingunit_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
	"github.com/spacegrid/spacegrid/processingunit"
)

type ledgerRow struct {
	ID     int           `grid:"id,key"`
	Branch int           `grid:"branch,routing"`
	Cents  int           `grid:"cents"`
	Note   string        `grid:"note,omitempty"`
	Lease  time.Duration `grid:"lease,lease"`
}

// ledgerAsk tells a part how to behave.
type ledgerAsk struct {
	Sleep time.Duration `grid:"sleep"`
	Do    string        `grid:"do"`
}

type ledgerSum struct {
	Rows    int    `grid:"rows"`
	Cents   int    `grid:"cents"`
	Parts   int    `grid:"parts"`
	Padding []byte `grid:"padding"`
}

var (
	ledgerTotal = processingunit.Scatter[ledgerAsk, ledgerSum]{Unit: "ledger", Name: "total"}
	ledgerRaise = processingunit.Scatter[ledgerAsk, ledgerSum]{Unit: "ledger", Name: "raise", Writes: true}
	errAudited  = processingunit.Refusal("audited")
)

func ledgerUnit(o grid.SpaceOptions) *processingunit.Unit {
	u := processingunit.New("ledger")
	rows := processingunit.SpaceWith[ledgerRow](u, "rows", o)
	part := func(writes bool) func(context.Context, *grid.Tx, ledgerAsk) (ledgerSum, error) {
		return func(ctx context.Context, tx *grid.Tx, ask ledgerAsk) (ledgerSum, error) {
			select {
			case <-time.After(ask.Sleep):
			case <-ctx.Done():
			}
			all, _ := rows.In(tx).Query(nil) // a careless handler must not cause a smaller sum
			sum := ledgerSum{Parts: 1}
			for _, row := range all {
				var err error
				switch {
				case ask.Do == "by key":
					row, err = rows.In(tx).Read(grid.RoutedKey{Routing: row.Branch, Key: row.ID})
				case ask.Do == "refuse" && row.ID == 0:
					err = errAudited
				case ask.Do == "panic":
					panic("in a part")
				case ask.Do == "nest":
					_, err = ledgerTotal.Call(ctx, u.Grid(), ledgerAsk{})
				case writes || ask.Do == "write":
					row.Cents++
					err = rows.In(tx).Write(row)
				}
				if err != nil {
					return sum, err
				}
				sum.Rows, sum.Cents = sum.Rows+1, sum.Cents+row.Cents
			}
			sum.Padding = make([]byte, map[string]int{"large": 900 << 10, "too large": 1 << 20, "panic in reduce": 1}[ask.Do])
			return sum, nil
		}
	}
	reduce := func(a, b ledgerSum) ledgerSum {
		if len(a.Padding) == 1 {
			panic("in reduce")
		}
		return ledgerSum{a.Rows + b.Rows, a.Cents + b.Cents, a.Parts + b.Parts, a.Padding}
	}
	ledgerTotal.Handle(u, part(false), reduce)
	ledgerRaise.Handle(u, part(true), reduce)
	return u
}

func fillLedger(t *testing.T, g *grid.Grid, n int, row func(id int) ledgerRow) *grid.Space[ledgerRow] {
	rows := must(grid.OpenSpace[ledgerRow](t.Context(), g, "rows"))
	together(n, func(id int) { must(rows.Write(t.Context(), row(id))) })
	return rows
}

const ledgerRows = 120

// runLedger runs body on three members with ledgerRows rows of 10 cents.
func runLedger(t *testing.T, body func(t *testing.T, c *gridtest.Cluster, g *grid.Grid, rows *grid.Space[ledgerRow])) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		c.Deploy(func() *processingunit.Unit { return ledgerUnit(grid.SpaceOptions{}) })
		g := c.Dial()
		body(t, c, g, fillLedger(t, g, ledgerRows, func(id int) ledgerRow { return ledgerRow{ID: id, Branch: id, Cents: 10} }))
	}, gridtest.WithConfig(func(c *grid.Config) { c.Groups = 3 }))
}

func wantLedger(t *testing.T, g *grid.Grid, got ledgerSum, err error, rows, cents int) {
	t.Helper()
	if err != nil || got.Rows != rows || got.Cents != cents || got.Parts != g.Partitions() {
		t.Errorf("%d rows and %d cents in %d parts, %v; want %d and %d in %d", got.Rows, got.Cents, got.Parts, err, rows, cents, g.Partitions())
	}
}

// A scatter sees every partition once, by Call and by Each, and hides what is claimed or has expired.
// It changes nothing, and a part that fails gives its error instead of a smaller sum.
func TestScatterReadsEveryPartitionOnce(t *testing.T) {
	runLedger(t, func(t *testing.T, c *gridtest.Cluster, g *grid.Grid, rows *grid.Space[ledgerRow]) {
		ctx := t.Context()
		must(rows.Write(ctx, ledgerRow{ID: -1, Cents: 1000, Lease: time.Second}))
		time.Sleep(time.Second)
		for _, from := range []*grid.Grid{g, c.Member(1)} {
			for _, do := range []string{"", "by key", "large"} {
				sum, err := ledgerTotal.Call(ctx, from, ledgerAsk{Do: do})
				wantLedger(t, g, sum, err, ledgerRows, 10*ledgerRows)
			}
		}
		seen, cents := map[int]int{}, 0
		for part, err := range ledgerTotal.Each(ctx, g, ledgerAsk{}) {
			accesstest.Must(t, err)
			seen[part.Partition], cents = seen[part.Partition]+part.Result.Parts, cents+part.Result.Cents
		}
		if len(seen) != g.Partitions() || cents != 10*ledgerRows {
			t.Errorf("Each gives %d cents from %v", cents, seen)
		}
		for range ledgerTotal.Each(ctx, g, ledgerAsk{Sleep: time.Second}) {
			break
		}
		for ask, want := range map[ledgerAsk]string{
			{Do: "refuse"}: "audited", {Do: "panic"}: "in a part", {Do: "panic in reduce"}: "in reduce", {Do: "write"}: "Writes: true",
			{Do: "nest"}: "a handler calls scatter", {Do: "too large"}: "too large", {Sleep: time.Minute}: "took more than 5s",
		} {
			if _, err := ledgerTotal.Call(ctx, g, ask); err == nil || !strings.Contains(err.Error(), want) || errors.Is(err, grid.ErrPartial) {
				t.Errorf("%+v gives %v, want %q", ask, err, want)
			}
		}
		if _, err := processingunit.Call[ledgerSum](ctx, g, "ledger", "total", "key", ledgerAsk{}); err == nil || !strings.Contains(err.Error(), "without a key") {
			t.Errorf("a call with a key gives %v", err)
		}
		if _, err := g.Scatter(ctx, "", "ledger", "typo", nil); !errors.Is(err, grid.ErrUnknownHandler) {
			t.Errorf("an unknown name gives %v", err)
		}
		must(rows.Claim(ctx, grid.RoutedKey{Routing: 5, Key: 5}, grid.ClaimOptions{}))
		sum, err := ledgerTotal.Call(ctx, g, ledgerAsk{})
		wantLedger(t, g, sum, err, ledgerRows-1, 10*(ledgerRows-1))
	})
}

// disturb moves partitions and kills leaders while call is repeated.
func disturb(t *testing.T, c *gridtest.Cluster, g *grid.Grid, call func()) {
	stop := make(chan struct{})
	var callers sync.WaitGroup
	defer callers.Wait()
	defer close(stop)
	callers.Go(func() {
		for {
			select {
			case <-stop:
				return
			case <-time.After(time.Millisecond):
				call()
			}
		}
	})
	operator := c.Dial().Router()
	for round := range 3 {
		for p := space.PartitionID(round); int(p) < g.Partitions(); p += 4 {
			to := operator.State().Table[p]%3 + 1
			c.Await("a move", func() bool {
				_, _ = operator.Control(t.Context(), &cluster.MovePartition{Partition: p, To: to}) // refused while a group is busy
				return operator.Agree(t.Context()) == nil && operator.State().Table[p] == to
			})
		}
		time.Sleep(250 * time.Millisecond)
		leader := c.Leader(fmt.Sprint(round))
		c.Kill(leader)
		time.Sleep(2 * time.Second)
		c.Start(leader)
		c.Ready()
	}
}

// A sum over fixed entries is exact while partitions move and leaders die in the middle of it.
func TestScatterIsExactUnderFaults(t *testing.T) {
	runLedger(t, func(t *testing.T, c *gridtest.Cluster, g *grid.Grid, _ *grid.Space[ledgerRow]) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		disturb(t, c, g, func() {
			sum, err := ledgerTotal.Call(ctx, g, ledgerAsk{Sleep: 60 * time.Millisecond})
			wantLedger(t, g, sum, err, ledgerRows, 10*ledgerRows)
		})
	})
}

// A writing scatter that is cut short, and repeated under its id, changes each entry once.
func TestScatterWritesOnceUnderFaults(t *testing.T) {
	runLedger(t, func(t *testing.T, c *gridtest.Cluster, g *grid.Grid, rows *grid.Space[ledgerRow]) {
		raises, partial := 0, 0
		disturb(t, c, g, func() {
			raises++
			for limit := 250 * time.Millisecond; limit < time.Hour; limit *= 2 {
				ctx, cancel := context.WithTimeout(t.Context(), limit)
				sum, err := ledgerRaise.CallOnce(ctx, g, fmt.Sprint("raise-", raises), ledgerAsk{Sleep: 90 * time.Millisecond})
				cancel()
				switch {
				case errors.Is(err, grid.ErrPartial):
					if partial++; errors.Is(err, grid.ErrUnavailable) || !errors.Is(err, grid.ErrIndeterminate) {
						t.Errorf("the error denies an effect: %v", err)
					}
				case !errors.Is(err, grid.ErrUnavailable):
					wantLedger(t, g, sum, err, ledgerRows, (10+raises)*ledgerRows)
					return
				}
			}
		})
		if partial == 0 {
			t.Error("no call was cut short")
		}
		for _, row := range all(t, rows, nil) {
			if row.Cents != 10+raises {
				t.Fatalf("%+v after %d raises", row, raises)
			}
		}
	})
}

// ErrPartial names exactly the partitions without a result.
func TestScatterNamesMissingPartitions(t *testing.T) {
	runLedger(t, func(t *testing.T, _ *gridtest.Cluster, g *grid.Grid, _ *grid.Space[ledgerRow]) {
		ctx, cancel := context.WithTimeout(t.Context(), 1500*time.Millisecond)
		defer cancel()
		var named []int
		var partial *grid.PartialError
		for part, err := range ledgerTotal.Each(ctx, g, ledgerAsk{Sleep: time.Second}) {
			if err == nil {
				named = append(named, part.Partition)
			} else if errors.As(err, &partial) && errors.Is(err, grid.ErrUnavailable) {
				named = append(named, partial.Missing...)
			}
		}
		if slices.Sort(named); len(named) != g.Partitions() || len(slices.Compact(named)) != g.Partitions() {
			t.Errorf("the results and %v name %v", partial, named)
		}
		if sum, err := ledgerTotal.Call(ctx, g, ledgerAsk{}); !errors.Is(err, grid.ErrPartial) || sum.Parts != 0 {
			t.Errorf("without time: %+v, %v", sum, err)
		}
		_, err := ledgerRaise.Call(t.Context(), g, ledgerAsk{Do: "refuse"})
		refusing := int(space.PartitionOf([]byte("{0}0"), g.Partitions()))
		if !errors.As(err, &partial) || !errors.Is(err, errAudited) || !slices.Equal(partial.Missing, []int{refusing}) {
			t.Errorf("a refusal in partition %d gives %v", refusing, err)
		}
	})
}

// A leader that is cut off from its quorum does not answer from its stale copy.
func TestScatterIsNotAnsweredByADeposedLeader(t *testing.T) {
	runLedger(t, func(t *testing.T, c *gridtest.Cluster, g *grid.Grid, _ *grid.Space[ledgerRow]) {
		leader := c.Leader("{0}0")
		c.Isolate(leader)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		var partial *grid.PartialError
		if _, err := ledgerTotal.Call(ctx, c.Member(leader), ledgerAsk{}); !errors.As(err, &partial) || len(partial.Missing) != g.Partitions() {
			t.Errorf("the isolated member answers %v", err)
		}
	})
}

// A part may read more entries than a transaction, and refuses a space with archived entries.
func TestScatterLimits(t *testing.T) {
	g := must(grid.Open(t.Context(), grid.Config{Partitions: 1, Dir: t.TempDir()}))
	defer g.Close()
	accesstest.Must(t, ledgerUnit(grid.SpaceOptions{}).Deploy(t.Context(), g))
	const n = space.MaxOps + 100
	fillLedger(t, g, n, func(id int) ledgerRow { return ledgerRow{ID: id, Cents: 1, Note: strings.Repeat("x", 1000)} })
	sum, err := ledgerTotal.Call(t.Context(), g, ledgerAsk{Do: "by key"})
	wantLedger(t, g, sum, err, n, n)

	def := must(g.Describe(t.Context(), "rows"))
	must(g.Router().Control(t.Context(), &cluster.AlterSpace{Space: def.ID, MemoryLimit: new(int64(1 << 20))}))
	for deadline := time.Now().Add(time.Minute); err == nil && time.Now().Before(deadline); time.Sleep(20 * time.Millisecond) {
		if sum, err = ledgerTotal.Call(t.Context(), g, ledgerAsk{}); err == nil {
			wantLedger(t, g, sum, err, n, n)
		}
	}
	if !errors.Is(err, space.ErrArchived) {
		t.Errorf("archived entries give %v", err)
	}
}

// In a secured grid a scatter takes the right to call its unit, and no right on the data.
func TestScatterTakesTheRightToCall(t *testing.T) {
	g, ca := accesstest.Open(t, grid.Config{Listen: "127.0.0.1:0", Gossip: "127.0.0.1:0"})
	accesstest.Must(t, ledgerUnit(grid.SpaceOptions{}).Deploy(t.Context(), g))
	fillLedger(t, g, 8, func(id int) ledgerRow { return ledgerRow{ID: id, Branch: id} })
	for user, rules := range map[string]string{"caller": "call:ledger", "neighbour": "call:other own:rows"} {
		token := accesstest.Add(t, g, user, rules)
		remote := must(grid.DialWith(t.Context(), grid.Login{Token: token, CAFile: ca}.Dial, g.Node().Addr()))
		t.Cleanup(func() { remote.Close() })
		atPort := access.With(t.Context(), must(g.Gate().Login(t.Context(), "", token, access.Origin{})))
		for from, ctx := range map[*grid.Grid]context.Context{remote: t.Context(), g: atPort} {
			for _, s := range []processingunit.Scatter[ledgerAsk, ledgerSum]{ledgerTotal, ledgerRaise} {
				sum, err := s.CallOnce(ctx, from, "id", ledgerAsk{})
				if allowed := user == "caller"; allowed && (err != nil || sum.Rows != 8) || !allowed && !errors.Is(err, grid.ErrDenied) {
					t.Errorf("%s calls %s: %+v, %v", user, s.Name, sum, err)
				}
			}
		}
	}
}
