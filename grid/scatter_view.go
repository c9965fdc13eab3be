package grid

import (
	"context"
	"fmt"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/service/scatter"
)

// scatterLook is the number of entries between two checks of a part's context.
const scatterLook = 512

// partView is the leaderView of a part of a read-only scatter. A snapshot cannot change, so there is no
// read set to validate, and no limit on its size.
type partView struct {
	snapshot *scatter.Snapshot
	abandon  func(error)
	// refused is why a read has failed. The part then fails even if its handler goes on, because its
	// result would lack entries.
	refused error
}

func (tx *Tx) readsSnapshot() bool {
	_, ok := tx.view.(*partView)
	return ok
}

// foreignToPart is the error for a key outside the partition of a part.
func (tx *Tx) foreignToPart(spaceName string, key []byte) error {
	return &crossPartitionError{fmt.Sprintf(
		"grid: key %.128q of space %q lies outside partition %d, which this part of %s runs in (skip the key: another part has it)",
		key, spaceName, tx.call.Partition, tx.scope.Task)}
}

func (v *partView) Partitions() int { return v.snapshot.Partitions() }

func (v *partView) Definition(name string) *space.Definition { return v.snapshot.Definition(name) }

func (v *partView) Now() space.Time { return v.snapshot.Now() }

func (v *partView) Room() []space.Op { return nil }

func (v *partView) Abandon(err error) { v.abandon(err) }

func (v *partView) Get(id space.ID, key []byte) (space.Entry, space.Code) {
	e, code := v.snapshot.Get(id, key)
	if code != space.OK && code != space.CodeNotFound {
		v.refuse(code, fmt.Sprintf("key %.128q", key))
	}
	return e, code
}

// Search is not used: Tx.query calls query, which records no read set.
func (v *partView) Search(space.ID, []byte, []byte, int) ([]space.Entry, space.Seq, error) {
	panic("grid: a part of a scatter searches through its transaction")
}

// query returns the matches in the snapshot, or only the first if one is set.
func (v *partView) query(ctx context.Context, def *space.Definition, template, condition []byte, one bool) (found []Entry, err error) {
	filter, err := space.NewFilter(template, condition)
	if err != nil {
		return nil, err
	}
	if filter.All() && !one {
		found = make([]Entry, 0, v.snapshot.Count(def.ID))
	}
	seen := 0
	code := v.snapshot.Scan(def.ID, func(e space.Entry) bool {
		if seen++; seen%scatterLook == 0 && ctx.Err() != nil {
			v.refused = partError(ctx)
			return false
		}
		if !filter.Matches(e.Kind, e.Value) {
			return true
		}
		found = append(found, entryOf(e))
		return !one
	})
	if code != space.OK {
		v.refuse(code, fmt.Sprintf("space %q", def.Name))
	}
	if v.refused != nil {
		return nil, v.refused
	}
	return found, nil
}

func (v *partView) refuse(code space.Code, what string) {
	refusal := &space.Error{Code: code, Detail: "a scatter cannot read " + what}
	if code == space.CodeArchived {
		refusal.Detail += ": entries may be outside memory"
		refusal.Hint = "use Aggregate or a query, which read the archive"
	}
	v.refused = refusal
}
