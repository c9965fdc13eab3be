//go:build proof

package fencing

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"net/rpc"
	"os"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab/labtest"
)

const (
	// patience bounds every wait. No check depends on a shorter time.
	patience      = 90 * time.Second
	workerCommand = "worker"
	lockName      = "counter"
	lease         = time.Second
)

var rounds = flag.Int("fencing.rounds", 1, "how often a holder is frozen; each round kills two leaders")

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == workerCommand {
		fmt.Fprintln(os.Stderr, work(context.Background(), os.Args[2], os.Args[3], os.Args[4:]))
		os.Exit(1)
	}
	labtest.Main(m)
}

// Two processes increment a counter under a lock, each by a read and a write, while the lock's
// leader is killed and a holder is frozen between its read and its write. The counter, which checks
// tokens, refuses the frozen holder and loses no increment. It never has to refuse a holder that
// still has the lock, so tokens grow in the order in which the lock is held.
func TestStaleHolderIsRefused(t *testing.T) {
	l := labtest.Open(t, lab.Config{Members: 3, DiskBytes: -1, Flags: []string{"--partitions", "2"}})
	labtest.StartWhole(t, l)
	g := labtest.Dial(t, l.Connect)
	c, address := serveCounter(t)
	program, err := os.Executable()
	must(t, err)
	workers := map[string]*lab.Process{}
	for _, name := range []string{"ann", "bob"} {
		workers[name], err = l.Start(name, slices.Concat([]string{program, workerCommand, name, address}, l.Addrs())...)
		must(t, err)
	}
	await := func(what string, done func(*tally) bool) {
		t.Helper()
		labtest.Await(t, patience, what, func(context.Context) error {
			for _, p := range workers {
				if !p.Running() {
					t.Fatalf("%s has ended: %s", p.Name(), p.Tail())
				}
			}
			if now := c.tally(); !done(&now) {
				return fmt.Errorf("%+v", now)
			}
			return nil
		})
	}
	bothWrite := func() {
		t.Helper()
		before := c.tally()
		await("both workers write", func(now *tally) bool { return now.ann > before.ann+1 && now.bob > before.bob+1 })
	}
	withoutLeader := func(meanwhile func()) {
		t.Helper()
		m := leaderOfLock(t, l, g)
		m.Kill()
		meanwhile()
		must(t, m.Start())
		must(t, l.AwaitWhole(t.Context()))
	}

	bothWrite()
	for range *rounds {
		withoutLeader(bothWrite)

		stale, answer := c.interceptRead(t)
		must(t, workers[stale.Worker].Signal(syscall.SIGSTOP))
		withoutLeader(func() {
			await("the other worker takes over", func(now *tally) bool { return now.lastWritten > stale.Token })
			must(t, workers[stale.Worker].Signal(syscall.SIGCONT))
			answer()
			await("the stale holder is refused and finds its lock lost", func(now *tally) bool { return slices.Contains(now.fenced, stale.Token) })
		})
	}
	end := c.tally()
	if end.value != end.ann+end.bob || len(end.violations) > 0 {
		t.Errorf("increments were lost, or a holder was refused: %+v", end)
	}
	t.Logf("%d increments, %d leaders killed, %d holders frozen, %d stale holders refused", end.value, l.Killed(), *rounds, len(end.fenced))
}

var must = labtest.Must

func leaderOfLock(t *testing.T, l *lab.Lab, g *grid.Grid) (leader *lab.Member) {
	labtest.Await(t, patience, "find the lock's leader", func(ctx context.Context) error {
		group := int(g.Router().State().Table[space.PartitionOf([]byte(lockName), g.Partitions())])
		led := l.Leading(ctx)
		for _, leader = range l.All() {
			if slices.Contains(led[leader.Name()], group) {
				return nil
			}
		}
		return errors.New("there is none")
	})
	return leader
}

// work increments the counter until that fails. It ignores the lock's context, as a process does
// that is paused just after checking it.
func work(ctx context.Context, name, counterAddress string, members []string) error {
	g, err := grid.Dial(ctx, members...)
	if err != nil {
		return err
	}
	resource, err := rpc.Dial("tcp", counterAddress)
	if err != nil {
		return err
	}
	for {
		l, err := g.Lock(ctx, lockName, grid.LockOptions{Lease: lease})
		if errors.Is(err, grid.ErrUnavailable) || errors.Is(err, grid.ErrIndeterminate) {
			continue
		}
		if err != nil {
			return err
		}
		q, accepted := Request{Worker: name, Token: l.Token}, false
		if err := resource.Call("Counter.Read", q, &q.Value); err != nil {
			return err
		}
		q.Value++
		if err := resource.Call("Counter.Write", q, &accepted); err != nil {
			return err
		}
		if q.StillHeld = l.Unlock(ctx) == nil; !accepted {
			if err := resource.Call("Counter.Refused", q, new(bool)); err != nil {
				return err
			}
		}
	}
}

// Request is what a worker sends to the counter.
type Request struct {
	Worker    string
	Token     uint64
	Value     int
	StillHeld bool // of Refused: the lock could be released after the refusal
}

// tally is the state of the counter.
type tally struct {
	value, ann, bob      int // ann and bob count the accepted writes of each
	highest, lastWritten uint64
	fenced               []uint64
	violations           []Request
}

// Counter is the resource. A read raises its fence, and it refuses writes below the fence.
type Counter struct {
	intercept chan interception
	mu        sync.Mutex
	state     tally
}

// interception makes the counter hand over a read, and delay its reply.
type interception struct {
	read   chan Request
	answer context.Context
}

func serveCounter(t *testing.T) (c *Counter, address string) {
	c, server := &Counter{intercept: make(chan interception, 1)}, rpc.NewServer()
	must(t, server.Register(c))
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { listener.Close() })
	go func() {
		for nc, err := listener.Accept(); err == nil; nc, err = listener.Accept() {
			go server.ServeConn(nc)
		}
	}()
	return c, listener.Addr().String()
}

func (c *Counter) tally() tally {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.state
}

// interceptRead returns the next read, whose worker holds the lock, and a function that answers it.
func (c *Counter) interceptRead(t *testing.T) (q Request, answer func()) {
	ctx, answer := context.WithTimeout(t.Context(), 2*patience)
	x := interception{make(chan Request, 1), ctx}
	c.intercept <- x
	select {
	case q = <-x.read:
	case <-ctx.Done():
		t.Fatal("no worker reads")
	}
	return q, answer
}

func (c *Counter) Read(q Request, value *int) error {
	c.mu.Lock()
	switch s := &c.state; {
	case q.Token > s.highest:
		s.highest = q.Token
	case q.Token == s.highest:
		s.violations = append(s.violations, q) // the token was granted twice
	}
	*value = c.state.value
	c.mu.Unlock()
	select {
	case x := <-c.intercept:
		x.read <- q
		<-x.answer.Done()
	default:
	}
	return nil
}

func (c *Counter) Write(q Request, accepted *bool) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := &c.state
	if *accepted = q.Token >= s.highest; !*accepted {
		return nil
	}
	s.value, s.lastWritten = q.Value, q.Token
	if q.Worker == "ann" {
		s.ann++
	} else {
		s.bob++
	}
	return nil
}

func (c *Counter) Refused(q Request, _ *bool) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if q.StillHeld {
		c.state.violations = append(c.state.violations, q)
	} else {
		c.state.fenced = append(c.state.fenced, q.Token)
	}
	return nil
}
