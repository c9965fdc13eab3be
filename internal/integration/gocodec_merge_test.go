package integration_test

import (
	"bytes"
	"reflect"
	"testing"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/gocodec"
)

func TestMergeOfAbsentAndNullFields(t *testing.T) {
	type row struct {
		Absent, Null, Set int
	}
	encode := func(document string) []byte {
		value, err := msgp.FromJSON(nil, []byte(document))
		if err != nil {
			t.Fatal(err)
		}
		return value
	}
	plan := gocodec.For(reflect.TypeFor[row]())
	stored, fresh := encode(`{"Null": null}`), encode(`{"Absent": 0, "Null": 0, "Set": 1}`)
	for want, merge := range map[string]func(stored, fresh []byte) ([]byte, error){
		`{"Absent": 0, "Null": null, "Set": 1}`: plan.Merge,
		`{"Null": null, "Set": 1}`:              plan.MergeRow,
	} {
		if got, err := merge(stored, fresh); err != nil || !bytes.Equal(got, encode(want)) {
			t.Errorf("got %q and %v, want %s", got, err, want)
		}
	}
}
