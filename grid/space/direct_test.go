package space_test

import (
	"bytes"
	"fmt"
	"testing"

	"pgregory.net/rapid"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/spacetest"
)

// Operations that are carried out directly have the results and leave the state that they
// have as an independent command, whatever came before it: other commands, ends of leases and claims,
// transactions, commands that wait.
func TestDirectEqualsApply(t *testing.T) {
	t.Parallel()
	direct := 0
	rapid.Check(t, func(t *rapid.T) {
		c := spacetest.NewComparison(5, testHistory)
		g, steps := spacetest.NewCommands(t, c)
		applied, other := space.New(5, testHistory), space.New(5, testHistory)
		for i := range 60 {
			if i >= len(steps) {
				steps = append(steps, g.Next())
			}
			s := steps[i]
			if err := c.Step(s); err != nil {
				t.Fatal(err)
			}
			results := make([]space.Result, len(s.Command.Ops))
			if other.Direct(s.Now, s.Command.Ops, results) {
				direct++
				want, err := space.DecodeReply(applied.Apply(s.Now, &space.Command{Independent: true, Ops: s.Command.Ops}))
				if err != nil {
					t.Fatal(err)
				}
				if got, want := formatResults(results), formatResults(want.Results); got != want {
					t.Fatalf("step %d at %d: directly %s, as a command %s", i, s.Now, got, want)
				}
				compareGrants(t, applied, other)
				compareStates(t, applied, other)
				continue
			}
			// What has ended by now may be gone from the one and not yet from the other.
			tick := space.TickCommand()
			applied.Apply(s.Now, &tick)
			other.Apply(s.Now, &tick)
			b := s.Command.Append(nil)
			if got, want := other.ApplyBytes(s.Now, b), applied.ApplyBytes(s.Now, b); !bytes.Equal(got, want) {
				t.Fatalf("step %d is answered otherwise after direct operations", i)
			}
			compareStates(t, applied, other)
		}
	})
	if direct == 0 {
		t.Error("no operation was carried out directly")
	}
}

// A partition that applies what DirectLogged has logged has the same results and the same state. What
// is not logged leaves no trace.
func TestDirectLoggedEqualsItsLog(t *testing.T) {
	t.Parallel()
	direct := 0
	rapid.Check(t, func(t *rapid.T) {
		c := spacetest.NewComparison(5, testHistory)
		g, steps := spacetest.NewCommands(t, c)
		applied, other := space.New(5, testHistory), space.New(5, testHistory)
		var scratch space.Scratch
		kept := map[string][]space.Result{} // by what they said at first
		for i := range 60 {
			if i >= len(steps) {
				steps = append(steps, g.Next())
			}
			s := steps[i]
			if err := c.Step(s); err != nil {
				t.Fatal(err)
			}
			var logged []byte
			results := make([]space.Result, len(s.Command.Ops))
			done := other.DirectLogged(&scratch, s.Now, s.Command.Ops, results, func(command []byte) bool {
				logged = bytes.Clone(command)
				return i%5 != 0 // else the log has no room
			})
			if !done {
				compareStates(t, applied, other)
				b := s.Command.Append(nil)
				if got, want := other.ApplyBytes(s.Now, b), applied.ApplyBytes(s.Now, b); !bytes.Equal(got, want) {
					t.Fatalf("step %d is answered otherwise after direct operations", i)
				}
				continue
			}
			direct++
			want, err := space.DecodeReply(applied.ApplyBytes(s.Now, logged))
			if err != nil {
				t.Fatal(err)
			}
			kept[formatResults(want.Results)] = results
			for want, results := range kept {
				if got := formatResults(results); got != want {
					t.Fatalf("after step %d at %d: directly %s, from the log %s", i, s.Now, got, want)
				}
			}
			compareGrants(t, applied, other)
			compareStates(t, applied, other)
		}
	})
	if direct == 0 {
		t.Error("no operation was carried out directly")
	}
}

func compareStates(t *rapid.T, applied, other *space.Partition) {
	if a, b := applied.Image().Digest(), other.Image().Digest(); a != b {
		t.Fatalf("digest %v, after direct operations %v", a, b)
	}
}

func compareGrants(t *rapid.T, applied, other *space.Partition) {
	a, b := applied.Granted(), other.Granted()
	if fmt.Sprint(a) != fmt.Sprint(b) {
		t.Fatalf("waiting commands were granted %v, by the direct operation %v", a, b)
	}
}

func formatResults(results []space.Result) string {
	reply := space.Reply{Results: results}
	return spacetest.FormatReply(&reply)
}

// What a direct operation returns stays as it is when the entry is written again, and
// when the operation's own slices are.
func TestDirectResultsLast(t *testing.T) {
	p := space.New(1, testHistory)
	def := space.Definition{ID: 1, Name: "s"}
	define := space.DefineCommand(&def)
	p.Apply(0, &define)
	key, value := []byte("key"), []byte("old")
	write := space.Op{Code: space.OpWrite, Space: 1, Key: key, Value: value, Kind: space.KindBytes}
	grow := space.Op{
		Code: space.OpChange, Space: 1, Key: key, Flags: space.FlagReturn,
		Mutations: []space.Mutation{{Code: space.MutAppend, Arg: value}},
	}
	results := make([]space.Result, 3)
	if !p.Direct(0, []space.Op{write, {Code: space.OpRead, Space: 1, Key: key}, grow}, results) || results[2].Code != space.OK {
		t.Fatalf("%+v", results)
	}
	read, back, more := results[1].Entries[0], results[2].Entries[0], make([]space.Result, 2)
	copy(value, "new")
	for range 1000 {
		p.Direct(0, []space.Op{write, grow}, more)
	}
	if got := string(read.Value); got != "old" {
		t.Errorf("what was read has become %q", got)
	}
	if got := string(back.Value); got != "oldold" {
		t.Errorf("what a change returned has become %q", got)
	}
}

func BenchmarkDirect(b *testing.B) {
	p := space.New(1, testHistory)
	def := space.Definition{ID: 1, Name: "s"}
	define := space.DefineCommand(&def)
	p.Apply(0, &define)
	value := make([]byte, 100)
	var key [16]byte
	ops, results := make([]space.Op, 1), make([]space.Result, 1)
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		key[0], key[1] = byte(i), byte(i>>8)
		ops[0] = space.Op{Code: space.OpWrite, Space: 1, Key: key[:], Value: value, Kind: space.KindBytes}
		p.Direct(0, ops, results)
	}
}
