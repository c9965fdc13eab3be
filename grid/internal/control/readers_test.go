package control

import (
	"bytes"
	"reflect"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
)

// A reader needs its level, is added whole or not at all, protects what it depends on, survives a
// snapshot, and leaves ordinary spaces behind.
func TestReaders(t *testing.T) {
	form := &Form{Cluster: ClusterID{1}, Partitions: 1, Durability: Memory, Members: []Member{{ID: "m", Incarnation: 1, Peer: "m:1"}}}
	first, err := FirstState([]Command{form, &CreateSpace{Definition: space.Definition{Name: "default"}}}, space.LevelAtomic)
	if err != nil {
		t.Fatal(err)
	}
	c := NewControl()
	SwapState(c, c.State(), first)
	apply := func(command Command, want Code) {
		t.Helper()
		before := c.State()
		if reply, err := DecodeReply(c.Apply(EncodeCommand(command))); err != nil || reply.Code != want || want != OK && c.State() != before {
			t.Fatalf("%+v: %+v, %v; want %v", command, reply, err, want)
		}
		var b bytes.Buffer
		restored := NewControl()
		if c.Snapshot(&b) != nil || restored.Restore(&b) != nil || !reflect.DeepEqual(restored.State().Readers, c.State().Readers) ||
			!reflect.DeepEqual(restored.State().Spaces, c.State().Spaces) {
			t.Fatalf("the state after %+v does not survive a snapshot", command)
		}
	}
	add := func(name string, spaces ...string) *AddReader {
		r := &AddReader{Name: name, Kind: "k", Digest: spaces[0], SinkKind: "k"}
		for _, name := range spaces {
			r.Spaces = append(r.Spaces, space.Definition{Name: name, Shape: space.ShapeFields})
		}
		return r
	}
	apply(add("shop", "a"), CodeLevel)
	apply(&RaiseLevel{Level: space.LevelOrigins, Version: c.State().Version}, OK)
	apply(add("shop", "a"), OK)
	apply(add("shop", "a"), OK)
	apply(add("shop", "b"), CodeInvalid)
	apply(add("other", "b", "a"), CodeInvalid)
	apply(add("no name", "b"), CodeInvalid)
	a, _ := c.State().Space("a")
	apply(&CreateSpace{Definition: space.Definition{Name: "a", Shape: space.ShapeFields}}, OK)
	apply(&CreateSpace{Definition: space.Definition{Name: "jobs", Shape: space.ShapeFields, MaxAttempts: 1, DeadLetter: a.ID}}, CodeInvalid)
	apply(&DropSpace{Space: a.ID}, CodeInvalid)
	apply(&AlterSpace{Space: a.ID, MemoryLimit: new(int64(1 << 30))}, CodeInvalid)
	apply(&AlterSink{Name: "shop", Required: new(false)}, CodeInvalid)
	apply(&RemoveSink{Name: "shop"}, CodeInvalid)
	limits, _ := space.NewLimits([]space.Limit{{Field: "n", Rules: space.LimitNotNull}})
	limited := add("limited", "c")
	limited.Spaces[0].Source.Limits = limits
	apply(limited, CodeLevel)
	apply(&SetLimits{Space: a.ID, Reader: a.Source.Number, Limits: limits}, CodeLevel)
	apply(&RaiseLevel{Level: space.LevelOrdered, Version: c.State().Version}, OK)
	apply(&SetLimits{Space: a.ID, Reader: a.Source.Number + 1, Limits: limits}, CodeInvalid)
	apply(&SetLimits{Space: a.ID, Reader: a.Source.Number, Limits: limits}, OK)
	if a, _ := c.State().Space("a"); a.Source.Limits != limits {
		t.Errorf("the limits are %v", a.Source.Limits.List())
	}
	apply(&RemoveReader{Number: a.Source.Number}, OK)
	apply(&RemoveReader{Number: a.Source.Number, Finish: true}, OK)
	if a, _ := c.State().Space("a"); a.Source != (space.Source{}) || len(c.State().Sinks) != 1 || c.State().Readers != nil {
		t.Errorf("after the removal: %+v", c.State())
	}
}

// An alteration needs its level, is made whole or not at all and only to the settings that were checked,
// and keeps the sink for as long as that has a space.
func TestAlterReader(t *testing.T) {
	form := &Form{Cluster: ClusterID{1}, Partitions: 1, Durability: Memory, Members: []Member{{ID: "m", Incarnation: 1, Peer: "m:1"}}}
	first, err := FirstState([]Command{form}, space.LevelDecimal)
	if err != nil {
		t.Fatal(err)
	}
	c := NewControl()
	SwapState(c, c.State(), first)
	apply := func(command Command, want Code) {
		t.Helper()
		before := c.State()
		if reply, err := DecodeReply(c.Apply(EncodeCommand(command))); err != nil || reply.Code != want || want != OK && c.State() != before {
			t.Fatalf("%+v: %+v, %v; want %v", command, reply, err, want)
		}
	}
	// Each letter is a space, which the database owns if it is a capital.
	reader := func(letters string) AddReader {
		r := AddReader{Name: "shop", Kind: "k", Config: letters, Digest: letters, SinkKind: "k", SinkConfig: letters}
		for _, l := range letters {
			r.Spaces = append(r.Spaces, space.Definition{Name: strings.ToLower(string(l)), Shape: space.ShapeFields, Source: space.Source{ReadOnly: l < 'a'}})
		}
		return r
	}
	alter := func(before, after string) *AlterReader { return &AlterReader{To: reader(after), Before: before} }
	apply(new(reader("aB")), OK)
	apply(alter("aB", "aBc"), CodeLevel)
	apply(&RaiseLevel{Level: space.LevelOrdered, Version: c.State().Version}, OK)
	apply(alter("other", "aBc"), CodeInvalid)
	apply(alter("aB", "cab"), CodeInvalid)
	sink := c.State().Readers[0].Sink
	if got := alter("aB", "cd").Unwritten(c.State()); !reflect.DeepEqual(got, []string{"a"}) {
		t.Errorf("unwritten: %v", got)
	}
	apply(alter("aB", "dBc"), OK)
	apply(alter("aB", "dBc"), OK)
	a, _ := c.State().Space("a")
	if s := c.State().Sinks[1]; s.ID != sink || s.Spaces != "c,d" || s.Config != "dBc" || a.Source != (space.Source{}) {
		t.Errorf("sink %+v, space %+v", s, a)
	}
	if apply(alter("dBc", "B"), OK); len(c.State().Sinks) != 1 || c.State().Readers[0].Sink != 0 {
		t.Errorf("without a table of the grid: %+v", c.State())
	}
	if apply(alter("B", "Ba"), OK); c.State().Readers[0].Sink <= sink {
		t.Errorf("with one again: %+v", c.State())
	}
}
