package hosting

import (
	"reflect"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
)

// A request keeps every option of its port, overrides those that it sets, and leaves the port's unchanged.
func TestOptionsAreInherited(t *testing.T) {
	port := WithOptions(t.Context(), Options{
		ZeroCopy: true, NoTouch: true, LocalReads: 1, Txn: &PortTxn{}, Unversioned: true, Labeler: func(space.ID, []byte) *space.Label { return nil },
	})
	for field, value := range reflect.ValueOf(OptionsOf(WithOptions(port, Options{}))).Fields() {
		if value.IsZero() {
			t.Errorf("%s is not inherited", field.Name)
		}
	}
	request := WithOptions(port, Options{LocalReads: 2})
	if inner, outer := OptionsOf(request).LocalReads, OptionsOf(port).LocalReads; inner != 2 || outer != 1 {
		t.Errorf("the request reads space %d locally and the port %d, want 2 and 1", inner, outer)
	}
	if Embedded(request) || !Embedded(t.Context()) {
		t.Error("only the call without options should count as embedded")
	}
}
