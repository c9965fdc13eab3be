package apply

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/encoding/yamlfile"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/server/sinkkinds"
)

// readerSpec is a reader as the file declares it. The keys are the flags of reader add.
type readerSpec struct {
	yamlfile.Entry
	kind, config string
	tables       []source.Table
}

func parseReader(e yamlfile.Entry) (_ *readerSpec, err error) {
	s := &readerSpec{Entry: e, kind: sinkkinds.Postgres}
	_, err = decode(e, decoders{
		"kind":   value(&s.kind, verbatim),
		"config": func(e yamlfile.Entry) (err error) { s.config, err = e.Document(); return err },
	})
	if err != nil {
		return nil, err
	}
	kind, known := sinkkinds.Readers()[s.kind]
	if !known {
		return nil, e.Errorf("kind must be postgres")
	}
	if s.tables, err = kind.Tables(s.config); err != nil {
		return nil, e.Errorf("config: %w", err)
	}
	return s, nil
}

func (s *readerSpec) fills(name string) bool {
	return slices.ContainsFunc(s.tables, func(t source.Table) bool { return t.Space == name })
}

func (p *planner) readers(ctx context.Context, f *File) error {
	for _, s := range f.readers {
		if err := p.reader(ctx, s); err != nil {
			return s.Errorf("%w", err)
		}
	}
	return nil
}

// reader plans one reader. A new one is checked only when its step runs, so that a new grid gets its
// administrator while the database is down.
func (p *planner) reader(ctx context.Context, s *readerSpec) error {
	known := p.trial.State().Readers
	i := slices.IndexFunc(known, func(r cluster.Reader) bool { return r.Name == s.Key })
	switch {
	case i < 0 || engine.Cluster.IsDeclared(&known[i]):
		p.steps = append(p.steps, step{Change{Action: Create, Kind: "reader", Name: s.Key}, func(ctx context.Context) error {
			return p.Grid.AddReader(ctx, s.Key, s.kind, s.config)
		}})
	case known[i].Removing || known[i].Kind != s.kind:
		return conflictf("the reader is being removed, or is of another kind")
	case known[i].Digest == source.Digest(s.config):
		return nil
	default:
		if err := p.alterReader(ctx, s); err != nil {
			return err
		}
	}
	for _, t := range s.tables {
		if err := p.need(access.Own, t.Space); err != nil {
			return err
		}
		if spaceID(p.trial.State(), t.Space) == 0 { // the reader will create it, and a sink may name it
			p.trial.Apply(cluster.EncodeCommand(&cluster.CreateSpace{Definition: space.Definition{Name: t.Space, Shape: space.ShapeFields}}))
		}
	}
	return p.need(access.Operate, "")
}

// alterReader plans new settings. Leaving a table out ends its following or writing, so it takes pruning.
func (p *planner) alterReader(ctx context.Context, s *readerSpec) error {
	state := p.trial.State()
	if state.Level < space.LevelOrdered {
		return conflictf("the reader was added with other text, and altering it needs level %d, but the grid is at %d", space.LevelOrdered, state.Level)
	}
	details := []string{"new config"}
	for i := range state.Spaces {
		def := &state.Spaces[i]
		if def.Source.Reader != s.Key || s.fills(def.Name) {
			continue
		}
		if !p.prune {
			return conflictf("the reader has the space %s, and taking its table out takes spacegrid apply --prune --yes", def.Name)
		}
		if details = append(details, "release space "+def.Name); !def.Source.ReadOnly {
			if err := p.Grid.CheckDelivered(ctx, s.Key, def.Name); err != nil {
				return err
			}
		}
	}
	if _, err := p.Grid.CheckReader(ctx, s.Key, s.kind, s.config); err != nil {
		return err
	}
	p.steps = append(p.steps, step{Change{Alter, "reader", s.Key, details}, func(ctx context.Context) error {
		return p.Grid.AlterReader(ctx, s.Key, s.config, false)
	}})
	return nil
}

// pruneReaders spares the readers of a program's own kinds.
func (p *planner) pruneReaders(ctx context.Context, f *File) error {
	for _, r := range p.trial.State().Readers {
		listed := slices.ContainsFunc(f.readers, func(s *readerSpec) bool { return s.Key == r.Name })
		if _, known := sinkkinds.Readers()[r.Kind]; !f.sections["readers"] || listed || !known && !engine.Cluster.IsDeclared(&r) || !p.drops("reader "+r.Name) {
			continue
		}
		err := p.need(access.Operate, "")
		if err == nil && r.Sink != 0 {
			err = p.Grid.CheckDelivered(ctx, r.Name)
		}
		if err != nil {
			return fmt.Errorf("drop reader %s: %w", r.Name, err)
		}
		p.steps = append(p.steps, step{Change{Action: Drop, Kind: "reader", Name: r.Name}, func(ctx context.Context) error {
			if err := p.Grid.RemoveReader(ctx, r.Name, false); !errors.Is(err, grid.ErrNotFound) {
				return err
			}
			return nil
		}})
	}
	return nil
}
