//go:build proof

package eviction

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab/labtest"
	"github.com/spacegrid/spacegrid/internal/proof/programtest"
	"github.com/spacegrid/spacegrid/internal/sys/process"
)

const (
	members = 3
	// Each client sends pipelines of GETs, and then SETs the keys that it has missed.
	clients, pipeline = 6, 50
	roundPipelines    = 40 // of each client
	valueBytes        = 1000
	zipfExponent      = 0.99
	warmRounds        = 6
	// hitRateGoal is how many points the hit rate may be below Valkey's.
	hitRateGoal = 2
	// patience bounds every wait. No check depends on a shorter time.
	patience = 3 * time.Minute
)

var (
	enabled  = flag.Bool("eviction", false, "measure eviction and large writes")
	policies = flag.String("eviction.policies", "allkeys-lru,allkeys-lfu", "the policies to measure")
	limitMiB = flag.Int("eviction.limit", 16, "the memory limit of the cache, in MiB")
	rounds   = flag.Int("eviction.rounds", 12, "measured rounds of 12,000 reads")

	value = strings.Repeat("v", valueBytes)
)

func TestMain(m *testing.M) { labtest.Main(m) }

func startMembers(t *testing.T) *lab.Lab {
	t.Helper()
	if !*enabled {
		t.Skip("it takes -eviction")
	}
	l := labtest.Open(t, lab.Config{Members: members, Doors: true, DiskBytes: -1})
	labtest.StartWhole(t, l)
	return l
}

func connect(t *testing.T, address string, db int) *redis.Client {
	c := redis.NewClient(&redis.Options{Addr: address, DB: db, MaxRetries: -1, ReadTimeout: patience})
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func connectAll(t *testing.T, l *lab.Lab, db int) (ports []*redis.Client) {
	for i := range members {
		ports = append(ports, connect(t, l.Door("resp", i), db))
	}
	return ports
}

// request is one pipeline of reads, and the writes that follow it.
type request struct{ reads, writes []string }

// round has the requests of each client.
type round [clients][]request

// drawRounds returns rounds of reads whose keys have a Zipf distribution.
func drawRounds(n, keys int) []round {
	weights, sum := make([]float64, keys), 0.0
	for i := range weights {
		sum += math.Pow(float64(i+1), -zipfExponent)
		weights[i] = sum
	}
	all, r := make([]round, n), rand.New(rand.NewPCG(1, 2))
	for i := range all {
		for client := range clients {
			all[i][client] = make([]request, roundPipelines)
			for j := range roundPipelines * pipeline {
				rank, _ := slices.BinarySearch(weights, r.Float64()*sum)
				q := &all[i][client][j/pipeline]
				q.reads = append(q.reads, "key:"+strconv.Itoa(rank))
			}
		}
	}
	return all
}

// tally is the outcome of rounds.
type tally struct {
	reads, writes int
	took          time.Duration
}

func (x *tally) add(y tally) {
	x.reads, x.writes, x.took = x.reads+y.reads, x.writes+y.writes, x.took+y.took
}

func (x *tally) hitRate() float64 { return 100 - 100*float64(x.writes)/float64(x.reads) }

func (x *tally) rate() float64 { return float64(x.reads+x.writes) / x.took.Seconds() }

// run sends a round, with the clients spread over the ports. With replay it repeats the writes of the last run, and
// otherwise it writes what it misses.
func (r *round) run(t *testing.T, ports []*redis.Client, replay bool) tally {
	t.Helper()
	var wg sync.WaitGroup
	var writes atomic.Int64
	errs, began := make([]error, clients), time.Now()
	for client := range clients {
		wg.Go(func() {
			for i := 0; i < roundPipelines && errs[client] == nil; i++ {
				errs[client] = r[client][i].send(t.Context(), ports[client%len(ports)], replay)
				writes.Add(int64(len(r[client][i].writes)))
			}
		})
	}
	wg.Wait()
	labtest.Must(t, errors.Join(errs...))
	return tally{clients * roundPipelines * pipeline, int(writes.Load()), time.Since(began)}
}

func (q *request) send(ctx context.Context, port *redis.Client, replay bool) error {
	pipe := port.Pipeline()
	for _, key := range q.reads {
		pipe.Get(ctx, key)
	}
	replies, _ := pipe.Exec(ctx) // each reply has its error
	var missed []string
	for i, reply := range replies {
		if errors.Is(reply.Err(), redis.Nil) {
			missed = append(missed, q.reads[i])
		} else if reply.Err() != nil {
			return reply.Err()
		}
	}
	if !replay {
		q.writes = missed
	}
	for _, key := range q.writes {
		pipe.Set(ctx, key, value, 0)
	}
	_, err := pipe.Exec(ctx)
	return err
}

// peak is the most that a space has had on any member.
type peak struct {
	Name     string `json:"name"`
	Counted  int    `json:"counted_bytes"`
	Resident int    `json:"memory_bytes"`
}

// watch samples the members until stop is called.
func (p *peak) watch(t *testing.T, l *lab.Lab) (stop func()) {
	load := labtest.NewLoad(t)
	load.Repeat(100*time.Millisecond, func(n int) error {
		var spaces []peak
		err := l.Member(n%members).Ask(t.Context(), "spaces", &spaces)
		if i := slices.IndexFunc(spaces, func(s peak) bool { return s.Name == p.Name }); i >= 0 {
			p.Counted, p.Resident = max(p.Counted, spaces[i].Counted), max(p.Resident, spaces[i].Resident)
		}
		return err
	})
	return load.Stop
}

// A cache whose keys would take ten times its limit gives no error, stays within the limit, and hits about as often as a
// Valkey that holds as many keys. Each round is repeated at once in a database without a limit, to compare the rates.
func TestZipf(t *testing.T) {
	limit := *limitMiB << 20
	for policy := range strings.SplitSeq(*policies, ",") {
		t.Run(policy, func(t *testing.T) {
			l := startMembers(t)
			cache, unlimited := connectAll(t, l, 0), connectAll(t, l, 1)
			labtest.Must(t, cache[0].Do(t.Context(), "SPACE.ALTER", "default", "MEMORYLIMIT", limit, "EVICT", policy).Err())
			load := drawRounds(warmRounds+*rounds, 10*limit/valueBytes)
			most := peak{Name: "default"}
			stop := most.watch(t, l)
			var ours, without tally
			for i := range load {
				if a, b := load[i].run(t, cache, false), load[i].run(t, unlimited, true); i >= warmRounds {
					ours.add(a)
					without.add(b)
				}
			}
			stop()
			keys := countKeys(t, cache[0])
			theirs, theirKeys := runValkey(t, policy, keys, load)
			t.Logf("hit rate %.1f%% with %d keys; Valkey %.1f%% with %d keys", ours.hitRate(), keys, theirs.hitRate(), theirKeys)
			t.Logf("%.0f commands a second, %.2f of the %.0f without eviction", ours.rate(), ours.rate()/without.rate(), without.rate())
			t.Logf("at most %d%% of the limit counted, and %d%% in memory", 100*most.Counted/limit, 100*most.Resident/limit)
			if most.Counted > limit || most.Counted < limit/2 || ours.hitRate() < theirs.hitRate()-hitRateGoal {
				t.Error("the limit or the hit rate is missed")
			}
		})
	}
}

func countKeys(t *testing.T, port *redis.Client) int {
	t.Helper()
	n, err := port.DBSize(t.Context()).Result()
	labtest.Must(t, err)
	return int(n)
}

// runValkey runs the load on a Valkey whose maxmemory is adjusted, during the warm-up, to hold so many keys.
func runValkey(t *testing.T, policy string, keys int, load []round) (measured tally, held int) {
	t.Helper()
	addresses, err := lab.FreePorts(t.Context(), 1)
	labtest.Must(t, err)
	host, port, _ := net.SplitHostPort(addresses[0])
	p, err := process.Start("valkey", filepath.Join(t.TempDir(), "log"), nil,
		programtest.Find(t, "valkey-server"), "--bind", host, "--port", port, "--dir", t.TempDir(), "--logfile", "log", "--save", "", "--maxmemory-policy", policy)
	labtest.Must(t, err)
	defer p.Kill()
	valkey := connect(t, addresses[0], 0)
	labtest.Await(t, patience, "Valkey answers", func(ctx context.Context) error { return valkey.Ping(ctx).Err() })
	for i := range load {
		if x := load[i].run(t, []*redis.Client{valkey}, false); i >= warmRounds {
			measured.add(x)
			continue
		}
		info, err := valkey.InfoMap(t.Context(), "memory").Result()
		labtest.Must(t, err)
		used, err := strconv.Atoi(info["Memory"]["used_memory"])
		labtest.Must(t, err)
		const bytesPerKey = valueBytes + 100
		labtest.Must(t, valkey.ConfigSet(t.Context(), "maxmemory", fmt.Sprint(used+(keys-countKeys(t, valkey))*bytesPerKey)).Err())
	}
	return measured, countKeys(t, valkey)
}
