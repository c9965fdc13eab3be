package tail

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
)

const (
	// cursorSpace has the cursors of recoveries.
	cursorSpace = internalPrefix + "recoveries"
	// cursorLease is how long a recovery can be continued. Afterwards, what it has written counts as conflicts.
	cursorLease = 30 * 24 * time.Hour
)

// cursor is how far the recovery of a file has come in one partition. It is an entry of that partition, and is written last by
// the command that writes the lines, so its version is above theirs and below that of every later write.
type cursor struct {
	Line int `json:"line"` // the last that was written or skipped
	// Open says that this line was written, and that its structure continues in the next.
	Open bool `json:"open,omitempty"`

	key     []byte
	version space.Seq // 0 before the first write
}

// readCursors returns a file's cursor for each partition. def is nil if no recovery has made their space yet.
func readCursors(ctx context.Context, g *grid.Grid, def *space.Definition, file string) ([]cursor, error) {
	cursors := make([]cursor, g.Partitions())
	// Keys are tried until each partition has one. That takes about n log n hashes.
	for n, missing := 0, len(cursors); missing > 0; n++ {
		key := fmt.Appendf(nil, "%s/%d", file, n)
		if c := &cursors[space.PartitionOf(key, len(cursors))]; c.key == nil {
			c.key, missing = key, missing-1
		}
	}
	if def == nil {
		return cursors, nil
	}
	b := g.NewBatch()
	for i := range cursors {
		b.Get(def.ID, cursors[i].key)
	}
	if err := g.Run(ctx, b); err != nil {
		return nil, err
	}
	for i := range cursors {
		e, err := b.Entry(i)
		if err == nil {
			cursors[i].version, err = e.Version, json.Unmarshal(e.Value, &cursors[i])
		}
		if err != nil && !errors.Is(err, grid.ErrNotFound) {
			return nil, fmt.Errorf("read the progress of earlier runs: %w", err)
		}
	}
	return cursors, nil
}

// op returns the write of the cursor. It fails if another run has moved it.
func (c *cursor) op(id space.ID) space.Op {
	op := space.Op{
		Code: space.OpWrite, Space: id, Key: c.key, Match: c.version, Lease: cursorLease,
		Value: fmt.Appendf(nil, `{"line":%d,"open":%t}`, c.Line, c.Open),
	}
	if c.version == 0 {
		op.Mode = space.ModeInsert
	}
	return op
}
