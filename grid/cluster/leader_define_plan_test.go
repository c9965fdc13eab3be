package cluster

import (
	"math/rand/v2"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/capacity"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/proof/memorytest"
)

// defineModel runs the leader's batches on bare partitions.
type defineModel struct {
	defineProgress
	partitions []*group.Hosted
	state      State
	compared   int
}

func newDefineModel(partitions int) *defineModel {
	m := &defineModel{}
	for id := range partitions {
		m.partitions = append(m.partitions, &group.Hosted{Partition: space.New(space.PartitionID(id), space.History{1})})
	}
	return m
}

func (m *defineModel) create() {
	m.state.LastSpace++
	m.state.Spaces = append(m.state.Spaces, space.Definition{ID: m.state.LastSpace, Name: "s" + strconv.Itoa(int(m.state.LastSpace))})
}

func (m *defineModel) apply(commands []group.SystemCommand) {
	for i := range commands {
		m.partitions[commands[i].Partition].Apply(0, &commands[i].Command)
	}
}

func (m *defineModel) batch() defineBatch {
	b := m.plan(m.partitions, &m.state)
	m.apply(b.commands)
	m.note(&b, true)
	m.compared += b.compared
	return b
}

// Creating a space compares one definition in each partition, and a backlog is proposed in bounded batches.
func TestDefiningSpacesIsLinear(t *testing.T) {
	const partitions, half = 4, space.MaxSpaces / 2
	m := newDefineModel(partitions)
	for range half {
		m.create()
		m.batch()
	}
	for range half {
		m.create()
	}
	for !m.all.is(&m.state) {
		if b := m.batch(); len(b.commands) > defineBatchSpaces {
			t.Fatalf("a batch of %d commands", len(b.commands))
		}
	}
	if m.compared != partitions*space.MaxSpaces || len(m.partitions[partitions-1].SpaceIDs()) != space.MaxSpaces {
		t.Errorf("%d comparisons for %d spaces in %d partitions", m.compared, space.MaxSpaces, partitions)
	}
}

// Whatever happens between two rounds, and whichever batches fail, a complete round leaves nothing for a comparison
// of all spaces to find.
func TestDefiningOnlyChangesMissesNothing(t *testing.T) {
	random, m := rand.New(rand.NewPCG(5, 6)), newDefineModel(3)
	for step := range 3000 {
		spaces := append([]space.Definition(nil), m.state.Spaces...)
		switch n, at := random.IntN(7), random.IntN(len(spaces)+1); {
		case n == 0 || at == len(spaces):
			m.create()
		case n == 1:
			m.state.Spaces = append(spaces[:at], spaces[at+1:]...)
		case n == 2:
			spaces[at].ScanLimit, m.state.Spaces = step, spaces
		case n == 3: // a write comes before the round
			if p := m.partitions[step%3].Partition; !p.Has(spaces[at].ID) {
				m.apply(defining(p, &m.state, &spaces[at]))
			}
		case n == 4:
			m.note(new(m.plan(m.partitions, &m.state)), false)
		case n == 6: // a space comes and goes between two rounds
			m.create()
			m.apply(defining(m.partitions[step%3].Partition, &m.state, &m.state.Spaces[len(spaces)]))
			m.state.Spaces = spaces
		case n == 5:
			m.batch()
			for _, p := range m.partitions {
				if left := lacking(p.Partition, &m.state); len(left) > 0 {
					t.Fatalf("step %d: partition %d lacks %+v", step, p.ID(), left)
				}
			}
		}
	}
}

// An idle member allocates little more with many empty spaces than with one.
func TestIdleSpacesCostLittle(t *testing.T) {
	if !memorytest.Alone(t) {
		return
	}
	synctest.Test(t, func(t *testing.T) {
		const partitions, spaces = 32, 256
		n := alone(t, NodeConfig{Partitions: partitions})
		idle := func(bound uint64) uint64 {
			time.Sleep(time.Minute)
			return memorytest.Allocated(bound, func() {
				for range 10 {
					time.Sleep(time.Second)
					inspector{n}.Sample()
					h := n.replicaOf(1)
					_ = h.Raft.Inspect(t.Context(), func() { // as the sample of a member with a store does
						for _, p := range h.FSM.All() {
							capacity.StoreHasArchive(p, nil, false)
						}
					})
				}
			})
		}
		few := idle(0)
		for i := range spaces {
			if _, err := n.Router().Control(t.Context(), &CreateSpace{Definition: space.Definition{Name: "s" + strconv.Itoa(i)}}); err != nil {
				t.Fatal(err)
			}
		}
		most := few + 10*partitions*spaces*16
		if many := idle(most); many > most {
			t.Errorf("ten idle seconds allocate %d bytes with %d spaces, and %d with one", many, spaces, few)
		}
	})
}
