// Package growth tells what a command would do to the size of the data, so that a leader that is short of memory or
// disk space refuses only what makes that worse.
//
// [Of] judges operations by their kind alone. [Estimate] tries them out on the current entries. Both are pure, and
// only advise the leader: Apply never depends on them.
package growth

import (
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

// Class is the most that operations can do to the data.
type Class uint8

// The classes, in rising order.
const (
	None    Class = iota // they read, or resolve work that is in progress
	Removes              // they remove data, or change only claims and leases
	Adds                 // they carry new data, which may replace other data
)

// Of returns the highest class of the operations.
func Of(ops []space.Op) Class {
	class := None
	for i := 0; i < len(ops) && class < Adds; i++ {
		class = max(class, classOf(&ops[i]))
	}
	return class
}

func classOf(o *space.Op) Class {
	switch o.Code {
	case space.OpWrite, space.OpMerge, space.OpPutRow:
		return Adds
	case space.OpChange, space.OpChangeMatch:
		if o.Flags&space.FlagCreate != 0 || slices.ContainsFunc(o.Mutations, mutationAdds) {
			return Adds
		}
	case space.OpStructure:
		if structure.IsRead(o.Value) {
			return None
		}
		if requestAdds(o.Value) {
			return Adds
		}
	case space.OpCheck, space.OpCheckMatch, space.OpCheckValue, space.OpRead, space.OpReadMatch, space.OpRespond,
		space.OpCancel, space.OpDecide, space.OpFinish, space.OpPrepare, space.OpStep:
		return None
	}
	return Removes
}

func mutationAdds(m space.Mutation) bool {
	return m.Code != space.MutUnset && m.Code != space.MutRemove
}

// requestAdds reports whether an encoded write can add to a structure. What a stream notes about its consumers does
// not count: they must be able to drain it.
func requestAdds(encoded []byte) bool {
	if structure.Consumes(encoded) {
		return false
	}
	request, _ := structure.Decode(encoded) // nil if it is malformed
	switch r := request.(type) {
	case *structure.DrainConsumer, *structure.Remove, *structure.RemoveRange, *structure.RemoveValue, *structure.TrimList, *structure.TrimStream,
		*structure.DeleteEntries, *structure.DropGroup:
		return false
	case *structure.SetConsumer:
		return !r.Remove
	case *structure.Sequence:
		return slices.ContainsFunc(r.Requests, requestAdds)
	}
	return true
}

// Drains reports whether an operation on a partition takes work from a queue: it ends a claim, or pops an element.
func Drains(p *space.Partition, o *space.Op) bool {
	if o.Code == space.OpTake { // a transaction commits the pop of the last element as this
		e, code := p.Get(o.Space, o.Key)
		return code == space.OK && e.Kind.IsStructure()
	}
	return o.Code == space.OpAck || o.Code == space.OpStructure && requestDrains(o.Value)
}

// requestDrains reports whether an encoded request pops, removes or acknowledges elements. Trims do not count, since
// producers send those.
func requestDrains(encoded []byte) bool {
	if structure.Consumes(encoded) {
		return true
	}
	request, _ := structure.Decode(encoded) // nil if it is malformed
	switch r := request.(type) {
	case *structure.Remove, *structure.RemoveValue:
		return true
	case *structure.Sequence:
		return slices.ContainsFunc(r.Requests, requestDrains)
	}
	return false
}
