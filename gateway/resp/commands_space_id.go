package resp

import (
	"errors"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
)

// spaceWriteWithID is SPACE.WRITE under the next id of the table's sequence. It answers with the id and the version.
func spaceWriteWithID(cs *connState, def *space.Definition, op space.Op) {
	ids, err := cs.commands.grid.NextIDs(cs.ctx, def.Name, 1)
	if refused, ok := errors.AsType[*space.Error](err); ok && refused.Code == space.CodeUnreachable {
		cs.error("UNAVAILABLE The space has no ids in reserve, and its database does not answer. The command had no effect.")
		return
	}
	if err != nil {
		cs.fail(err)
		return
	}
	declared.SetID(def, &op, ids[0])
	r, err := cs.runSpaceOp(op)
	if err != nil {
		cs.fail(err)
		return
	}
	cs.out.Array(2)
	cs.out.Int(ids[0])
	cs.out.Int(int64(r.Version))
}
