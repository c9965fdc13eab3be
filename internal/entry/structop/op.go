// Package structop connects requests of package structure with the operations of a grid, for the ports and the
// typed API.
//
// [Op] wraps a request, grid.Batch.Do or grid.Tx.Do runs it, and [Result] unwraps the outcome. A refusal is the
// error of the space.Code with the same number. [Waiters] block until a structure has elements.
package structop

import (
	"fmt"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

// Op returns the operation that runs a request on the structure under a key. The caller sets its Space, and may
// set its Lease, which applies if the request creates the structure.
func Op(key []byte, r structure.Request) space.Op { return OpWith(new(structure.Coder), key, r) }

// OpWith is Op with the caller's coder.
func OpWith(k *structure.Coder, key []byte, r structure.Request) space.Op {
	const usualBytes = 160
	return space.Op{Code: space.OpStructure, Key: key, Value: k.Encode(make([]byte, 0, usualBytes), r)}
}

// Fields returns the entry that a read of a map has found, if that is an entry of fields: a small hash.
func Fields(r *space.Result) (fields []byte, ok bool) {
	if len(r.Entries) == 1 && r.Entries[0].Kind == space.KindFields {
		return r.Entries[0].Value, true
	}
	return nil, false
}

// Result returns the outcome of the operation of a request, which has succeeded. If a read has found an entry
// of fields, Result runs the request on those.
func Result(req structure.Request, r *space.Result) (structure.Result, error) {
	if fields, ok := Fields(r); ok {
		var e structure.Editor
		e.Reset(structure.MapOf(fields))
		result, refusal := e.DoWhole(req)
		return result, space.Code(refusal).Err()
	}
	if len(r.Entries) != 1 {
		return structure.Result{}, fmt.Errorf("%w: the operation has no result of a structure", space.ErrInvalid)
	}
	return structure.DecodeResult(r.Entries[0].Value)
}

// Outcome is the inverse of Result.
func Outcome(kind structure.Kind, r *structure.Result) space.Result {
	return space.Result{Entries: []space.Entry{{Kind: space.Kind(kind), Value: r.Append(nil)}}}
}

// Root returns what an entry says about its structure. ok is false if it is none.
func Root(kind space.Kind, value []byte) (root structure.Root, ok bool) {
	return structure.ParseRoot(structure.Kind(kind), value)
}
