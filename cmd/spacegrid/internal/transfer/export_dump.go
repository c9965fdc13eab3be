package transfer

import (
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/gateway/resp"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/encoding/rdb"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/entry/redisdata"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/service/snapshot"
	"github.com/spacegrid/spacegrid/internal/sys/friend"
)

// exportAsDump writes the Redis databases to a file that Redis loads. A space can have the name of such a file. Unless
// the format is explicit, that space is meant, and handled is false.
func (a *app) exportAsDump(c *cobra.Command, path string, explicit bool) (handled bool, err error) {
	ctx := c.Context()
	g, err := a.Dial(ctx)
	if err != nil {
		return true, err
	}
	defer func() { _ = g.Close() }() // a remote handle: nothing is lost with it
	if _, err := g.Describe(ctx, path); err == nil && !explicit {
		return false, nil
	}
	if err := refuseFlags(c, "format"); err != nil {
		return true, err
	}
	if err := a.mayReadDatabases(ctx); err != nil {
		return true, err
	}
	write := func(out io.Writer) error {
		if strings.HasSuffix(path, ".gz") {
			z := gzip.NewWriter(out)
			return errors.Join(a.writeDump(ctx, g, z), z.Close())
		}
		return a.writeDump(ctx, g, out)
	}
	if path == "-" || cli.IsStdout(path) {
		return true, write(a.Out)
	}
	return true, a.ReplaceFileFromSnapshot(path, write)
}

// mayReadDatabases fails unless the user may read all keys of all databases. A secured grid shows a user neither other
// spaces nor other keys, so the dump would lack them without any error. It warns if the same holds for the libraries.
func (a *app) mayReadDatabases(ctx context.Context) error {
	answer, err := a.Administer(ctx, access.Request{Verb: access.WhoAmI})
	if errors.Is(err, grid.ErrInvalid) { // the answer of an open grid
		return nil
	}
	for _, user := range answer.Users {
		for number := range redisdata.Databases {
			if name := redisdata.SpaceName(number); !user.Rules.Allow(access.Need{Right: access.Read, Name: name}) {
				return fmt.Errorf("%w: a dump has all Redis databases, and %s may not read all of %s: it needs read:default and read:db*; nothing is written",
					grid.ErrDenied, user.Name, name)
			}
		}
		if !user.Rules.Allow(access.Need{Right: access.Read, Name: access.FunctionSpace}) {
			a.Notef("warning: the dump has no function libraries, because %s lacks read:%s", user.Name, access.FunctionSpace)
		}
	}
	return err
}

// dumpExporter writes the entries of one snapshot.
type dumpExporter struct {
	g        *grid.Grid
	s        *snapshot.Snapshot
	w        *rdb.Writer
	progress *cli.Progress
	keys     int
	// clocks has a reading of the clock of each partition that an expiry has needed.
	clocks map[space.PartitionID]clockReading
}

// clockReading relates a partition's clock to the time of day.
type clockReading struct {
	clock space.Time
	wall  time.Time
}

func (a *app) writeDump(ctx context.Context, g *grid.Grid, out io.Writer) error {
	var defs [redisdata.Databases]space.Definition
	var ids []space.ID
	for number := range defs {
		switch def, err := g.Describe(ctx, redisdata.SpaceName(number)); {
		case err == nil:
			defs[number], ids = def, append(ids, def.ID)
		case !errors.Is(err, grid.ErrNoSpace) || number == 0:
			return err
		}
	}
	s, err := cluster.NewSnapshots(engine.Router(g), nil).Take(ctx, ids...)
	if err != nil {
		return err
	}
	defer s.Release()
	x := dumpExporter{g: g, s: s, w: rdb.NewWriter(out), progress: a.NewProgress(0, func() int64 { return 0 }), clocks: map[space.PartitionID]clockReading{}}
	x.progress.Unit = "keys"
	if err := x.libraries(ctx); err != nil {
		return fmt.Errorf("function libraries: %w", err)
	}
	for number := range defs {
		if def := &defs[number]; def.ID != 0 {
			if err := x.database(ctx, number, def); err != nil {
				return fmt.Errorf("database %d: %w", number, err)
			}
		}
	}
	x.progress.End(x.keys)
	return x.w.Close()
}

// libraries writes the libraries of functions, unless the user may not read them.
func (x *dumpExporter) libraries(ctx context.Context) error {
	sources, err := friend.Of[*resp.Server]().Libraries(ctx, x.g)
	if errors.Is(err, grid.ErrDenied) { // mayReadDatabases has warned
		return nil
	}
	for i := 0; i < len(sources) && err == nil; i++ {
		err = x.w.Library(sources[i])
	}
	return err
}

func (x *dumpExporter) database(ctx context.Context, number int, def *space.Definition) error {
	if err := x.w.Select(number); err != nil {
		return err
	}
	entry := func(e *space.Entry) error { return x.entry(ctx, def, e) }
	elements := func(e *space.Entry, page []structure.Element) error {
		warned := x.w.RedisOnly()
		err := x.w.Add(page...)
		if x.w.RedisOnly() && !warned {
			x.progress.Notef("warning: the stream %q of database %d has a field of %d bytes, which Redis 7 reads and Valkey 9 does not: "+
				"Valkey loads the dump, but stops when that stream is read", e.Key, number, rdb.RedisOnlyBytes)
		}
		return err
	}
	parts, err := x.s.Describe(ctx)
	if err != nil {
		return err
	}
	claimed := 0
	// A scan of hidden entries would not notice that a reader is still loading.
	for page, err := range x.s.Scan(ctx, snapshot.Query{Space: def.ID, Archive: def.Archives(), Hidden: def.Source.Number == 0}) {
		visible, hidden := splitHidden(def, parts, page)
		if claimed += len(hidden); err == nil {
			err = x.s.Expand(ctx, def.ID, visible, entry, elements)
		}
		if err != nil {
			return err
		}
	}
	if claimed > 0 {
		x.progress.Notef("warning: claimed or delayed entries of database %d are left out: %d; spacegrid export %s has them", number, claimed, def.Name)
	}
	return nil
}

func (x *dumpExporter) entry(ctx context.Context, def *space.Definition, e *space.Entry) error {
	kind, root, elements, visible := redisdata.Describe(e)
	if !visible {
		return nil
	}
	expiresAt, err := x.expiry(ctx, def, e)
	if err == nil {
		err = x.w.Begin(e.Key, expiresAt, kind, root)
	}
	if err != nil {
		return err
	}
	x.keys++
	x.progress.At(x.keys)
	return x.w.Add(elements...)
}

// expiry returns the end of an entry's lease in milliseconds since 1970, or 0 if it has none.
func (x *dumpExporter) expiry(ctx context.Context, def *space.Definition, e *space.Entry) (int64, error) {
	if e.Deadline == space.Never {
		return 0, nil
	}
	p := def.PartitionOf(e.Key, x.g.Partitions())
	r, known := x.clocks[p]
	if !known {
		clock, err := x.g.Clock(ctx, p)
		if err != nil {
			return 0, err
		}
		r = clockReading{clock, time.Now()}
		x.clocks[p] = r
	}
	return r.wall.Add(e.Deadline.Sub(r.clock)).Round(time.Millisecond).UnixMilli(), nil
}
