package tail

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/sys/seal"
)

const (
	// A command ends with the line that reaches stepOps operations or stepBytes. Both leave room for the largest line.
	stepOps   = 1024
	stepBytes = 1 << 20
	// requestTime limits each request to the grid.
	requestTime = 30 * time.Second
)

// ErrConflicts means that a recovery has met entries that were changed at the new primary, and was not told to skip them.
var ErrConflicts = errors.New("tail: entries have changed since the fork")

// Recovery writes a tail to the new primary.
type Recovery struct {
	Grid *grid.Grid
	// DryRun only finds the conflicts. SkipConflicts writes the other entries despite them.
	DryRun, SkipConflicts bool
	// Conflict is called for each entry that is not written because of one, and ByHand for each revocation, grant, setting and
	// space that is never written. Both must be set.
	Conflict func(Conflict) error
	ByHand   func(*Line)
}

// Conflict is an entry of a tail that was changed at the new primary too.
type Conflict struct {
	Line   int    `json:"line"`
	Space  string `json:"space"`
	Key    Text   `json:"key"`
	Reason string `json:"reason"`
}

// Outcome counts the entries of a tail.
type Outcome struct {
	// Written have been written or deleted, or would be in a dry run.
	Written   int `json:"written"`
	Conflicts int `json:"conflicts"`
	// Earlier were written, or skipped as conflicts, by an earlier run with the same file.
	Earlier int `json:"earlier"`
	// Skipped are only listed.
	Skipped int `json:"skipped"`
}

// Run reads the whole file and finds its conflicts, and then writes it if it may. It can be repeated after any error, and
// continues where it has stopped. The outcome is valid with an error too.
func (r *Recovery) Run(ctx context.Context, file io.ReadSeeker) (Outcome, error) {
	sum := sha256.New()
	if _, err := io.Copy(sum, file); err != nil {
		return Outcome{}, fmt.Errorf("tail: %w; nothing was written", err)
	}
	id := hex.EncodeToString(sum.Sum(nil)[:16])
	check := pass{Recovery: r, id: id, reports: r.DryRun || !r.SkipConflicts}
	err := check.run(ctx, file)
	if !r.DryRun {
		check.Written = 0
	}
	switch {
	case err != nil:
		return check.Outcome, fmt.Errorf("%w; nothing was written", err)
	case check.Conflicts > 0 && !r.SkipConflicts:
		return check.Outcome, fmt.Errorf("%w: %d conflicts, and nothing was written (pass --skip-conflicts to write the other entries)", ErrConflicts, check.Conflicts)
	case r.DryRun:
		return check.Outcome, nil
	}
	apply := pass{Recovery: r, id: id, reports: true, writes: true}
	if err = createSpaces(ctx, r.Grid, check.created); err == nil {
		err = apply.run(ctx, file)
	}
	switch {
	case errors.Is(err, ErrConflicts):
		err = fmt.Errorf("%w: one was written meanwhile, and %d are recovered (repeat the command with --skip-conflicts to write the others)", err, apply.Written)
	case err != nil:
		err = fmt.Errorf("%w; at least %d entries were written (repeat the command with the same file, and it continues)", err, apply.Written)
	}
	return apply.Outcome, err
}

// pass is one reading of a file. It gathers consecutive lines of one partition into a step.
type pass struct {
	*Recovery
	Outcome
	id              string // of the file
	reports, writes bool

	spaces  map[string]*space.Definition // nil for one that is missing; without an ID for one that is to be created
	created []newSpace
	cursors []cursor

	next      step
	ops, size int // of next
}

// newSpace is a space of the tail.
type newSpace struct {
	*Space
	def space.Definition
}

func (x *pass) run(ctx context.Context, file io.ReadSeeker) error {
	if _, err := file.Seek(0, io.SeekStart); err != nil {
		return fmt.Errorf("tail: the file is read more than once, so it cannot be a pipe: %w", err)
	}
	x.spaces = map[string]*space.Definition{}
	for l, err := range readLines(file) {
		switch {
		case err != nil:
		case l.Tail != nil:
			err = x.begin(ctx, l.Tail)
		case l.Entry != nil:
			err = x.entry(ctx, l.number, l.Entry)
		case l.End != nil:
			err = x.flush(ctx)
		case x.writes:
		case l.Space != nil && l.Space.Definition != nil:
			err = x.define(ctx, l.number, l.Space)
		default:
			x.ByHand(&l.Line)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (x *pass) begin(ctx context.Context, h *Header) error {
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	if err := engine.Router(x.Grid).Agree(ctx); err != nil {
		return err
	}
	if own := engine.Router(x.Grid).State().Cluster.String(); own != h.Cluster {
		return fmt.Errorf("tail: the file is from cluster %.64q, and this grid is %s (check --addr)", h.Cluster, own)
	}
	if site := seal.ParseSite(engine.Router(x.Grid).State().Backups()); site.Seal.Phase == seal.Replaced {
		return fmt.Errorf("tail: site %s has been replaced (name the members of site %s with --addr)", site.Name, site.Seal.To)
	}
	def, err := x.space(ctx, cursorSpace)
	if err == nil {
		x.cursors, err = readCursors(ctx, x.Grid, def, x.id)
	}
	return err
}

// space returns the definition of a space, or nil.
func (x *pass) space(ctx context.Context, name string) (*space.Definition, error) {
	if def, ok := x.spaces[name]; ok {
		return def, nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	switch def, err := x.Grid.Describe(ctx, name); {
	case err == nil:
		x.spaces[name] = &def
	case !errors.Is(err, grid.ErrNoSpace):
		return nil, err
	case len(x.spaces) < 2*space.MaxSpaces: // a file of ours names no more
		x.spaces[name] = nil
	}
	return x.spaces[name], nil
}

// define plans to create a space, unless the grid has one of its name.
func (x *pass) define(ctx context.Context, line int, s *Space) error {
	def, err := space.DecodeDefinition(s.Definition)
	if err != nil || def.ID != 0 || def.Name != s.Name || len(x.created) == space.MaxSpaces {
		return badLine(line, errors.New("the definition of the space does not read"))
	}
	existing, err := x.space(ctx, s.Name)
	if x.created = append(x.created, newSpace{s, def}); existing == nil {
		x.spaces[s.Name] = &def
	}
	return err
}

func (x *pass) entry(ctx context.Context, line int, e *Entry) error {
	def, err := x.space(ctx, e.Space)
	if err != nil {
		return err
	}
	known := cmp.Or(def, &space.Definition{Name: e.Space})
	p, first := known.PartitionOf(e.Key, len(x.cursors)), e.Part == 0
	switch {
	case e.Skip != "" || skipReason(known) != "":
		x.Skipped += count(first)
		return nil
	case line <= x.cursors[p].Line:
		x.Earlier += count(first)
		return nil
	}
	w, err := decodeWrite(line, e)
	if err != nil {
		return badLine(line, err)
	}
	// A later line of a structure begins a step, because it is checked against the cursor that the line before has left.
	if p != x.next.partition || !first || x.ops >= stepOps || x.size >= stepBytes {
		if err := x.flush(ctx); err != nil {
			return err
		}
	}
	ops, size := w.size()
	x.next.partition, x.next.writes, x.ops, x.size = p, append(x.next.writes, plannedWrite{write: w, def: def}), x.ops+ops, x.size+size
	return nil
}

func count(yes bool) int {
	if yes {
		return 1
	}
	return 0
}

// flush checks the next step, and writes it if the pass does.
func (x *pass) flush(ctx context.Context) (err error) {
	s := x.next
	if x.next, x.ops, x.size = (step{}), 0, 0; len(s.writes) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	s.cursor = &x.cursors[s.partition]
	if x.writes {
		err = s.apply(ctx, x.Grid, x.spaces[cursorSpace], x.SkipConflicts)
	} else {
		err = s.check(ctx, x.Grid)
	}
	if err != nil && !errors.Is(err, ErrConflicts) {
		return fmt.Errorf("tail: lines %d to %d: %w", s.writes[0].line, s.writes[len(s.writes)-1].line, err)
	}
	for i := range s.writes {
		w := &s.writes[i]
		if w.reason == "" {
			x.Written += count(err == nil && w.Part == 0)
			continue
		}
		if x.Conflicts++; x.reports {
			if err := x.Conflict(Conflict{Line: w.line, Space: w.Space, Key: w.Key, Reason: w.reason}); err != nil {
				return err
			}
		}
	}
	return err
}

// createSpaces creates the spaces that are missing, and that of the cursors.
func createSpaces(ctx context.Context, g *grid.Grid, spaces []newSpace) error {
	// Eventual spaces come last, because they would create their journals without the indexes.
	slices.SortStableFunc(spaces, func(a, b newSpace) int { return cmp.Compare(a.def.Mode, b.def.Mode) })
	spaces = append(spaces, newSpace{&Space{Name: cursorSpace}, space.Definition{Name: cursorSpace, Shape: space.ShapeBytes}})
	for _, action := range []func(*newSpace, context.Context, *grid.Grid) error{(*newSpace).create, (*newSpace).limitAttempts} {
		for i := range spaces {
			asking, cancel := context.WithTimeout(ctx, requestTime)
			err := action(&spaces[i], asking, g)
			if cancel(); err != nil {
				return fmt.Errorf("tail: create space %s: %w", spaces[i].Name, err)
			}
		}
	}
	return nil
}

func (s *newSpace) create(ctx context.Context, g *grid.Grid) (err error) {
	def, err := g.Describe(ctx, s.Name)
	if errors.Is(err, grid.ErrNoSpace) {
		def, err = g.CreateSpace(ctx, s.def)
	}
	s.def = def
	return err
}

// limitAttempts names the dead-letter space, which may have been created after this one.
func (s *newSpace) limitAttempts(ctx context.Context, g *grid.Grid) error {
	if s.DeadLetter == "" || s.def.DeadLetter != 0 {
		return nil
	}
	_, err := g.AlterSpace(ctx, s.Name, grid.Alteration{DeadLetter: &s.DeadLetter, MaxAttempts: &s.MaxAttempts})
	return err
}
