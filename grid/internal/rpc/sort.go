package rpc

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// maxSortLimit bounds the page that a request may ask for. Clients ask for less.
const maxSortLimit = 1 << 14

// appendSort appends the optional last part of a Match. Sort.Bytes is not sent: an answer always has the
// default size.
func appendSort(dst []byte, s *space.Sort) []byte {
	if s == nil {
		return dst
	}
	dst = wire.AppendBool(wire.AppendString(dst, s.By), s.Descending)
	dst = binary.AppendUvarint(wire.AppendBytes(dst, s.After), uint64(s.Limit))
	if s.Decimal || s.Enum != "" || s.NullsLast { // earlier releases refuse the byte
		dst = wire.AppendBool(dst, s.Decimal)
	}
	if s.Enum != "" || s.NullsLast {
		dst = wire.AppendString(dst, s.Enum)
	}
	if s.NullsLast {
		dst = binary.AppendUvarint(dst, uint64(s.Cast))
	}
	return dst
}

func parseSort(p *wire.Parser) *space.Sort {
	if p.Len() == 0 {
		return nil
	}
	s := &space.Sort{By: p.String(space.MaxNameBytes), Descending: p.Bool(), After: p.Bytes(2 * space.MaxValueBytes)}
	limit := p.Uvarint()
	if limit > maxSortLimit {
		p.Fail(fmt.Errorf("a sorted page of %d entries, more than %d", limit, maxSortLimit))
	}
	s.Limit, s.Decimal = int(limit), p.Len() > 0 && p.Bool()
	if p.Len() > 0 {
		s.Enum = p.String(space.MaxExtraBytes)
	}
	if p.Len() > 0 {
		s.NullsLast, s.Cast = true, uint8(min(p.Uvarint(), math.MaxUint8)) // a ranking refuses an unknown one
	}
	return s
}
