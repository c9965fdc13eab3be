package postgres_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
	"github.com/spacegrid/spacegrid/internal/server/sinkkinds"
	"github.com/spacegrid/spacegrid/writer/postgres/pgtest"
)

// BenchmarkWaitingInsert inserts into a table with an exclusion constraint: in PostgreSQL alone, through a member that waits for
// it, and through one that does not. The server and the member both sync their logs.
func BenchmarkWaitingInsert(b *testing.B) {
	server, err := pgtest.Start("fsync = on", "max_connections = 100")
	if err != nil {
		b.Skip(err)
	}
	b.Cleanup(func() { accesstest.Must(b, server.Close()) })
	for _, route := range []string{"postgres", "wait", "constraints"} {
		for _, clients := range []int{1, 64} {
			b.Run(fmt.Sprintf("%s/clients=%d", route, clients), func(b *testing.B) {
				measureInserts(b, clients, openInserts(b, server.NewDatabase(b), route))
			})
		}
	}
}

// openInserts returns the insert of a route, which is "postgres" or a setting of the table.
func openInserts(b *testing.B, dsn, route string) func(context.Context, stay) error {
	pool, err := pgxpool.New(b.Context(), dsn+"&pool_max_conns=64")
	accesstest.Must(b, err)
	b.Cleanup(pool.Close)
	_, err = pool.Exec(b.Context(), hotelSchema)
	accesstest.Must(b, err)
	if route == "postgres" {
		return func(ctx context.Context, s stay) error {
			_, err := pool.Exec(ctx, "INSERT INTO t VALUES ($1, $2, $3, $4)", s.ID, s.First, s.Last, s.Guest)
			return err
		}
	}
	file, config := filepath.Join(b.TempDir(), "dsn"), grid.Config{Dir: b.TempDir()}
	accesstest.Must(b, os.WriteFile(file, []byte(dsn), 0o600))
	configureOwned(&config)
	g, err := grid.Open(b.Context(), config)
	accesstest.Must(b, err)
	b.Cleanup(func() { accesstest.Must(b, g.Close()) })
	accesstest.Must(b, g.AddReader(b.Context(), "t", sinkkinds.Postgres, fmt.Sprintf("dsn: file:%s\ntables: [{table: t, owner: grid, %s: true}]", file, route)))
	accesstest.Must(b, g.WaitReader(b.Context(), "t"))
	stays, err := grid.OpenSpace[stay](b.Context(), g, "t")
	accesstest.Must(b, err)
	return func(ctx context.Context, s stay) error {
		return g.Transact(ctx, func(tx *grid.Tx) error { return stays.In(tx).Insert(&s) })
	}
}

func measureInserts(b *testing.B, clients int, insert func(context.Context, stay) error) {
	took := make([]time.Duration, b.N)
	var next atomic.Int64
	var running sync.WaitGroup
	b.ResetTimer()
	for range clients {
		running.Go(func() {
			for id := int(next.Add(1)); id <= b.N; id = int(next.Add(1)) {
				began := time.Now()
				if err := insert(b.Context(), stay{id, id, id, "ann"}); err != nil {
					b.Error(err)
					return
				}
				took[id-1] = time.Since(began)
			}
		})
	}
	running.Wait()
	b.StopTimer()
	slices.Sort(took)
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "inserts/s")
	b.ReportMetric(took[b.N/2].Seconds()*1000, "p50-ms")
	b.ReportMetric(took[b.N*99/100].Seconds()*1000, "p99-ms")
}
