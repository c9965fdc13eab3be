package resp

import (
	"bytes"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/bitfield"
)

// Each write to an overlay's private partition copies the whole value, and a Bloom filter sends thousands of changes of
// bits for one large value. So after the first one, which the partition checks, the others change a private copy. That
// is written back before anything else uses the entry.

// changeBits runs a change of bits on the entry's private copy, and reports whether it could. c may be nil.
func (c *entryCopy) changeBits(op *space.Op) (r space.Result, ok bool) {
	if c == nil || c.bits == nil || !changesBits(op) {
		return r, false
	}
	ops, ok := bitfield.Decode(op.Mutations[0].Arg)
	if !ok || bitfield.Size(ops) > int64(len(c.bits)) {
		return r, false
	}
	if !c.bitsChanged {
		c.bits, c.bitsChanged = bytes.Clone(c.bits), true
	}
	return space.Result{Entries: []space.Entry{{Value: bitfield.Run(c.bits, ops)}}}, true
}

// writeBackBits ends the use of an entry's private copy. c may be nil.
func (ov *txnOverlay) writeBackBits(c *entryCopy) {
	if c == nil {
		return
	}
	if c.bitsChanged {
		if r := ov.apply(space.Op{Code: space.OpWrite, Space: c.space, Key: c.key, Value: c.bits, Flags: space.FlagKeepLease}); r.Code != space.OK {
			panic("resp: an overlay refuses a value of a length that it has accepted: " + r.Code.String())
		}
	}
	c.bits, c.bitsChanged = nil, false
}

func changesBits(op *space.Op) bool {
	return op.Code == space.OpChange && len(op.Mutations) == 1 && op.Mutations[0].Code == space.MutBits
}
