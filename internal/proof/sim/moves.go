package sim

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/manage"
	"github.com/spacegrid/spacegrid/internal/status/scale"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

// Strike is a crash at one step of a move.
type Strike struct {
	Step   string // one of scale.Steps, when a member logs it as done
	Victim string // one of Victims
}

// Victims are the groups whose leader may be struck.
var Victims = []string{"source", "target", "control"}

// Strikes returns every step with every victim.
func Strikes() (all []Strike) {
	for _, victim := range Victims {
		for _, step := range scale.Steps {
			all = append(all, Strike{step, victim})
		}
	}
	return all
}

// String is the name under which Reached counts the strike.
func (s Strike) String() string {
	return fmt.Sprintf("the leader of the %s group crashed after the step %s", s.Victim, s.Step)
}

// The states that only runs with moves go through.
const (
	Moved        = "a partition changed its group"
	MovedInTx    = "a partition changed its group while a transaction was under way"
	Thawed       = "a move was given up after the freeze"
	Swept        = "a store forgot a partition that had left"
	GroupAdded   = "a group was added"
	GroupRetired = "a group was retired"
)

// trap holds the member up that logs a step, until the victim has crashed.
type trap struct {
	step             string
	sprung, released chan struct{}
}

// heardStep is told every step that a member logs, on the goroutine that has done it.
func (w *world) heardStep(step string) {
	if step == scale.StepAdopt {
		w.reached.Note(Moved)
		w.reached.add(MovedInTx, int(min(w.transfers.Load(), 1)))
	}
	if t := w.trap.Load(); t != nil && t.step == step && w.trap.CompareAndSwap(t, nil) {
		close(t.sprung)
		<-t.released
	}
}

// beginMove asks for a move that is drawn. The cluster may well refuse it.
func beginMove(g *grid.Grid, rng *rand.Rand) (from, to cluster.GroupID, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), giveUp)
	defer cancel()
	s := g.Router().State()
	if len(s.Groups) == 1 {
		return 0, 0, errors.New("sim: there is no other group to move to")
	}
	p := rng.IntN(len(s.Table))
	from = s.Table[p]
	to = cluster.GroupID((int(from)+rng.IntN(len(s.Groups)-1))%len(s.Groups) + 1)
	_, err = g.Router().Control(ctx, &cluster.MovePartition{Partition: space.PartitionID(p), To: to})
	return from, to, err
}

// strike moves partitions until the victim has crashed at the step, and starts it again.
func (w *world) strike(s Strike) {
	g := w.client(clients)
	defer func() { _ = g.Close() }()
	var victim *member
	w.eventually(s.String(), func() bool {
		w.movesEnded(g)
		w.whole()
		w.calm.Store(false)
		t := &trap{step: s.Step, sprung: make(chan struct{}), released: make(chan struct{})}
		w.trap.Store(t)
		defer close(t.released)
		defer w.trap.Store(nil)
		from, to, err := beginMove(g, w.rng)
		if err != nil {
			return false
		}
		select {
		case <-t.sprung:
		case <-time.After(giveUp):
			return false
		}
		if victim = w.leaderOf([]cluster.GroupID{from, to, cluster.ControlGroup}[slices.Index(Victims, s.Victim)]); victim != nil {
			w.crash(victim)
		}
		return victim != nil
	})
	w.reached.Note(s.String())
	time.Sleep(2 * pause) // every client has a request open
	w.calm.Store(true)
	time.Sleep(time.Duration(w.rng.Int64N(int64(time.Second))))
	w.start(victim)
	w.ready()
	w.movesEnded(g)
	w.look()
}

// leaderOf returns the member that serves as the leader of a group, or nil.
func (w *world) leaderOf(id cluster.GroupID) *member {
	ms, gs := w.running()
	for i, g := range gs {
		var status struct {
			Groups []standing `json:"groups"`
		}
		b, err := g.Node().Inspect(context.Background(), "status")
		if err == nil && json.Unmarshal(b, &status) == nil && slices.ContainsFunc(status.Groups, func(x standing) bool { return x.Group == int(id) && x.Serving }) {
			return ms[i]
		}
	}
	return nil
}

// movesEnded waits until nothing is under way or planned, and g knows the table.
func (w *world) movesEnded(g *grid.Grid) {
	w.eventually("all moves have ended", func() bool {
		ctx, cancel := context.WithTimeout(context.Background(), giveUp)
		defer cancel()
		s, err := manage.Status(ctx, g)
		return err == nil && len(s.Copies)+len(s.Plan) == 0 && g.Router().Agree(ctx) == nil
	})
}

// moveOn moves partitions and changes the number of groups, whatever else happens, until the
// function that it returns is called.
func (w *world) moveOn() (stop func()) {
	g, rng := w.client(clients), rand.New(rand.NewPCG(w.o.Seed, 2))
	ctx, cancel := context.WithCancel(context.Background())
	var moving sync.WaitGroup
	moving.Go(func() {
		for backoff.Pause(ctx, 300*time.Millisecond) {
			// What is refused, or gets lost in a fault, is not missed.
			switch rng.IntN(10) {
			case 0:
				_, _ = g.Router().Control(ctx, &cluster.SetScale{Groups: 1 + rng.IntN(w.o.Members+1)})
			case 1:
				_, _ = g.Router().Control(ctx, &cluster.CancelMove{Partition: space.PartitionID(rng.IntN(w.o.Partitions))})
			default:
				_, _, _ = beginMove(g, rng)
			}
		}
	})
	return sync.OnceFunc(func() {
		cancel()
		moving.Wait()
		_ = g.Close() // a remote handle: nothing is lost with it
	})
}
