package replica_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/replica"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/proof/sweeptest"
)

// counts adds up over the members that are there.
func (c *cluster) counts() (early, elections, term uint64) {
	for _, m := range c.members {
		s := m.group.Status()
		early += s.Early
		elections += s.Elections
		term = max(term, s.Term)
	}
	return early, elections, term
}

// others returns the members beside one, by name.
func (c *cluster) others(m *groupMember) (others []*groupMember) {
	for _, o := range c.members {
		if o != m {
			others = append(others, o)
		}
	}
	slices.SortFunc(others, func(a, b *groupMember) int {
		if a.name < b.name {
			return -1
		}
		return 1
	})
	return others
}

// successor waits for a leader that serves, and returns it and how long that took.
func (c *cluster) successor(old *groupMember) (*groupMember, time.Duration) {
	c.t.Helper()
	began := time.Now()
	for time.Since(began) < 20*time.Second {
		for _, m := range c.members {
			if _, leads := m.group.Leading(); leads && m != old {
				return m, time.Since(began)
			}
		}
		time.Sleep(time.Millisecond)
	}
	c.t.Fatal("nobody leads")
	return nil, 0
}

// When the process of a leader dies, another leads within some milliseconds and
// after one election, and has what the dead one had answered.
func TestADeadLeaderIsReplacedAtOnce(t *testing.T) {
	forEachDurability(t, func(t *testing.T, c *cluster) {
		threeMembers(t, c)
		c.write("k", "v")
		old := c.leader()
		_, elections, term := c.counts()
		elections -= old.group.Status().Elections
		c.crash(old)
		_, took := c.successor(old)
		if took > 50*time.Millisecond {
			t.Errorf("leaderless for %v", took)
		}
		early, now, after := c.counts()
		if early != 1 || now != elections+1 || after != term+1 {
			t.Errorf("%d early stands in %d elections, term %d after %d", early, now-elections, after, term)
		}
		c.write("k2", "v2")
		c.agree(map[string]string{"k": "v", "k2": "v2"})
	})
}

// The leadership is not transferred to a follower that has just died, which would end in an
// election.
func TestADeadFollowerIsNoHeir(t *testing.T) {
	forEachDurability(t, func(t *testing.T, c *cluster) {
		threeMembers(t, c)
		leader := c.leader()
		heir := c.others(leader)[0]
		c.until("it has caught up", func() bool { return leader.group.CaughtUp(heir.id) })
		c.crash(heir)
		time.Sleep(100 * time.Millisecond) // longer than between two heartbeats
		if leader.group.CaughtUp(heir.id) {
			t.Error("it still counts as caught up")
		}
	})
}

// A replica that campaigns is a candidate at the old term until its vote is on disk. That makes no
// other replica campaign, however often it hears that the leader is gone.
func TestOnlyOneStandsOverASlowDisk(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := newCluster(t, 1, true)
		defer c.close()
		threeMembers(t, c)
		c.write("k", "v")
		old := c.leader()
		for _, m := range c.others(old) {
			m.tap.slow.Store(int64(10 * time.Millisecond))
		}
		c.crash(old)
		for early := uint64(0); early == 0; early, _, _ = c.counts() {
			time.Sleep(time.Millisecond)
		}
		for _, m := range c.others(old) {
			m.group.HearGone(old.name) // another of its connections has ended
		}
		_, took := c.successor(old)
		if early, _, _ := c.counts(); early != 1 || took > 100*time.Millisecond {
			t.Errorf("leaderless for %v, %d early stands", took, early)
		}
	})
}

// A dying process may still accept connections when those that it had are gone.
func TestADyingListenerIsAskedAgain(t *testing.T) {
	for _, c := range []struct {
		name    string
		accepts int // dials of each survivor that still succeed
		early   bool
	}{{"a little", 5, true}, {"for long", 1000, false}} {
		t.Run(c.name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				cl := newCluster(t, 1, true)
				defer cl.close()
				threeMembers(t, cl)
				old := cl.leader()
				left := map[string]int{}
				cl.mu.Lock()
				for _, m := range cl.others(old) {
					left[m.name] = c.accepts
				}
				cl.mu.Unlock()
				cl.dial = func(ctx context.Context, from, to string, next wire.Dialer) (net.Conn, error) {
					cl.mu.Lock()
					defer cl.mu.Unlock()
					if to == old.name && left[from] > 0 {
						left[from]--
						here, there := net.Pipe()
						there.Close()
						return here, nil
					}
					return next(ctx, to)
				}
				cl.crash(old)
				_, took := cl.successor(old)
				if early, _, _ := cl.counts(); (early > 0) != c.early && took < 300*time.Millisecond || (took < 100*time.Millisecond) != c.early {
					t.Errorf("leaderless for %v, %d early stands", took, early)
				}
			})
		})
	}
}

// Connections of a living leader may break as often as they like.
func TestResetsDisturbNoLeader(t *testing.T) {
	forEachDurability(t, func(t *testing.T, c *cluster) {
		threeMembers(t, c)
		leader := c.leader()
		_, elections, term := c.counts()
		for i := range 30 {
			for _, m := range c.others(leader) {
				c.net.Reset(leader.name, m.name)
			}
			c.write("k", fmt.Sprint(i))
			time.Sleep(time.Duration(c.rng.IntN(100)) * time.Millisecond)
		}
		if early, now, after := c.counts(); early != 0 || now != elections || after != term {
			t.Errorf("%d early stands, %d elections, term %d after %d", early, now-elections, after, term)
		}
	})
}

// One follower's view does not depose a leader, whether a firewall between the two refuses
// connections or the link is silent.
func TestOneFollowerUnseatsNobody(t *testing.T) {
	for _, fault := range []string{"refused", "cut", "deaf"} {
		t.Run(fault, func(t *testing.T) {
			forEachDurability(t, func(t *testing.T, c *cluster) {
				threeMembers(t, c)
				leader := c.leader()
				one := c.others(leader)[0]
				_, _, term := c.counts()
				switch fault {
				case "refused":
					pair := []string{leader.name, one.name}
					c.dial = func(ctx context.Context, from, to string, next wire.Dialer) (net.Conn, error) {
						if slices.Contains(pair, from) && slices.Contains(pair, to) {
							return nil, fmt.Errorf("dial %s: %w", to, syscall.ECONNREFUSED)
						}
						return next(ctx, to)
					}
					c.net.Reset(leader.name, one.name)
				case "cut":
					c.net.Cut(leader.name, one.name)
				case "deaf":
					c.net.CutOneWay(leader.name, one.name)
				}
				for range 50 {
					c.write("k", "v")
					time.Sleep(100 * time.Millisecond)
				}
				if early, _, after := c.counts(); early != 0 || after != term || leader.journal.leads() != term {
					t.Errorf("%d early stands, term %d after %d", early, after, term)
				}
			})
		})
	}
}

// Disks that are all slower than the heartbeat timeout make writes slow, but do not depose the
// leader: the next one would have the same disks.
func TestSlowDisksUnseatNobody(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := newCluster(t, 1, true)
		defer c.close()
		threeMembers(t, c)
		leader := c.leader()
		_, elections, term := c.counts()
		for _, m := range c.members {
			m.tap.slow.Store(int64(2 * time.Second))
		}
		for i := range 10 {
			c.write("k", fmt.Sprint(i))
		}
		if early, now, after := c.counts(); early != 0 || now != elections || after != term || leader != c.leader() {
			t.Errorf("%d early stands, %d elections, term %d after %d", early, now-elections, after, term)
		}
		for _, m := range c.members {
			m.tap.slow.Store(0)
		}
		c.agree(map[string]string{"k": "9"})
	})
}

// A leader whose disk hangs is replaced although its process is alive. Its waiting callers get an
// unknown outcome. When the disk recovers, it becomes a follower.
func TestAHungDiskUnseatsItsLeader(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := newCluster(t, 1, true)
		defer c.close()
		threeMembers(t, c)
		c.write("k", "v")
		old := c.leader()
		old.tap.slow.Store(int64(time.Minute))
		outcome := make(chan error, 1)
		old.group.Submit([]byte("set k=lost"), func(_ []byte, err error) { outcome <- err })
		next, took := c.successor(old)
		if took > 8*time.Second {
			t.Errorf("leaderless for %v", took)
		}
		if err := <-outcome; !errors.Is(err, replica.ErrIndeterminate) {
			t.Errorf("the write has the outcome %v", err)
		}
		if _, leads := old.group.Leading(); leads {
			t.Error("two lead")
		}
		old.tap.slow.Store(0)
		c.write("k", "kept")
		time.Sleep(2 * time.Minute)
		if c.leader() != next {
			t.Error("another one leads when the disk is back")
		}
		c.agree(map[string]string{"k": "kept"})
	})
}

// Of two survivors, the one with the longer log campaigns, regardless of its name.
func TestTheLongerLogStands(t *testing.T) {
	forEachDurability(t, func(t *testing.T, c *cluster) {
		threeMembers(t, c)
		old := c.leader()
		behind, ahead := c.others(old)[0], c.others(old)[1]
		c.net.Cut(old.name, behind.name)
		c.write("k", "v")
		c.crash(old)
		c.net.Heal(old.name, behind.name)
		next, took := c.successor(old)
		if next != ahead || took > 50*time.Millisecond {
			t.Errorf("%s leads after %v, want %s at once", next.name, took, ahead.name)
		}
		if n := behind.group.Status().Elections; n != 0 {
			t.Errorf("the shorter log stood %d times", n)
		}
		c.agree(map[string]string{"k": "v"})
	})
}

// A leader that is paused or cut off is replaced when it has been silent for four
// heartbeats, not when the last follower's timer fires.
func TestASilentLeaderIsReplacedInTime(t *testing.T) {
	for seed := range uint64(5) {
		simulate(t, func(t *testing.T) {
			c := newCluster(t, seed, true)
			defer c.close()
			threeMembers(t, c)
			old := c.leader()
			time.Sleep(time.Duration(c.rng.IntN(1000)) * time.Millisecond)
			_, _, term := c.counts()
			for _, m := range c.others(old) {
				c.net.Cut(old.name, m.name)
			}
			if _, took := c.successor(old); took > 410*time.Millisecond {
				t.Errorf("leaderless for %v", took)
			}
			if _, _, after := c.counts(); after != term+1 {
				t.Errorf("term %d after %d", after, term)
			}
			for _, m := range c.others(old) {
				c.net.Heal(old.name, m.name)
			}
			c.write("k", "v")
			c.agree(map[string]string{"k": "v"})
		})
	}
}

// A voter that refuses a candidate for its shorter log campaigns itself, without waiting for a timeout.
func TestARefusingVoterCampaigns(t *testing.T) {
	forEachDurability(t, func(t *testing.T, c *cluster) {
		threeMembers(t, c)
		old := c.leader()
		behind, ahead := c.others(old)[0], c.others(old)[1]
		c.net.Cut(old.name, behind.name)
		c.write("k", "v")
		c.net.Cut(old.name, ahead.name)
		behind.group.CampaignNow()
		if next, took := c.successor(old); next != ahead || took > 50*time.Millisecond {
			t.Errorf("%s leads after %v, want %s at once", next.name, took, ahead.name)
		}
	})
}

// When a partition heals, the old leader may receive the vote request of its successor before any
// heartbeat, from a connection that held it. It refuses, and must not campaign.
func TestADelayedVoteRequestDeposesNobody(t *testing.T) {
	forEachDurability(t, func(t *testing.T, c *cluster) {
		threeMembers(t, c)
		old := c.leader()
		for _, m := range c.others(old) {
			c.net.Cut(old.name, m.name)
		}
		next, _ := c.successor(old)
		term := next.group.Status().Term
		time.Sleep(3 * time.Second)
		if err := old.group.HearVoteRequest(next.id, term); err != nil {
			t.Fatal(err)
		}
		time.Sleep(100 * time.Millisecond)
		for _, m := range c.others(old) {
			c.net.Heal(old.name, m.name)
		}
		time.Sleep(3 * time.Second)
		if _, _, after := c.counts(); after != term {
			t.Errorf("term %d after %d", after, term)
		}
		c.write("k", "v")
		c.agree(map[string]string{"k": "v"})
	})
}

// Followers that were paused themselves, for example with their machine, wait for the heartbeats that
// are on their way.
func TestPausedFollowersUnseatNobody(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := newCluster(t, 1, false)
		defer c.close()
		threeMembers(t, c)
		leader := c.leader()
		_, _, term := c.counts()
		c.write("k", "v")
		for _, m := range c.others(leader) {
			c.net.Cut(leader.name, m.name)
			c.wg.Go(func() { m.group.StallLoop(470 * time.Millisecond) })
		}
		time.Sleep(480 * time.Millisecond)
		for _, m := range c.others(leader) {
			c.net.Heal(leader.name, m.name)
		}
		time.Sleep(time.Second)
		if early, _, after := c.counts(); early != 0 || after != term {
			t.Errorf("%d early campaigns, term %d after %d", early, after, term)
		}
	})
}

// A silent leader is also replaced in time if the survivor whose timer fires last lacks an entry: the other one refuses its
// vote and campaigns again immediately. The timers are raft's, so the test needs several attempts.
func TestASilentLeaderIsReplacedByTheLongerLog(t *testing.T) {
	for seed := range sweeptest.Count(uint64(100)) {
		simulate(t, func(t *testing.T) {
			c := newCluster(t, seed, true)
			defer c.close()
			threeMembers(t, c)
			old := c.leader()
			time.Sleep(time.Duration(c.rng.IntN(1000)) * time.Millisecond)
			behind, ahead := c.others(old)[0], c.others(old)[1]
			c.net.Cut(old.name, behind.name)
			c.write("k", "v")
			c.net.Cut(old.name, ahead.name)
			next, took := c.successor(old)
			early, _, _ := c.counts() // none if both election timers have fired
			if next != ahead || early > 0 && took > time.Second {
				t.Errorf("seed %d: %s leads after %v and %d early stands, want %s", seed, next.name, took, early, ahead.name)
			}
			c.net.Heal(old.name, behind.name)
			c.net.Heal(old.name, ahead.name)
			c.agree(map[string]string{"k": "v"})
		})
	}
}

// Learners neither send loss reports nor campaign.
func TestLearnersDoNotStand(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, true)
		defer c.close()
		a := c.start("a", 1, nil)
		if err := a.group.Found(); err != nil {
			t.Fatal(err)
		}
		c.leader()
		b := c.start("b", 1, nil)
		c.join(a, b)
		for _, name := range []string{"d", "e", "f"} {
			m := c.start(name, 1, nil)
			if err := c.leader().group.AddLearner(t.Context(), m.id); err != nil {
				t.Fatal(err)
			}
			c.until("a learner is caught up", func() bool { return c.leader().group.CaughtUp(m.id) })
		}
		c.crash(c.leader())
		time.Sleep(5 * time.Second)
		if early, _, _ := c.counts(); early != 0 {
			t.Errorf("%d early stands in a group without a majority of its voters", early)
		}
		for _, m := range c.members {
			if role := m.group.Status().Role; role == replica.Leader {
				t.Errorf("%s leads", m.name)
			}
		}
	})
}

// Writes are unavailable from the death of a leader to the first entry of the next. That takes five
// disk waits in sequence: the candidate's vote, a voter's vote, raft's own first entry, and the
// leader's opening entry on its own disk and on another.
func TestASuccessorWaitsForFewSyncs(t *testing.T) {
	const sync = 100 * time.Millisecond
	simulate(t, func(t *testing.T) {
		c := newCluster(t, 1, true)
		defer c.close()
		opens := func(cfg *replica.GroupConfig) {
			sm := cfg.StateMachine.(*registers)
			cfg.Opening = func(term uint64) [][]byte { return [][]byte{fmt.Appendf(nil, "led in=%d", term)} }
			cfg.Observer = afterOpening{cfg.Observer, t, sm}
		}
		c.adjust = opens
		threeMembers(t, c)
		for range 5 {
			old := c.leader()
			for _, m := range c.members {
				m.tap.slow.Store(int64(sync))
			}
			disk := c.crash(old)
			// One more where a disk is at work when the leader dies.
			if _, took := c.successor(old); took > 6*sync+sync/2 {
				t.Errorf("leaderless for %v with syncs of %v", took, sync)
			}
			for _, m := range c.members {
				m.tap.slow.Store(0)
			}
			c.start(old.name, old.id.Incarnation, disk)
			c.until("all are there again", func() bool { return c.leader().group.CaughtUp(old.id) })
		}
	})
}

// afterOpening is an Observer that checks the leader's opening commands.
type afterOpening struct {
	replica.Observer
	t  *testing.T
	sm *registers
}

func (o afterOpening) Leading(term uint64) {
	if got := o.sm.read("led in"); got != fmt.Sprint(term) {
		o.t.Errorf("leads in term %d and has begun with %q", term, got)
	}
	o.Observer.Leading(term)
}
