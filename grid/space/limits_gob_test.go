package space_test

import (
	"bytes"
	"encoding/gob"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
)

func TestDefinitionWithLimitsSurvivesGob(t *testing.T) {
	limits, err := space.NewLimits([]space.Limit{{Field: "n", Rules: space.LimitRange, Max: 9}})
	if err != nil {
		t.Fatal(err)
	}
	var encoded bytes.Buffer
	if err := gob.NewEncoder(&encoded).Encode(space.Definition{Source: space.Source{Limits: limits}}); err != nil {
		t.Fatal(err)
	}
	var got space.Definition
	if err := gob.NewDecoder(&encoded).Decode(&got); err != nil || got.Source.Limits != limits {
		t.Errorf("got %v and %v", got.Source.Limits.List(), err)
	}
}
