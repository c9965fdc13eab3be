package replica

import (
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"
)

// Logs that grow and are truncated concurrently are rarely rewritten once they are in sstables.
// Without tableSplitter a quarter of the entries are, and all of them if level 0 is compacted
// early.
func TestEntriesAreSeldomWrittenAgain(t *testing.T) {
	const groups, entries, kept, cutEvery = 3, 3000, 600, 200
	s := openTestStorage(t, vfs.NewMem(), func(c *LogStorageConfig) { c.MemTableBytes = 1 << 20 })
	data := make([]byte, 4<<10)
	noise := rand.NewChaCha8([32]byte{})
	for index := uint64(1); index <= entries; index++ {
		for id := range uint32(groups) {
			g, err := s.Group(id)
			if err != nil {
				t.Fatal(err)
			}
			_, _ = noise.Read(data) // the entries are never read
			err = g.StoreLog(&raft.Log{Index: index, Term: 1, Data: data})
			if err == nil && index > kept && index%cutEvery == 0 {
				err = g.DeleteRange(0, index-kept)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	all := s.db.Metrics().Total()
	if again := float64(all.TableBytesCompacted) / (groups * entries * float64(len(data))); again > 0.15 {
		t.Errorf("each entry was written again %.2f times", again)
	}
}
