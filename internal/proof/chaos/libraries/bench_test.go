//go:build proof

package libraries

import (
	"context"
	"flag"
	"fmt"
	"net"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/spacegrid/spacegrid/internal/proof/binarytest"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
)

const benchMembers = 3

var (
	benchQueues   = flag.Bool("queues", false, "run the benchmark of queues")
	benchDelay    = flag.Duration("queues.delay", 0, "round trip to add between members")
	benchWarmup   = flag.Duration("queues.warmup", time.Second, "how long nothing is counted")
	benchDuration = flag.Duration("queues.duration", 3*time.Second, "how long each run is measured")
	benchRuns     = flag.Int("queues.runs", benchMembers, "runs of each load; each uses the next member's port")
	benchFlags    = flag.String("queues.flags", "", "further flags for the members, such as --groups=3")
	benchPeer     = flag.String("queues.peer", "", "the server to compare with (default: valkey-server if it is installed, else redis-server)")
)

// The benchmarks use the installations of the drivers.
var (
	nodeBench   = &language{node.name, node.files, node.install, strings.Replace(node.driver, "driver.js", "bench.js", 1)}
	pythonBench = &language{python.name, python.files, python.install, strings.Replace(python.driver, "driver.py", "bench.py", 1)}
)

// Each load runs on three durable members and on one Valkey that syncs every write, in turns, and its
// results are correct. The rates and their ratios are printed, and never fail the test.
func TestQueueRates(t *testing.T) {
	if !*benchQueues {
		t.Skip("run make queues-bench")
	}
	if *benchRuns < 1 {
		t.Fatal("give at least one run")
	}
	members := startBenchMembers(t)
	peerName, peer := startBenchPeer(t)
	var table strings.Builder
	for _, load := range []library{{name: "bullmq", language: nodeBench}, {name: "celery", language: pythonBench}, {name: "limiter", language: nodeBench}, {name: "sales", language: nodeBench}} {
		t.Run(load.name, func(t *testing.T) {
			var ours, theirs []float64
			for run := range *benchRuns {
				ours = append(ours, load.rate(t, members[run%len(members)], run))
				theirs = append(theirs, load.rate(t, peer, run))
			}
			fmt.Fprintf(&table, "%-8s %10.0f %10.0f %6.3f  %.0f / %.0f\n", load.name, median(ours), median(theirs), median(ours)/median(theirs), ours, theirs)
		})
	}
	t.Logf("medians per second; %d durable members with a round trip of %v added; the peer is %s with appendfsync always\n%-8s %10s %10s %6s  %s\n%s",
		benchMembers, *benchDelay, peerName, "load", "spacegrid", "peer", "ratio", "runs", &table)
}

// rate makes one run of a load, and returns its operations per second.
func (l library) rate(t *testing.T, address string, run int) float64 {
	ctx, cancel := context.WithTimeout(t.Context(), *benchWarmup+*benchDuration+roundTime)
	defer cancel()
	p := l.start(t, address, fmt.Sprint(l.name, run), fmt.Sprint(benchWarmup.Seconds()), fmt.Sprint(benchDuration.Seconds()))
	lines, err := p.Output(ctx)
	must(t, err)
	var rate float64
	var failed int
	_, err = fmt.Sscan(strings.Join(lines, " "), &rate, &failed)
	must(t, err)
	if failed > 0 {
		t.Logf("%d operations failed at %s: %s", failed, address, p.Tail())
	}
	return rate
}

// median returns the lower of the two middle values if their number is even.
func median(values []float64) float64 { return slices.Sorted(slices.Values(values))[(len(values)-1)/2] }

// startBenchMembers starts durable members with default settings, and returns their Redis ports. Without
// a delay they are plain spacegrid serve, so that any release can be measured.
func startBenchMembers(t *testing.T) (addresses []string) {
	const each = 4 // ports of one member
	ports, err := lab.FreePorts(t.Context(), each*benchMembers)
	must(t, err)
	command := []string{binarytest.Path(t), "serve"}
	if *benchDelay != 0 {
		command = []string{command[0], "bench", "member", "--delay", benchDelay.String()}
	}
	gossip, ports := ports[:benchMembers], ports[benchMembers:]
	for own := range slices.Chunk(ports, each-1) {
		i := len(addresses)
		name := fmt.Sprint("member-", i+1)
		start(t, name, nil, slices.Concat(command, []string{
			"--name", name, "--dir", t.TempDir(), "--expect", fmt.Sprint(benchMembers), "--log-level", "warn",
			"--resp", own[0], "--http", own[1], "--listen", own[2], "--gossip", gossip[i],
			"--join", strings.Join(slices.Concat(gossip[:i], gossip[i+1:]), ","),
		}, strings.Fields(*benchFlags))...)
		addresses = append(addresses, own[0])
	}
	for _, address := range addresses {
		awaitWrite(t, address)
	}
	return addresses
}

// startBenchPeer starts Valkey or Redis, and returns its version and its address.
func startBenchPeer(t *testing.T) (version, address string) {
	program := *benchPeer
	if program == "" {
		program = "valkey-server"
		if _, err := exec.LookPath(program); err != nil {
			program = "redis-server"
		}
	}
	said, err := exec.CommandContext(t.Context(), program, "--version").Output()
	must(t, err)
	version, _, _ = strings.Cut(string(said), " sha=")
	addresses, err := lab.FreePorts(t.Context(), 1)
	must(t, err)
	host, port, _ := net.SplitHostPort(addresses[0])
	start(t, "peer", nil, program, "--bind", host, "--port", port, "--dir", t.TempDir(), "--logfile", "log",
		"--save", "", "--appendonly", "yes", "--appendfsync", "always")
	awaitWrite(t, addresses[0])
	return version, addresses[0]
}

// awaitWrite waits until a server accepts a write.
func awaitWrite(t *testing.T, address string) {
	client := redis.NewClient(&redis.Options{Addr: address})
	defer client.Close()
	must(t, lab.Poll(t.Context(), time.Minute, address+" accepts a write", func(ctx context.Context) error {
		return client.Set(ctx, "ready", 1, 0).Err()
	}))
}
