package cluster

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/replica"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/sys/ports"
	"github.com/spacegrid/spacegrid/internal/sys/process"
)

var (
	failoverRounds = flag.Int("failover.rounds", 1, "how often a leader is killed and how often one is paused")
	failoverLogs   = flag.Bool("failover.logs", false, "print what the members log from a second before a fault on")
)

// memberEnv makes the test binary a member: its configuration as JSON.
const memberEnv = "SPACEGRID_TEST_MEMBER"

type memberProcess struct {
	Name   string         `json:"name"`
	Dir    string         `json:"dir"`
	Listen string         `json:"listen"`
	Gossip string         `json:"gossip"`
	Seeds  []string       `json:"seeds"`
	Timing replica.Timing `json:"timing"`

	child *process.Process
}

// TestMemberProcess is a member in a process of its own, for the tests that start
// one; by itself it has nothing to do.
func TestMemberProcess(t *testing.T) {
	env := os.Getenv(memberEnv)
	if env == "" {
		return
	}
	var p memberProcess
	//nolint:musttag // the names of the fields of Timing do
	if err := json.Unmarshal([]byte(env), &p); err != nil {
		t.Fatal(err)
	}
	n, err := openNode(t.Context(), NodeConfig{
		Name: MemberID(p.Name), Dir: p.Dir, Listen: p.Listen, GossipAddr: p.Gossip, Seeds: p.Seeds, Expect: 3, Groups: 3, Timing: p.Timing,
		Logger: slog.New(slog.NewTextHandler(os.Stderr, nil)),
	})
	if err != nil {
		t.Fatal(err)
	}
	_, _ = io.Copy(io.Discard, os.Stdin) // until the test ends
	if err := n.Close(); err != nil {
		t.Error(err)
	}
}

// processes are three members as processes of their own on loopback, and a client.
type processes struct {
	t       testing.TB
	dir     string
	members map[MemberID]*memberProcess
	router  *Router
}

func startProcesses(t testing.TB, timing replica.Timing) *processes {
	p := &processes{t: t, dir: t.TempDir(), members: map[MemberID]*memberProcess{}}
	var addrs, seeds []string
	for i := range 3 {
		m := &memberProcess{Name: fmt.Sprint("m", i+1), Listen: freeAddr(t), Gossip: freeAddr(t)}
		m.Dir = filepath.Join(p.dir, m.Name)
		p.members[MemberID(m.Name)] = m
		addrs, seeds = append(addrs, m.Listen), append(seeds, m.Gossip)
	}
	for _, m := range p.members {
		m.Seeds, m.Timing = seeds, timing
		p.start(m)
	}
	t.Cleanup(func() {
		for _, m := range p.members {
			m.child.Dismiss()
		}
		for _, m := range p.members {
			if _, err := m.child.Output(context.Background()); err != nil {
				t.Errorf("%s: %v", m.Name, err)
			}
		}
	})
	dial, err := wire.TCPDialer("")
	if err != nil {
		t.Fatal(err)
	}
	topology := NewRemoteTopology(dial, addrs)
	p.router = NewRouter(RouterConfig{Topology: topology, Dial: dial})
	t.Cleanup(func() {
		if err := errors.Join(p.router.Close(), topology.Close()); err != nil {
			t.Error(err)
		}
	})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := p.router.Ready(ctx); err != nil {
		t.Fatal(err)
	}
	p.await("there are three replicas of each group", func() bool {
		_ = p.router.Refresh(ctx)
		s := p.router.State()
		return len(s.Groups) > 0 && !slices.ContainsFunc(s.Groups, func(g Group) bool {
			return g.Stage != Serving || len(g.Replicas) != 3 || slices.ContainsFunc(g.Replicas, func(r Replica) bool { return r.Role != Voter })
		})
	})
	return p
}

// freeAddr returns an address on loopback at which nobody listens.
func freeAddr(t testing.TB) string {
	addrs, err := ports.Free(t.Context(), 1)
	if err != nil {
		t.Fatal(err)
	}
	return addrs[0]
}

func (p *processes) logFile(m *memberProcess) string { return filepath.Join(p.dir, m.Name+".log") }

func (p *processes) start(m *memberProcess) {
	p.t.Helper()
	env, err := json.Marshal(m) //nolint:musttag // as above
	if err != nil {
		p.t.Fatal(err)
	}
	m.child, err = process.Start("member", p.logFile(m), []string{memberEnv + "=" + string(env)}, os.Args[0], "-test.run=^TestMemberProcess$")
	if err != nil {
		p.t.Fatal(err)
	}
}

func (p *processes) await(what string, holds func() bool) {
	p.t.Helper()
	for began := time.Now(); !holds(); time.Sleep(20 * time.Millisecond) {
		if time.Since(began) > time.Minute {
			p.t.Fatalf("not after a minute: %s", what)
		}
	}
}

// leaders returns who leads each group and confirms that to be so.
func (p *processes) leaders() map[GroupID]MemberID {
	leaders := map[GroupID]MemberID{}
	ctx, cancel := context.WithTimeout(p.t.Context(), DefaultTimeout)
	defer cancel()
	for _, g := range p.router.State().Groups {
		for _, r := range g.Replicas {
			svc, err := p.router.Member(ctx, r.Member)
			if err != nil {
				continue
			}
			if _, err := svc.Hello(ctx, g.ID); err == nil {
				leaders[g.ID] = r.Member
			}
		}
	}
	return leaders
}

// steady waits until every group has a leader, the same for a while and spread
// over all three members.
func (p *processes) steady() map[GroupID]MemberID {
	p.t.Helper()
	var leaders map[GroupID]MemberID
	var since time.Time
	p.await("leaders are settled", func() bool {
		now := p.leaders()
		same := len(now) == len(p.router.State().Groups) && len(now) == len(leaders)
		by := map[MemberID]bool{}
		for g, m := range now {
			same = same && leaders[g] == m
			by[m] = true
		}
		if leaders = now; !same || len(by) != 3 {
			since = time.Now()
		}
		return time.Since(since) > time.Second
	})
	return leaders
}

// gaps writes to every group without a pause and knows when.
type gaps struct {
	end   func() // stops the writers and waits for them
	mu    sync.Mutex
	acked map[GroupID][]time.Time
}

func (p *processes) write() *gaps {
	stop := make(chan struct{})
	var writers sync.WaitGroup
	w := &gaps{acked: map[GroupID][]time.Time{}}
	w.end = sync.OnceFunc(func() {
		close(stop)
		writers.Wait()
	})
	def, ok := p.router.State().Space(DefaultSpace)
	if !ok {
		p.t.Fatal("there is no space default")
	}
	keys := map[GroupID]string{}
	for i := 0; len(keys) < len(p.router.State().Groups); i++ {
		key := fmt.Sprint("k", i)
		keys[p.router.State().Table[at(p.router, key)]] = key
	}
	for g, key := range keys {
		writers.Go(func() {
			for i := 0; ; i++ {
				select {
				case <-stop:
					return
				case <-time.After(2 * time.Millisecond):
				}
				c := &Call{Partition: at(p.router, key), Ops: []space.Op{{
					Code: space.OpWrite, Space: def.ID, Key: []byte(key), Value: fmt.Append(nil, i),
				}}}
				p.router.Do(context.Background(), []*Call{c})
				if c.Err != nil {
					p.t.Errorf("write: %v", c.Err)
				}
				w.mu.Lock()
				w.acked[g] = append(w.acked[g], time.Now())
				w.mu.Unlock()
			}
		})
	}
	return w
}

// answeredSince reports whether each of the groups has acknowledged a write that was sent after a moment.
func (w *gaps) answeredSince(at time.Time, groups []GroupID) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, g := range groups {
		// A group has one writer, which sends a write after the one before it has been acknowledged.
		if acked := w.acked[g]; len(acked) < 2 || !acked[len(acked)-2].After(at) {
			return false
		}
	}
	return true
}

// longest ends the writing and returns the longest time without an answer in each
// of some groups.
func (w *gaps) longest(groups []GroupID) (all []time.Duration) {
	w.end()
	for _, g := range groups {
		var longest time.Duration
		for i, at := range w.acked[g] {
			if i > 0 {
				longest = max(longest, at.Sub(w.acked[g][i-1]))
			}
		}
		all = append(all, longest)
	}
	return all
}

// disturb does something to the busiest leader while all groups are written to. It undoes
// that after a while, but not before others answer for the groups that it led, and returns how long
// those were without an answer.
func (p *processes) disturb(fault func(m *memberProcess), while time.Duration, undo func(m *memberProcess)) []time.Duration {
	p.t.Helper()
	var victim MemberID
	led := map[MemberID][]GroupID{}
	for g, m := range p.steady() {
		if led[m] = append(led[m], g); len(led[m]) > len(led[victim]) {
			victim = m
		}
	}

	w := p.write()
	defer w.end()
	awaitWrites := func(what string) {
		since := time.Now()
		p.await(what, func() bool { return w.answeredSince(since, led[victim]) })
	}
	awaitWrites("the leader answers")

	at := time.Now()
	func() {
		fault(p.members[victim])
		defer undo(p.members[victim]) // also after a failure, because a paused process would never end
		awaitWrites("the leader is replaced")
		time.Sleep(while - time.Since(at))
	}()
	time.Sleep(500 * time.Millisecond)
	awaitWrites("writes go on beside the former leader")

	gaps := w.longest(led[victim])
	p.t.Logf("%s led %d groups: %v", victim, len(led[victim]), gaps)
	if *failoverLogs {
		p.print(at.Add(-time.Second))
	}
	return gaps
}

// print shows what the members have logged since a moment.
func (p *processes) print(since time.Time) {
	for _, m := range p.members {
		f, err := os.Open(p.logFile(m))
		if err != nil {
			p.t.Error(err)
			continue
		}
		for lines := bufio.NewScanner(f); lines.Scan(); {
			stamp, _, _ := strings.Cut(strings.TrimPrefix(lines.Text(), "time="), " ")
			if at, err := time.Parse(time.RFC3339Nano, stamp); err == nil && at.After(since) {
				p.t.Log(m.Name, lines.Text())
			}
		}
		f.Close()
	}
}

// A leader whose process is killed, and one that is paused, are replaced, and no
// write of a client fails meanwhile. The real times depend on the machine, so they are
// only printed. TestClientsWaitBrieflyForANewLeader bounds them in virtual time.
func TestClientsOutliveALeader(t *testing.T) {
	p := startProcesses(t, replica.Timing{})
	signal := func(s syscall.Signal) func(*memberProcess) {
		return func(m *memberProcess) {
			if err := m.child.Signal(s); err != nil {
				t.Error(err)
			}
		}
	}
	var killed, paused []time.Duration
	for range *failoverRounds {
		killed = append(killed, p.disturb(func(m *memberProcess) {
			m.child.Kill()
		}, 500*time.Millisecond, p.start)...)
		paused = append(paused, p.disturb(signal(syscall.SIGSTOP), 1800*time.Millisecond, signal(syscall.SIGCONT))...)
	}
	report(t, "killed", killed)
	report(t, "paused", paused)
}

func report(t *testing.T, what string, gaps []time.Duration) {
	t.Helper()
	slices.Sort(gaps)
	worst := gaps[len(gaps)-1]
	t.Logf("%s: no answer for %v at the median, %v at most, of %d groups", what, gaps[len(gaps)/2], worst, len(gaps))
}

// A client is not kept waiting for long by a leader that has crashed, nor by one that has fallen silent.
func TestClientsWaitBrieflyForANewLeader(t *testing.T) {
	for name, c := range map[string]struct {
		fault func(g *rig, leader string)
		most  time.Duration
	}{
		"crashed": {func(g *rig, leader string) { g.cutOff(leader) }, 3 * time.Second},
		"silent": {func(g *rig, leader string) {
			g.gossip.Isolate(leader)
			for _, other := range []string{"a", "b", "c", "client"} {
				g.net.Cut(leader, other)
			}
		}, 4 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := newRig(t, 3, NodeConfig{Partitions: 4})
				g.start("a", "b", "c")
				g.ready()
				g.eventually("the cluster is whole", g.whole)
				r := g.client("client")
				id := defaultSpace(t, r)
				write(t, r, id, "k", "before")

				var leader string
				g.eventually("the key has a leader", func() bool {
					leader, _ = g.roles("k")
					return leader != ""
				})
				defer g.nodes[leader].stop(nil)
				c.fault(g, leader)
				began := time.Now()
				write(t, r, id, "k", "after")
				if took := time.Since(began); took > c.most {
					t.Errorf("no answer for %v", took)
				}
			})
		})
	}
}

// BenchmarkLeadersUnderLoad counts the elections that nobody asked for while every
// group is written to and many more processes than there are cores only compute.
// One iteration takes ten seconds.
func BenchmarkLeadersUnderLoad(b *testing.B) {
	for _, lease := range []time.Duration{125 * time.Millisecond, 250 * time.Millisecond, 500 * time.Millisecond} {
		b.Run(fmt.Sprint("lease=", lease), func(b *testing.B) {
			p := startProcesses(b, replica.Timing{Lease: lease})
			p.steady()
			for range 16 {
				burner, err := process.Start("burner", os.DevNull, nil, "sh", "-c", "while :; do :; done")
				if err != nil {
					b.Fatal(err)
				}
				b.Cleanup(burner.Kill)
			}
			before := p.elections()
			var worst time.Duration
			for b.Loop() {
				w := p.write()
				time.Sleep(10 * time.Second)
				var groups []GroupID
				for g := range w.acked {
					groups = append(groups, g)
				}
				worst = max(worst, slices.Max(w.longest(groups)))
			}
			b.ReportMetric(float64(p.elections()-before)/float64(b.N), "elections/op")
			b.ReportMetric(float64(worst.Milliseconds()), "ms-without-answer")
		})
	}
}

// elections returns how often members have begun to lead, by their logs.
func (p *processes) elections() (n int) {
	for _, m := range p.members {
		b, err := os.ReadFile(p.logFile(m))
		if err != nil {
			p.t.Error(err)
		}
		n += strings.Count(string(b), "msg=leading ")
	}
	return n
}
