package group

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
)

// Commands that are prefetched and share scratch buffers give the same results as commands applied
// one by one: short, long and corrupt ones, and those for partitions of other groups.
func TestLookingAheadChangesNothing(t *testing.T) {
	draw := rand.New(rand.NewPCG(3, 4))
	var hosted, twins []*space.Partition
	for id := range space.PartitionID(3) {
		p, twin := space.New(id, space.History{1}), space.New(id, space.History{1})
		define := space.DefineCommand(&space.Definition{ID: 1, Name: "s"})
		p.Apply(0, &define)
		twin.Apply(0, &define)
		hosted, twins = append(hosted, p), append(twins, twin)
	}
	h := quietHost(t, hosted...)
	for entry := range 60 {
		var commands, want [][]byte
		for range 1 + draw.IntN(1<<draw.IntN(8)) {
			id, command := space.PartitionID(draw.IntN(len(twins)+1)), drawnCommand(draw)
			commands = append(commands, AppendCommand(nil, id, space.Time(entry), command))
			if want = append(want, nil); int(id) < len(twins) {
				want[len(want)-1] = twins[id].ApplyBytes(space.Time(entry), command)
			}
		}
		for i, reply := range h.Apply(uint64(entry), commands) {
			if !bytes.Equal(reply, want[i]) {
				t.Fatalf("entry %d: command %d of %d has another reply", entry, i, len(commands))
			}
		}
	}
	for id, twin := range twins {
		var ours, theirs bytes.Buffer
		if h.Partition(space.PartitionID(id)).Image().Export(&ours) != nil || twin.Image().Export(&theirs) != nil || !bytes.Equal(ours.Bytes(), theirs.Bytes()) {
			t.Errorf("partition %d differs", id)
		}
	}
}

func drawnCommand(draw *rand.Rand) []byte {
	c := space.Command{Independent: draw.IntN(4) > 0}
	for range draw.IntN(1 + 1<<draw.IntN(11)) {
		op := space.Op{Code: space.OpTake, Space: 1, Key: fmt.Append(nil, draw.IntN(300)), Flags: space.FlagReturn}
		if draw.IntN(3) > 0 {
			op.Code, op.Value = space.OpWrite, fmt.Append(nil, draw.Uint32())
		}
		c.Ops = append(c.Ops, op)
	}
	b := c.Append(nil)
	if draw.IntN(20) == 0 {
		return b[:len(b)-1]
	}
	return b
}
