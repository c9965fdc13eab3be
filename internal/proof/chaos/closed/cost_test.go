//go:build proof

package closed

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/binarytest"
)

// A thousand wrong passwords a second at most double the 99th percentile of somebody else. As
// many requests that cost nothing show what is due to clients and member sharing a machine.
func TestWrongPasswords(t *testing.T) {
	p := place(t).serve(binarytest.Path(t), "--secure").ready()
	for _, name := range []string{"other", "u0"} {
		p.admin("user add " + name + " write:default --password-stdin")
	}
	other, trust := p.redis("other", p.trust()), p.trust()
	must(t, other.Set(t.Context(), "k", 1, 0).Err())
	const rounds, phase, guessers = 4, 2 * time.Second, 400
	measure := func() (took []float64) {
		for end := time.Now().Add(phase); time.Now().Before(end); time.Sleep(time.Millisecond) {
			began := time.Now()
			must(t, other.Get(t.Context(), "k").Err())
			took = append(took, time.Since(began).Seconds()*1000)
		}
		return took
	}
	var quiet, busy, stormy []float64
	var refused atomic.Int64
	during := func(command string) []float64 {
		var storm sync.WaitGroup
		start := make(chan struct{})
		for i := range guessers {
			nc, err := tls.Dial("tcp", p.resp, trust)
			must(t, err)
			defer nc.Close() //nolint:revive // when nothing is measured any more
			storm.Go(func() {
				<-start
				began, in := time.Now(), bufio.NewReader(nc)
				for at := time.Duration(i) * time.Millisecond; at < phase; at += guessers * time.Millisecond {
					time.Sleep(at - time.Since(began))
					fmt.Fprintf(nc, "%s %s %s\r\n", command, []string{"other", "u0", "stranger"}[i%3], rand.Text())
					if reply, _ := in.ReadString('\n'); strings.HasPrefix(reply, "-WRONGPASS") {
						refused.Add(1)
					}
				}
			})
		}
		close(start)
		defer storm.Wait()
		return measure()
	}
	for range rounds {
		quiet = append(quiet, measure()...)
		busy = append(busy, during("SET")...)
		stormy = append(stormy, during("AUTH")...)
	}
	figure(t, "wrong_passwords_per_second", float64(refused.Load())/(rounds*phase).Seconds())
	figure(t, "quiet_p99_ms", quantile(quiet, 0.99))
	figure(t, "other_requests_p99_ms", quantile(busy, 0.99))
	figure(t, "storm_p99_ms", quantile(stormy, 0.99))
	if quantile(stormy, 0.99) > 2*quantile(quiet, 0.99) {
		t.Error("others wait more than twice as long")
	}
}

// processorTime returns the nanoseconds for which the threads of the process have run.
func (p *process) processorTime() (sum float64) {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", p.child.PID()))
	for _, file := range threads {
		var ns float64
		fmt.Sscan(string(p.read(file)), &ns)
		sum += ns
	}
	return sum
}

// The guard adds at most 3 % to the processor time that a member needs for a pipelined SET. Two
// open members side by side show what the measurement cannot tell apart.
func TestCost(t *testing.T) {
	const pairs, connections, pipelines, depth = 100, 8, 50, 16
	var pipeline []byte
	for i := range depth {
		pipeline = fmt.Appendf(pipeline, "*3\r\n$3\r\nSET\r\n$6\r\nkey:%02d\r\n$3\r\nxxx\r\n", i)
	}
	exchange := func(nc net.Conn, request []byte, replies int) {
		got := make([]byte, 5*replies)
		if err := errors.Join(failure(nc.Write(request)), failure(io.ReadFull(nc, got))); err != nil || bytes.Count(got, []byte("+OK")) != replies {
			t.Errorf("%q, %v", got, err)
		}
	}
	ways := []string{"open", "open_again", "guard", "guard_and_tls"}
	var members [4]*process
	var conns [4][]net.Conn
	for way := range ways {
		p, token := place(t).serve(binarytest.Path(t), "--durability=memory", fmt.Sprint("--secure=", way >= 2)).ready(), ""
		if members[way] = p; way >= 2 {
			token = p.admin("user add app read:orders* write:default")
		}
		for range connections {
			nc, err := net.Dial("tcp", p.resp)
			must(t, err)
			t.Cleanup(func() { nc.Close() })
			if way == 3 {
				nc = tls.Client(nc, &tls.Config{RootCAs: p.trust().RootCAs, ServerName: "localhost"})
			}
			if conns[way] = append(conns[way], nc); token != "" {
				exchange(nc, []byte("AUTH "+token+"\r\n"), 1)
			}
		}
	}
	var cost, more [4][]float64
	for pair := range pairs {
		for i := range ways {
			way := (i + pair) % len(ways)
			before := members[way].processorTime()
			var load sync.WaitGroup
			for _, nc := range conns[way] {
				load.Go(func() {
					for range pipelines {
						exchange(nc, pipeline, depth)
					}
				})
			}
			load.Wait()
			cost[way] = append(cost[way], (members[way].processorTime()-before)/(connections*pipelines*depth))
		}
		for way := range ways {
			more[way] = append(more[way], 100*(cost[way][pair]/cost[0][pair]-1))
		}
	}
	figure(t, "open_ns_per_set", quantile(cost[0], 0.5))
	for way := 1; way < len(ways); way++ {
		figure(t, ways[way]+"_percent", quantile(more[way], 0.5))
	}
	if quantile(more[2], 0.5) > 3 {
		t.Error("the guard costs more than 3 %")
	}
}
