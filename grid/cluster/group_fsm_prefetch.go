package cluster

import (
	"bytes"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/wire"
)

const (
	// aheadCommands is how many commands of a log entry have their entries fetched together.
	aheadCommands = 32
	// aheadOps is how many operations of them there is room for without an allocation.
	aheadOps = 512
	// A command of more than aheadBytes is passed over: its first entries would leave the cache again.
	aheadBytes = 16 << 10
	// aheadLeast is the fewest commands that are worth it.
	aheadLeast = 4
)

// commandPrefetcher reads commands and fetches their entries before they are applied. Most of the time of
// applying a small write is otherwise spent waiting for memory.
type commandPrefetcher struct {
	space.Lookahead
	commands [aheadCommands]space.Command // without Ops: not read
	looked   int                          // how many of them are in use
	ops      []space.Op                   // of commands
	scratch  space.Scratch
}

// scan looks at the first commands of what is left of a log entry, and returns at how many. What
// does not decode is for the partition to refuse.
func (l *commandPrefetcher) scan(partitions map[space.PartitionID]*hostedPartition, commands [][]byte) (n int) {
	l.forget()
	if len(commands) < aheadLeast {
		return len(commands)
	}
	if l.ops == nil {
		l.ops = make([]space.Op, 0, aheadOps)
	}
	var first *space.Op // of the command before: those of a row all begin with the same entry
	for ; n < min(len(commands), aheadCommands) && len(l.ops) < aheadOps/2; n++ {
		b, c := commands[n], &l.commands[n]
		parser := wire.NewParser(b)
		p, _ := partitions[space.PartitionID(parser.Uvarint())], parser.Varint()
		if p == nil || len(b) > aheadBytes {
			continue
		}
		c.Ops = l.ops[len(l.ops):]
		if space.DecodeCommand(c, b[len(b)-parser.Len():]) != nil {
			c.Ops, l.ops = nil, l.ops[:aheadOps]
			continue
		}
		l.ops = l.ops[:min(len(l.ops)+len(c.Ops), aheadOps)]
		for i := range c.Ops {
			if o := &c.Ops[i]; first == nil || !bytes.Equal(o.Key, first.Key) {
				l.Add(p.Partition, o.Space, o.Key, true)
			}
		}
		if len(c.Ops) > 0 {
			first = &c.Ops[0]
		}
	}
	l.Run()
	l.looked = n
	return n
}

// apply applies the command that was the nth for over.
func (l *commandPrefetcher) apply(n int, p *hostedPartition, stamp space.Time, command []byte) []byte {
	if c := &l.commands[n]; len(c.Ops) > 0 {
		return p.ApplyWith(&l.scratch, stamp, c)
	}
	return p.ApplyBytes(stamp, command)
}

// forget lets go of the commands, which point into a log entry.
func (l *commandPrefetcher) forget() {
	for i := range l.looked {
		l.commands[i].Ops = nil
	}
	clear(l.ops)
	l.ops, l.looked = l.ops[:0], 0
}

// fetch brings the entries of the first reads into the processor's cache. Any goroutine may call it.
func (h *groupFSM) fetch(gets []Get) {
	var ahead space.Lookahead
	partitions := h.all()
	for i := range gets[:min(len(gets), aheadOps)] {
		if p := partitions[gets[i].Partition]; p != nil {
			ahead.Add(p.Partition, gets[i].Space, gets[i].Key, false)
		}
	}
	ahead.Run()
}
