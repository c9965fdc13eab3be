package transfer

import (
	"bufio"
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/encoding/rdb"
	"github.com/spacegrid/spacegrid/internal/entry/redisdata"
)

// A dump of Redis is read twice. Its checksum comes last, and a large key may turn out to be unsupported after its first
// steps. So the first pass checks everything and names what is left out, and only the second writes. A dry run is the first.

const (
	formatDump = "rdb"
	// shownNameBytes is how much of an overlong key a message shows.
	shownNameBytes = 80
)

// isDumpName reports whether a file is named like a dump of Redis.
func isDumpName(path string) bool {
	return strings.HasSuffix(strings.TrimSuffix(path, ".gz"), "."+formatDump)
}

// holdsDump reports whether a file begins like an uncompressed dump.
func holdsDump(in *importInput) bool {
	if in.seekable == nil {
		return false
	}
	_, err := rdb.NewReader(in.reread())
	return err == nil
}

// refuseFlags fails if a flag of the command is set that does not apply to a dump.
func refuseFlags(c *cobra.Command, allowed ...string) (err error) {
	c.LocalNonPersistentFlags().VisitAll(func(f *pflag.Flag) {
		if f.Changed && !slices.Contains(allowed, f.Name) {
			err = cli.Usagef("--%s does not apply to a dump of Redis", f.Name)
		}
	})
	return err
}

// dumpCounts is the outcome of the import of a dump.
type dumpCounts struct {
	Keys             int     `json:"keys"` // that were written, or would be
	Expired          int     `json:"expired"`
	LeftOut          int     `json:"left_out"`
	Libraries        int     `json:"libraries"` // that were loaded, or would be
	LibrariesLeftOut int     `json:"libraries_left_out"`
	DryRun           bool    `json:"dry_run"`
	Seconds          float64 `json:"seconds"`
}

// dumpImporter loads a dump into the spaces of the Redis databases.
type dumpImporter struct {
	a         *app
	g         *grid.Grid
	in        *importInput
	databases [redisdata.Databases]*redisdata.Database // those that the dump has keys for; the ID of a missing space is 0
	counts    dumpCounts
	// leftOutLate has the numbers of the records that were left out after their first step. The second pass finds the others again.
	leftOutLate  map[int]bool
	libraries    [][]byte // the sources that have passed the check
	libraryBytes int
}

func (a *app) importDump(ctx context.Context, path string, dryRun bool) error {
	began := time.Now()
	in, err := a.openInput(path, true)
	if err != nil {
		return err
	}
	defer in.close()
	g, err := a.Dial(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = g.Close() }() // a remote handle: nothing is lost with it
	im := dumpImporter{a: a, g: g, in: in, counts: dumpCounts{DryRun: dryRun}, leftOutLate: map[int]bool{}}
	if err = im.check(ctx); err != nil {
		return fmt.Errorf("%s: %w; nothing is written%s", path, err, adviseOnDump(err))
	}
	if !dryRun {
		err = im.write(ctx)
	}
	if im.counts.Expired > 0 {
		a.Notef("%d keys had already expired", im.counts.Expired)
	}
	if im.counts.Seconds = time.Since(began).Seconds(); a.Flags.Output == cli.OutputJSON {
		err = errors.Join(err, a.JSON(im.counts))
	}
	return cmp.Or(err, im.counts.incomplete())
}

func adviseOnDump(err error) string {
	switch {
	case errors.Is(err, rdb.ErrTruncated), errors.Is(err, rdb.ErrChecksum), errors.Is(err, rdb.ErrDamaged):
		return ": get a new dump, with SAVE or redis-cli --rdb"
	case errors.Is(err, rdb.ErrVersion):
		return ": use a later version of spacegrid, or copy the keys with ordinary commands"
	}
	return ""
}

// incomplete returns the error of an import that has left something out.
func (c *dumpCounts) incomplete() error {
	if c.LeftOut+c.LibrariesLeftOut == 0 {
		return nil
	}
	what, were := fmt.Sprintf("%d keys", c.LeftOut), "were"
	if c.LibrariesLeftOut > 0 {
		what += fmt.Sprintf(" and %d function libraries", c.LibrariesLeftOut)
	}
	if c.DryRun {
		were = "would be"
	}
	return fmt.Errorf("%s %s left out, as listed above; %d keys %s written", what, were, c.Keys, were)
}

// pass calls visit for each record of the dump, with its number, and then finish. done is the count that the progress shows.
func (im *dumpImporter) pass(ctx context.Context, unit string, done *int, visit func(*cli.Progress, int, *rdb.Record) error, finish func() error) error {
	counted := &countingReader{r: im.in.reread()}
	p := im.a.NewProgress(im.in.size, func() int64 { return counted.n })
	p.Unit = unit
	defer func() { p.End(*done) }()
	buffered := bufio.NewReader(counted)
	var in io.Reader = buffered
	if magic, _ := buffered.Peek(2); bytes.Equal(magic, []byte{0x1f, 0x8b}) {
		var err error
		if in, err = gzip.NewReader(buffered); err != nil {
			return err
		}
	}
	r, err := rdb.NewReader(in)
	for n := 0; err == nil; n++ {
		var record rdb.Record
		if record, err = r.Next(); errors.Is(err, io.EOF) {
			return finish()
		}
		if err = cmp.Or(err, ctx.Err()); err == nil {
			err = visit(p, n, &record)
		}
		p.At(*done)
	}
	return err
}

// check is the first pass.
func (im *dumpImporter) check(ctx context.Context) error {
	checked := 0
	return im.pass(ctx, "keys checked", &checked, func(p *cli.Progress, n int, r *rdb.Record) error {
		switch r.Type {
		case rdb.Library:
			im.checkLibrary(p, r)
			return nil
		case rdb.ModuleData:
			p.Notef("warning: the dump has data of the module type %s that belongs to no key, which is not imported", r.Name)
			return nil
		}
		checked++
		if expired(r) {
			im.counts.Expired++
			return nil
		}
		begun := false
		err := im.convert(ctx, r, func(redisdata.Step) error {
			begun = true
			return nil
		})
		switch {
		case err == nil:
			im.counts.Keys++
		case rdb.IsUnsupported(err):
			if im.counts.LeftOut++; begun {
				im.leftOutLate[n] = true
			}
			p.Notef("left out: %s: %v", describeKey(r), err)
			return nil
		}
		return err
	}, func() error { return nil })
}

func expired(r *rdb.Record) bool { return r.Expires && r.ExpiresAt <= time.Now().UnixMilli() }

func describeKey(r *rdb.Record) string {
	if r.NameBytes > space.MaxKeyBytes {
		return fmt.Sprintf("key %q… of database %d", r.Name[:min(len(r.Name), shownNameBytes)], r.Database)
	}
	return fmt.Sprintf("key %q of database %d", r.Name, r.Database)
}

// convert passes on the steps of a key. It fails with an *rdb.UnsupportedError if the key would not arrive whole.
func (im *dumpImporter) convert(ctx context.Context, r *rdb.Record, do func(redisdata.Step) error) error {
	switch {
	case r.Database >= redisdata.Databases:
		return rdb.Unsupportedf("there are only the databases 0 to %d", redisdata.Databases-1)
	case r.NameBytes == 0 || r.NameBytes > space.MaxKeyBytes:
		return rdb.Unsupportedf("a key has 1 to %d bytes, not %d", space.MaxKeyBytes, r.NameBytes)
	}
	db, err := im.database(ctx, int(r.Database))
	if err == nil {
		err = db.Convert(r.Name, r.Value, do)
	}
	if errors.Is(err, redisdata.ErrEmpty) {
		return rdb.Unsupportedf("it has no elements")
	}
	return err
}

func (im *dumpImporter) database(ctx context.Context, number int) (*redisdata.Database, error) {
	if im.databases[number] == nil {
		ctx, cancel := context.WithTimeout(ctx, im.a.Flags.Timeout)
		defer cancel()
		db := redisdata.NewDatabase(number, engine.Router(im.g).State().Level)
		switch def, err := im.g.Describe(ctx, db.Def.Name); {
		case err == nil:
			db.Def = def
		case !errors.Is(err, grid.ErrNoSpace):
			return nil, err
		}
		im.databases[number] = &db
	}
	return im.databases[number], nil
}

// write is the second pass.
func (im *dumpImporter) write(ctx context.Context) error {
	im.counts.Keys, im.counts.Expired, im.counts.Libraries = 0, 0, 0
	if err := im.createSpaces(ctx); err != nil {
		return fmt.Errorf("%w; no key is written", err)
	}
	w := dumpWriter{g: im.g, batch: im.g.NewBatch(), timeout: im.a.Flags.Timeout, written: &im.counts.Keys, unfinished: map[*rdb.Record]space.ID{}}
	err := im.pass(ctx, "keys", &im.counts.Keys, func(p *cli.Progress, n int, r *rdb.Record) error {
		switch {
		case r.Type != rdb.Key, im.leftOutLate[n]:
		case expired(r):
			im.counts.Expired++
		default:
			err := im.convert(ctx, r, func(s redisdata.Step) error {
				defer p.At(im.counts.Keys)
				s.Op.Space = im.databases[r.Database].Def.ID
				return w.add(ctx, dumpStep{Step: s, record: r})
			})
			if !rdb.IsUnsupported(err) {
				return err
			}
		}
		return nil
	}, func() error { return w.flush(ctx) })
	if err != nil {
		for _, note := range w.removeUnfinished(ctx) {
			im.a.Notef("%s", note)
		}
		return fmt.Errorf("%w; the import has stopped after %d keys: fix the cause and import the dump again, which replaces them", err, im.counts.Keys)
	}
	return im.loadLibraries(ctx)
}

func (im *dumpImporter) createSpaces(ctx context.Context) (err error) {
	for _, db := range im.databases {
		if db == nil || db.Def.ID != 0 {
			continue
		}
		ctx, cancel := context.WithTimeout(ctx, im.a.Flags.Timeout)
		name := db.Def.Name
		db.Def, err = im.g.CreateSpace(ctx, db.Def)
		if cancel(); err != nil {
			return fmt.Errorf("create space %q: %w", name, err)
		}
	}
	return nil
}
