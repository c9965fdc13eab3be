package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/table"
	"github.com/spacegrid/spacegrid/gateway/form"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/admin/manage"
	"github.com/spacegrid/spacegrid/internal/encoding/sqltype"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
	"github.com/spacegrid/spacegrid/internal/entry/private"
	"github.com/spacegrid/spacegrid/internal/status/overview"
)

// spaceView is a definition as JSON shows it.
type spaceView struct {
	ID space.ID `json:"id"`
	form.Definition
	Views *overview.SpaceViews `json:"views,omitempty"` // only from describe
}

func viewOf(g *grid.Grid, d *space.Definition) spaceView {
	return spaceView{ID: d.ID, Definition: form.DefinitionOf(g, d)}
}

// indexText says what an index is over, and whether it serves yet.
func indexText(x *form.Index) string {
	text := "(" + strings.Join(x.Fields, ",") + ")"
	if x.Ordered {
		text += " ordered"
	}
	if x.Building != nil {
		text += fmt.Sprintf(", being built: %.0f %%", 100**x.Building)
	}
	return text
}

func (v *spaceView) indexes() string {
	parts := make([]string, len(v.Indexes))
	for i := range v.Indexes {
		parts[i] = v.Indexes[i].Name + indexText(&v.Indexes[i])
	}
	return strings.Join(parts, " ")
}

func (a *app) spacesCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "spaces",
		Short: "List the spaces",
		Args:  cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return a.WithGrid(c.Context(), func(ctx context.Context, g *grid.Grid) error {
				defs, err := g.Spaces(ctx)
				if err != nil {
					return err
				}
				views := make([]spaceView, len(defs))
				for i := range defs {
					views[i] = viewOf(g, &defs[i])
				}
				return a.Show(views, spacesTable(g, defs...))
			})
		},
	}
}

func (a *app) spaceCommand() *cobra.Command {
	c := &cobra.Command{Use: "space", Short: "Create, describe, alter, clear or drop a space", Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error { return c.Help() }}
	c.AddCommand(a.spaceCreateCommand(), a.spaceDescribeCommand(), a.spaceAlterCommand(), a.spaceClearCommand(), a.spaceDropCommand())
	return c
}

// termFlags are what may be said of a space when it is created and later.
type termFlags struct {
	indexes, ordered, fields []string
	constraints              []string
	claimLease               time.Duration
	maxAttempts              int
	deadLetter               string
	memoryLimit              cli.ByteSize
	evict                    string
	mode                     modeFlags
}

func (f *termFlags) register(c *cobra.Command) {
	f.mode.register(c)
	c.Flags().StringArrayVar(&f.indexes, "index", nil, "index on a field, or on several: a,b (repeatable)")
	c.Flags().StringArrayVar(&f.ordered, "ordered", nil, "like --index, but the last field also supports comparisons, ranges and query --order")
	c.Flags().StringArrayVar(&f.fields, "field", nil, "declare a field and its type as path:type, such as seats:int, id:uuid, 'size:enum(S|M|L)' or 'price:decimal(12,2)' (repeatable)")
	c.Flags().StringArrayVar(&f.constraints, "constraint", nil, constraintUsage)
	c.Flags().DurationVar(&f.claimLease, "claim-lease", 0, "default lease of a claim; 0 means 30s")
	c.Flags().IntVar(&f.maxAttempts, "max-attempts", 0, "how many claims of an entry may end without an ack; 0 means no limit")
	c.Flags().StringVar(&f.deadLetter, "dead-letter", "", "space that an entry moves to after --max-attempts")
	c.Flags().Var(&f.memoryLimit, "memory-limit", "memory limit for entries, such as 64MiB, and at least 64KiB per partition; --evict says what happens there; 0 means no limit")
	c.Flags().StringVar(&f.evict, "evict", space.EvictToArchive.String(), evictUsage)
}

// parse returns the indexes and the declared fields.
func (f *termFlags) parse() (indexes []space.Index, fields []space.Field, err error) {
	for i, list := range [][]string{f.indexes, f.ordered} {
		for _, x := range list {
			names := strings.Split(x, ",")
			indexes = append(indexes, space.Index{Name: strings.Join(names, "-"), Fields: names, Ordered: i == 1})
		}
	}
	for _, x := range f.fields {
		path, word := declared.CutField(x)
		if word == table.Text.String() { // what import --type calls it
			word = predicate.String.String()
		}
		field, err := form.ParseField(path, word)
		if err != nil {
			return nil, nil, err
		}
		fields = append(fields, field)
	}
	return indexes, fields, nil
}

// alterMemory adds the memory limit and the eviction policy to an alteration, if they are given.
func (f *termFlags) alterMemory(c *cobra.Command, change *grid.Alteration) error {
	if c.Flags().Changed("memory-limit") {
		change.MemoryLimit = (*int64)(&f.memoryLimit)
	}
	policy, err := space.ParseEviction(f.evict)
	if c.Flags().Changed("evict") {
		change.Evict = &policy
	}
	return err
}

func (a *app) spaceCreateCommand() *cobra.Command {
	var shape, mode string
	var def space.Definition
	var terms termFlags
	c := &cobra.Command{
		Use:   "create NAME",
		Short: "Create a space",
		Example: `  spacegrid space create seats --key id --index section --ordered section,price
  spacegrid space create sessions --shape bytes --lease 30m
  spacegrid space create pages --shape bytes --memory-limit 1GiB --evict allkeys-lru
  spacegrid space create prices --key id --mode replicated --max-size 1GiB
  spacegrid space create jobs --key id --group customer --routing customer --max-attempts 5 --dead-letter failed`,
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			def.Name, def.ClaimLease, def.MaxAttempts, def.MemoryLimit = args[0], terms.claimLease, terms.maxAttempts, int64(terms.memoryLimit)
			var err error
			if def.Shape, err = space.ParseShape(shape); err != nil {
				return err
			}
			if def.Evict, err = space.ParseEviction(terms.evict); err != nil {
				return err
			}
			if err := terms.mode.define(c, mode, &def); err != nil {
				return err
			}
			if def.Indexes, def.Fields, err = terms.parse(); err != nil {
				return err
			}
			if def.Constraints, err = terms.parseConstraints(def.Name); err != nil {
				return err
			}
			return a.WithGrid(c.Context(), func(ctx context.Context, g *grid.Grid) error {
				if terms.deadLetter != "" {
					if def.DeadLetter, err = g.DeadLetterSpace(ctx, terms.deadLetter, def.Shape); err != nil {
						return err
					}
				}
				made, err := g.CreateSpace(ctx, def)
				if err != nil {
					return err
				}
				v := viewOf(g, &made)
				if v.Warning = declared.Scattered(&made, g.Partitions()); v.Warning != "" {
					a.Notef("warning: %s (--routing %s)", v.Warning, made.Group)
				}
				v.Warning = declared.Warning(&made, g.Partitions())
				return a.Show(v, spacesTable(g, made))
			})
		},
	}
	c.Flags().StringVar(&shape, "shape", "fields", "any, fields or bytes")
	c.Flags().StringVar(&mode, "mode", "partitioned", "partitioned; replicated (every member holds a copy for local reads); or eventual (writes are local too, and are merged later)")
	c.Flags().StringVar(&def.Key, "key", "", "field that supplies an entry's key")
	c.Flags().StringVar(&def.Group, "group", "", "FIFO group field: takes and claims return entries with the same value in order, one at a time; pass it as --routing too")
	c.Flags().StringVar(&def.Routing, "routing", "", "field whose text is the {tag} of every key, so that equal values share a partition")
	c.Flags().BoolVar(&def.Together, "together", false, "keep all keys in one partition: any transaction or script is one command, and one leader serves them all")
	c.Flags().BoolVar(&def.LargeHashes, "large-hashes", false, largeHashesUsage)
	c.Flags().DurationVar(&def.Lease, "lease", 0, "default lease of entries; 0 means no expiry")
	terms.register(c)
	return c
}

const evictUsage = "at the memory limit: archive (move entries without a lease to the stores), noeviction (refuse writes), or delete by " +
	"allkeys-lru, allkeys-lfu, allkeys-random, or among entries with a lease by volatile-lru, volatile-lfu, volatile-random, volatile-ttl"

const largeHashesUsage = "keep a Redis hash of over 512 fields or 64KiB as a map: cheap to write, but hidden from queries"

// alterable are the flags that say what to alter.
var alterable = []string{"index", "ordered", "field", "claim-lease", "max-attempts", "dead-letter", "memory-limit", "evict", "max-size", "offline-for", "drop-index", "drop-field", "lease", "large-hashes", "constraint", "drop-constraint"}

func (a *app) spaceAlterCommand() *cobra.Command {
	var terms termFlags
	var change grid.Alteration
	var lease time.Duration
	var largeHashes, rewrite, round bool
	c := &cobra.Command{
		Use:   "alter NAME",
		Short: "Change the indexes, declared fields, constraints, limits and claim settings of a space",
		Long: `Change the indexes, declared fields, limits and claim settings of a space. The changes
are applied atomically. A new index is used once it covers every entry; describe shows
its progress. Entries that do not fit a declared field are counted, not converted;
--rewrite converts the values of a decimal field while the space is in use. A new
constraint is refused if a stored entry breaks it. The name and the
mode of a space cannot be changed.`,
		Example: `  spacegrid space alter seats --ordered price --drop-index section
  spacegrid space alter customers --constraint 'unique (email)'
  spacegrid space alter jobs --claim-lease 5m --max-attempts 3 --dead-letter failed
  spacegrid space alter orders --field 'total:decimal(12,2)' --rewrite`,
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			if !slices.ContainsFunc(alterable, c.Flags().Changed) {
				return cli.Usagef("say what to alter")
			}
			var err error
			if change.AddIndexes, change.AddFields, err = terms.parse(); err != nil {
				return err
			}
			if change.AddConstraints, err = terms.parseConstraints(args[0]); err != nil {
				return err
			}
			if err := terms.mode.alter(c, &change); err != nil {
				return err
			}
			if c.Flags().Changed("lease") {
				change.Lease = &lease
			}
			if c.Flags().Changed("large-hashes") {
				change.LargeHashes = &largeHashes
			}
			if c.Flags().Changed("claim-lease") {
				change.ClaimLease = &terms.claimLease
			}
			if c.Flags().Changed("max-attempts") {
				change.MaxAttempts = &terms.maxAttempts
			}
			if c.Flags().Changed("dead-letter") {
				change.DeadLetter = &terms.deadLetter
			}
			if err := terms.alterMemory(c, &change); err != nil {
				return err
			}
			switch {
			case rewrite:
				return a.alterAndRewrite(c.Context(), args[0], change, round)
			case round:
				return cli.Usagef("--round needs --rewrite")
			}
			return a.WithGrid(c.Context(), func(ctx context.Context, g *grid.Grid) error {
				def, err := g.AlterSpace(ctx, args[0], change)
				if err == nil {
					err = a.describe(ctx, g, &def)
				}
				if err == nil {
					a.noteOtherTypes(ctx, g, def.Name, change.AddFields)
					a.noteObstacle(&def)
				}
				return err
			})
		},
	}
	terms.register(c)
	c.Flags().DurationVar(&lease, "lease", 0, "default lease of entries that are written from now on; 0 means no expiry")
	c.Flags().BoolVar(&largeHashes, "large-hashes", false, largeHashesUsage)
	c.Flags().BoolVar(&rewrite, "rewrite", false, "convert the stored values of the decimal fields that --field declares; nothing is altered unless all fit")
	c.Flags().BoolVar(&round, "round", false, "with --rewrite, round values that have more places than the field's scale, half away from zero")
	c.Flags().StringArrayVar(&change.DropIndexes, "drop-index", nil, "drop the index with this name (repeatable)")
	c.Flags().StringArrayVar(&change.DropConstraints, "drop-constraint", nil, "drop the constraint with this name (repeatable)")
	c.Flags().StringArrayVar(&change.DropFields, "drop-field", nil, "remove the declaration of a field (repeatable)")
	return c
}

// describe shows all that a definition says, a line each.
func (a *app) describe(ctx context.Context, g *grid.Grid, d *space.Definition) error {
	v := spaceView{ID: d.ID}
	var err error
	if v.Definition, err = form.Describe(ctx, g, d); err != nil {
		return err
	}
	t := &cli.Table{Header: []string{"SPACE", v.Name}}
	line := func(what, text string) {
		if text != "" {
			t.Add(what, text)
		}
	}
	line("shape", v.Shape)
	line("key", strings.Join(private.Space.KeyNames(d), ", "))
	line("lease", v.Lease)
	line("group", v.Group)
	line("routing", v.Routing)
	for _, alias := range d.Aliases {
		line("alias "+alias.Name, "stored as "+alias.Stored)
	}
	line("warning", v.Warning)
	if d.Together {
		t.Add("keys", "together in one partition")
	}
	if d.LargeHashes {
		t.Add("large hashes", "as maps")
	}
	line("claim lease", v.ClaimLease)
	if v.MaxAttempts > 0 {
		t.Add("max attempts", v.MaxAttempts)
	}
	line("dead letters", v.DeadLetter)
	if v.MemoryLimit > 0 {
		t.Add("memory limit", humanize.IBytes(uint64(v.MemoryLimit)))
	}
	line("evict", v.Evict)
	if v.SharedLimit {
		t.Add("limit shared by", "the Redis databases")
	}
	for i := range v.Indexes {
		t.Add("index "+v.Indexes[i].Name, indexText(&v.Indexes[i]))
	}
	for _, f := range v.Fields {
		t.Add("field "+f.Path, f.TypeName()+sqltype.Mark(f.Column).Suffix())
	}
	describeConstraints(t, d)
	v.Views = a.describeMode(ctx, t, d)
	return a.Show(v, t)
}

func (a *app) spaceDescribeCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "describe NAME",
		Short: "Show the definition of a space, and the state of its views",
		Args:  cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			return a.WithGrid(c.Context(), func(ctx context.Context, g *grid.Grid) error {
				def, err := g.Describe(ctx, args[0])
				if err != nil {
					return err
				}
				return a.describe(ctx, g, &def)
			})
		},
	}
}

func (a *app) spaceDropCommand() *cobra.Command {
	var yes, force bool
	c := &cobra.Command{
		Use:        "drop NAME --yes",
		SuggestFor: []string{"delete", "remove", "rm"},
		Short:      "Drop a space with all its entries",
		Args:       cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			if !yes {
				return cli.Usagef("dropping %q removes all its entries for good: repeat with --yes", args[0])
			}
			return a.WithGrid(c.Context(), func(ctx context.Context, g *grid.Grid) error {
				def, err := g.Describe(ctx, args[0])
				if err != nil {
					return err
				}
				return a.unlessUndelivered(manage.CheckSpaceDelivered(ctx, g, &def), force, func() error { return g.DropSpace(ctx, args[0]) })
			})
		},
	}
	c.Flags().BoolVar(&yes, "yes", false, "confirm the drop")
	c.Flags().BoolVar(&force, "force", false, forceHelp)
	return c
}
