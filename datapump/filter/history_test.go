package filter

import (
	"bytes"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/order"
)

// The intermediate values of a transaction do not pass a filter, whose steps have not seen them.
func TestHistoryDoesNotPass(t *testing.T) {
	pipe, err := NewPipe()
	if err != nil {
		t.Fatal(err)
	}
	for _, op := range []space.ChangeOp{space.Updated, space.Removed} {
		mark := order.Mark{Place: order.Place{Write: 2, History: "secret"}}
		c := space.Change{Op: op, Key: []byte("k"), Extra: mark.AppendField(nil)}
		_, err := pipe.change("s", nil, &c, false)
		if kept, _ := order.MarkOf(c.Extra); err != nil || bytes.Contains(c.Extra, []byte("secret")) || kept.Place.Write != 2 {
			t.Errorf("%v: %q, %v", op, c.Extra, err)
		}
	}
}
