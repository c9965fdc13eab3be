// Package rigtest runs an example as its users would: three members on disk, two workers and
// PostgreSQL as processes, with clients over HTTP, while processes are killed or restarted.
package rigtest

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/proof/postgrestest"
	"github.com/spacegrid/spacegrid/writer/postgres/pgtest"
)

var (
	duration = flag.Duration("load", 0, "how long the load lasts; 0 skips the tests under load")
	peak     = flag.Float64("peak", 100, "visitors a second at the peak, a hundred times those at either end")
	seed     = flag.Uint64("seed", 0, "of the faults; 0 is drawn")
)

// Duration returns how long the load lasts, and skips the test if there is to be none.
func Duration(t *testing.T) time.Duration {
	if *duration == 0 {
		t.Skip("it takes minutes: make tickets, make auction")
	}
	return *duration
}

// Faults is what happens to the processes under load.
type Faults string

const (
	// Kills kills one after another. Clients use any port, and repeat under the same id.
	Kills Faults = "kills"
	// Restarts stops and starts all in turn but the last worker. Clients use its port, without
	// ids, and repeat nothing.
	Restarts Faults = "restarts"
)

const members, workers = 3, 2

// Rig is an example that runs. Call and Wrong may be called concurrently.
type Rig struct {
	Grid     *grid.Grid
	Postgres *pgtest.Server

	t         *testing.T
	faults    Faults
	seed      uint64
	dir       string
	processes []*Process // the members first
	doors     []string   // their addresses for HTTP
	peers     []string
	client    *http.Client
	strikes   int

	mu      sync.Mutex
	calls   []call
	repeats int
	wrong   map[string]int
}

// New starts a program as members and workers, with a sink for one space as postgres.yaml says.
func New(t *testing.T, faults Faults, sunk string, program ...string) *Rig {
	r := &Rig{
		t: t, faults: faults, seed: *seed, dir: t.TempDir(), wrong: map[string]int{},
		client: &http.Client{Timeout: time.Minute, Transport: &http.Transport{MaxIdleConnsPerHost: 256}},
	}
	if r.seed == 0 {
		r.seed = 1 + rand.Uint64N(1e6)
	}
	t.Log("seed", r.seed)
	r.Postgres = postgrestest.Start(t)
	t.Cleanup(func() { Check(t, r.Postgres.Close()) })
	t.Setenv("DSN", r.Postgres.DSN("postgres"))
	addrs := FreeAddrs(t, 3*members+workers)
	gossip := addrs[:members]
	r.peers, r.doors = addrs[members:2*members], addrs[2*members:]
	for i, door := range r.doors {
		args := []string{"--worker", "--addr", strings.Join(r.peers, ",")}
		if name := fmt.Sprint("m", i); i < members {
			args = []string{
				"--name", name, "--dir", filepath.Join(r.dir, name), "--expect", fmt.Sprint(members), "--join", strings.Join(gossip, ","),
				"--resp", "-", "--listen", r.peers[i], "--gossip", gossip[i],
			}
		}
		r.processes = append(r.processes, Start(t, slices.Concat(program, args, []string{"--http", door})...))
	}
	r.connect()
	config, err := os.ReadFile("postgres.yaml")
	Check(t, err)
	Check(t, r.Grid.AddSink(t.Context(), grid.SinkDefinition{Name: "db", Kind: "postgres", Spaces: []string{sunk}, Config: string(config)}))
	return r
}

func (r *Rig) connect() {
	for _, p := range r.processes {
		p.AwaitReady()
	}
	g, err := grid.Dial(r.t.Context(), r.peers...)
	Check(r.t, err)
	r.t.Cleanup(func() { _ = g.Close() }) // a remote handle: nothing is lost with it
	r.Grid = g
}

// strike ends processes and starts them again, each at least once, until the load is over.
func (r *Rig) strike(end time.Time) {
	dice := rand.New(rand.NewPCG(r.seed, 0))
	victims, signal := r.processes, syscall.SIGKILL
	if r.faults == Restarts {
		victims, signal = victims[:len(victims)-1], syscall.SIGTERM
	}
	for {
		for _, i := range dice.Perm(len(victims)) {
			time.Sleep(time.Duration(500+dice.IntN(2000)) * time.Millisecond)
			if time.Now().After(end) && r.strikes >= len(victims) {
				return
			}
			victims[i].end(signal)
			time.Sleep(time.Duration(dice.IntN(1000)) * time.Millisecond)
			victims[i].start()
			victims[i].AwaitReady()
			r.strikes++
		}
	}
}

// coldStart stops all members and starts them without their logs. The workers stay.
func (r *Rig) coldStart() {
	var wg sync.WaitGroup
	for _, p := range r.processes[:members] {
		wg.Go(func() { p.end(syscall.SIGTERM) })
	}
	wg.Wait()
	for i, p := range r.processes[:members] {
		Check(r.t, os.RemoveAll(filepath.Join(r.dir, fmt.Sprint("m", i), "raft")))
		p.start()
	}
	r.connect()
}

// Entries returns all of a space, claimed ones included.
func Entries[T any](r *Rig, space string) (values []T) {
	w, err := r.Grid.Watch(r.t.Context(), space, grid.WatchOptions{})
	Check(r.t, err)
	for e, err := range w.Events(r.t.Context()) {
		Check(r.t, err)
		switch e.Kind {
		case grid.SnapshotEnd:
			return values
		case grid.Snapshot:
			var v T
			Check(r.t, grid.Unmarshal(e.Entry.Value, &v))
			values = append(values, v)
		}
	}
	return values
}

// Flush waits until PostgreSQL has all that was written.
func (r *Rig) Flush() {
	ctx, cancel := context.WithTimeout(r.t.Context(), patience)
	defer cancel()
	Check(r.t, r.Grid.FlushSink(ctx, "db"))
}

// Wrong notes a finding. The first few of each kind are logged with their details.
func (r *Rig) Wrong(kind string, details ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.wrong[kind]++; r.wrong[kind] <= 3 {
		r.t.Logf("%s: %+v", kind, details)
	}
}

// Report prints one line of JSON. It fails the test unless nothing was wrong or, if a finding is
// expected, unless that was made.
func (r *Rig) Report(expected string, figures map[string]any) {
	ok := len(r.wrong) == 0
	if expected != "" {
		ok, figures["expected"] = r.wrong[expected] > 0, expected
	}
	figures["test"], figures["seed"], figures[string(r.faults)] = r.t.Name(), r.seed, r.strikes
	figures["requests"], figures["repeats"], figures["wrong"], figures["ok"] = len(r.calls), r.repeats, r.wrong, ok
	Check(r.t, json.NewEncoder(os.Stdout).Encode(figures))
	if !ok {
		r.t.Fail()
	}
}
