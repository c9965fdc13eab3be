package control

import (
	"fmt"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
)

// The databases share one limit and policy, which later ones inherit. One that archives is not changed by accident, a
// refusal changes none, and nothing of this is accepted below its level.
func TestDatabaseMemory(t *testing.T) {
	c := formedControl(t, 3)
	create := func(name string, limit int64) Command {
		return &CreateSpace{Definition: space.Definition{Name: name, MemoryLimit: limit}}
	}
	ok(t, c, &RaiseLevel{space.LevelEviction - 1, c.State().Version})
	ok(t, c, create("default", 0))
	ok(t, c, create("db1", 7))
	db1, _ := c.State().Space("db1")
	lru, none := new(space.EvictLRU), new(space.EvictNothing)
	for _, command := range []Command{
		&SetDatabaseMemory{Evict: lru}, &AlterSpace{Space: db1.ID, Evict: lru}, &CreateSpace{Definition: space.Definition{Name: "x", Evict: *lru}},
	} {
		if code := do(t, c, command).Code; code != CodeLevel {
			t.Errorf("at the previous level, %T is answered %v", command, code)
		}
	}
	ok(t, c, &RaiseLevel{space.LevelEviction, c.State().Version})
	for i, step := range []struct {
		command Command
		code    Code
		want    string
	}{
		{&SetDatabaseMemory{Limit: new(int64(0)), Evict: none}, OK, "archive/0 archive/7"},
		{&SetDatabaseMemory{Limit: new(int64(9))}, CodeInvalid, "archive/0 archive/7"},
		{&SetDatabaseMemory{Evict: lru}, OK, "allkeys-lru/0* allkeys-lru/7"},
		{&SetDatabaseMemory{Limit: new(int64(9))}, OK, "allkeys-lru/9* allkeys-lru/9*"},
		{create("db2", 0), OK, "allkeys-lru/9* allkeys-lru/9* allkeys-lru/9*"},
		{create("db2", 0), OK, "allkeys-lru/9* allkeys-lru/9* allkeys-lru/9*"},
		{&AlterSpace{Space: db1.ID, MemoryLimit: new(int64(5))}, OK, "allkeys-lru/9* allkeys-lru/5 allkeys-lru/9*"},
		{&SetDatabaseMemory{Evict: none}, OK, "noeviction/9* noeviction/5 noeviction/9*"},
		{create("db02", 0), OK, "noeviction/9* noeviction/5 noeviction/9* archive/0"},
		{&SetDatabaseMemory{Limit: new(int64(0))}, OK, "archive/0 archive/0 archive/0 archive/0"},
	} {
		code := do(t, c, step.command).Code
		var got []string
		for _, def := range c.State().Spaces {
			if def.Name == "default" || strings.HasPrefix(def.Name, "db") {
				got = append(got, fmt.Sprint(def.Evict, "/", def.MemoryLimit, map[bool]string{true: "*"}[def.SharedLimit]))
			}
		}
		if code != step.code || strings.Join(got, " ") != step.want {
			t.Fatalf("step %d: %v, %v; want %v, %s", i, code, got, step.code, step.want)
		}
	}
}

// A reader's space may evict only if it loads rows again on a miss.
func TestEvictionInSpacesOfReaders(t *testing.T) {
	c := formedControl(t, 3)
	ok(t, c, &RaiseLevel{space.LevelEviction, c.State().Version})
	ok(t, c, &AddReader{Name: "shop", Kind: "k", Digest: "d", SinkKind: "k", Spaces: []space.Definition{
		{Name: "whole", Shape: space.ShapeFields}, {Name: "lazy", Shape: space.ShapeFields, Source: space.Source{OnMiss: true}},
	}})
	for _, step := range []struct {
		name   string
		policy space.Eviction
		want   Code
	}{{"whole", space.EvictLRU, CodeInvalid}, {"lazy", space.EvictLRU, OK}, {"lazy", space.EvictToArchive, CodeInvalid}} {
		def, _ := c.State().Space(step.name)
		if code := do(t, c, &AlterSpace{Space: def.ID, MemoryLimit: new(int64(1 << 30)), Evict: &step.policy}).Code; code != step.want {
			t.Errorf("%s with %v: %v, want %v", step.name, step.policy, code, step.want)
		}
	}
}
