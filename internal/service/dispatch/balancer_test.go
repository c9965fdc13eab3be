package dispatch

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// TestTheOrderOfTargets: workers fill evenly for their size, then the member itself, then a peer.
func TestTheOrderOfTargets(t *testing.T) {
	var b balancer
	for _, x := range []target{{tier: tierPeer, runs: 1}, {tier: tierLocal, runs: 1}, {tier: tierWorker, runs: 2}, {tier: tierWorker, runs: 4}} {
		x.limit, x.handlers = x.runs, map[string]bool{"h": false}
		b.targets = append(b.targets, &x)
	}
	var order []int
	for range 9 {
		order = append(order, slices.Index(b.targets, b.acquire(&demand{handler: "h"})))
	}
	if want := []int{2, 3, 3, 2, 3, 3, 1, 0, -1}; !slices.Equal(order, want) {
		t.Errorf("the targets are taken as %v, want %v", order, want)
	}
}

// TestNoSlotIsWastedOrOverdrawn: after any sequence of events, no target has room for a queued call, none
// was given a call beyond its limit, and calls of one kind are served in order.
func TestNoSlotIsWastedOrOverdrawn(t *testing.T) {
	kinds := []demand{{handler: "a"}, {handler: "b"}, {handler: "a", direct: true, pinned: true}}
	for seed := range uint64(50) {
		var b balancer
		random := rand.New(rand.NewPCG(seed, 0))
		for _, tier := range []tier{tierWorker, tierWorker, tierLocal, tierPeer} {
			b.targets = append(b.targets, &target{tier: tier, runs: 3, handlers: map[string]bool{"a": false}})
		}
		b.targets[0].handlers["b"] = false
		var running []*target
		var waiting []*waiter
		for range 300 {
			switch x := b.targets[random.IntN(len(b.targets))]; random.IntN(5) {
			case 0:
				x.limit = random.IntN(x.runs + 1)
				b.grant(x)
			case 1, 2:
				d := &kinds[random.IntN(len(kinds))]
				if got := b.acquire(d); got != nil {
					running = append(running, got)
				} else {
					waiting = append(waiting, b.enqueue(d, false))
				}
			default:
				if len(running) > 0 {
					b.release(running[0], running[0].tier != tierLocal && random.IntN(4) == 0)
					running = running[1:]
				}
			}
			passed := map[*demand]bool{}
			waiting = slices.DeleteFunc(waiting, func(w *waiter) bool {
				if w.queued != nil {
					passed[w.demand] = true
					if slices.ContainsFunc(b.targets, func(x *target) bool { return x.takes(w.demand) }) {
						t.Fatalf("seed %d: a call waits beside a free slot", seed)
					}
					return false
				}
				got := <-w.granted
				if running = append(running, got); passed[w.demand] || got.inflight > got.runs || w.pinned && got.tier != tierLocal {
					t.Fatalf("seed %d: %+v is wrongly given to %+v", seed, w.demand, got)
				}
				return true
			})
		}
	}
}

// TestTheMeterAveragesOverTime: calls that no sample would see count by their duration, and are forgotten
// after the window, however long nobody has looked.
func TestTheMeterAveragesOverTime(t *testing.T) {
	var m meter
	var now time.Duration
	for ; now < 10*time.Second; now += 10 * time.Millisecond {
		m.advance(now)
		m.running = 4
		m.advance(now + time.Millisecond).completed += 4
		m.running = 0
	}
	if r := m.rates(now); math.Abs(r.Running-0.4) > 1e-6 || math.Abs(r.Completed-400) > 1e-6 || r.Duration().Round(time.Microsecond) != time.Millisecond {
		t.Errorf("4 calls of 1 ms every 10 ms give %+v", r)
	}
	m.waiting = 2
	if r := m.rates(now + 1000*time.Hour + time.Millisecond); r.Running+r.Completed != 0 || math.Abs(r.Waiting-2) > 1e-6 {
		t.Errorf("much later, 2 waiting calls give %+v", r)
	}
}

// FuzzDecoders: no input makes a decoder panic, and a reply that is valid survives encoding.
func FuzzDecoders(f *testing.F) {
	f.Add((&call{unit: "shop", id: "1", body: []byte{1}}).encode(f.Context(), kindCall, "m1", false)[1:])
	f.Add(Reply{Status: Refused, Code: "sold-out", Body: []byte("none left")}.encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		parseCall(b)
		if r, again := parseReply(b), parseReply(parseReply(b).encode()); r.Status != again.Status || r.Code != again.Code || !slices.Equal(r.Body, again.Body) {
			t.Errorf("%+v becomes %+v", r, again)
		}
	})
}
