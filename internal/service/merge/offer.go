package merge

import (
	"slices"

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
)

// Log is a partition's changelog as a sink sees it.
type Log struct {
	// Read is space.Changelog.Read.
	Read func(dst []space.Change, after space.Seq, maxBytes int) ([]space.Change, error)
	// Wants reports whether the sink gets a change.
	Wants func(c *space.Change) (bool, error)
}

// Offer returns the changes between after and the end, as far as room allows, and their size in bytes.
func (l Log) Offer(end *End, after space.Seq, room int) (o Offer, size int, err error) {
	o = Offer{Partition: end.Partition, Through: after, Prepared: end.Prepared}
	var read []space.Change
	for scanned := 0; o.Through < end.Last && size < room && scanned < maxScanBytes; {
		if read, err = l.Read(read[:0], o.Through, max(room-size, minReadBytes)); err != nil || len(read) == 0 {
			break
		}
		for i := 0; i < len(read) && read[i].Seq <= end.Last && size < room; i++ {
			added, err := l.add(&o, read[i:], end.Zero)
			if err != nil {
				return o, size, err
			}
			size, scanned = size+added, scanned+sizeOf(&read[i])
		}
	}
	o.Complete = o.Through >= end.Last
	return o, size, err
}

// add passes the first of the changes, and returns the bytes that the offer has grown by.
func (l Log) add(o *Offer, changes []space.Change, zero int64) (int, error) {
	c := changes[0]
	wanted, err := l.Wants(&c)
	if err != nil {
		return 0, err
	}
	mark, marked := order.MarkOf(c.Extra)
	if !marked {
		mark = order.Mark{Stamp: order.Stamp{Count: uint64(max(1, zero+int64(c.At)))}} // the time of day, before all stamps
	}
	o.Through, o.Clock, o.Resolved = c.Seq, c.At, order.Max(o.Resolved, mark.Resolved())
	switch {
	case wanted && !marked:
		c.Extra = borrowedMark(changes, mark).AppendField(slices.Clip(c.Extra))
	case wanted:
	case marked && c.Txn != (space.TxnID{}):
		// This may be the home of a two-phase commit, whose stamp is that of the whole transaction.
		c = space.Change{Seq: c.Seq, Op: space.Claimed, At: c.At, Txn: c.Txn, Extra: mark.AppendField(nil)}
	default:
		return 0, nil
	}
	if c.Apart {
		c.More = 0 // it is a transaction of its own
	}
	o.Changes = append(o.Changes, c)
	return sizeOf(&c), nil
}

// borrowedMark returns the mark for the first of the changes, which has none. That is the one of its entry, if that
// follows in the same command as it does after elements, or else the fallback.
func borrowedMark(changes []space.Change, fallback order.Mark) *order.Mark {
	command := changes[:min(len(changes), changes[0].More+1)]
	if at := slices.IndexFunc(command, func(c space.Change) bool { return !c.Op.OfElements() && c.Cause != space.Replaced }); at > 0 {
		if mark, ok := order.MarkOf(command[at].Extra); ok {
			return &mark
		}
	}
	return &fallback
}

func sizeOf(c *space.Change) int {
	return len(c.Key) + len(c.Value) + len(c.Before) + len(c.Element) + changeOverhead
}
