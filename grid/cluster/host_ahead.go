package cluster

import (
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/wire"
)

const (
	// aheadCommands is how many commands of a log entry have their entries fetched together.
	aheadCommands = 32
	// A command of more than aheadBytes is passed over: reading it twice would cost more than is gained.
	aheadBytes = 16 << 10
	// aheadLeast is the fewest commands that are worth it.
	aheadLeast = 4
)

// lookahead fetches the entries of commands before they are applied. Most of the time of applying
// a small write is otherwise spent waiting for memory.
type lookahead struct {
	space.Lookahead
	command space.Command // scratch
}

// over looks at the first commands of what is left of a log entry. What does not decode is for
// Apply to refuse.
func (l *lookahead) over(partitions map[space.PartitionID]*carried, commands [][]byte) {
	if len(commands) < aheadLeast {
		return
	}
	for _, b := range commands[:min(len(commands), aheadCommands)] {
		parser := wire.NewParser(b)
		p, _ := partitions[space.PartitionID(parser.Uvarint())], parser.Varint()
		if p == nil || len(b) > aheadBytes || space.DecodeCommand(&l.command, b[len(b)-parser.Len():]) != nil {
			continue
		}
		for i := range l.command.Ops {
			o := &l.command.Ops[i]
			l.Add(p.Partition, o.Space, o.Key, true)
		}
	}
	l.Run()
}
