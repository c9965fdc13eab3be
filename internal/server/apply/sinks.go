package apply

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/internal/encoding/yamlfile"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/server/sinkkinds"
)

// sinkSpec is a sink as the file declares it. The keys are the flags of sink add. Pausing is not
// among them, so applying a file never resumes a sink.
type sinkSpec struct {
	yamlfile.Entry
	given  keySet
	sink   cluster.Sink
	spaces []string
}

func parseSink(e yamlfile.Entry) (_ *sinkSpec, err error) {
	s := &sinkSpec{Entry: e}
	s.given, err = decode(e, decoders{
		"kind":     value(&s.sink.Kind, verbatim),
		"required": value(&s.sink.Required, yamlfile.Bool),
		"space":    list(func(name string) error { s.spaces = append(s.spaces, name); return nil }),
		"config":   func(e yamlfile.Entry) (err error) { s.sink.Config, err = e.Document(); return err },
	})
	if err != nil {
		return nil, err
	}
	if !sinkkinds.Known(s.sink.Kind) {
		return nil, e.Errorf("kind must be postgres, writer, kafka or nats")
	}
	if err := sinkkinds.Check(s.sink.Kind, s.sink.Config); err != nil {
		return nil, e.Errorf("config: %w", err)
	}
	s.sink.Name, s.sink.Spaces = e.Key, strings.Join(slices.Compact(slices.Sorted(slices.Values(s.spaces))), ",")
	if !s.given["required"] {
		s.sink.Required = sinkkinds.RequiredByDefault(s.sink.Kind, s.sink.Config)
	}
	return s, nil
}

func (p *planner) sinks(_ context.Context, f *File) error {
	for _, s := range f.sinks {
		if err := p.sink(s); err != nil {
			return s.Errorf("%w", err)
		}
	}
	return nil
}

func (p *planner) sink(s *sinkSpec) error {
	state, want := p.trial.State(), &s.sink
	if err := cmp.Or(p.need(access.Operate, ""), sinkkinds.CheckLevel(state.Level, want.Kind, want.Config)); err != nil {
		return err
	}
	for _, name := range s.spaces {
		if spaceID(state, name) == 0 {
			return fmt.Errorf("%w: %q", grid.ErrNoSpace, name)
		}
	}
	i := slices.IndexFunc(state.Sinks, func(x cluster.Sink) bool { return x.Name == want.Name })
	if i < 0 {
		return p.control(Change{Action: Create, Kind: "sink", Name: s.Key}, func(*cluster.State) cluster.Command { return &cluster.AddSink{Sink: *want} })
	}
	have, d := &state.Sinks[i], &diff{given: s.given}
	fixed(d, "kind", cmp.Or(have.Kind, "store"), want.Kind)
	fixed(d, "space", cmp.Or(have.Spaces, "all"), cmp.Or(want.Spaces, "all"))
	c := &cluster.AlterSink{Name: want.Name, Required: changed(d, "required", have.Required, want.Required)}
	if !yamlfile.Equal(have.Config, want.Config) { // new text would reopen the sink
		c.Config, d.details = &want.Config, append(d.details, "new config")
	}
	if d.err != nil {
		return d.err
	}
	return p.control(Change{Alter, "sink", s.Key, d.details}, func(*cluster.State) cluster.Command { return c })
}

// pruneSinks spares the sinks that a file cannot declare: the store, those of readers, and those of
// a program's own kinds.
func (p *planner) pruneSinks(ctx context.Context, f *File) error {
	state := p.trial.State()
	for _, x := range state.Sinks {
		listed := slices.ContainsFunc(f.sinks, func(s *sinkSpec) bool { return s.Key == x.Name })
		ofReader := slices.ContainsFunc(state.Readers, func(r cluster.Reader) bool { return r.Sink == x.ID })
		if !f.sections["sinks"] || listed || ofReader || !sinkkinds.Known(x.Kind) || !p.drops("sink "+x.Name) {
			continue
		}
		if err := p.need(access.Operate, ""); err != nil {
			return err
		}
		if err := p.Grid.CheckDelivered(ctx, x.Name); err != nil {
			return fmt.Errorf("drop sink %s: %w", x.Name, err)
		}
		err := p.control(Change{Action: Drop, Kind: "sink", Name: x.Name}, func(*cluster.State) cluster.Command { return &cluster.RemoveSink{Name: x.Name} })
		if err != nil {
			return err
		}
	}
	return nil
}
