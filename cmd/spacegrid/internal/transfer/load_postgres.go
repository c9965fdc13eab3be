package transfer

import (
	"context"
	"slices"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/writer/postgres"
)

// LoadPostgres writes the entries in a sink's database into the grid that a's flags name.
func LoadPostgres(ctx context.Context, a *cli.App, w *postgres.Writer, o LoadOptions) error {
	return (&app{a}).load(ctx, postgresOrigin{w, o.Spaces}, o)
}

// postgresOrigin is the database of a sink as an origin.
type postgresOrigin struct {
	w      *postgres.Writer
	wanted []string // spaces; empty: all
}

func (o postgresOrigin) survey(ctx context.Context) (*holding, error) {
	h := holding{absent: "the sink never received them: recover their entries from another source"}
	var err error
	if h.grid, err = o.w.Partitions(ctx); err != nil {
		return nil, err
	}
	if h.letters, err = readLetters(ctx, o.w); err != nil {
		return nil, err
	}
	positions, err := o.w.Positions(ctx)
	if err != nil {
		return nil, err
	}
	for _, at := range positions {
		defs, err := o.w.Definitions(ctx, at.Partition)
		if err != nil {
			return nil, err
		}
		if err := h.add(heldPart{id: at.Partition, clock: at.Clock, spaces: defs, torn: at.Torn}); err != nil {
			return nil, err
		}
	}
	return &h, o.checkWhole(ctx, &h)
}

// checkWhole refuses spaces that cannot be read back, before anything is written.
func (o postgresOrigin) checkWhole(ctx context.Context, h *holding) error {
	for i := range h.parts {
		for _, def := range h.parts[i].spaces {
			if len(o.wanted) > 0 && !slices.Contains(o.wanted, def.Name) {
				continue
			}
			if err := o.w.CheckWhole(ctx, def.Name); err != nil {
				return err
			}
		}
	}
	return nil
}

func (o postgresOrigin) entries(ctx context.Context, p space.PartitionID, def *space.Definition, fn func(*space.Entry) error) error {
	return o.w.Entries(ctx, p, def, func(e *space.Entry, _ space.Time) error { return fn(e) })
}

func (o postgresOrigin) elements(ctx context.Context, p space.PartitionID, def *space.Definition, root *space.Entry, fn func(id, value []byte) error) error {
	return o.w.Elements(ctx, p, def.ID, root.Key, fn)
}
