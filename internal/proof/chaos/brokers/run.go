// Package brokers is the fault run that the Kafka and NATS sinks share. Clients increment counters in
// three member processes while members and the broker fail. A consumer that does not use the sink's
// library must then see 1, 2, 3… for each counter, up to the value in the grid.
package brokers

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab/labtest"
)

// The names in the grid.
const (
	Space = "counters"
	sink  = "events"
)

const (
	counters = 32
	writers  = 4
	// writePause keeps the load low enough for a busy machine, and high enough that a batch is
	// usually in flight when a fault strikes.
	writePause = 4 * time.Millisecond
	// patience limits every wait.
	patience = 3 * time.Minute
)

// Broker is a running broker with an empty destination for the space [Space].
type Broker struct {
	// Kind and Config are those of "spacegrid sink add". The format must be value.
	Kind, Config string
	// Kill ends the broker with SIGKILL. Restart starts it again with its data.
	Kill, Restart func()
	// Outage is how long the broker stays down.
	Outage time.Duration
	// Consume returns the bodies of all committed messages, in the broker's order for each key.
	Consume func() [][]byte
}

// Fault is one failure with its recovery.
type Fault string

// The faults.
const (
	KillHost          Fault = "kill the host"
	KillLeader        Fault = "kill a leader that is not the host"
	FreezeHost        Fault = "freeze the host until it is replaced, and wake it"
	StopHost          Fault = "stop the host in order"
	KillBroker        Fault = "kill the broker"
	KillBrokerAndHost Fault = "kill the broker, and the host during the outage"
	KillAll           Fault = "kill all members"
)

// Faults returns the faults for a number of rounds, each with all of them in a random order. With 0
// rounds it returns the short form.
func Faults(rounds int) (all []Fault) {
	if rounds == 0 {
		return []Fault{KillBrokerAndHost, FreezeHost}
	}
	for range rounds {
		round := []Fault{KillHost, KillLeader, FreezeHost, StopHost, KillBroker, KillBrokerAndHost, KillAll}
		rand.Shuffle(len(round), func(i, j int) { round[i], round[j] = round[j], round[i] })
		all = append(all, round...)
	}
	return all
}

type counter struct {
	ID string `grid:"id,key" json:"id"`
	N  int    `grid:"n"      json:"n"`
}

type run struct {
	*testing.T

	broker   Broker
	lab      *lab.Lab
	grid     *grid.Grid
	counters *grid.Space[counter]
	acked    atomic.Int64
}

// Run injects the faults in order, under load, and checks what the consumer sees. The package's
// TestMain must call labtest.Main.
func Run(t *testing.T, b Broker, faults []Fault) {
	r := &run{T: t, broker: b, lab: labtest.Open(t, lab.Config{Members: 3, Groups: 3, DiskBytes: -1, Flags: []string{"--partitions", "12"}})}
	r.start()
	stopLoad := r.load()
	defer stopLoad()
	for _, fault := range faults {
		r.awaitProgress()
		began := time.Now()
		r.inject(fault)
		r.awaitProgress()
		t.Logf("%s: delivering again after %s", fault, time.Since(began).Round(100*time.Millisecond))
	}
	stopLoad()
	r.flush()
	r.verify()
}

func (r *run) must(err error) {
	r.Helper()
	labtest.Must(r, err)
}

func (r *run) await(what string, yes func(context.Context) error) {
	r.Helper()
	labtest.Await(r, patience, what, yes)
}

// start forms the grid, adds the sink with the program, and writes 1 to each counter.
func (r *run) start() {
	r.must(r.lab.StartAll())
	r.must(r.lab.AwaitWhole(r.Context()))
	var err error
	r.grid, err = r.lab.Connect(r.Context())
	r.must(err)
	r.Cleanup(func() { r.must(r.grid.Close()) })
	r.counters, err = grid.OpenSpace[counter](r.Context(), r.grid, Space)
	r.must(err)
	add, err := r.lab.Start("sink-add", r.lab.Binary(), "--addr", strings.Join(r.lab.Addrs(), ","),
		"sink", "add", sink, "--kind", r.broker.Kind, "--space", Space, "--config", r.broker.Config)
	r.must(err)
	if _, err := add.Output(r.Context()); err != nil {
		r.Fatalf("%v: %s", err, add.Tail())
	}
	r.flush()
	if !slices.ContainsFunc(r.grid.Sinks(), func(d grid.SinkDefinition) bool { return d.Name == sink && d.Required }) {
		r.Fatal("the sink is not required by default")
	}
	for i := range counters {
		_, err := r.counters.Write(r.Context(), counter{ID: key(i), N: 1})
		r.must(err)
	}
}

func key(i int) string { return fmt.Sprint("c", i) }

// load increments counters until stop is called. An increment that fails may have taken effect; the
// grid's final values tell.
func (r *run) load() (stop func()) {
	var stopped atomic.Bool
	var wg sync.WaitGroup
	for range writers {
		wg.Go(func() {
			for ; !stopped.Load(); time.Sleep(writePause) {
				if _, err := r.counters.Change(r.Context(), key(rand.IntN(counters)), grid.Add("n", 1)); err == nil {
					r.acked.Add(1)
				}
			}
		})
	}
	return func() {
		stopped.Store(true)
		wg.Wait()
	}
}

func (r *run) flush() {
	r.await("the sink has everything", func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, patience/10)
		defer cancel()
		return r.grid.FlushSink(ctx, sink)
	})
}

// awaitWrites waits until more increments have been acknowledged.
func (r *run) awaitWrites() {
	want := r.acked.Load() + 2*counters
	r.await("writes go on", func(context.Context) error {
		if got := r.acked.Load(); got < want {
			return fmt.Errorf("%d of %d", got, want)
		}
		return nil
	})
}

func (r *run) awaitProgress() {
	r.awaitWrites()
	r.flush()
}

// host waits until a member other than not names itself as the host, with a term above the given one.
func (r *run) host(not *lab.Member, above uint64) (host *lab.Member, term uint64) {
	r.await("a member hosts the sink", func(ctx context.Context) error {
		for _, m := range r.lab.All() {
			var sinks []grid.SinkStatus
			if m == not || !m.Running() || m.Ask(ctx, "sinks", &sinks) != nil {
				continue
			}
			for _, s := range sinks {
				if s.Sink == sink && s.Host == m.Name() && s.HostTerm > max(above, term) {
					host, term = m, s.HostTerm
				}
			}
		}
		if host == nil {
			return fmt.Errorf("none has a term above %d", above)
		}
		return nil
	})
	return host, term
}

func (r *run) inject(fault Fault) {
	host, term := r.host(nil, 0)
	switch fault {
	case KillHost:
		host.Kill()
		r.host(host, term)
		r.awaitProgress()
	case KillLeader:
		led := r.lab.Leading(r.Context())
		victim := r.lab.Member((host.Index() + 1) % r.lab.Members())
		if len(led[victim.Name()]) == 0 {
			victim = r.lab.Member((host.Index() + 2) % r.lab.Members())
		}
		victim.Kill()
		r.awaitProgress()
	case FreezeHost:
		r.must(host.Pause(r.Context()))
		r.host(host, term)
		r.awaitWrites()
		r.must(host.Resume())
	case StopHost:
		r.must(host.Stop())
		r.host(host, term)
	case KillBroker, KillBrokerAndHost:
		r.broker.Kill()
		back := time.Now().Add(r.broker.Outage)
		if r.awaitWrites(); fault == KillBrokerAndHost {
			host.Kill()
			r.must(host.Start())
		}
		time.Sleep(time.Until(back))
		r.broker.Restart()
	case KillAll:
		r.lab.KillAll()
	}
	r.must(r.lab.StartAll())
	r.must(r.lab.AwaitWhole(r.Context()))
}

// verify checks that the consumer sees every value of every counter, once and in order.
func (r *run) verify() {
	seen, total := map[string]int{}, 0
	for i, body := range r.broker.Consume() {
		var c counter
		if err := json.Unmarshal(body, &c); err != nil {
			r.Fatalf("message %d, %q, is not a counter: %v", i, body, err)
		}
		if seen[c.ID]++; c.N != seen[c.ID] {
			r.Fatalf("message %d has %s = %d after %d", i, c.ID, c.N, seen[c.ID]-1)
		}
	}
	for i := range counters {
		c, err := r.counters.Read(r.Context(), key(i))
		r.must(err)
		if total += c.N - 1; seen[c.ID] != c.N {
			r.Errorf("the consumer sees %s up to %d, and the grid has %d", c.ID, seen[c.ID], c.N)
		}
	}
	if int64(total) < r.acked.Load() {
		r.Errorf("%d increments were acknowledged, and the grid has %d", r.acked.Load(), total)
	}
	r.Logf("the consumer saw %d increments of %d counters, each once and in order", total, counters)
}
