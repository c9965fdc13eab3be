package space

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/memorytest"
)

func numbered(id ID) *Definition {
	return &Definition{ID: id, Name: "s" + strconv.Itoa(int(id)), Shape: ShapeAny}
}

func withSpaces(t *testing.T, n int) *Partition {
	p := New(0, History{1})
	for id := range ID(n) {
		do(t, p, DefineCommand(numbered(id+1)))
	}
	return p
}

// Eight times as many spaces allocate about eight times as much to define, to restore and to load.
func TestManySpacesCostLinearWork(t *testing.T) {
	cost := func(n int, bounds [3]uint64) (costs [3]uint64) {
		var p *Partition
		costs[0] = memorytest.Allocated(bounds[0], func() { p = withSpaces(t, n) })
		costs[1] = memorytest.Allocated(bounds[1], func() { restored(t, p) })
		costs[2] = memorytest.Allocated(bounds[2], func() {
			l := NewLoader(Loaded{History: History{2}, Origin: Position{History{1}, p.seq}})
			for id := range ID(n) {
				if err := l.Define(*numbered(id + 1)); err != nil {
					t.Fatal(err)
				}
			}
		})
		return costs
	}
	few := cost(MaxSpaces/8, [3]uint64{})
	most := [3]uint64{12 * few[0], 12 * few[1], 12 * few[2]}
	many := cost(MaxSpaces, most)
	for i, what := range []string{"define", "restore", "load"} {
		if many[i] > most[i] {
			t.Errorf("to %s: %d bytes for %d spaces, %d for an eighth of them", what, many[i], MaxSpaces, few[i])
		}
	}
}

// Commands and periodic work do not look at empty spaces. Those of this test would panic.
func TestEmptySpacesAreNotVisited(t *testing.T) {
	p := withSpaces(t, 100)
	for _, sp := range p.spaces.Load().all[1:] {
		sp.table, sp.leases, sp.archived = nil, nil, nil
	}
	do(t, p, Command{Ops: []Op{{Code: OpWrite, Space: 1, Key: []byte("k"), Value: []byte("v"), Lease: time.Second}}})
	do(t, p, DefineCommand(numbered(101)))
	if p.Status().Entries != 1 || !p.Leased() || p.Archives() {
		t.Errorf("with one leased entry: %+v", p.Status())
	}
	p.Apply(p.NextDeadline(), new(TickCommand()))
	do(t, p, TickCommand())
	if p.Status().Entries != 0 || p.NextDeadline() != Never || len(p.active.expiring) > 0 {
		t.Errorf("after its lease: %+v, and %d spaces are still visited", p.Status(), len(p.active.expiring))
	}
}

// However spaces come, change and go, the lists of active spaces give the answers of a scan over all spaces, and a
// table that a reader has loaded stays as it was.
func TestActiveSpacesAgainstAScan(t *testing.T) {
	random, p := rand.New(rand.NewPCG(3, 4)), New(0, History{1})
	for step := range 3000 {
		id, key := ID(1+random.IntN(20)), []byte{byte('a' + random.IntN(3))}
		def := numbered(id)
		def.ScanLimit, def.MemoryLimit = random.IntN(2)*100, int64(random.IntN(30)/29)<<30
		c := []Command{
			DefineCommand(def), DropCommand(id), TickCommand(),
			{Ops: []Op{{Code: OpTake, Space: id, Key: key}}},
			{Ops: []Op{{Code: OpWrite, Space: id, Key: key, Value: key, Lease: time.Duration(random.IntN(50)) * time.Second}}},
		}[min(4, random.IntN(8))]
		loaded := p.spaces.Load()
		ids, all := slices.Clone(loaded.ids), slices.Clone(loaded.all)
		p.Apply(Time(0).Add(time.Duration(step)*time.Second), &c)
		if !slices.Equal(ids, loaded.ids) || !slices.Equal(all, loaded.all) {
			t.Fatalf("step %d has changed a published table", step)
		}
		if step%100 == 99 {
			p = restored(t, p)
		}
		entries, next, archives := 0, Never, false
		for _, id := range p.SpaceIDs() {
			sp := p.space(id)
			entries, archives = entries+sp.table.Len(), archives || sp.archives()
			if d, _, ok := sp.leases.Min(); ok && (next == Never || Time(d) < next) {
				next = Time(d)
			}
		}
		if p.Status().Entries != entries || p.NextDeadline() != next || p.Archives() != archives || next != Never && next <= p.clock ||
			p.Has(id) != slices.Contains(p.SpaceIDs(), id) {
			t.Fatalf("step %d: %d entries, next deadline %d, archives %t; a scan finds %d, %d, %t",
				step, p.Status().Entries, p.NextDeadline(), p.Archives(), entries, next, archives)
		}
	}
}
