package replica_test

import (
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/replica"
	"github.com/spacegrid/spacegrid/internal/sys/thrifty"
)

const (
	nearWay, farWay = 500 * time.Microsecond, 600 * time.Microsecond
	// busyRound is what a round of a busyGroup takes.
	busyRound = 2 * nearWay
)

// busyGroup is three voters on disk, of which one follower is slightly further from the leader.
type busyGroup struct {
	leader, near, far *groupMember
	value             int // the last that was written
}

func withBusyGroup(t *testing.T, f func(*cluster, *busyGroup)) {
	t.Helper()
	simulate(t, func(t *testing.T) {
		c := newCluster(t, 1, true)
		defer c.close()
		withNotes(c)
		threeMembers(t, c)
		g := &busyGroup{leader: c.leader()}
		others := c.others(g.leader)
		g.near, g.far = others[0], others[1]
		c.delayAll(farWay)
		c.net.Delay(g.leader.name, g.near.name, nearWay)
		c.net.Delay(g.near.name, g.leader.name, nearWay)
		for range 10 {
			g.round()
		}
		f(c, g)
	})
}

// round commits a batch of 16 commands, and returns how long that took.
func (g *busyGroup) round() time.Duration {
	g.value++
	began := time.Now()
	var done sync.WaitGroup
	done.Add(1)
	g.submit([]byte("k="+strconv.Itoa(g.value)), done.Done)
	done.Wait()
	return time.Since(began)
}

func (g *busyGroup) submit(command []byte, done func()) {
	replica.SubmitBatch(g.leader.group, nil, command, 16, func(_ []byte, err error) {
		if err != nil {
			g.leader.c.t.Error(err)
		}
		done()
	})
}

// Under load, the slower follower writes to its disk far less often, lags by a bounded time, and ends with everything.
func TestTheSlowerFollowerGetsLargerBatches(t *testing.T) {
	withBusyGroup(t, func(c *cluster, g *busyGroup) {
		var nearWrites, farWrites atomic.Int64
		g.near.tap.arm(func(int) { nearWrites.Add(1) })
		g.far.tap.arm(func(int) { farWrites.Add(1) })
		for range 200 {
			if took := g.round(); took != busyRound {
				t.Fatalf("a round takes %v, want %v", took, busyRound)
			}
			applied, _ := strconv.Atoi(g.far.sm.read("k"))
			if lag := time.Duration(g.value-applied) * busyRound; lag > thrifty.Pause+4*busyRound {
				t.Fatalf("the follower is %v behind", lag)
			}
		}
		if near, far := nearWrites.Load(), farWrites.Load(); far > near/5 {
			t.Errorf("the slower follower has written %d times, and the faster one %d", far, near)
		}
		c.agree(map[string]string{"k": strconv.Itoa(g.value)})
	})
}

// If the faster follower stalls at any time of a pause, no commit waits for that pause to end.
func TestAStalledFollowerEndsThePauseOfTheOther(t *testing.T) {
	for offset := 0; offset < int(thrifty.Pause/busyRound); offset += 3 {
		withBusyGroup(t, func(_ *cluster, g *busyGroup) {
			for range offset {
				g.round()
			}
			g.near.tap.slow.Store(int64(slowSync))
			defer g.near.tap.slow.Store(0)
			if took := g.round(); took > 2*busyRound+4*farWay {
				t.Errorf("offset %d: the first round takes %v", offset, took)
			}
			for range 50 {
				if took := g.round(); took != 2*farWay {
					t.Fatalf("offset %d: a later round takes %v", offset, took)
				}
			}
		})
	}
}

// Neither a linearizable read nor one after a commit notice waits for the end of a pause.
func TestAReaderEndsThePauseOfItsFollower(t *testing.T) {
	for name, read := range map[string]func(*busyGroup) bool{
		"read index": func(g *busyGroup) bool {
			_, _, ok := g.far.readCurrent("k")
			return ok
		},
		"commit notice": func(g *busyGroup) bool {
			g.far.group.NoteCommit(g.leader.group.AppendCommitNotice(nil))
			return g.far.group.CatchUp(g.far.c.t.Context())
		},
	} {
		withBusyGroup(t, func(_ *cluster, g *busyGroup) {
			read(g) // dials
			for range 5 {
				for range 7 {
					g.round()
				}
				began := time.Now()
				ok := read(g)
				if took, got := time.Since(began), g.far.sm.read("k"); !ok || got != strconv.Itoa(g.value) || took > 2*farWay {
					t.Errorf("%s: reads %q, %t after %v, want %d", name, got, ok, took, g.value)
				}
			}
		})
	}
}
