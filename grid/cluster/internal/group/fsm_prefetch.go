package group

import (
	"bytes"
	"slices"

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

	first  []byte       // the key that the previous command starts with, as all of a hot-key batch do
	clocks []space.Time // scratch memory for the header of a one-phase commit
}

// scan prefetches for the first of the remaining commands of a log entry, and returns how many it
// covered. A command that does not decode is left for the partition to reject.
func (l *commandPrefetcher) scan(partitions *partitionTable, commands [][]byte) (n int) {
	l.forget()
	if len(commands) < PrefetchLeast {
		return len(commands)
	}
	for ; n < len(commands) && l.hasRoom(n); n++ {
		parser := wire.NewParser(commands[n])
		home, _ := space.PartitionID(parser.Uvarint()), parser.Varint()
		if home == severalPartitions {
			home, l.clocks = parseOnePhase(parser, l.clocks[:0])
		}
		l.decode(n, partitions, home, parser.Rest())
	}
	l.Run()
	return n
}

// scanItems is scan for the remaining items of a batch.
func (l *commandPrefetcher) scanItems(partitions *partitionTable, items []batchItem) (n int) {
	for l.forget(); n < len(items) && l.hasRoom(n); n++ {
		l.decode(n, partitions, items[n].home, items[n].command)
	}
	l.Run()
	return n
}

// hasRoom reports whether a scan of n commands can take another.
func (l *commandPrefetcher) hasRoom(n int) bool {
	return n < aheadCommands && len(l.ops) < PrefetchOps/2
}

// decode decodes the nth command of a scan, and adds its entries.
func (l *commandPrefetcher) decode(n int, partitions *partitionTable, home space.PartitionID, command []byte) {
	l.looked = n + 1
	if partitions.get(home) == nil || len(command) > aheadBytes {
		return
	}
	if l.ops == nil {
		l.ops = make([]space.Op, 0, PrefetchOps)
	}
	c := &l.commands[n]
	c.Ops = l.ops[len(l.ops):]
	if space.DecodeCommand(c, command) != nil {
		c.Ops, l.ops = nil, l.ops[:PrefetchOps]
		return
	}
	l.ops = l.ops[:min(len(l.ops)+len(c.Ops), PrefetchOps)]
	l.add(partitions, home, c, l.first)
	if i := slices.IndexFunc(c.Ops, func(o space.Op) bool { return len(o.Key) > 0 }); i >= 0 {
		l.first = c.Ops[i].Key
	}
}

// add prefetches the entries of a command, except those with the key known.
func (l *commandPrefetcher) add(partitions *partitionTable, home space.PartitionID, c *space.Command, known []byte) {
	p, parts := partitions.get(home), c.Parts
	var last []byte // a check and a write of one entry usually follow each other
	for i := range c.Ops {
		if len(parts) > 0 && parts[0].Start == i {
			p, parts = partitions.get(parts[0].Partition), parts[1:]
		}
		if o := &c.Ops[i]; p != nil && (i == 0 && len(o.Key) == 0 || len(o.Key) > 0 && !bytes.Equal(o.Key, known) && !bytes.Equal(o.Key, last)) {
			l.Add(p.Partition, o.Space, o.Key, true)
			last = o.Key
		}
	}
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
	l.ops, l.looked, l.first = l.ops[:0], 0, nil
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
