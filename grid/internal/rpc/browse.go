package rpc

import (
	"context"
	"encoding/binary"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/aggregate"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// Browse requests a page of a partition's entries in key order, including archived ones.
type Browse struct {
	Space     space.ID
	Partition space.PartitionID
	Template  []byte // as in Match
	Predicate []byte // as in Match
	Behind    []byte // cursor: the last key examined; nil for the first page
	// Since is the change that a store must have reached before it may be read. Pass the Since of the
	// previous answer, or 0 for the first page.
	Since space.Seq
	Limit int // maximum entries; an answer may have fewer even if more exist
	// Spec, if set, requests an aggregate of the entries instead of the entries.
	Spec *aggregate.Spec
}

// Browsed is the answer to a Browse.
type Browsed struct {
	Code space.Code
	// InMemory is true if the members have no stores, in which case a Match finds every entry.
	InMemory bool
	Entries  []space.Entry
	Partial  []byte // encoded aggregate.Partial of the entries, if Spec was set
	Next     []byte // Behind for the next page; nil after the last page
	Since    space.Seq
}

// Browse implements Service.
func (r *Remote) Browse(ctx context.Context, g control.GroupID, level Level, q Browse) (Browsed, error) {
	if err := r.checkSpace(ctx, q.Space); err != nil {
		return Browsed{}, err
	}
	b, err := r.call(ctx, CallBrowse, EncodeBrowse(g, level, &q))
	if err != nil {
		return Browsed{}, err
	}
	found, err := ParseBrowsed(b)
	return found, Damaged(err)
}

// EncodeBrowse returns the request of Service.Browse.
func EncodeBrowse(g control.GroupID, level Level, q *Browse) []byte {
	dst := binary.AppendUvarint(nil, uint64(g))
	dst = append(dst, byte(level))
	dst = binary.AppendUvarint(dst, uint64(q.Space))
	dst = binary.AppendUvarint(dst, uint64(q.Partition))
	dst = wire.AppendBytes(dst, q.Template)
	dst = wire.AppendBytes(dst, q.Predicate)
	dst = wire.AppendBytes(dst, q.Behind)
	dst = binary.AppendUvarint(dst, uint64(q.Since))
	dst = binary.AppendUvarint(dst, uint64(max(q.Limit, 0)))
	var spec []byte
	if q.Spec != nil {
		spec = q.Spec.Append(nil)
	}
	return wire.AppendBytes(dst, spec)
}

// ParseBrowse reads what EncodeBrowse made.
func ParseBrowse(b []byte) (control.GroupID, Level, Browse, error) {
	p := wire.NewParser(b)
	g, level := control.GroupID(p.Uvarint()), Level(p.Byte())
	q := Browse{
		Space: space.ID(p.Uvarint()), Partition: parsePartition(p),
		Template: p.Bytes(space.MaxValueBytes), Predicate: p.Bytes(space.MaxValueBytes), Behind: p.Bytes(space.MaxKeyBytes),
		Since: space.Seq(p.Uvarint()), Limit: int(min(p.Uvarint(), MaxSubmissions)),
	}
	spec := p.Bytes(maxSpecBytes)
	err := p.End()
	if err == nil && len(spec) > 0 {
		var s aggregate.Spec
		s, err = aggregate.DecodeSpec(spec)
		q.Spec = &s
	}
	return g, level, q, err
}

// AppendBrowsed appends the answer of Service.Browse.
func AppendBrowsed(dst []byte, b *Browsed) []byte {
	dst = wire.AppendBool(append(dst, byte(b.Code)), b.InMemory)
	dst = wire.AppendBytes(dst, b.Partial)
	dst = wire.AppendBytes(dst, b.Next)
	dst = binary.AppendUvarint(dst, uint64(b.Since))
	return appendEntries(dst, b.Entries)
}

// ParseBrowsed reads what AppendBrowsed wrote.
func ParseBrowsed(b []byte) (Browsed, error) {
	p := wire.NewParser(b)
	found := Browsed{Code: space.Code(p.Byte()), InMemory: p.Bool(), Partial: p.Bytes(MaxRequestBytes), Next: p.Bytes(space.MaxKeyBytes), Since: space.Seq(p.Uvarint())}
	found.Entries = parseEntries(p)
	return found, p.End()
}
