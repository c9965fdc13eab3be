package pending_test

import (
	"bytes"
	"flag"
	"math"
	"strconv"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/pending"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

var long = flag.Bool("pending.long", false, "simulate 1,000 instances, and count over 1,000 collisions for each size of grid")

// Through splits, churn, skewed clocks, new leaders and failed proposals, all instances end up equal
// to the partitions, and every addition of a surviving instance counts once. A write reaches each
// instance in little more than one message.
func TestManyInstances(t *testing.T) {
	members, workers, seeds := 11, 30, 5
	if *long {
		members, workers, seeds = 32, 968, 2
	}
	for seed := range seeds {
		n := newNetwork(t, uint64(seed), members, workers, 250*time.Microsecond)
		adds := disturb(n, 5*time.Second)
		n.run(time.Second)
		total, alive := 0, 0
		for _, x := range n.instances {
			total += adds[x]
			e, _ := n.parts[space.PartitionOf([]byte(x.name), partitions)].Get(def.ID, []byte(x.name))
			if counted, _ := strconv.Atoi(string(e.Value)); counted > adds[x] || !x.dead && counted < adds[x] {
				t.Fatalf("seed %d: %d of the %d additions of instance %s count", seed, counted, adds[x], x.name)
			}
			if !x.dead {
				alive++
				checkEqual(t, n, x)
			}
		}
		perWrite := float64(n.delivered) / float64(2*total*alive)
		t.Logf("seed %d: %d instances, %d writes, %d collisions, %.3f messages for each write and instance", seed, alive, 2*total, n.collisions, perWrite)
		if perWrite > 1.2 || n.collisions == 0 {
			t.Error("too many messages, or no collision")
		}
	}
}

// disturb runs writes and faults for a while, and returns how often each instance has added to its counter.
func disturb(n *network, d time.Duration) map[*instance]int {
	n.faulty = true
	for _, x := range n.instances {
		x.skew = time.Duration(n.rand.IntN(400)) * time.Millisecond
	}
	adds, one := map[*instance]int{}, []space.Mutation{{Code: space.MutAdd, Arg: msgp.AppendInt(nil, 1)}}
	n.poisson(100, d, func() {
		x := n.instances[n.rand.IntN(len(n.instances))]
		for i := 0; i < 2 && !x.dead; i++ {
			adds[x]++
			n.write(x, space.Op{Code: space.OpChange, Key: []byte(x.name), Flags: space.FlagCreate, Mutations: one})
			n.write(x, space.Op{Code: space.OpWrite, Key: []byte{byte('a' + n.rand.IntN(10))}, Value: strconv.AppendInt(nil, int64(n.posted), 10)})
			if e, _ := x.get([]byte(x.name)); string(e.Value) != strconv.Itoa(adds[x]) {
				n.t.Fatalf("instance %s reads %s after %d additions", x.name, e.Value, adds[x])
			}
		}
	})
	const rounds = 10
	size := len(n.instances)
	for round := range rounds {
		for range max(1, size/10/rounds) { // a tenth of the instances is replaced in all
			n.instances[n.members+n.rand.IntN(len(n.instances)-n.members)].dead = true
			n.add()
		}
		for i, x := range n.instances {
			x.minority = round%3 == 1 && i%3 == round/3%3
		}
		n.connect()
		n.run(d / rounds)
	}
	return adds
}

func checkEqual(t *testing.T, n *network, x *instance) {
	t.Helper()
	if x.log.Len() != 0 || x.log.Bytes() != 0 || len(x.log.Vector()) != 0 {
		t.Fatalf("instance %s still has %d pending writes", x.name, x.log.Len())
	}
	for id, p := range n.parts {
		p.Scan(def.ID, 0, func(want space.Entry) bool {
			if got, _ := x.get(want.Key); got.Version != want.Version || !bytes.Equal(got.Value, want.Value) {
				t.Fatalf("instance %s has %q under %s, the partition %q", x.name, got.Value, want.Key, want.Value)
			}
			return true
		})
		if x.mirrors[id].Count(0) != p.Count(def.ID) || x.overlays[id].Len() != 0 {
			t.Fatalf("instance %s has other entries than partition %d", x.name, id)
		}
	}
}

// N instances that each overwrite u of S keys per second collide N·(N−1)·u²·RL/S times per second, and
// an instance's estimator finds about that from the writes that it sees.
func TestCollisionFormula(t *testing.T) {
	type load struct{ instances, rate float64 }
	loads, keys, wanted, tolerance := []load{{3, 200}}, 300, 400.0, 0.15
	if *long {
		loads, keys, wanted, tolerance = []load{{2, 200}, {3, 200}, {5, 100}, {10, 50}}, 1000, 1500, 0.1
	}
	for _, l := range loads {
		n := newNetwork(t, 1, int(l.instances), 0, 10*time.Millisecond)
		for _, x := range n.instances {
			n.poisson(l.rate, math.MaxInt64, func() {
				n.write(x, space.Op{Code: space.OpWrite, Key: []byte(strconv.Itoa(n.rand.IntN(keys))), Value: strconv.AppendInt(nil, int64(n.posted), 10)})
			})
		}
		observer, estimated, windows := n.instances[len(n.instances)/2], 0.0, 0.0
		for n.run(time.Second); float64(n.collisions) < wanted; windows++ {
			n.run(5 * time.Second)
			estimated += observer.estimator.Rates(n.clock(observer)).Predicted
		}
		delay := (n.delays / time.Duration(n.received)).Seconds()
		counted, formula := float64(n.collisions)/n.now.Seconds(), l.instances*(l.instances-1)*l.rate*l.rate*delay/float64(keys)
		estimated /= windows
		t.Logf("N=%v u=%v S=%d RL=%.1fms: %d collisions, %.2f/s; formula %.2f/s; estimator %.2f/s", l.instances, l.rate, keys, delay*1e3, n.collisions, counted, formula, estimated)
		// One instance's delay depends on its place in the tree.
		if math.Abs(counted/formula-1) > tolerance || math.Abs(estimated/counted-1) > 0.3 {
			t.Error("the rates differ")
		}
	}
}

// A stamp is never below one that the process has seen, and one far ahead is recognized.
func TestStampsFollowWhatWasSeen(t *testing.T) {
	l, ahead := pending.NewLog(1), dayZero+space.Stamp(pending.MaxAhead)
	l.Add(&pending.Write{Origin: 1, Stamp: ahead}, dayZero)
	if next := l.NextStamp(dayZero); next != ahead+1 || pending.TooNew(ahead, dayZero) || !pending.TooNew(next, dayZero) {
		t.Errorf("the next stamp is %v ahead", time.Duration(next-dayZero))
	}
}
