package group

import (
	"bytes"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

const (
	// aheadCommands is how many commands of a log entry are prefetched together.
	aheadCommands = 32
	// PrefetchOps is how many of their operations fit in the scratch buffer.
	PrefetchOps = 512
	// Commands larger than aheadBytes are skipped: their first entries would be evicted from the
	// cache before use.
	aheadBytes = 16 << 10
	// PrefetchLeast is the smallest number of commands for which prefetching pays.
	PrefetchLeast = 4
)

// commandPrefetcher decodes commands and prefetches their entries into the processor's cache before
// they are applied. Without it, applying a small write mostly waits for cache misses.
type commandPrefetcher struct {
	space.Lookahead
	commands [aheadCommands]space.Command // one without Ops was not decoded
	looked   int                          // how many of commands are in use
	ops      []space.Op                   // backing array for the Ops of commands
	scratch  space.Scratch
}

// scan prefetches for the first of the remaining commands of a log entry, and returns how many it
// covered. A command that does not decode is left for the partition to reject.
func (l *commandPrefetcher) scan(partitions map[space.PartitionID]*Hosted, commands [][]byte) (n int) {
	l.forget()
	if len(commands) < PrefetchLeast {
		return len(commands)
	}
	if l.ops == nil {
		l.ops = make([]space.Op, 0, PrefetchOps)
	}
	var first *space.Op // of the previous command; those of a hot-key batch all start with the same entry
	for ; n < min(len(commands), aheadCommands) && len(l.ops) < PrefetchOps/2; n++ {
		b, c := commands[n], &l.commands[n]
		parser := wire.NewParser(b)
		p, _ := partitions[space.PartitionID(parser.Uvarint())], parser.Varint()
		if p == nil || len(b) > aheadBytes {
			continue
		}
		c.Ops = l.ops[len(l.ops):]
		if space.DecodeCommand(c, b[len(b)-parser.Len():]) != nil {
			c.Ops, l.ops = nil, l.ops[:PrefetchOps]
			continue
		}
		l.ops = l.ops[:min(len(l.ops)+len(c.Ops), PrefetchOps)]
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

// apply applies the nth command of the last scan.
func (l *commandPrefetcher) apply(n int, p *Hosted, stamp space.Time, command []byte) []byte {
	if c := &l.commands[n]; len(c.Ops) > 0 {
		return p.ApplyWith(&l.scratch, stamp, c)
	}
	return p.ApplyBytes(stamp, command)
}

// forget drops the decoded commands, which would keep the log entry alive.
func (l *commandPrefetcher) forget() {
	for i := range l.looked {
		l.commands[i].Ops = nil
	}
	clear(l.ops)
	l.ops, l.looked = l.ops[:0], 0
}

// Prefetch prefetches the entries of the first reads into the processor's cache. Any goroutine may call
// it.
func (h *FSM) Prefetch(gets []rpc.Get) {
	var ahead space.Lookahead
	partitions := h.All()
	for i := range gets[:min(len(gets), PrefetchOps)] {
		if p := partitions[gets[i].Partition]; p != nil {
			ahead.Add(p.Partition, gets[i].Space, gets[i].Key, false)
		}
	}
	ahead.Run()
}
