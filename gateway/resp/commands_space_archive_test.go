package resp

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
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

// A script or a MULTI that writes to a full space gets OOM as a plain write does, and its neighbours in a pipeline commit.
func TestTransactionsInAFullSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, err := grid.Open(t.Context(), grid.Config{
			Name: "m1", Dir: t.TempDir(), InMemory: true, Partitions: 4, Tune: func(n *cluster.NodeConfig) { n.HoldBackWait = time.Millisecond },
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = g.Close() })
		p := portOf(t, g)()
		p.expect(fmt.Sprint("SPACE.CREATE db1 SHAPE any MEMORYLIMIT ", space.LeastMemoryLimit(4), ";SELECT 1"), `.*;\+OK`)
		const fill = `EVAL "return redis.call('set', KEYS[1], string.rep('v', 250000), 'ex', 999)" 1 {a}`
		p.expect(fill+"1", `\+OK`) // an entry with a lease stays in memory
		const oom = `-OOM space "db1" has used its memory limit up.*`
		began := time.Now()
		p.expect(fill+"2", oom)
		p.expect("MULTI;SET b 1;SET {a}3 1;EXEC", `.*;`+oom)
		const elsewhere = `EVAL "redis.call('select', 0) return redis.call('incr', 'b')" 0`
		p.expect(elsewhere+";"+fill+"4;"+elsewhere, "1;"+oom+";2")
		if took := time.Since(began); took >= cluster.DefaultTimeout {
			t.Errorf("they have been retried until their deadline, for %v", took)
		}
	})
}
