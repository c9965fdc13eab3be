package replica_test

import (
	"context"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// moments notes when something is written to connections.
type moments struct {
	mu sync.Mutex
	at map[string][]time.Time // by destination
}

type notedConn struct {
	net.Conn
	to string
	in *moments
}

func (c notedConn) Write(b []byte) (int, error) {
	c.in.mu.Lock()
	c.in.at[c.to] = append(c.in.at[c.to], time.Now())
	c.in.mu.Unlock()
	return c.Conn.Write(b)
}

// An idle leader sends to all followers at the same time, and exactly as often as necessary.
func TestAnIdleGroupWakesSeldom(t *testing.T) {
	forEachDurability(t, func(t *testing.T, c *cluster) {
		writes := &moments{at: map[string][]time.Time{}}
		c.dial = func(ctx context.Context, _, to string, next wire.Dialer) (net.Conn, error) {
			conn, err := next(ctx, to)
			if err != nil {
				return nil, err
			}
			return notedConn{conn, to, writes}, nil
		}
		threeMembers(t, c)
		c.write("k", "v")
		followers := c.others(c.leader())
		time.Sleep(5 * time.Second)
		writes.mu.Lock()
		clear(writes.at)
		writes.mu.Unlock()
		const seconds = 10
		time.Sleep(seconds * time.Second)

		writes.mu.Lock()
		defer writes.mu.Unlock()
		distinct := map[time.Time]bool{}
		for _, m := range followers {
			times := writes.at[m.name]
			if len(times) < 10*seconds-1 {
				t.Errorf("%s was written to %d times in %d seconds", m.name, len(times), seconds)
			}
			for i, at := range times {
				if distinct[at] = true; i > 0 && at.Sub(times[i-1]) > 100*time.Millisecond {
					t.Errorf("%s heard nothing for %v", m.name, at.Sub(times[i-1]))
				}
			}
		}
		if len(distinct) > 11*seconds {
			t.Errorf("the leader has written at %d moments in %d seconds", len(distinct), seconds)
		}
	})
}

// A resend that waits for its beat does not delay an entry.
func TestAnIdleLeaderSendsAnEntryAtOnce(t *testing.T) {
	forEachDurability(t, func(t *testing.T, c *cluster) {
		threeMembers(t, c)
		leader := c.leader()
		for i := range 20 {
			time.Sleep(2*time.Second + time.Duration(i)*17*time.Millisecond)
			began := time.Now()
			if _, err := leader.group.Propose(t.Context(), []byte("k=v")); err != nil || time.Since(began) > 10*time.Millisecond {
				t.Fatalf("a write took %v: %v", time.Since(began), err)
			}
		}
	})
}

// A restarted follower has stored the last entry, but not that it is committed. An idle leader
// resends the commit index, even if it has not noticed the restart.
func TestAnIdleLeaderRepeatsWhatIsAgreedOn(t *testing.T) {
	for _, down := range []time.Duration{0, time.Second} {
		simulate(t, func(t *testing.T) {
			c := newCluster(t, 1, true)
			defer c.close()
			threeMembers(t, c)
			c.write("k", "v")
			time.Sleep(time.Minute)
			follower := c.others(c.leader())[0]
			disk := c.crash(follower)
			time.Sleep(down)
			began := time.Now()
			c.start(follower.name, follower.id.Incarnation, disk)
			c.agree(map[string]string{"k": "v"})
			if took := time.Since(began); took > time.Second {
				t.Errorf("after %v away it lacked the last entry for %v", down, took)
			}
		})
	}
}
