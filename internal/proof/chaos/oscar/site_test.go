//go:build proof

package oscar

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/jobs"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab/labtest"
	"github.com/spacegrid/spacegrid/internal/proof/postgrestest"
	"github.com/spacegrid/spacegrid/writer/postgres/pgtest"
)

// site is all processes: PostgreSQL, Oscar, three members and a worker.
type site struct {
	database *pgtest.Server
	shop     *shop
	lab      *lab.Lab
	worker   *lab.Process
	provider provider
	g        *grid.Grid
	buyers   *buyers
}

// startSite returns when the sale is ready, with an amount in stock.
func startSite(t *testing.T, amount int) *site {
	ctx := t.Context()
	s := &site{database: postgrestest.Start(t, "wal_level = logical", "fsync = off")}
	t.Cleanup(func() { labtest.Must(t, s.database.Close()) })
	s.shop = startShop(t, s.database.DSN("postgres"))
	labtest.Must(t, s.shop.restock(ctx, amount))
	payments := httptest.NewServer(&s.provider)
	t.Cleanup(payments.Close)
	t.Setenv(providerVariable, payments.URL)

	var err error
	s.lab, err = lab.Open(ctx, lab.Config{
		Folder: t.TempDir(), Command: []string{unitName}, Members: 3, Groups: *groups, DiskBytes: -1,
		Flags: []string{"--database", "env:DATABASE_URL"}, Env: []string{"DATABASE_URL=" + s.database.DSN("postgres")},
	})
	labtest.Must(t, err)
	t.Cleanup(func() { s.end(t) })
	labtest.StartWhole(t, s.lab)
	s.startWorker(t)
	s.g = labtest.Dial(t, func(ctx context.Context) (*grid.Grid, error) { return grid.Dial(ctx, s.addresses()...) })
	s.buyers = &buyers{g: s.g, item: s.shop.item}
	labtest.Await(t, patience, "the item is loaded", func(ctx context.Context) error {
		_, err := s.entry(ctx)
		return err
	})
	return s
}

func (s *site) end(t *testing.T) {
	labtest.Must(t, s.lab.End())
	if !t.Failed() {
		return
	}
	for _, m := range s.lab.All() {
		t.Logf("%s: %s", m.Name(), m.Process().Tail())
	}
	if s.worker != nil {
		t.Logf("the worker: %s", s.worker.Tail())
	}
}

func (s *site) addresses() (all []string) {
	for _, m := range s.lab.All() {
		all = append(all, m.Addr())
	}
	return all
}

// startWorker starts the worker, and waits until it is ready.
func (s *site) startWorker(t *testing.T) {
	app, err := lab.FreePorts(t.Context(), 1)
	labtest.Must(t, err)
	s.worker, err = s.lab.Start("worker", s.lab.Binary(), unitName, "--worker", "--addr", strings.Join(s.addresses(), ","), "--app", app[0])
	labtest.Must(t, err)
	labtest.Await(t, patience, "the worker is ready", func(ctx context.Context) error {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+app[0]+"/readyz", http.NoBody)
		if err != nil {
			return err
		}
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			return err
		}
		if response.Body.Close(); response.StatusCode != http.StatusOK {
			return fmt.Errorf("it answers %s", response.Status)
		}
		return nil
	})
}

// entry returns the item as the grid has it.
func (s *site) entry(ctx context.Context) (stock, error) {
	items, err := grid.OpenSpace[stock](ctx, s.g, stockTable)
	if err != nil {
		return stock{}, err
	}
	return items.Read(ctx, s.shop.item)
}

func (s *site) pauseSink(t *testing.T, paused bool) {
	labtest.Must(t, s.g.AlterSink(t.Context(), unitName, grid.SinkAlteration{Paused: &paused}))
}

// settle waits until no job is left, not even a dead one, and the tables and the grid have each other's writes.
func (s *site) settle(t *testing.T) {
	labtest.Await(t, patience, "the sale has settled", func(ctx context.Context) error {
		// The first pass makes the jobs of rejections, and the second covers what the last jobs have written.
		for range 2 {
			if err := s.g.FlushSink(ctx, unitName); err != nil {
				return err
			}
			if err := s.g.WaitReader(ctx, unitName); err != nil {
				return err
			}
			for _, queue := range []string{paymentSpace, stockTable + "-rejected", orderTable + "-rejected"} {
				if err := s.noJobs(ctx, queue); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

func (s *site) noJobs(ctx context.Context, name string) error {
	queue, err := jobs.Open(ctx, s.g, name)
	if err != nil {
		return err
	}
	listing, err := queue.List(ctx, jobs.Selection{Limit: 1})
	if err == nil && len(listing.Jobs) > 0 {
		err = fmt.Errorf("%s has the jobs %v, such as %s", name, listing.Counts, listing.Jobs[0].Value)
	}
	return err
}
