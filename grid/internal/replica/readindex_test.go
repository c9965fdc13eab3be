package replica_test

import (
	"fmt"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/replica"
)

// withNotes makes every leader answer ReadIndex, with its member's name as the note.
func withNotes(c *cluster) {
	c.adjust = func(cfg *replica.GroupConfig) {
		cfg.ReadIndexNote = func(dst []byte, _ uint64) ([]byte, bool) { return append(dst, cfg.Self.Member...), true }
	}
}

// readCurrent reads a register from the member's own replica, if ReadIndex allows that.
func (m *groupMember) readCurrent(name string) (value, note string, ok bool) {
	notes := make([][]byte, 1)
	if !m.transport.ReadIndex(m.c.t.Context(), []*replica.Group{m.group}, notes) {
		return "", "", false
	}
	return m.sm.read(name), string(notes[0]), true
}

func (c *cluster) delayAll(d time.Duration) {
	for from := range c.members {
		for to := range c.members {
			c.net.Delay(from, to, d)
		}
	}
}

// Every replica reads a write as soon as it is acknowledged, in one round trip. It does not wait for
// raft to announce the commit.
func TestEveryReplicaReadsWhatWasAcknowledged(t *testing.T) {
	const oneWay = time.Millisecond
	forEachDurability(t, func(t *testing.T, c *cluster) {
		withNotes(c)
		members := threeMembers(t, c)
		leader := c.leader()
		for _, m := range members {
			m.readCurrent("k") // dials
		}
		c.delayAll(oneWay)
		for i := range 30 {
			m, want := members[i%len(members)], strconv.Itoa(i)
			c.write("k", want)
			began := time.Now()
			value, note, ok := m.readCurrent("k")
			if took := time.Since(began); !ok || value != want || note != leader.name || took != 2*oneWay {
				t.Fatalf("%s reads %q, %t with the note %q after %v, want %q", m.name, value, ok, note, took, want)
			}
		}
	})
}

// A follower whose entries are late waits for them.
func TestAFollowerReadWaitsForTheEntry(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := newCluster(t, 1, true)
		defer c.close()
		withNotes(c)
		threeMembers(t, c)
		slow := c.others(c.leader())[0]
		slow.tap.slow.Store(int64(10 * time.Millisecond))
		c.write("k", "v")
		if slow.sm.read("k") != "" {
			t.Fatal("the follower is not behind: nothing was tested")
		}
		if value, _, ok := slow.readCurrent("k"); !ok || value != "v" {
			t.Errorf("it reads %q, %t", value, ok)
		}
	})
}

// No follower applies a command before its leader has, because a later read from the leader would miss it.
func TestNoFollowerIsAheadOfItsLeader(t *testing.T) {
	forEachDurability(t, func(t *testing.T, c *cluster) {
		withNotes(c)
		threeMembers(t, c)
		leader := c.leader()
		leader.sm.slow = 300 * time.Millisecond // much longer than raft takes to announce a commit
		leader.group.Submit([]byte("k=v"), func([]byte, error) {})
		for range 100 {
			for _, m := range c.others(leader) {
				if m.sm.read("k") == "v" && leader.sm.read("k") != "v" {
					t.Fatalf("%s has applied what its leader has not", m.name)
				}
			}
			time.Sleep(5 * time.Millisecond)
		}
		c.agree(map[string]string{"k": "v"})
	})
}

// While the leader applies an entry, its own readers may see any part of it. So a follower's read
// waits until both have all of it.
func TestAFollowerReadWaitsForAnEntryInProgress(t *testing.T) {
	forEachDurability(t, func(t *testing.T, c *cluster) {
		withNotes(c)
		threeMembers(t, c)
		leader := c.leader()
		leader.sm.slow = 10 * time.Millisecond
		leader.group.Submit([]byte("k=v"), func([]byte, error) {})
		time.Sleep(leader.sm.slow / 2)
		value, _, ok := c.others(leader)[0].readCurrent("k")
		if own := leader.sm.read("k"); !ok || value != "v" || own != "v" {
			t.Errorf("the follower reads %q, %t, and then the leader %q", value, ok, own)
		}
	})
}

// Replicas without a quorum read nothing, even if the leader is among them and still believes in itself.
func TestAMinorityReadsNothing(t *testing.T) {
	for _, test := range []struct {
		voters, followers int // the followers that stay with the leader
		learner           bool
	}{{voters: 3}, {voters: 3, learner: true}, {voters: 4, followers: 1}, {voters: 5, followers: 1}} {
		t.Run(fmt.Sprintf("%+v", test), func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				c := newCluster(t, 1, true)
				defer c.close()
				withNotes(c)
				threeMembers(t, c)
				leader := c.leader()
				for len(c.members) < test.voters {
					c.join(leader, c.start("m"+strconv.Itoa(len(c.members)), 1, nil))
				}
				others := c.others(leader)
				minority, majority := append([]*groupMember{leader}, others[:test.followers]...), others[test.followers:]
				if test.learner {
					learner := c.start("learner", 1, nil)
					if err := leader.group.AddLearner(t.Context(), learner.id); err != nil {
						t.Fatal(err)
					}
					c.until("the learner has caught up", func() bool { return leader.group.CaughtUp(learner.id) })
					minority = append(minority, learner)
				}
				for _, m := range minority {
					m.readCurrent("k") // so that it has chosen a peer
					for _, other := range majority {
						c.net.Cut(m.name, other.name)
					}
				}
				for began := time.Now(); time.Since(began) < 3*time.Second; time.Sleep(10 * time.Millisecond) {
					for _, m := range minority {
						if _, _, ok := m.readCurrent("k"); ok {
							t.Fatalf("%s reads after %v", m.name, time.Since(began))
						}
					}
				}
			})
		})
	}
}

// Under writes, partitions and changes of leader, no read returns less than was acknowledged or read
// before it began.
func TestFollowerReadsAreLinearizable(t *testing.T) {
	for seed := range uint64(3) {
		simulate(t, func(t *testing.T) {
			c := newCluster(t, seed, seed%2 == 0)
			defer c.close()
			withNotes(c)
			members := threeMembers(t, c)
			c.delayAll(time.Millisecond)
			var counter observedCounter
			var running sync.WaitGroup
			end := time.Now().Add(6 * time.Second)
			for _, m := range members {
				running.Go(func() { counter.readUntil(m, end) })
			}
			running.Go(func() { counter.writeUntil(members, end) })
			for time.Now().Before(end) {
				a, b := members[c.rng.IntN(len(members))], members[c.rng.IntN(len(members))]
				for _, m := range c.others(a) {
					if m != b {
						c.net.Cut(a.name, m.name)
					}
				}
				time.Sleep(time.Duration(c.rng.IntN(900)) * time.Millisecond)
				for _, m := range c.others(a) {
					c.net.Heal(a.name, m.name)
				}
				time.Sleep(400 * time.Millisecond)
			}
			if running.Wait(); counter.reads < 100 || counter.highest < 100 {
				t.Errorf("seed %d: only %d reads and %d writes", seed, counter.reads, counter.highest)
			}
		})
	}
}

// observedCounter is a register that only grows, with the highest value that anybody has seen.
type observedCounter struct {
	mu             sync.Mutex
	highest, reads int
}

// observe records a value and a number of reads, and returns the highest value.
func (o *observedCounter) observe(value, reads int) int {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.highest, o.reads = max(o.highest, value), o.reads+reads
	return o.highest
}

func (o *observedCounter) writeUntil(members []*groupMember, end time.Time) {
	for n := 1; time.Now().Before(end); time.Sleep(3 * time.Millisecond) {
		for _, m := range members {
			if _, leads := m.group.Leading(); !leads {
				continue
			}
			if _, err := m.group.Propose(m.c.t.Context(), []byte("n="+strconv.Itoa(n))); err == nil {
				o.observe(n, 0)
			}
			n++
		}
	}
}

func (o *observedCounter) readUntil(m *groupMember, end time.Time) {
	for ; time.Now().Before(end); time.Sleep(2 * time.Millisecond) {
		before := o.observe(0, 0)
		text, _, ok := m.readCurrent("n")
		if !ok {
			continue
		}
		value, _ := strconv.Atoi(text) // 0 before the first write
		if o.observe(value, 1); value < before {
			m.c.t.Errorf("%s reads %d after %d was seen", m.name, value, before)
			return
		}
	}
}

// A voter that is silent or dead delays its leader's readers once and briefly. Then the leader asks
// the other one.
func TestReadsAvoidAFailedVoter(t *testing.T) {
	for i := range 4 {
		simulate(t, func(t *testing.T) {
			c := newCluster(t, 1, false)
			defer c.close()
			withNotes(c)
			threeMembers(t, c)
			leader := c.leader()
			leader.readCurrent("k")
			if failed := c.others(leader)[i%2]; i < 2 {
				c.net.Cut(leader.name, failed.name)
			} else {
				c.crash(failed)
			}
			waited, ok := time.Duration(0), false
			for range 50 {
				began := time.Now()
				_, _, ok = leader.readCurrent("k")
				waited += time.Since(began)
				time.Sleep(10 * time.Millisecond)
			}
			if !ok || waited > 25*time.Millisecond {
				t.Errorf("readers have waited for %v, and the last one got %t", waited, ok)
			}
		})
	}
}

// A follower that keeps its readers waiting for a slow disk sends them to the leader, until the
// writes are over.
func TestALaggingFollowerPausesItsReads(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := newCluster(t, 1, true)
		defer c.close()
		withNotes(c)
		threeMembers(t, c)
		slow := c.others(c.leader())[0]
		slow.tap.slow.Store(int64(5 * time.Millisecond))
		served := 0
		for i := range 100 {
			c.write("k", strconv.Itoa(i))
			if _, _, ok := slow.readCurrent("k"); ok {
				served++
			}
		}
		if served == 0 || served > 10 {
			t.Errorf("it has served %d of 100 reads", served)
		}
		time.Sleep(3 * time.Second)
		if value, _, ok := slow.readCurrent("k"); !ok || value != "99" {
			t.Errorf("afterwards it reads %q, %t", value, ok)
		}
	})
}
