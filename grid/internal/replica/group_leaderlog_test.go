package replica_test

import (
	"bytes"
	"context"
	"net"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"github.com/spacegrid/spacegrid/grid/internal/replica"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// slowSync is far below every timeout, and far above what else takes time in a simulation.
const slowSync = 100 * time.Millisecond

// timed returns how long a member takes for a command.
func (m *groupMember) timed(command string) time.Duration {
	m.c.t.Helper()
	began := time.Now()
	if _, err := m.group.Propose(context.Background(), []byte(command)); err != nil {
		m.c.t.Fatal(err)
	}
	return time.Since(began)
}

// A write takes as long as one sync, not as the leader's and a follower's in a row.
func TestTheDisksOfAGroupWorkSideBySide(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := newCluster(t, 1, true)
		defer c.close()
		for _, m := range threeMembers(t, c) {
			m.tap.slow.Store(int64(slowSync))
		}
		if took := c.leader().timed("k=v"); took < slowSync || took > slowSync*3/2 {
			t.Errorf("a write takes %v with syncs of %v", took, slowSync)
		}
	})
}

// sentConn counts the writes that contain a marker.
type sentConn struct {
	net.Conn
	marker []byte
	sent   *atomic.Int64
}

func (c sentConn) Write(p []byte) (int, error) {
	if bytes.Contains(p, c.marker) {
		c.sent.Add(1)
	}
	return c.Conn.Write(p)
}

// With one processor, a leader sends an entry before it writes it, because its disk would keep that processor. The runtime
// takes a yielded goroutine early now and then, so this holds for most entries, and not for all.
func TestALeaderWithOneProcessorSendsFirst(t *testing.T) {
	const writes, command = 100, "k=the marker"
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	simulate(t, func(t *testing.T) {
		c := newCluster(t, 1, true)
		defer c.close()
		var sent, sentFirst atomic.Int64
		c.dial = func(ctx context.Context, _, to string, next wire.Dialer) (net.Conn, error) {
			conn, err := next(ctx, to)
			if err != nil {
				return nil, err
			}
			return sentConn{conn, []byte(command), &sent}, nil
		}
		threeMembers(t, c)
		leader := c.leader()

		for range writes {
			time.Sleep(time.Millisecond) // both followers have the last entry
			sent.Store(0)
			leader.tap.arm(func(earlier int) {
				if earlier == 0 && sent.Load() > 0 {
					sentFirst.Add(1)
				}
			})
			leader.timed(command)
		}
		if n := sentFirst.Load(); n < writes/2 {
			t.Errorf("%d of %d entries were sent before the leader wrote them", n, writes)
		}
	})
}

// Nothing is answered, and nothing applied anywhere, before the leader's disk has it: however
// quick the others are, and also if they have no vote.
func TestTheLeadersDiskIsWaitedFor(t *testing.T) {
	for name, voter := range map[string]bool{"with a voter": true, "with a learner": false} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				c := newCluster(t, 1, true)
				defer c.close()
				leader, other := c.found("a"), c.start("b", 1, nil)
				if voter {
					c.join(leader, other)
				} else if err := leader.group.AddLearner(context.Background(), other.id); err != nil {
					t.Fatal(err)
				}
				leader.tap.slow.Store(int64(3 * slowSync))
				var answered atomic.Bool
				leader.group.Submit([]byte("k=v"), func([]byte, error) { answered.Store(true) })
				time.Sleep(2 * slowSync)
				if answered.Load() || leader.sm.read("k")+other.sm.read("k") != "" {
					t.Error("the write has taken effect before the leader's disk has it")
				}
				leader.tap.slow.Store(0)
				c.agree(map[string]string{"k": "v"})
			})
		})
	}
}

// A deposed leader replies to its successor only once its log is on disk, since any reply may vouch
// for the log.
func TestALeaderAnswersWhenItsDiskHasTheLog(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := newCluster(t, 1, true)
		defer c.close()
		threeMembers(t, c)
		old := c.leader()
		term, _ := old.group.Leading()
		next, err := newHost(t, c.net, "x", nil).transport.Group(replica.GroupTransportConfig{ID: groupID, Self: "x#1"})
		if err != nil {
			t.Fatal(err)
		}
		old.tap.slow.Store(int64(3 * slowSync))
		old.group.Submit([]byte("k=v"), func([]byte, error) {})
		began := time.Now()
		time.Sleep(slowSync)
		old.tap.slow.Store(0)
		// Use a request that stores no term, because that sync would hide a missing wait for the
		// log.
		question := &raft.RequestPreVoteRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, Addr: []byte("x#1")}, Term: term + 1}
		if err := next.RequestPreVote(raft.ServerID(old.id.String()), raft.ServerAddress(old.name), question, &raft.RequestPreVoteResponse{}); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(began); took < 3*slowSync {
			t.Errorf("it answers after %v, and its disk takes %v", took, 3*slowSync)
		}
	})
}

// A leader that loses power with an entry that only the others have returns, and gets it from them.
func TestALeaderReturnsWithoutWhatItHasSent(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := newCluster(t, 1, true)
		defer c.close()
		threeMembers(t, c)
		old := c.leader()
		before := old.fs.CrashClone(vfs.CrashCloneCfg{})
		old.tap.slow.Store(int64(3 * slowSync))
		old.group.Submit([]byte("k=sent"), func([]byte, error) {})
		time.Sleep(slowSync)
		c.crash(old)
		c.start(old.name, 1, before)
		c.agree(map[string]string{"k": "sent"})
		if c.leader().group.RolledBack(old.id) {
			t.Error("it is taken for rolled back")
		}
	})
}
