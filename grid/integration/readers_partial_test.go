package integration_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/status/overview"
	"github.com/spacegrid/spacegrid/processingunit"
)

// textLog collects the lines of a log.
type textLog struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *textLog) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *textLog) count(words string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.text.String(), words)
}

// A transaction's query misses the rows that have not been loaded. It still succeeds, but its function logs one
// warning and raises an alarm, on a member and on a worker. The alarm ends when such queries have.
func TestPartialQueryRaisesAnAlarm(t *testing.T) {
	t.Parallel()
	d, log := newDatabase(5), new(textLog)
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		m, ctx := c.Member(0), t.Context()
		items := add(t, m, settings(source.OwnerDatabase, true, 0))
		wait(t, m)
		must(t, second(items.Read(ctx, "1")))
		method := processingunit.Method[row, int]{Unit: "shop", Name: "method"}
		across := processingunit.Method[row, int]{Unit: "shop", Name: "across"}
		intended := processingunit.Method[row, int]{Unit: "shop", Name: "intended"}
		service := processingunit.Service[row, int]{Unit: "report", Name: "service"}
		count := func(_ context.Context, tx *grid.Tx, r row) (int, error) {
			tx.AllowPartialQuery("items") // that is about partitions
			found, err := tx.Query("items", nil)
			return len(found), err
		}
		config := processingunit.Config{Logger: slog.New(slog.NewTextHandler(log, nil))}
		shop, report, worker := processingunit.New("shop"), processingunit.NewWith("report", config), c.Dial()
		method.Handle(shop, count)
		intended.Handle(shop, func(ctx context.Context, tx *grid.Tx, r row) (int, error) {
			tx.AllowMemoryOnlyQuery("items")
			return count(ctx, tx, r)
		})
		across.HandleAcross(shop, count)
		service.Handle(report, func(ctx context.Context, r row) (n int, err error) {
			err = worker.Transact(ctx, func(tx *grid.Tx) (err error) {
				n, err = count(ctx, tx, r)
				return err
			})
			return n, err
		})
		must(t, shop.Deploy(ctx, m))
		must(t, report.DeployWorkers(ctx, worker))
		raised := func() (all []string) {
			time.Sleep(overview.Fresh + time.Second)
			v, err := m.Node().Monitor().View(ctx)
			must(t, err)
			for _, a := range v.Alarms {
				if a.Name == "query-partial" {
					all = append(all, a.Where+": "+a.Says)
				}
			}
			return all
		}
		if got := raised(); got != nil {
			t.Errorf("before any query: %q", got)
		}
		for range 2 {
			for _, call := range []func(context.Context, *grid.Grid, row) (int, error){method.Call, across.Call, intended.Call, service.Call} {
				if n, err := call(ctx, m, row{ID: "1"}); n != 1 || err != nil {
					t.Errorf("a query has found %d rows: %v", n, err)
				}
			}
		}
		if n := log.count("not in memory"); n != 3 {
			t.Errorf("%d warnings, want one for each function that does not intend it", n)
		}
		got := fmt.Sprint(raised())
		for _, want := range []string{"unit shop: ", "handler method", "handler across", "unit report: ", "service service", "space items"} {
			if !strings.Contains(got, want) {
				t.Errorf("the alarms lack %q: %s", want, got)
			}
		}
		time.Sleep(10 * time.Minute)
		if got := raised(); got != nil {
			t.Errorf("ten minutes after the last query: %q", got)
		}
	}, gridtest.WithConfig(d.configure), gridtest.WithConfig(func(c *grid.Config) { c.Logger = slog.New(slog.NewTextHandler(log, nil)) }))
}
