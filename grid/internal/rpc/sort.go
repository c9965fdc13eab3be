package rpc

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/private"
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
	sql := private.Space.SQLOrder(s)
	if s.Decimal || sql.Enum != "" || sql.NullsLast { // earlier releases refuse the byte
		dst = wire.AppendBool(dst, s.Decimal)
	}
	if sql.Enum != "" || sql.NullsLast {
		dst = wire.AppendString(dst, sql.Enum)
	}
	if sql.NullsLast {
		dst = binary.AppendUvarint(dst, uint64(sql.Cast))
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
	sql := private.Space.SQLOrder(s)
	if p.Len() > 0 {
		sql.Enum = p.String(space.MaxWideBytes)
	}
	if p.Len() > 0 {
		sql.NullsLast, sql.Cast = true, uint8(min(p.Uvarint(), math.MaxUint8)) // a ranking refuses an unknown one
	}
	return s
}
