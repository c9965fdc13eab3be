package bench

import (
	"bytes"
	"context"
	"errors"
	"strconv"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/proof/pacer"
)

// itemOverhead is the encoded size of a viewItem without its key and data.
const itemOverhead = 12

// viewItem is the entry of the spaces of [Views], each of which is named after its mode.
type viewItem struct {
	ID   string `grid:"id,key"`
	Data []byte `grid:"data"`
}

// itemOf returns an item whose encoding, which includes the key, is as long as the operation's value.
func itemOf(op *Op) viewItem {
	return viewItem{ID: string(op.Key), Data: op.Value[min(len(op.Value), itemOverhead+len(op.Key)):]}
}

// createItems creates the space of a mode, unless it exists.
func createItems(ctx context.Context, g *grid.Grid, mode space.Distribution) (space.Definition, error) {
	def := space.Definition{Name: mode.String(), Shape: space.ShapeFields, Key: "id", Mode: mode}
	if known, ok := g.Router().State().Space(def.Name); ok {
		return known.Clone(), nil
	}
	if mode != space.Partitioned {
		def.MaxSize = 1 << 40 // the workload sets the size
	}
	return g.CreateSpace(ctx, def)
}

// itemWriter is a Client that writes items one at a time.
type itemWriter func(context.Context, viewItem) error

// Do writes the items, and ends the run at an error.
func (write itemWriter) Do(ctx context.Context, ops []Op) (Outcome, error) {
	for i := range ops {
		if err := write(ctx, itemOf(&ops[i])); err != nil {
			return Outcome{}, err
		}
	}
	return Outcome{}, nil
}

func (itemWriter) Close() error { return nil }

// openEventual opens the eventual space on the member that a client's number selects.
func (b *viewBench) openEventual(ctx context.Context, client int) (*grid.Eventual[viewItem], error) {
	g := b.members.grids[client%len(b.members.grids)]
	def, err := createItems(ctx, g, space.Eventual)
	if err != nil {
		return nil, err
	}
	return grid.OpenEventual[viewItem](ctx, g, def.Name)
}

func (b *viewBench) dialEventual(ctx context.Context, client int) (Client, error) {
	items, err := b.openEventual(ctx, client)
	return itemWriter(func(ctx context.Context, item viewItem) error { return items.Write(ctx, item) }), err
}

func (b *viewBench) dialPartitioned(ctx context.Context, client int) (Client, error) {
	items, err := grid.OpenSpace[viewItem](ctx, b.members.grids[client%len(b.members.grids)], space.Partitioned.String())
	return itemWriter(func(ctx context.Context, item viewItem) error {
		_, err := items.Write(ctx, item)
		return err
	}), err
}

// itemBatcher is a Client that writes the items of each Do as one batch.
type itemBatcher struct{ gridClient }

func dialItems(g *grid.Grid, mode space.Distribution) Dial {
	return func(ctx context.Context, _ int) (Client, error) {
		def, err := createItems(ctx, g, mode)
		return &itemBatcher{gridClient{g: g, space: def.ID, batch: g.NewBatch()}}, err
	}
}

// Do writes the items, and ends the run at an error.
func (c *itemBatcher) Do(ctx context.Context, ops []Op) (Outcome, error) {
	c.batch.Reset()
	for i := range ops {
		value, err := grid.Marshal(itemOf(&ops[i]))
		if err != nil {
			return Outcome{}, err
		}
		c.batch.Do(space.Op{Code: space.OpWrite, Space: c.space, Key: ops[i].Key, Value: value, Kind: space.KindFields})
	}
	err := c.g.Run(ctx, c.batch)
	for i := 0; i < len(ops) && err == nil; i++ {
		_, err = c.batch.Result(i)
	}
	return Outcome{}, err
}

// lockedMap is the simplest cache that a program could keep itself. It neither copies nor decodes.
type lockedMap struct {
	mu    sync.RWMutex
	items map[string]viewItem
}

func (m *lockedMap) dial(context.Context, int) (Client, error) {
	return itemWriter(func(_ context.Context, item viewItem) error {
		m.mu.Lock()
		defer m.mu.Unlock()
		if m.items == nil {
			m.items = map[string]viewItem{}
		}
		m.items[item.ID] = item
		return nil
	}), nil
}

func (m *lockedMap) read(_ context.Context, key any) (viewItem, error) {
	m.mu.RLock()
	item, ok := m.items[key.(string)]
	m.mu.RUnlock()
	if !ok {
		return item, grid.ErrNotFound
	}
	return item, nil
}

// visibilityProbe is a Client with a key of its own.
type visibilityProbe struct {
	key    string
	writer *grid.Eventual[viewItem]
	views  []*grid.Eventual[viewItem]
	pace   pacer.Pacer
}

// Do writes a new value, and polls until all views have it.
func (p *visibilityProbe) Do(ctx context.Context, _ []Op) (Outcome, error) {
	item := viewItem{ID: p.key, Data: strconv.AppendInt(nil, time.Now().UnixNano(), 10)}
	if err := p.writer.Write(ctx, item); err != nil {
		return Outcome{}, err
	}
	for waiting := p.views; len(waiting) > 0; {
		switch seen, err := waiting[0].Read(ctx, p.key); {
		case err != nil && !errors.Is(err, grid.ErrNotFound):
			return Outcome{}, err
		case bytes.Equal(seen.Data, item.Data):
			waiting = waiting[1:]
		case !p.pace.Pause(ctx, probePoll):
			return Outcome{}, errors.Join(errors.New("bench: a write did not become visible"), context.Cause(ctx))
		}
	}
	return Outcome{}, nil
}

func (p *visibilityProbe) Close() error {
	p.pace.Close()
	return nil
}
