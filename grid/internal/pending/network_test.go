package pending_test

import (
	"cmp"
	"container/heap"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/pending"
	"github.com/spacegrid/spacegrid/grid/space"
)

const (
	partitions = 4
	dayZero    = space.Stamp(1_800_000_000 * time.Second)
	commitTime = 2 * time.Millisecond
	// followEvery is how often an instance that reaches the majority catches up with the changelog.
	followEvery = 50 * time.Millisecond
)

var def = space.Definition{ID: 3, Name: "counters", Mode: space.Eventual, Origins: 1, Collisions: 2}

// network is a discrete-event simulation of instances that share an eventual space. Logs, overlays,
// mirrors and partitions are the real ones. Links, leaders and time are simulated.
type network struct {
	t      *testing.T
	rand   *rand.Rand
	hop    time.Duration // the delay of a link
	faulty bool          // proposals fail, and their replies get lost

	now    time.Duration
	events eventQueue
	posted int

	instances []*instance // members first
	members   int
	leaders   [partitions]*leader
	parts     [partitions]*space.Partition
	links     pending.LinkID

	delivered, received, collisions int
	delays                          time.Duration // of the received writes
}

type instance struct {
	name      string
	origin    space.OriginID
	skew      time.Duration
	minority  bool
	dead      bool
	uplink    *link
	links     []*link // outgoing directions
	log       *pending.Log
	overlays  [partitions]pending.Overlay
	mirrors   [partitions]*space.Mirror
	at        [partitions]space.Seq
	estimator pending.Estimator
}

// link is one direction of a link.
type link struct {
	from, to *instance
	cursor   pending.Cursor
	back     *link
	closed   bool
}

type leader struct {
	*instance
	position uint64
	busy     bool
}

type event struct {
	at    time.Duration
	order int
	run   func()
}

type eventQueue []event

func (q *eventQueue) Len() int      { return len(*q) }
func (q *eventQueue) Swap(i, j int) { (*q)[i], (*q)[j] = (*q)[j], (*q)[i] }
func (q *eventQueue) Push(e any)    { *q = append(*q, e.(event)) }

func (q *eventQueue) Less(i, j int) bool {
	a, b := &(*q)[i], &(*q)[j]
	return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.order, b.order)) < 0
}

func (q *eventQueue) Pop() any {
	last := (*q)[len(*q)-1]
	*q = (*q)[:len(*q)-1]
	return last
}

func newNetwork(t *testing.T, seed uint64, members, workers int, hop time.Duration) *network {
	t.Helper()
	n := &network{t: t, rand: rand.New(rand.NewPCG(seed, 0)), hop: hop, members: members}
	for id := range n.parts {
		n.parts[id] = space.New(space.PartitionID(id), space.History{1})
		for _, c := range []space.Command{
			space.LevelCommand(space.LevelOrigins), space.DefineCommand(&space.Definition{ID: 1, Name: "origins"}),
			space.DefineCommand(&space.Definition{ID: 2, Name: "journal"}), space.DefineCommand(&def),
		} {
			n.parts[id].Apply(1, &c)
		}
	}
	for range members + workers {
		n.add()
	}
	n.connect()
	var follow func()
	follow = func() {
		for _, x := range n.instances {
			n.follow(x)
		}
		n.after(followEvery, follow)
	}
	follow()
	return n
}

func (n *network) add() *instance {
	x := &instance{name: fmt.Sprintf("%05d", len(n.instances)), origin: space.OriginID(n.rand.Uint64()), log: pending.NewLog(partitions)}
	for id := range x.mirrors {
		x.mirrors[id] = space.NewMirror(&def)
	}
	n.instances = append(n.instances, x)
	return x
}

func (n *network) after(d time.Duration, run func()) {
	n.posted++
	heap.Push(&n.events, event{n.now + d, n.posted, run})
}

func (n *network) run(d time.Duration) {
	end := n.now + d
	for n.events[0].at <= end {
		e := heap.Pop(&n.events).(event)
		n.now = e.at
		e.run()
	}
	n.now = end
}

func (n *network) clock(x *instance) space.Stamp { return dayZero + space.Stamp(n.now+x.skew) }

// connect brings links and leaders in line with who is alive, and on which side.
func (n *network) connect() {
	sides := map[bool][]string{}
	byName := map[string]*instance{}
	for _, x := range n.instances[:n.members] {
		sides[x.minority], byName[x.name] = append(sides[x.minority], x.name), x
	}
	for i, x := range n.instances {
		var to *instance
		switch side := sides[x.minority]; {
		case x.dead:
		case i < n.members:
			to = byName[pending.Parent(x.name, side)]
		case x.uplink != nil && x.uplink.to.minority == x.minority:
			to = x.uplink.to
		default:
			to = byName[side[n.rand.IntN(len(side))]]
		}
		if x.uplink == nil || x.uplink.to != to {
			n.relink(x, to)
		}
	}
	for id, l := range n.leaders {
		if l == nil || l.minority || n.faulty && n.rand.IntN(2) == 0 {
			n.leaders[id] = &leader{instance: byName[sides[false][n.rand.IntN(len(sides[false]))]]}
			n.propose(space.PartitionID(id))
		}
	}
}

// relink closes the link that an instance has opened, with what is in flight, and opens one to another.
func (n *network) relink(x, to *instance) {
	if old := x.uplink; old != nil {
		old.closed, old.back.closed, x.uplink = true, true, nil
		for _, end := range []*instance{x, old.to} {
			end.links = slices.DeleteFunc(end.links, func(l *link) bool { return l.closed })
		}
	}
	if to == nil {
		return
	}
	n.links++
	up := &link{from: x, to: to, cursor: pending.Cursor{Link: n.links, Has: to.log.Vector()}}
	up.back = &link{from: to, to: x, cursor: pending.Cursor{Link: n.links, Has: x.log.Vector()}}
	x.uplink, x.links, to.links = up, append(x.links, up), append(to.links, up.back)
	n.send(up)
	n.send(up.back)
}

func (n *network) send(l *link) {
	for {
		batch := l.from.log.Send(nil, &l.cursor, 64<<10)
		if len(batch) == 0 {
			return
		}
		n.after(n.hop, func() {
			if !l.closed {
				n.receive(l.to, batch, l.cursor.Link)
			}
		})
	}
}

// write makes a pending write at an instance.
func (n *network) write(x *instance, op space.Op) {
	op.Space = def.ID
	var seen *space.Entry
	if e, ok := x.get(op.Key); ok {
		seen = &e
	}
	u := space.NewUpdate(&op, seen)
	u.Origin, u.Stamp = x.origin, x.log.NextStamp(n.clock(x))
	n.receive(x, u.Append(nil), 0)
}

func (x *instance) get(key []byte) (space.Entry, bool) {
	id := space.PartitionOf(key, partitions)
	return x.overlays[id].Get(&def, x.mirrors[id], key, 0)
}

func (n *network) receive(x *instance, batch []byte, from pending.LinkID) {
	var u space.Update
	for len(batch) > 0 {
		rest, err := u.Decode(batch)
		if err != nil {
			n.t.Fatal(err)
		}
		w := &pending.Write{
			Origin: u.Origin, Stamp: u.Stamp, Partition: space.PartitionOf(u.Op.Key, partitions), Key: u.Op.Key, Body: batch[:len(batch)-len(rest)], From: from,
		}
		added := x.log.Add(w, n.clock(x))
		if added {
			x.overlays[w.Partition].Add(w)
		}
		if added && x == n.instances[len(n.instances)/2] {
			x.estimator.Observe(w, u.Overwrites(), n.clock(x))
		}
		if from != 0 {
			n.delivered++
		}
		if added && from != 0 {
			n.received, n.delays = n.received+1, n.delays+time.Duration(n.clock(x)-w.Stamp)
		}
		batch = rest
	}
	for _, l := range x.links {
		n.send(l)
	}
	for id, l := range n.leaders {
		if l.instance == x {
			n.propose(space.PartitionID(id))
		}
	}
}

// propose has the leader of a partition propose its next writes, unless a command is in flight. The
// command of a leader that has been replaced meanwhile may still be applied.
func (n *network) propose(id space.PartitionID) {
	l := n.leaders[id]
	if l.busy {
		return
	}
	b := l.log.Propose(id, l.position, 64<<10)
	if l.busy = len(b.Updates) > 0; !l.busy {
		return
	}
	n.after(commitTime, func() {
		if !n.faulty || n.rand.IntN(10) > 0 {
			c := space.MergeCommand(def.ID, space.TagOf(id, partitions), n.clock(l.instance), b.Updates)
			result, err := space.DecodeMergeResult(n.parts[id].Apply(space.Time(n.now), &c))
			if err != nil {
				n.t.Fatal(err)
			}
			if n.collisions += result.Collisions; !n.faulty || n.rand.IntN(10) > 0 {
				l.position = b.Position(result.Done)
			}
		}
		l.busy = false
		n.propose(id)
	})
}

// follow applies the changelog to an instance's mirrors.
func (n *network) follow(x *instance) {
	for id, p := range n.parts {
		if x.dead || x.minority || x.at[id] == p.Changelog().Last() {
			continue
		}
		changes, err := p.Changelog().Read(nil, x.at[id], 1<<30)
		var watermarks []pending.Watermark
		for i := 0; i < len(changes) && err == nil; i++ {
			c := &changes[i]
			switch x.at[id] = c.Seq; {
			case c.Op == space.Defined:
			case c.Space == def.Origins:
				origin, stamp, _ := def.Watermark(c.Key, c.Value)
				watermarks = append(watermarks, pending.Watermark{Origin: origin, Stamp: stamp})
			case c.Space == def.ID:
				x.overlays[id].Invalidate(c.Key)
				err = x.mirrors[id].Put(&space.Entry{Key: c.Key, Value: c.Value, Version: c.Seq, Order: c.Order, Stamp: c.Stamp})
			}
		}
		if err != nil {
			n.t.Fatal(err)
		}
		x.overlays[id].Remove(x.log.Commit(nil, space.PartitionID(id), watermarks, false))
	}
}

// poisson calls do at random times, rate times a second on average, until the given time.
func (n *network) poisson(rate float64, until time.Duration, do func()) {
	n.after(time.Duration(n.rand.ExpFloat64()/rate*float64(time.Second)), func() {
		if n.now < until {
			do()
			n.poisson(rate, until, do)
		}
	})
}
