package resp

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
)

// SPACE.READ, which cannot ask for the archive, finds entries on disk, and SPACE.DESCRIBE warns
// of the commands that have to ask.
func TestSpaceReadFindsArchivedEntries(t *testing.T) {
	const entries = 200
	g, err := grid.Open(t.Context(), grid.Config{Name: "m1", Dir: t.TempDir(), InMemory: true, Partitions: 1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = g.Close() })
	_, address := startCommands(t, CommandsConfig{Grid: g})
	p := dialPeer(t, address)
	call := func(args ...string) string {
		t.Helper()
		reply, err := p.call(args...)
		if err != nil || strings.HasPrefix(reply, "-") {
			t.Fatalf("%s: %s, %v", args[0], reply, err)
		}
		return reply
	}
	call("SPACE.CREATE", "ev", "MEMORYLIMIT", fmt.Sprint(space.LeastMemoryLimit(1)))
	for i := range entries {
		call("SPACE.WRITE", "ev", "KEY", fmt.Sprint(i), "JSON", fmt.Sprintf(`{"n":%d,"pad":%q}`, i, strings.Repeat("x", 600)))
	}
	for end := time.Now().Add(time.Minute); call("SPACE.COUNT", "ev", "WHERE", "n >= 0") == fmt.Sprint(entries); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("nothing has gone to the archive")
		}
	}
	if n := strings.Count(call("SPACE.READ", "ev", "WHERE", "n >= 0", "LIMIT", "1000"), `"version"`); n != entries {
		t.Errorf("%d of %d entries", n, entries)
	}
	if reply := call("SPACE.DESCRIBE", "ev"); !strings.Contains(reply, `"warning" "the space has a memory limit`) {
		t.Error(reply)
	}
}
