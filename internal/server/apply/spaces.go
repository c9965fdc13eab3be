package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/gateway/form"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/manage"
	"github.com/spacegrid/spacegrid/internal/encoding/yamlfile"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

// builtinSpace matches the spaces that the grid creates by itself: Redis databases and internal ones.
var builtinSpace = regexp.MustCompile(`^(default|db[1-9]|db1[0-5]|spacegrid\..*)$`)

// spaceSpec is a space as the file declares it. The keys are the flags of space create.
type spaceSpec struct {
	yamlfile.Entry
	given      keySet
	def        space.Definition
	deadLetter string
}

func parseSpace(e yamlfile.Entry) (_ *spaceSpec, err error) {
	s := &spaceSpec{Entry: e, def: space.Definition{Name: e.Key, Shape: space.ShapeFields}}
	d := &s.def
	s.given, err = decode(e, decoders{
		"shape":        value(&d.Shape, space.ParseShape),
		"mode":         value(&d.Mode, space.ParseDistribution),
		"key":          value(&d.Key, verbatim),
		"group":        value(&d.Group, verbatim),
		"routing":      value(&d.Routing, verbatim),
		"lease":        value(&d.Lease, yamlfile.Duration),
		"claim-lease":  value(&d.ClaimLease, yamlfile.Duration),
		"max-attempts": value(&d.MaxAttempts, yamlfile.Int),
		"dead-letter":  value(&s.deadLetter, verbatim),
		"memory-limit": value(&d.MemoryLimit, yamlfile.Size),
		"evict":        value(&d.Evict, space.ParseEviction),
		"max-size":     value(&d.MaxSize, parseMaxSize),
		"offline-for":  value(&d.OfflineFor, parseOfflineFor),
		"large-hashes": value(&d.LargeHashes, yamlfile.Bool),
		"together":     value(&d.Together, yamlfile.Bool),
		"index":        list(s.addIndex(false)),
		"ordered":      list(s.addIndex(true)),
		"field":        list(s.addField),
		"constraint":   list(s.addConstraint),
	})
	return s, err
}

// parseMaxSize returns the default as 0, which is how space create stores it.
func parseMaxSize(text string) (int64, error) {
	n, err := yamlfile.Size(text)
	if n == space.DefaultMaxSize {
		n = 0
	}
	return n, err
}

// parseOfflineFor returns a value for space.Definition, where 0 is the default and -1 is none.
func parseOfflineFor(text string) (time.Duration, error) {
	switch d, err := yamlfile.Duration(text); {
	case d < 0:
		return 0, fmt.Errorf("%v is negative", d)
	case d == space.DefaultOfflineFor:
		return 0, nil
	default:
		return cmp.Or(d, -1), err
	}
}

func (s *spaceSpec) addIndex(ordered bool) func(string) error {
	return func(text string) error {
		fields := strings.Split(text, ",")
		for i := range fields {
			fields[i] = strings.TrimSpace(fields[i])
		}
		s.def.Indexes = append(s.def.Indexes, space.Index{Name: strings.Join(fields, "-"), Fields: fields, Ordered: ordered})
		return nil
	}
}

func (s *spaceSpec) addField(text string) error {
	path, word := declared.CutField(text)
	if word == "text" { // as in space create and import
		word = "string"
	}
	f, err := form.ParseField(path, word)
	s.def.Fields = append(s.def.Fields, f)
	return err
}

// spaceID returns the id of a space, or 0 if there is none of that name.
func spaceID(s *cluster.State, name string) space.ID {
	if def, ok := s.Space(name); ok {
		return def.ID
	}
	return 0
}

func (p *planner) spaces(_ context.Context, f *File) error {
	return inDependencyOrder(f.spaces, func(s *spaceSpec) error {
		if err := p.space(s); err != nil {
			return s.Errorf("%w", err)
		}
		return nil
	})
}

func (p *planner) space(s *spaceSpec) error {
	if err := p.need(access.Own, s.Key); err != nil {
		return err
	}
	state := p.trial.State()
	have, exists := state.Space(s.Key)
	limit, least := s.def.MemoryLimit, space.LeastMemoryLimit(p.Grid.Partitions())
	switch {
	case s.deadLetter != "" && spaceID(state, s.deadLetter) == 0:
		return fmt.Errorf("dead-letter: %w: %q", grid.ErrNoSpace, s.deadLetter)
	case limit > 0 && limit < least && (!exists || have.MemoryLimit != limit):
		return conflictf("memory-limit must be at least %dKiB with %d partitions", least>>10, p.Grid.Partitions())
	case exists:
		return p.alterSpace(s, have)
	}
	if err := s.def.CheckIndexes(); err != nil {
		return err
	}
	return p.control(Change{Action: Create, Kind: "space", Name: s.Key}, func(state *cluster.State) cluster.Command {
		c := &cluster.CreateSpace{Definition: s.def}
		c.Definition.DeadLetter = spaceID(state, s.deadLetter)
		return c
	})
}

func (p *planner) alterSpace(s *spaceSpec, have *space.Definition) error {
	d, want := &diff{given: s.given}, &s.def
	fixed(d, "shape", have.Shape, want.Shape)
	fixed(d, "mode", have.Mode, want.Mode)
	fixed(d, "key", have.Key, want.Key)
	fixed(d, "group", have.Group, want.Group)
	fixed(d, "routing", have.Routing, want.Routing)
	fixed(d, "together", have.Together, want.Together)
	c := cluster.AlterSpace{
		Space:       have.ID,
		Lease:       changed(d, "lease", have.Lease, want.Lease),
		ClaimLease:  changed(d, "claim-lease", have.ClaimLease, want.ClaimLease),
		MaxAttempts: changed(d, "max-attempts", have.MaxAttempts, want.MaxAttempts),
		MemoryLimit: changed(d, "memory-limit", have.MemoryLimit, want.MemoryLimit),
		Evict:       changed(d, "evict", have.Evict, want.Evict),
		LargeHashes: changed(d, "large-hashes", have.LargeHashes, want.LargeHashes),
	}
	if changed(d, "max-size", cmp.Or(have.MaxSize, space.DefaultMaxSize), cmp.Or(want.MaxSize, space.DefaultMaxSize)) != nil {
		c.MaxSize = &want.MaxSize
	}
	if changed(d, "offline-for", offlineFor(have), offlineFor(want)) != nil {
		c.OfflineFor = &want.OfflineFor
	}
	deadLetter := changed(d, "dead-letter", p.Grid.SpaceName(have.DeadLetter), s.deadLetter)
	p.alterIndexes(d, &c, have, want)
	p.alterFields(d, &c, have, want)
	p.alterConstraints(d, &c, have, want)
	if d.err != nil || len(d.details) == 0 {
		return d.err
	}
	return p.control(Change{Alter, "space", s.Key, d.details}, func(state *cluster.State) cluster.Command {
		if deadLetter != nil {
			c.DeadLetter = new(spaceID(state, *deadLetter))
		}
		return &c
	})
}

// offlineFor returns the offline time as an operator writes it.
func offlineFor(def *space.Definition) time.Duration {
	return max(0, cmp.Or(def.OfflineFor, space.DefaultOfflineFor))
}

// alterIndexes matches indexes by their fields, because each port names them in its own way.
func (p *planner) alterIndexes(d *diff, c *cluster.AlterSpace, have, want *space.Definition) {
	in := func(indexes []space.Index, x space.Index) bool {
		return slices.ContainsFunc(indexes, func(y space.Index) bool { return x.Ordered == y.Ordered && slices.Equal(x.Fields, y.Fields) })
	}
	key := map[bool]string{false: "index", true: "ordered"}
	for _, x := range want.Indexes {
		if !in(have.Indexes, x) {
			c.AddIndexes, d.details = append(c.AddIndexes, x), append(d.details, "add "+key[x.Ordered]+" "+strings.Join(x.Fields, ","))
		}
	}
	for _, x := range have.Indexes {
		replaced := slices.ContainsFunc(c.AddIndexes, func(y space.Index) bool { return x.Name == y.Name })
		switch {
		case in(want.Indexes, x), !replaced && !d.given[key[x.Ordered]]:
		case p.drops(fmt.Sprintf("index %s of space %s", x.Name, have.Name)):
			c.DropIndexes, d.details = append(c.DropIndexes, x.Name), append(d.details, "drop "+key[x.Ordered]+" "+strings.Join(x.Fields, ","))
		case replaced:
			d.err = cmp.Or(d.err, conflictf("the index %s exists in another form, and replacing it takes spacegrid apply --prune --yes", x.Name))
		}
	}
}

func (p *planner) alterFields(d *diff, c *cluster.AlterSpace, have, want *space.Definition) {
	for _, x := range want.Fields {
		if !slices.Contains(have.Fields, x) {
			c.AddFields, d.details = append(c.AddFields, x), append(d.details, fmt.Sprintf("declare field %s:%s", x.Path, x.TypeName()))
		}
	}
	for _, x := range have.Fields {
		listed := slices.ContainsFunc(want.Fields, func(y space.Field) bool { return x.Path == y.Path })
		if d.given["field"] && !listed && p.drops(fmt.Sprintf("field %s of space %s", x.Path, have.Name)) {
			c.DropFields, d.details = append(c.DropFields, x.Path), append(d.details, "drop field "+x.Path)
		}
	}
}

// pruneSpaces spares built-in spaces, those that readers fill, and the collision journals of the
// spaces in the file.
func (p *planner) pruneSpaces(ctx context.Context, f *File) error {
	state, kept := p.trial.State(), map[space.ID]bool{}
	for _, s := range f.spaces {
		def, _ := state.Space(s.Key) // the trial has created it
		kept[def.ID], kept[def.Collisions] = true, true
	}
	for _, r := range f.readers {
		for _, t := range r.tables {
			kept[spaceID(state, t.Space)] = true
		}
	}
	var unlisted []space.Definition
	for _, def := range state.Spaces {
		if f.sections["spaces"] && !kept[def.ID] && !builtinSpace.MatchString(def.Name) && def.Source == (space.Source{}) && p.drops("space "+def.Name) {
			unlisted = append(unlisted, def)
		}
	}
	for i := range unlisted {
		// A space's owner may drop it without a right on sinks.
		if err := manage.CheckSpaceDelivered(ctx, p.Grid, &unlisted[i]); err != nil && !errors.Is(err, grid.ErrDenied) {
			return fmt.Errorf("drop space %s: %w", unlisted[i].Name, err)
		}
	}
	return inDependencyOrder(unlisted, func(def space.Definition) error {
		if err := p.need(access.Own, def.Name); err != nil {
			return err
		}
		return p.control(Change{Drop, "space", def.Name, []string{"with all its entries"}}, func(*cluster.State) cluster.Command {
			return &cluster.DropSpace{Space: def.ID}
		})
	})
}
