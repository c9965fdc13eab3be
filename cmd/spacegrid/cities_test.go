package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/harness"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/workload"
)

// citiesData names another file than the sample to import, with the same fields:
// `make cities DATA=…` sets it.
const citiesData = "SPACEGRID_CITIES_DATA"

const (
	citiesDSN = "SPACEGRID_CITIES_DSN"
	// citiesPatience is how long the database may take until it has everything.
	citiesPatience = 5 * time.Minute
	// citiesPause is what a client waits between two writes.
	citiesPause = 2 * time.Millisecond
	// foundedCities are written after the failover.
	foundedCities = 100
)

// citiesSink makes a table of the space, column by column.
const citiesSink = `
dsn: env:` + citiesDSN + `
mappings:
  - space: cities
    table: cities
    columns:
      - {name: id, type: bigint, from: $key}
      - {name: name, type: text}
      - {name: country, type: text}
      - {name: admin1, type: text}
      - {name: lat, type: double precision}
      - {name: lng, type: double precision}
      - {name: seen, type: bigint}
`

// citiesReport is the last line of the run. Its names are part of the interface.
type citiesReport struct {
	Rows          int     `json:"rows"` // imported
	Countries     int     `json:"countries"`
	UnderLoad     bool    `json:"equal_under_load"`
	AfterFailover bool    `json:"equal_after_failover"`
	Writes        int64   `json:"writes"` // of others meanwhile
	TakeoverMS    int64   `json:"takeover_ms"`
	Seconds       float64 `json:"seconds"`
	Verdict       string  `json:"verdict"`
}

// How many cities each country has, PostgreSQL and the grid say alike: while others
// write to the same entries, as soon as the database has no lag, and again after the
// member that led most was killed and others feed the database in its place.
func TestCitiesInPostgreSQLEqualTheGrid(t *testing.T) {
	t.Parallel()
	busyCluster.Lock()
	t.Cleanup(busyCluster.Unlock)
	began := time.Now()
	c := openCities(t)
	r := citiesReport{Rows: c.load(t, cmp.Or(os.Getenv(citiesData), filepath.Join("testdata", "cities.jsonl")), nil)}
	others := c.others(t)
	r.Countries, r.UnderLoad = c.equal(t, others)

	led, err := c.members.Leaders(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	gap, err := harness.KillLeader(t.Context(), c.members, c.members.Busiest(led), t.Logf)
	if err != nil || gap == 0 {
		t.Fatalf("no leader was killed and came back: %v", err)
	}
	r.TakeoverMS = gap.Milliseconds()
	var founded strings.Builder
	for i := range foundedCities {
		fmt.Fprintf(&founded, "{\"id\":%d,\"name\":\"new\",\"country\":\"new %d\"}\n", r.Rows+i+1e6, i%3)
	}
	c.load(t, "-", strings.NewReader(founded.String()))
	countries, equal := c.equal(t, others)
	r.AfterFailover = equal && countries == r.Countries+3
	r.Writes = others.stop(t)

	r.Verdict = workload.Failed
	if r.UnderLoad && r.AfterFailover {
		r.Verdict = workload.Passed
	}
	r.Seconds = float64(time.Since(began).Milliseconds()) / 1000
	if err := json.NewEncoder(os.Stdout).Encode(r); err != nil || r.Verdict != workload.Passed {
		t.Errorf("%+v, %v", r, err)
	}
}

// cities is a cluster of processes that feeds a database.
type cities struct {
	dsn     string // of the database
	members *lab.Lab
	grid    *grid.Grid
}

func openCities(t *testing.T) *cities {
	t.Helper()
	program, err := exec.LookPath("spacegrid") // TestMain has put this program there
	if err != nil {
		t.Fatal(err)
	}
	c := &cities{}
	c.dsn = postgresServer.Server(t).NewDatabase(t)
	closing := func(what io.Closer) { t.Cleanup(func() { must(t, what.Close()) }) }
	c.members, err = lab.Open(t.Context(), lab.Config{
		Folder: t.TempDir(), Binary: program, Members: 3, DiskBytes: harness.NoDisks,
		Flags: []string{"--durability", "disk", "--partitions", "24", "--log-level", "warn"},
		Env:   []string{citiesDSN + "=" + c.dsn},
	})
	must(t, err)
	t.Cleanup(func() { must(t, c.members.End()) })
	must(t, errors.Join(c.members.StartAll(), c.members.AwaitReady(t.Context())))
	c.grid, err = grid.Dial(t.Context(), c.members.Addrs()...)
	must(t, err)
	closing(c.grid)
	c.run(t, nil, "sink", "add", "pg", "--kind", "postgres", "--required", "--config", citiesSink)
	return c
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// run carries out a command line and returns what it writes.
func (c *cities) run(t *testing.T, in io.Reader, args ...string) []byte {
	t.Helper()
	var out, errs bytes.Buffer
	args = append(args, "-o", "json", "--addr", strings.Join(c.members.Addrs(), ","))
	if code := run(t.Context(), args, in, &out, &errs); code != cli.ExitOK {
		t.Fatalf("%v: status %d: %s", args, code, &errs)
	}
	return out.Bytes()
}

// load imports a file and returns how many rows it has.
func (c *cities) load(t *testing.T, file string, in io.Reader) int {
	t.Helper()
	var done struct {
		Rows int `json:"rows"`
	}
	must(t, json.Unmarshal(c.run(t, in, "import", "cities", file, "--format", "jsonl", "--key", "id", "--index", "country"), &done))
	if done.Rows == 0 {
		t.Fatalf("there is nothing in %s", file)
	}
	return done.Rows
}

// equal waits until the database has no lag, and compares. It returns how many
// countries there are.
func (c *cities) equal(t *testing.T, others *otherWrites) (countries int, equal bool) {
	t.Helper()
	before := others.done.Load()
	must(t, lab.Poll(t.Context(), citiesPatience, "see others write", func(context.Context) error {
		if others.done.Load() == before {
			return errors.New("nobody has written meanwhile")
		}
		return nil
	}))
	must(t, lab.Poll(t.Context(), citiesPatience, "see the database without lag", c.lagging))
	sql, err := queryColumn(c.dsn, "SELECT country || ': ' || count(*) FROM cities GROUP BY country")
	must(t, err)
	var inGrid []string
	for row := range bytes.Lines(c.run(t, nil, "aggregate", "cities", "--by", "country", "count")) {
		var n struct {
			Country string `json:"country"`
			Count   int    `json:"count"`
		}
		must(t, json.Unmarshal(row, &n))
		inGrid = append(inGrid, n.Country+": "+strconv.Itoa(n.Count))
	}
	slices.Sort(sql)
	slices.Sort(inGrid)
	if !slices.Equal(sql, inGrid) {
		t.Errorf("PostgreSQL has\n%.1000s\nthe grid\n%.1000s", strings.Join(sql, ", "), strings.Join(inGrid, ", "))
		return len(inGrid), false
	}
	return len(inGrid), true
}

// lagging says what the database has not got yet.
func (c *cities) lagging(ctx context.Context) error {
	fed := 0
	for _, m := range c.members.All() {
		var all []grid.SinkStatus
		if err := m.Ask(ctx, "sinks", &all); err != nil {
			return err
		}
		for i := range all {
			s := &all[i]
			if s.Sink != "pg" {
				continue
			}
			if s.State != "following" || s.BacklogChanges > 0 || s.LagMillis > 0 {
				return fmt.Errorf("from %s it is %s, with %d changes to come: %s", m.Name(), s.State, s.BacklogChanges, s.Trouble)
			}
			fed += len(s.Partitions)
		}
	}
	if fed != c.grid.Partitions() {
		return fmt.Errorf("it is fed from %d partitions of %d", fed, c.grid.Partitions())
	}
	return nil
}

// otherWrites is a client that changes entries and leaves their countries as they are.
type otherWrites struct {
	done   atomic.Int64
	cancel context.CancelFunc
	wg     sync.WaitGroup
	failed error // when wg is done
}

func (c *cities) others(t *testing.T) *otherWrites {
	t.Helper()
	var keys [][]byte
	for e, err := range c.grid.Query(t.Context(), "cities", nil, grid.QueryOptions{AllowScan: true}) {
		must(t, err)
		keys = append(keys, bytes.Clone(e.Key))
	}
	ctx, cancel := context.WithCancel(t.Context())
	o := &otherWrites{cancel: cancel}
	t.Cleanup(func() { o.cancel(); o.wg.Wait() })
	o.wg.Go(func() {
		for n := 0; o.failed == nil && cli.Sleep(ctx, citiesPause); n++ {
			switch _, err := c.grid.Change(ctx, "cities", keys[n*7919%len(keys)], grid.Add("seen", 1)); {
			case err == nil:
				o.done.Add(1)
			case errors.Is(err, grid.ErrIndeterminate), errors.Is(err, grid.ErrUnavailable), errors.Is(err, context.DeadlineExceeded), ctx.Err() != nil:
				// A leader was killed, or the client is to stop.
			default:
				o.failed = err
			}
		}
	})
	return o
}

// stop ends the client and returns how much it has written.
func (o *otherWrites) stop(t *testing.T) int64 {
	t.Helper()
	o.cancel()
	o.wg.Wait()
	if o.failed != nil {
		t.Error(o.failed)
	}
	return o.done.Load()
}
