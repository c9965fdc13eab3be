package cluster

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/spacegrid/spacegrid/grid/space"
)

// When a space is dropped and created again, a partition drops the old one before it defines the new
// one, whether a write or the leader's round triggers that. Otherwise sinks that store rows by space
// name would delete the new rows. A leader that has not seen the drop yet does not define the old
// space again.
func TestASpaceEndsBeforeTheNextOfItsName(t *testing.T) {
	orders := func(id space.ID) space.Definition { return space.Definition{ID: id, Name: "orders"} }
	before := &State{Spaces: []space.Definition{orders(5)}, LastSpace: 5}
	after := &State{Spaces: []space.Definition{orders(9)}, LastSpace: 9}
	p := space.New(0, space.History{1})
	apply := func(c space.Command) {
		t.Helper()
		r, err := space.DecodeReply(p.Apply(0, &c))
		if err != nil || r.Code != space.OK {
			t.Fatalf("%v: %v, %v", c.Ops[0].Code, r.Code, err)
		}
	}
	write := func(id space.ID) {
		apply(space.Command{Ops: []space.Op{{Code: space.OpWrite, Space: id, Key: []byte("a"), Value: []byte("1")}}})
	}
	acquaint := func(s *State) {
		for _, c := range defining(p, s, &s.Spaces[0]) {
			apply(c.Command)
		}
	}
	duty := func(s *State) {
		for _, c := range lacking(p, s) {
			apply(c)
		}
	}
	duty(before)
	write(5)
	acquaint(after)
	write(9)
	duty(after)
	acquaint(before)
	duty(before)
	duty(after)
	changes, err := p.Changelog().Read(nil, 0, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for i := range changes {
		got = append(got, fmt.Sprint(changes[i].Op, " ", changes[i].Space))
	}
	if want := "defined 5, written 5, dropped 5, defined 9, written 9"; strings.Join(got, ", ") != want {
		t.Errorf("the changelog has %s, want %s", strings.Join(got, ", "), want)
	}
}

// A leader that had to wait for Inspect applies the control state as it is afterwards. A space that
// was created and dropped meanwhile is not defined, because its drop would come too late.
func TestDefinitionsAreNotOld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := alone(t, NodeConfig{})
		r := n.Router()
		create := func() space.ID {
			t.Helper()
			reply, err := r.Control(t.Context(), &CreateSpace{Definition: space.Definition{Name: "orders"}})
			if err != nil {
				t.Fatal(err)
			}
			return reply.Space
		}
		h := n.replicaOf(r.State().Table[0])
		standing, goOn, done := make(chan struct{}), make(chan struct{}), make(chan error, 1)
		go func() {
			done <- h.Raft.Inspect(t.Context(), func() {
				close(standing)
				<-goOn
			})
		}()
		<-standing
		gone := create()
		synctest.Wait() // the leader has seen it and waits for Inspect
		if _, err := r.Control(t.Context(), &DropSpace{Space: gone}); err != nil {
			t.Fatal(err)
		}
		next := create()
		close(goOn)
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		if reply := write(t, r, next, "a", "1"); reply.Err() != nil {
			t.Fatal(reply.Err())
		}
		changes, err := h.FSM.Partition(at(r, "a")).Changelog().Read(nil, 0, 1<<20)
		if err != nil {
			t.Fatal(err)
		}
		for i := range changes {
			if changes[i].Space == gone {
				t.Errorf("the changelog has %v of a space that was gone", changes[i].Op)
			}
		}
	})
}
