package grid

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/msgp"
)

// Collision is an entry of the journal of an eventual space with values of type T. The journal of
// the space NAME is the ordinary space NAME-collisions. It keeps the newest 1,024 entries of each
// partition, up to 8 MiB. To merge by a rule of your own, claim its entries as jobs.
type Collision[T any] struct {
	ID  string    `grid:"id,key"`
	Key string    `grid:"key"` // in the eventual space
	At  time.Time `grid:"at"`  // when it was committed
	// Reason is one of:
	//   - "overwritten": Lost was the entry's value, and a later write that had not seen it has won.
	//   - "outdated": Lost arrived after a later write.
	//   - "removed": Lost arrived after the entry was deleted or had expired.
	//   - "unfit": Lost could not be applied; see Error.
	//   - "late": Lost was more than 24 hours old.
	Reason string `grid:"reason"`
	Error  string `grid:"error,omitempty"`
	// Instance names the process whose write arrived: the winner for "overwritten", otherwise the loser.
	Instance string `grid:"instance"`

	// Op is what lost: "write", "change", "delete" or "renew". Of a change, Lost has only the fields
	// that it would have set.
	Op     string    `grid:"op"`
	Lost   *T        `grid:"lost,omitempty"`
	LostAt time.Time `grid:"lost_at,omitempty"`
	// Kept is the entry afterwards, or nil if there is none.
	Kept   *T        `grid:"kept,omitempty"`
	KeptAt time.Time `grid:"kept_at,omitempty"`
}

func (Collision[T]) holdsEntries() {}

// ReplayCollision repeats the write that lost a collision in an eventual space, waits until that is
// committed, and removes the collision from the journal. id is [Collision].ID. It returns ErrNotFound
// if the journal has no such entry.
func (g *Grid) ReplayCollision(ctx context.Context, spaceName, id string) error {
	def, err := g.Describe(ctx, spaceName)
	if err != nil {
		return err
	}
	if def.Mode != space.Eventual {
		return &space.Error{Code: space.CodeInvalid, Detail: fmt.Sprintf("space %q is not eventual, and has no collisions", spaceName)}
	}
	entry := space.Op{Code: space.OpRead, Space: def.Collisions, Key: []byte(id)}
	found, err := g.do(ctx, entry)
	if errors.Is(err, ErrNotFound) {
		return &space.Error{Code: space.CodeNotFound, Detail: fmt.Sprintf("space %q has no collision %q", spaceName, id)}
	}
	if err != nil {
		return err
	}
	op, ok := lostOp(found.Entries[0].Value)
	if !ok {
		return &space.Error{Code: space.CodeInvalid, Detail: fmt.Sprintf("the entry %q of the journal does not describe a write", id)}
	}
	op.Space = def.ID // the journal outlives a space that is dropped and created again
	if _, err := g.do(ctx, op); err != nil && (op.Code != space.OpTake || !errors.Is(err, ErrNotFound)) {
		return fmt.Errorf("grid: replay collision %q: %w", id, err)
	}
	if err = g.Sync(ctx); err == nil {
		entry.Code = space.OpTake
		_, err = g.do(ctx, entry)
	}
	if err != nil && !errors.Is(err, ErrNotFound) {
		return fmt.Errorf("grid: collision %q was replayed, but is still in the journal (do not replay it again): %w", id, err)
	}
	return nil
}

// lostOp returns the operation that an entry of a journal records.
func lostOp(entry []byte) (space.Op, bool) {
	if encoded, ok := bytesField(entry, "command"); ok {
		var c space.Command
		if space.DecodeCommand(&c, encoded) != nil || len(c.Ops) != 1 {
			return space.Op{}, false
		}
		return c.Ops[0], true
	}
	op := space.Op{Code: space.OpWrite}
	var hasKey, hasValue bool
	op.Key, hasKey = bytesField(entry, "key")
	if op.Value, hasValue = bytesField(entry, "lost"); !hasValue {
		op.Kind = space.KindFields
		op.Value, hasValue = msgp.Field(entry, "lost")
	}
	return op, hasKey && hasValue
}

// bytesField returns the content of a field that is a string or bytes.
func bytesField(fields []byte, name string) ([]byte, bool) {
	field, ok := msgp.Field(fields, name)
	if !ok {
		return nil, false
	}
	content, _, err := msgp.ReadString(field)
	if err != nil {
		content, _, err = msgp.ReadBytes(field)
	}
	return content, err == nil
}
