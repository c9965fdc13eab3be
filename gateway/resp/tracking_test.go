package resp

import (
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
)

// crowdedTable returns a table in which many clients have read one key. Their pushes stay queued.
func crowdedTable(clients int, k trackedKey) (t *trackingTable, all []*trackingClient) {
	t = &trackingTable{}
	for range clients {
		c := &trackingClient{session: &Session{pushes: &pushQueue{held: true}}}
		t.add(c)
		t.note(c, k)
		all = append(all, c)
	}
	return t, all
}

// A change tells each reader of its key once, and leaves only the writer that has asked not to be told.
func TestChangeTellsAllReaders(t *testing.T) {
	k := trackedKey{key: "k"}
	table, all := crowdedTable(100, k)
	writer := all[50]
	writer.noLoop = true
	for range 2 {
		table.changed(0, &space.Change{Key: []byte(k.key)})
	}
	for i, c := range all {
		_, tracks := c.keys[k]
		if pushes := len(c.session.pushes.items); tracks != (c == writer) || (pushes == 1) == (c == writer) {
			t.Errorf("client %d has %d pushes, and tracks the key: %t", i, pushes, tracks)
		}
	}
	if table.remove(writer); table.bytes != 0 || len(table.readers) != 0 {
		t.Errorf("%d keys of %d bytes are left", len(table.readers), table.bytes)
	}
}

// BenchmarkChangeOfACrowdedKey times the invalidation of a key that 3,000 clients have read.
func BenchmarkChangeOfACrowdedKey(b *testing.B) {
	k := trackedKey{key: "k"}
	for b.Loop() {
		b.StopTimer()
		table, _ := crowdedTable(3000, k)
		b.StartTimer()
		table.changed(0, &space.Change{Key: []byte(k.key)})
	}
}
