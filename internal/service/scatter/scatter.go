// Package scatter holds what the layers of a scatter/gather call share: its messages, the snapshot
// that one part reads, and the interfaces between the cluster, the grid and a unit.
//
// The caller coordinates. It asks each group's leader for the partitions that it still lacks, and
// every answer names the partitions that it covers, so a retry cannot count a partition twice. The
// caller does not have the unit's reduce function, so it sends the partial results to a member to
// have them merged.
package scatter

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// Handler is what a unit's handler implements, beside grid.Handler, to be a scatter.
type Handler interface {
	// Writes reports whether each part is a transaction that may write.
	Writes() bool
	// Reduce merges encoded results into one.
	Reduce(results [][]byte) ([]byte, error)
}

// Runner runs the scatters of the units in a member's process.
type Runner interface {
	// RunScatter answers a request on a group's leader. cut returns the snapshot of a partition, or nil
	// if the group no longer has it.
	RunScatter(ctx context.Context, unit, name string, body []byte, q *Request, cut Cut) (Answer, error)
}

// Cut takes the snapshot of a partition.
type Cut func(context.Context, space.PartitionID) (*Snapshot, error)

// Request asks a leader to run a scatter on some partitions, or to merge results.
type Request struct {
	Partitions []space.PartitionID
	Each       bool     // answer with one result for each partition
	Merge      [][]byte // results to reduce, instead of Partitions
}

// Answer holds the results for some of the requested partitions. The caller asks for the rest again.
type Answer struct {
	// Writes means that nothing was run: the caller must call the handler in each partition, with the
	// keys from PartKeys.
	Writes  bool
	Results []Result
}

// Result is the reduced result of some partitions.
type Result struct {
	Partitions []space.PartitionID
	Value      []byte
}

// Append appends the encoded request.
func (q *Request) Append(dst []byte) []byte {
	return appendList(wire.AppendBool(appendPartitions(dst, q.Partitions), q.Each), q.Merge, wire.AppendBytes)
}

// ParseRequest decodes a request, which aliases b.
func ParseRequest(b []byte) (Request, error) {
	p := wire.NewParser(b)
	q := Request{Partitions: parseList(p, parsePartition), Each: p.Bool(), Merge: parseList(p, parseValue)}
	return q, p.End()
}

// Append appends the encoded answer.
func (a *Answer) Append(dst []byte) []byte {
	return appendList(wire.AppendBool(dst, a.Writes), a.Results, func(dst []byte, r Result) []byte {
		return wire.AppendBytes(appendPartitions(dst, r.Partitions), r.Value)
	})
}

// ParseAnswer decodes an answer, which aliases b.
func ParseAnswer(b []byte) (Answer, error) {
	p := wire.NewParser(b)
	a := Answer{Writes: p.Bool(), Results: parseList(p, func(p *wire.Parser) Result {
		return Result{parseList(p, parsePartition), parseValue(p)}
	})}
	return a, p.End()
}

func appendList[T any](dst []byte, list []T, one func([]byte, T) []byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(list)))
	for _, v := range list {
		dst = one(dst, v)
	}
	return dst
}

// parseList reads a list with at most one element for each partition.
func parseList[T any](p *wire.Parser, one func(*wire.Parser) T) (list []T) {
	n := p.Uvarint()
	if n > space.MaxPartitions {
		p.Fail(wire.ErrMalformed)
	}
	for ; n > 0 && p.Err() == nil; n-- {
		list = append(list, one(p))
	}
	return list
}

func appendPartitions(dst []byte, ids []space.PartitionID) []byte {
	return appendList(dst, ids, func(dst []byte, id space.PartitionID) []byte { return binary.AppendUvarint(dst, uint64(id)) })
}

func parsePartition(p *wire.Parser) space.PartitionID {
	id := p.Uvarint()
	if id >= space.MaxPartitions {
		p.Fail(wire.ErrMalformed)
	}
	return space.PartitionID(id)
}

func parseValue(p *wire.Parser) []byte { return p.Bytes(space.MaxValueBytes) }

// JSONLine returns the result of one partition as the ports show it.
func JSONLine(partition int, response []byte) ([]byte, error) {
	line, err := msgp.AppendJSON(fmt.Appendf(nil, `{"partition":%d,"response":`, partition), response)
	if err != nil {
		//nolint:errorlint // the reason would say that nothing has happened
		return nil, fmt.Errorf("scatter: partition %d has answered, but its result cannot be shown as JSON: %v", partition, err)
	}
	return append(line, '}', '\n'), nil
}

// partKeySuffix marks the routing key of a part. It keeps a call with an ordinary key from running
// a scatter on one partition only.
const partKeySuffix = "\x00scatter"

// PartKeys returns, for each partition, the routing key of a scatter's part in it. Deduplication
// records depend on these keys, so they must never change.
func PartKeys(partitions int) [][]byte {
	keys := make([][]byte, partitions)
	for tag, left := 0, partitions; left > 0; tag++ {
		key := fmt.Appendf(nil, "{%d}%s", tag, partKeySuffix)
		if p := space.PartitionOf(key, partitions); keys[p] == nil {
			keys[p] = key
			left--
		}
	}
	return keys
}

// ReadKey returns the key of a part that only reads, which is not routed.
func ReadKey() []byte { return []byte(partKeySuffix) }

// IsPartKey reports whether a key is that of a part.
func IsPartKey(key []byte) bool { return bytes.HasSuffix(key, []byte(partKeySuffix)) }
