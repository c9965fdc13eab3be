package readers

import (
	"slices"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// A version is due no earlier than keepFor after the sink has passed it, the marks stay few, and those of another history are void.
func TestKeepMarksAgeVersions(t *testing.T) {
	const keepFor = 80 * time.Second
	var k keepMarks
	histories, start := []space.History{{1}, {2}}, time.Unix(0, 0)
	k.enter(histories)
	for second := range space.Seq(400) {
		now := start.Add(time.Duration(second) * time.Second)
		due := k.due(now, keepFor)
		if (len(due) == 2) != (second >= 80) || len(due) == 2 && (due[0] > second-80 || due[0]+90 <= second || due[1] != 0) {
			t.Fatalf("at second %d, %v are due", second, due)
		}
		k.add(map[space.PartitionID]space.Position{0: {History: histories[0], Seq: second}, 1: {History: space.History{9}, Seq: second}}, now, keepFor)
		if len(k.Marks) > keepRounds+2 {
			t.Fatalf("there are %d marks", len(k.Marks))
		}
	}
	k.enter([]space.History{{3}, {2}})
	if due := k.due(start.Add(time.Hour), keepFor); !slices.Equal(due, []space.Seq{0, 0}) {
		t.Errorf("after a restore, %v are due", due)
	}
}

// A definition keeps its mark of new rows, and needs its level.
func TestNewRowsNeedTheirLevel(t *testing.T) {
	def := space.Definition{Name: "orders", Shape: space.ShapeFields, Source: space.Source{Reader: "shop", Number: 1}}
	markNewRows(&def, &source.Table{NewRowsOnly: true})
	read, err := space.DecodeDefinition(space.AppendDefinition(nil, &def))
	if err != nil || read.Source != def.Source || !private.Space.NewRowsOnly(&read.Source) || read.Level() != space.LevelIndexChecks {
		t.Errorf("the definition is %+v, of level %d: %v", read, read.Level(), err)
	}
}
