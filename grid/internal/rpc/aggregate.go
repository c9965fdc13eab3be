package rpc

import (
	"context"
	"encoding/binary"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/aggregate"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// Aggregate requests an aggregation over the entries of some partitions that match a filter. It may
// scan every entry, but it never blocks writes, so there is no limit on entries examined.
type Aggregate struct {
	Space      space.ID
	Template   []byte // canonical msgpack map; nil passes every entry
	Predicate  []byte // binary form of a predicate.Predicate; nil passes every entry
	Spec       *aggregate.Spec
	Partitions []space.PartitionID // nil means all, for a Router only
	// Archive, for a Router only, includes the archived entries of a space with a memory limit. Each
	// partition is then paged through as by Browse, not read at a single point in time.
	Archive bool
	// Whole is as in Match. On CodeArchived, a Router retries with Archive set.
	Whole bool
}

// Aggregated is the answer to an Aggregate.
type Aggregated struct {
	Code space.Code
	// Done is the number of leading partitions that the answer covers. It is at least one.
	Done    int
	Partial []byte // encoded aggregate.Partial
}

// CountsAll reports whether q asks only for the total number of entries. That is known without
// reading them, even if some are archived.
func CountsAll(q *Aggregate) bool {
	return q.Spec.CountsOnly() && len(q.Template) == 0 && len(q.Predicate) == 0
}

// Aggregate implements Service.
func (r *Remote) Aggregate(ctx context.Context, g control.GroupID, level Level, q Aggregate) (Aggregated, error) {
	if err := r.checkSpace(ctx, q.Space); err != nil {
		return Aggregated{}, err
	}
	b, err := r.call(ctx, CallAggregate, AppendAggregate(nil, g, level, &q))
	if err != nil {
		return Aggregated{}, err
	}
	a, err := ParseAggregated(b)
	return a, Damaged(err)
}

// maxSpecBytes bounds an encoded specification: the columns' paths and names.
const maxSpecBytes = 64 << 10

// AppendAggregate appends the request of Service.Aggregate.
func AppendAggregate(dst []byte, g control.GroupID, level Level, q *Aggregate) []byte {
	dst = binary.AppendUvarint(dst, uint64(g))
	dst = append(dst, byte(level))
	dst = binary.AppendUvarint(dst, uint64(q.Space))
	dst = wire.AppendBytes(dst, q.Template)
	dst = wire.AppendBytes(dst, q.Predicate)
	dst = wire.AppendBytes(dst, q.Spec.Append(nil))
	dst = binary.AppendUvarint(dst, uint64(len(q.Partitions)))
	for _, p := range q.Partitions {
		dst = binary.AppendUvarint(dst, uint64(p))
	}
	return wire.AppendBool(dst, q.Whole)
}

// ParseAggregate reads what AppendAggregate wrote.
func ParseAggregate(b []byte) (control.GroupID, Level, Aggregate, error) {
	p := wire.NewParser(b)
	g, level := control.GroupID(p.Uvarint()), Level(p.Byte())
	q := Aggregate{
		Space: space.ID(p.Uvarint()), Template: p.Bytes(space.MaxValueBytes), Predicate: p.Bytes(space.MaxValueBytes),
	}
	spec := p.Bytes(maxSpecBytes)
	for range parseCount(p, control.MaxPartitions, 1) {
		q.Partitions = append(q.Partitions, parsePartition(p))
	}
	q.Whole = p.Bool()
	if err := p.End(); err != nil {
		return 0, 0, Aggregate{}, err
	}
	s, err := aggregate.DecodeSpec(spec)
	q.Spec = &s
	return g, level, q, err
}

// AppendAggregated appends the answer of Service.Aggregate.
func AppendAggregated(dst []byte, a *Aggregated) []byte {
	dst = append(dst, byte(a.Code))
	dst = binary.AppendUvarint(dst, uint64(a.Done))
	return wire.AppendBytes(dst, a.Partial)
}

// ParseAggregated reads what AppendAggregated wrote.
func ParseAggregated(b []byte) (Aggregated, error) {
	p := wire.NewParser(b)
	a := Aggregated{Code: space.Code(p.Byte()), Done: int(min(p.Uvarint(), control.MaxPartitions)), Partial: p.Bytes(MaxRequestBytes)}
	return a, p.End()
}
