package live

import (
	"fmt"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
)

// TestMarkIsBehindWhatWasSent: the cursor that a subscription sends while idle is
// behind the last event that was sent, however soon after it the writer asks. Otherwise a
// client that resumes there would receive that event twice.
func TestMarkIsBehindWhatWasSent(t *testing.T) {
	g, err := grid.Open(t.Context(), grid.Config{Name: "m1", Partitions: 4})
	if err != nil {
		t.Fatal(err)
	}
	defer g.Close()
	server := NewServer(Config{Grid: g})
	defer server.Close()
	entries, err := g.Describe(t.Context(), grid.DefaultSpace)
	if err != nil {
		t.Fatal(err)
	}
	w, err := g.Watch(t.Context(), entries.Name, grid.WatchOptions{Now: true})
	if err != nil {
		t.Fatal(err)
	}
	s := &subscription{c: &socket{server: server}, id: 1}
	s.c.out.wakes.Store(1) // the test is the writer
	s.watcher = w
	now, seen := time.Now(), 0
	for e, err := range w.Events(t.Context()) {
		if err != nil {
			t.Fatal(err)
		}
		if e.Kind == grid.SnapshotEnd {
			b := g.NewBatch()
			for i := range 20 {
				b.Do(space.Op{Code: space.OpWrite, Space: entries.ID, Key: fmt.Appendf(nil, "%d", i), Value: []byte("x")})
			}
			if err := g.Run(t.Context(), b); err != nil {
				t.Fatal(err)
			}
			continue
		}
		if err := s.push(t.Context(), item{kind: itemEvent, body: []byte("{}"), more: e.More}, &e); err != nil {
			t.Fatal(err)
		}
		now = now.Add(time.Hour) // whatever the time between two cursors is
		s.c.mu.Lock()
		s.queue.drop() // the writer has sent it
		frame, _ := s.mark(now)
		s.c.mu.Unlock()
		if want := string(markFrame(s.id, []byte(w.Cursor()))); string(frame) != want {
			t.Fatalf("behind change %d of partition %d it says %s, not %s", e.Seq, e.Partition, frame, want)
		}
		if seen++; seen == 20 {
			return
		}
	}
}
