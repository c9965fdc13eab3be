package grid

import (
	"context"
	"errors"
	"fmt"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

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
