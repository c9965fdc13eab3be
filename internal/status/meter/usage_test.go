package meter

import (
	"strconv"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
)

func anySpace(space.ID) bool { return true }

// Counts are exact at a low rate and close at a high one, and a hot key stands out among more cold ones
// than are kept.
func TestUsageEstimates(t *testing.T) {
	var u Usage
	for range 1000 {
		u.Ops([]space.Op{{Code: space.OpCheck, Space: 1}, {Code: space.OpWrite, Space: 1}}, false)
	}
	if got := u.Spaces(anySpace)[1]; got != (Operations{Writes: 1000}) {
		t.Errorf("at a low rate: %+v", got)
	}
	const reads = 400_000
	for i := range reads / 2 {
		u.Read(2, strconv.AppendInt(nil, int64(i), 10))
		u.Read(2, []byte("hot"))
	}
	if got := u.Spaces(anySpace)[2].Reads; got < reads*0.8 || got > reads*1.2 {
		t.Errorf("%d reads are estimated as %d", reads, got)
	}
	if hot := u.HotKeys(2); len(hot) != MaxHotKeys || string(hot[0].Key) != "hot" || len(u.current.counts) > maxKeys {
		t.Errorf("hot keys %v of %d", hot, len(u.current.counts))
	}
}

// The keys of commands are sampled apart from their spaces, and a hot one still gets its share.
func TestHotKeyOfLargeCommands(t *testing.T) {
	const commands = 20_000
	var u Usage
	ops := make([]space.Op, 10)
	for i := range commands {
		for j := range ops {
			ops[j] = space.Op{Code: space.OpWrite, Space: 1, Key: strconv.AppendInt(nil, int64(i*len(ops)+j), 10)}
		}
		ops[0].Key = []byte("hot")
		u.Ops(ops, false)
	}
	count := u.current.counts[spaceKey{1, "hot"}]
	if count == nil || *count < commands/2 || *count > 2*commands || string(u.HotKeys(1)[0].Key) != "hot" {
		t.Errorf("the hot keys of %d commands are %v", commands, u.HotKeys(1))
	}
}

// BenchmarkUsage is what sampling adds to a read on each of the two paths that sample it.
func BenchmarkUsage(b *testing.B) {
	var u Usage
	key := []byte("key")
	b.RunParallel(func(pb *testing.PB) {
		for pb.Next() {
			u.Read(1, key)
		}
	})
}
