package merge

import (
	"slices"
	"sync"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/order"
)

const (
	// MaxOfferBytes bounds the changes that one leader offers in a round, so that they fit into a frame as text.
	MaxOfferBytes = 4 << 20
	// maxScanBytes bounds what is read of one changelog in a round, including changes that the sink does not get.
	maxScanBytes = 4 << 20
	// minReadBytes keeps a nearly full offer from reading one change at a time.
	minReadBytes = 4 << 10
	// changeOverhead is about what a change takes besides its key and values.
	changeOverhead = 64
	// maxPooledChanges is the capacity above which a read buffer is not reused.
	maxPooledChanges = 4096
)

// readBuffers pools the slices into which changelogs are read. Most of their changes are of other spaces, or are copied.
var readBuffers = sync.Pool{New: func() any { return new([]space.Change) }}

// Log is a partition's changelog as a sink sees it.
type Log struct {
	// Read is space.Changelog.Read.
	Read func(dst []space.Change, after space.Seq, maxBytes int) ([]space.Change, error)
	// Wants reports whether the sink gets a change.
	Wants func(c *space.Change) (bool, error)
}

// Offer returns the changes between after and the end, as far as room allows, and their size in bytes. The seqs of the log may
// have gaps.
func (l Log) Offer(end *End, after space.Seq, room int) (o Offer, size int, err error) {
	b := offerBuilder{Log: l, end: end, offer: Offer{Partition: end.Partition, Through: after, Prepared: end.Prepared}}
	buffer := readBuffers.Get().(*[]space.Change)
	read := *buffer
	defer func() {
		if *buffer = read[:0]; cap(read) <= maxPooledChanges {
			clear(read)
			readBuffers.Put(buffer)
		}
	}()
	for scanned := 0; err == nil && b.offer.Through < end.Last && b.size < room && scanned < maxScanBytes; {
		clear(read)
		if read, err = l.Read(read[:0], b.offer.Through, max(room-b.size, minReadBytes)); len(read) == 0 {
			break
		}
		for i := 0; err == nil && i < len(read) && b.size < room; i++ {
			if read[i].Seq > end.Last {
				b.offer.Through = end.Last
				break
			}
			err, scanned = b.add(read[i:]), scanned+sizeOf(&read[i])
		}
	}
	b.offer.Complete = b.offer.Through >= end.Last
	return b.offer, b.size, err
}

type offerBuilder struct {
	Log
	end   *End
	offer Offer
	size  int
	last  space.Seq // the last change that the sink gets of the current command
}

// add passes the first of the changes, which have the rest of its command.
func (b *offerBuilder) add(changes []space.Change) error {
	c := changes[0]
	command := changes[:min(len(changes), c.More+1)]
	wanted, err := b.Wants(&changes[0]) // a pointer to the copy would move it to the heap
	if err != nil {
		return err
	}
	mark, marked := order.MarkOf(c.Extra)
	if !marked {
		mark = order.Mark{Stamp: order.Stamp{Count: uint64(max(1, b.end.Zero+int64(c.At)))}} // the time of day, before all stamps
	}
	b.offer.Through, b.offer.Clock, b.offer.Resolved = c.Seq, c.At, order.Max(b.offer.Resolved, mark.Resolved())
	switch {
	case wanted && !marked:
		c.Extra = borrowedMark(command, mark).AppendField(slices.Clip(c.Extra))
		fallthrough
	case wanted:
		c.More, err = b.distanceToLast(command)
	case marked && c.Txn != (space.TxnID{}):
		// This may be the home of a two-phase commit, whose stamp is that of the whole transaction.
		mark.Place.History, mark.Place.Note = "", ""
		c = space.Change{Seq: c.Seq, Op: space.Claimed, At: c.At, Txn: c.Txn, Extra: mark.AppendField(nil)}
	default:
		return nil
	}
	if len(b.offer.Changes) == cap(b.offer.Changes) { // changes are large, so growing by doubling would copy much
		b.offer.Changes = slices.Grow(b.offer.Changes, len(changes))
	}
	b.offer.Changes, b.size = append(b.offer.Changes, c), b.size+sizeOf(&c)
	return err
}

// distanceToLast returns the More of an offered change. That is the same whether the log has the changes of other spaces or not.
func (b *offerBuilder) distanceToLast(command []space.Change) (int, error) {
	first := &command[0]
	if first.Apart {
		return 0, nil // it is a transaction of its own
	}
	for i := len(command) - 1; b.last < first.Seq; i-- {
		wanted, err := b.Wants(&command[i])
		if err != nil {
			return 0, err
		}
		if wanted || i == 0 {
			b.last = command[i].Seq
		}
	}
	return int(b.last - first.Seq), nil
}

// borrowedMark returns the mark for the first change of a command, which has none. That is the one of its entry, if that
// follows in the same command as it does after elements, or else the fallback.
func borrowedMark(command []space.Change, fallback order.Mark) *order.Mark {
	if at := slices.IndexFunc(command, func(c space.Change) bool { return !c.Op.OfElements() && c.Cause != space.Replaced }); at > 0 {
		if mark, ok := order.MarkOf(command[at].Extra); ok {
			return &mark
		}
	}
	return &fallback
}

func sizeOf(c *space.Change) int {
	return len(c.Key) + len(c.Value) + len(c.Before) + len(c.Element) + len(c.Extra) + changeOverhead
}
