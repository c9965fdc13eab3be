package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

const (
	// loadBatch and loadBatchBytes bound what is written at once of a partition.
	loadBatch      = 2000
	loadBatchBytes = 4 << 20
	// loadWorkers is how many partitions are written side by side.
	loadWorkers = 8
)

// LoadOptions says what to load.
type LoadOptions struct {
	Spaces  []string // empty: all
	Replace bool     // overwrite entries that the grid has
	As      string   // unless empty, the name in the grid of the only space
}

// origin is where entries are loaded from: a store, or the database of a sink.
type origin interface {
	// survey returns what is there.
	survey(ctx context.Context) (*holding, error)
	// entries calls fn for the entries of a space, the oldest first, until it fails. The
	// entry's slices are valid during the call.
	entries(ctx context.Context, p space.PartitionID, def *space.Definition, fn func(*space.Entry) error) error
	// elements does the same for the elements of a structure, in any order.
	elements(ctx context.Context, p space.PartitionID, def *space.Definition, root *space.Entry, fn func(id, value []byte) error) error
}

// holding is what an origin has of a grid.
type holding struct {
	parts   []heldPart
	grid    int     // partitions of the grid, 0 if nobody has said
	absent  string  // what to do about those that are not there
	letters letters // what did not get where it belongs
}

// heldPart is a partition of an origin.
type heldPart struct {
	id     space.PartitionID
	clock  space.Time // by which leases end
	spaces []space.Definition
	torn   bool // it was being replaced, and is of neither state
	// ended has the ends of spaces that the sink has not taken, by name: in a table of its
	// own a space has the rows of its predecessor then, whose versions are below.
	ended map[string]space.Seq
}

// add adds a partition, given the spaces that are stored with it.
func (h *holding) add(p heldPart) (err error) {
	p.ended = h.letters.ended(p.id, p.spaces)
	p.spaces, err = h.letters.definitions(p.id, p.spaces)
	h.parts = append(h.parts, p)
	return err
}

// loadedSpace is what came of a space. Its names are part of the interface.
type loadedSpace struct {
	Name    string `json:"name"`
	Written int    `json:"written"`
	Kept    int    `json:"kept"` // the grid had the key
	stored  space.Definition
	id      space.ID           // in the grid
	mode    space.Distribution // in the grid
	// foreignKeys are added once the entries are loaded.
	foreignKeys []space.Constraint
}

// loader writes what an origin has into a grid.
type loader struct {
	a      *app
	from   origin
	held   *holding
	g      *grid.Grid
	mode   space.Mode
	names  map[space.ID]string // of all spaces of the origin
	spaces []*loadedSpace      // those that are wanted, by name

	mu       sync.Mutex // guards what follows, and the counts of the spaces
	progress *cli.Progress
	rows     int
	lost     int // entries whose last change is not kept
	partial  int // structures that lack elements
}

// load writes spaces of an origin into the grid that the flags name.
func (a *app) load(ctx context.Context, from origin, o LoadOptions) error {
	l := loader{a: a, from: from, names: map[space.ID]string{}}
	if !o.Replace {
		l.mode = space.ModeInsert
	}
	if err := l.survey(ctx, o.Spaces); err != nil {
		return err
	}
	if o.As != "" {
		l.detachForeignKeys(&l.spaces[0].stored, o.As)
		l.spaces[0].Name, l.spaces[0].stored.Name = o.As, o.As
	}
	var err error
	if l.g, err = a.Dial(ctx); err != nil {
		return err
	}
	defer func() { _ = l.g.Close() }() // a remote handle: nothing is lost with it
	if err := l.define(ctx); err != nil {
		return err
	}
	l.progress = a.NewProgress(0, func() int64 { return 0 })
	if err = l.run(ctx); err == nil {
		err = l.addForeignKeys(ctx)
	}
	l.progress.End(l.rows)
	t := &cli.Table{Header: []string{"SPACE", "WRITTEN", "KEPT"}}
	for _, s := range l.spaces {
		t.Add(s.Name, s.Written, s.Kept)
	}
	if err = errors.Join(err, a.Show(l.spaces, t)); err != nil {
		return err
	}
	return l.judge()
}

// survey finds the partitions and the spaces that are wanted.
func (l *loader) survey(ctx context.Context, names []string) (err error) {
	if l.held, err = l.from.survey(ctx); err != nil {
		return err
	}
	there := map[string]*loadedSpace{}
	for i := range l.held.parts {
		for _, def := range l.held.parts[i].spaces {
			l.names[def.ID] = def.Name
			// Of two spaces of one name the first was being dropped.
			if s := there[def.Name]; s == nil || s.stored.ID < def.ID {
				there[def.Name] = &loadedSpace{Name: def.Name, stored: def}
			}
		}
	}
	delete(there, originsSpace)
	delete(there, private.ReservationSpace)
	all := slices.Sorted(maps.Keys(there))
	for _, name := range names {
		if there[name] == nil {
			return &space.Error{
				Code: space.CodeNoSpace, Detail: fmt.Sprintf("no space %q is stored there", name),
				Hint: "there are " + strings.Join(all, ", "),
			}
		}
	}
	l.spaces = []*loadedSpace{} // none is a list too
	for _, name := range all {
		if len(names) == 0 || slices.Contains(names, name) {
			l.spaces = append(l.spaces, there[name])
		}
	}
	return nil
}

// define creates the spaces that the grid lacks, if those that it has are of the right
// shape. Those for dead letters are named when all are there.
func (l *loader) define(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, l.a.Flags.Timeout)
	defer cancel()
	var absent []*loadedSpace
	for _, s := range l.spaces {
		def, err := l.g.Describe(ctx, s.Name)
		switch {
		case errors.Is(err, grid.ErrNoSpace):
			absent = append(absent, s)
		case err != nil:
			return err
		case def.Shape != s.stored.Shape:
			return cli.Usagef("the stored entries of space %q are of shape %s, those of the grid %s: load them into a grid without such a space", s.Name, s.stored.Shape, def.Shape)
		}
		s.id, s.mode = def.ID, def.Mode
	}
	// Eventual spaces come last, because they would create their journals without the stored indexes.
	slices.SortStableFunc(absent, func(a, b *loadedSpace) int { return cmp.Compare(a.stored.Mode, b.stored.Mode) })
	for _, s := range absent {
		def := s.stored.Clone()
		def.ID, def.DeadLetter, def.MaxAttempts = 0, 0, 0
		s.postponeForeignKeys(&def)
		def, err := l.g.CreateSpace(ctx, def)
		if err != nil {
			return err
		}
		s.id, s.mode = def.ID, def.Mode
	}
	for _, s := range absent {
		if err := l.limitAttempts(ctx, s); err != nil {
			return err
		}
	}
	return nil
}

// limitAttempts gives a new space its limit of attempts, if the grid has the space that
// entries go to after them.
func (l *loader) limitAttempts(ctx context.Context, s *loadedSpace) error {
	if s.stored.DeadLetter == 0 {
		return nil
	}
	dead, known := l.names[s.stored.DeadLetter]
	err := grid.ErrNoSpace
	if known {
		_, err = l.g.Describe(ctx, dead)
	}
	if err == nil {
		_, err = l.g.AlterSpace(ctx, s.Name, grid.Alteration{DeadLetter: &dead, MaxAttempts: &s.stored.MaxAttempts})
		return err
	}
	if !errors.Is(err, grid.ErrNoSpace) {
		return err
	}
	l.a.Notef("space %s: its limit of %d attempts was left out, because its dead-letter space does not exist", s.Name, s.stored.MaxAttempts)
	l.a.Notef("  create that, then: spacegrid space alter %s --max-attempts %d --dead-letter %s", s.Name, s.stored.MaxAttempts, cmp.Or(dead, "SPACE"))
	return nil
}

func (l *loader) run(ctx context.Context) error {
	workers, ctx := errgroup.WithContext(ctx)
	workers.SetLimit(loadWorkers)
	for i := range l.held.parts {
		p := &l.held.parts[i]
		workers.Go(func() error {
			for _, s := range l.spaces {
				// A partition may not have heard of the space yet, or have another of its name.
				at := slices.IndexFunc(p.spaces, func(def space.Definition) bool { return def.ID == s.stored.ID })
				if at < 0 {
					continue
				}
				if err := l.loadSpace(ctx, p, &p.spaces[at], s); err != nil {
					return fmt.Errorf("space %s: %w", s.Name, err)
				}
			}
			return nil
		})
	}
	return workers.Wait()
}

// loadSpace writes the entries that a partition has of a space.
func (l *loader) loadSpace(ctx context.Context, p *heldPart, def *space.Definition, s *loadedSpace) error {
	var ops []space.Op
	var roots []space.Entry // their elements are read afterwards, since an origin may have one connection
	size := 0
	err := l.entries(ctx, p, def, func(e *space.Entry) error {
		if e.Kind.IsStructure() {
			roots = append(roots, space.Entry{Key: slices.Clone(e.Key), Value: slices.Clone(e.Value), Kind: e.Kind, Order: e.Order, Deadline: e.Deadline})
			return nil
		}
		ops = append(ops, space.Op{
			Code: space.OpWrite, Mode: l.mode, Space: s.id, Kind: e.Kind, Lease: p.lease(e), Key: slices.Clone(e.Key), Value: slices.Clone(e.Value),
		})
		if size += len(e.Value); len(ops) < loadBatch && size < loadBatchBytes {
			return nil
		}
		full := ops
		ops, size = nil, 0
		return l.write(ctx, s, full)
	})
	if err == nil {
		err = l.write(ctx, s, ops)
	}
	for i := 0; i < len(roots) && err == nil; i++ {
		err = l.loadStructure(ctx, p, def, s, &roots[i])
	}
	return err
}

// lease returns what is left of the lease of an entry.
func (p *heldPart) lease(e *space.Entry) time.Duration {
	if e.Deadline == space.Never {
		return space.Forever
	}
	return max(time.Duration(e.Deadline-p.clock), 1) // 0 would be the space's default
}

// entries calls fn for the entries of a space as the grid had them last: what waits in a
// letter is newer than what is in the entry's place.
func (l *loader) entries(ctx context.Context, p *heldPart, def *space.Definition, fn func(*space.Entry) error) error {
	at := place{p.id, def.ID}
	waiting, lost := l.held.letters.entries(at)
	l.mu.Lock()
	l.lost += lost
	l.mu.Unlock()
	err := l.from.entries(ctx, p.id, def, func(e *space.Entry) error {
		for ; len(waiting) > 0 && waiting[0].Order < e.Order; waiting = waiting[1:] {
			if err := fn(&waiting[0]); err != nil {
				return err
			}
		}
		if l.held.letters[at][string(e.Key)].change != nil || e.Version < p.ended[def.Name] {
			return nil
		}
		return fn(e)
	})
	for i := 0; i < len(waiting) && err == nil; i++ {
		err = fn(&waiting[i])
	}
	return err
}

// judge says what of the grid was not there to be loaded, and fails if anything was not.
func (l *loader) judge() error {
	torn := 0
	for i := range l.held.parts {
		if l.held.parts[i].torn {
			torn++
		}
	}
	absent := l.held.grid - len(l.held.parts)
	if absent > 0 {
		l.a.Notef("incomplete: %d of %d partitions are not there", absent, l.held.grid)
		l.a.Notef("  %s", l.held.absent)
	}
	if torn > 0 {
		l.a.Notef("incomplete: %d partitions were being replaced: some of their entries are missing, or as they were before", torn)
	}
	if l.lost > 0 {
		l.a.Notef("incomplete: %d entries are missing or stale: the sink's filter failed on their last change, and no value was kept, "+
			"or they are structures with dead letters", l.lost)
	}
	if absent > 0 || torn > 0 || l.lost > 0 || l.partial > 0 {
		return cli.Exit(cli.ExitError)
	}
	return nil
}

// write runs the writes of a space as one batch, and counts their results.
func (l *loader) write(ctx context.Context, s *loadedSpace, ops []space.Op) (err error) {
	ctx, cancel := context.WithTimeout(ctx, l.a.Flags.Timeout)
	defer cancel()
	all := len(ops)
	if s.mode == space.Eventual && l.mode == space.ModeInsert {
		if ops, err = emulateInserts(ctx, l.g, ops); err != nil {
			return err
		}
	}
	b := l.g.NewBatch()
	for _, op := range ops {
		// As it was stored, also where it is older than what its space declares.
		b.DoIn(engine.Router(l.g).State().PartitionOf(op.Space, op.Key), op)
	}
	if err := l.g.Run(ctx, b); err != nil {
		return err
	}
	written, kept := 0, all-len(ops)
	var failed error
	for i := range b.Len() {
		switch _, err := b.Result(i); {
		case err == nil:
			written++
		case errors.Is(err, grid.ErrExists):
			kept++
		case failed == nil:
			failed = err
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	s.Written += written
	s.Kept += kept
	l.rows += written + kept
	l.progress.At(l.rows)
	return failed
}
