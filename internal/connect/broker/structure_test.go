package broker_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/broker"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

// Every format says that a message is of a structure, and which element it is about.
func TestMessagesOfStructures(t *testing.T) {
	put := space.Change{Op: space.ElementPut, Kind: space.KindSortedSet, Key: []byte("k"), Element: []byte("ann"), Value: structure.Score(1.5)}
	root := space.Change{Op: space.Updated, Kind: space.KindSortedSet, Key: []byte("k"), Value: (&structure.Root{Elements: 1}).Append(nil, structure.SortedSet)}
	for _, x := range []struct {
		settings broker.Settings
		change   space.Change
		want     []string
	}{
		{broker.Settings{}, put, []string{`"op":"e"`, `"structure":{"kind":"sorted_set","op":"element_put","element":{"id":"ann","score":1.5}}`}},
		{broker.Settings{}, root, []string{`"op":"u"`, `"after":{"$structure":"sorted_set","length":1}`, `"structure":{"kind":"sorted_set"}`}},
		{broker.Settings{Schemas: true}, put, []string{`{"field":"structure","type":"string"`, `"structure":"{\"kind\":\"sorted_set\"`}},
		{broker.Settings{Format: broker.CloudEvents}, put, []string{"{ce_type spacegrid.entry.element_put}", "{ce_kind sorted_set}", `{"id":"ann","score":1.5}`}},
		{broker.Settings{Format: broker.Value}, put, []string{"{spacegrid-element element_put}", "{spacegrid-kind sorted_set}", "spacegrid.element+json"}},
		{broker.Settings{Format: broker.Value}, root, []string{"spacegrid.structure+json", `{"$structure":"sorted_set","length":1}`}},
	} {
		messages, err := broker.NewEncoder(x.settings, broker.Kafka, "").Append(nil, &broker.Event{Space: &space.Definition{Name: "s"}, Change: &x.change})
		if err != nil || len(messages) != 1 || !json.Valid(messages[0].Value) {
			t.Fatalf("%+v: %s, %v", x.settings, messages, err)
		}
		for _, want := range x.want {
			if got := fmt.Sprintf("%s", messages[0]); !strings.Contains(got, want) {
				t.Errorf("%+v: %s lacks %s", x.settings, got, want)
			}
		}
	}
}
