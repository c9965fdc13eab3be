package cluster

import (
	"reflect"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/spacegrid/spacegrid/grid/internal/replica"
	"github.com/spacegrid/spacegrid/grid/space"
)

// Log entries are compressed from LevelPacked on. Below it they are not, because a member may be
// downgraded to a program that cannot read them. Either way, they survive a crash.
func TestEntriesArePackedFromTheirLevelOn(t *testing.T) {
	value := strings.Repeat("much alike ", 5000)
	for _, level := range []space.Level{space.LevelPacked - 1, space.LevelPacked} {
		synctest.Test(t, func(t *testing.T) {
			g := newRig(t, 1, NodeConfig{Dir: "data", Partitions: 1})
			g.startEarly("a")
			g.raiseTo(level)
			n := g.nodes["a"]
			id := defaultSpace(t, n.Router())
			write(t, n.Router(), id, "key", value)
			g.crash("a")

			logs, err := replica.OpenLogStorage(replica.LogStorageConfig{Dir: "data/log", FS: g.disks["a"], MemTableBytes: 1 << 20})
			if err != nil {
				t.Fatal(err)
			}
			log, err := logs.Group(1)
			if err != nil {
				t.Fatal(err)
			}
			first, _ := log.FirstIndex()
			last, _ := log.LastIndex()
			if longest := longestEntry(t, log.GetLog, first, last); longest < len(value)/10 != (level >= space.LevelPacked) {
				t.Errorf("at level %d the longest entry has %d bytes, the value %d", level, longest, len(value))
			}
			if err := logs.Close(); err != nil {
				t.Fatal(err)
			}

			g.start("a")
			g.ready()
			reply := one(t, g.nodes["a"].Router(), "key", space.Op{Code: space.OpRead, Space: id, Key: []byte("key")})
			if reply.Err() != nil || string(reply.Results[0].Entries[0].Value) != value {
				t.Errorf("at level %d the value is gone: %v", level, reply.Err())
			}
		})
	}
}

// longestEntry returns the size of the largest entry in a log. L is as for appendLater.
func longestEntry[L any](t *testing.T, get func(uint64, *L) error, first, last uint64) (longest int) {
	t.Helper()
	for i := first; i <= last; i++ {
		var entry L
		if err := get(i, &entry); err != nil {
			t.Fatal(err)
		}
		longest = max(longest, reflect.ValueOf(entry).FieldByName("Data").Len())
	}
	return longest
}
