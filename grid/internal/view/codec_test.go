package view

import (
	"bytes"
	"testing"

	"github.com/spacegrid/spacegrid/grid/internal/pending"
	"github.com/spacegrid/spacegrid/grid/space"
)

// No message makes a decoder panic, and an item that decodes is stable under encoding.
func FuzzMessages(f *testing.F) {
	f.Add(appendItem(nil, &Item{
		Kind: Changes, Partition: 3, Position: space.Position{History: space.History{1}, Seq: 7},
		Entries:    []space.Entry{{Key: []byte("k"), Value: []byte("v"), Stamp: 1 << 60}},
		Changes:    []space.Change{{Op: space.Written, Seq: 7, Key: []byte("k"), Stamp: 1 << 60}},
		Watermarks: []pending.Watermark{{Origin: 1, Stamp: 2}},
	}))
	f.Add(appendProgress(&progress{positions: []Position{{LastChange: 1}}}, 1))
	f.Add(appendLinked(pending.Vector{1: 2}, errRightsChanged))
	f.Fuzz(func(t *testing.T, b []byte) {
		if answer, _, err := parseProgress(b, 1); err == nil && len(answer.positions) > 1 {
			t.Errorf("%d positions for one partition", len(answer.positions))
		}
		if _, denied, _ := parseLinked(b); len(denied) > maxReasonBytes {
			t.Errorf("a reason of %d bytes", len(denied))
		}
		var first, second Item
		if _, err := parseItem(b, &first); err != nil {
			return
		}
		encoded := appendItem(nil, &first)
		if rest, err := parseItem(encoded, &second); err != nil || len(rest) > 0 || !bytes.Equal(encoded, appendItem(nil, &second)) {
			t.Errorf("%+v reads back as %+v: %v", first, second, err)
		}
	})
}
