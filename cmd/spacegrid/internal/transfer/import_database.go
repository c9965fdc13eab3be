package transfer

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
	"github.com/spacegrid/spacegrid/writer/postgres"
)

// fileOnlyFlags are the flags of import that have no meaning for a database.
var fileOnlyFlags = []string{"duplicates", "format", "type", "encoding", "separator", "header", "rows", "decimal", "dates"}

func (f *importFlags) fromDatabase() bool { return f.from != "" || f.table != "" || f.query != "" }

// checkDatabase checks the flags of an import from a database.
func (f *importFlags) checkDatabase(c *cobra.Command) error {
	switch i := slices.IndexFunc(fileOnlyFlags, c.Flags().Changed); {
	case f.from == "":
		return cli.Usagef("--table and --query need --from env:NAME or --from file:PATH")
	case (f.table == "") == (f.query == ""):
		return cli.Usagef("--from needs either --table or --query")
	case f.query != "" && len(f.layout.Columns) > 0:
		return cli.Usagef("--columns applies to --table; a query selects its own")
	case i >= 0:
		return cli.Usagef("--%s applies to files, not to --from", fileOnlyFlags[i])
	}
	return nil
}

// importDatabase streams the rows of a table or a query into a space.
func (a *app) importDatabase(c *cobra.Command, name string, f *importFlags) error {
	if err := f.checkDatabase(c); err != nil {
		return err
	}
	ctx := c.Context()
	dsn, err := postgres.LoadDSN(f.from, os.LookupEnv)
	if err != nil {
		return cli.Usagef("--from: %v", err)
	}
	scanner, err := pgtable.OpenScanner(ctx, string(dsn), f.table, f.query)
	if err != nil {
		return err
	}
	defer scanner.Close()
	g, err := a.Dial(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = g.Close() }() // a remote handle: nothing is lost with it
	def, err := g.Describe(ctx, name)
	missing := errors.Is(err, grid.ErrNoSpace)
	if err == nil {
		err = takesKind(&def, grid.Fields)
	}
	if err != nil && !missing {
		return err
	}
	codec, err := importCodec(scanner.Table, &def, f)
	if err != nil {
		return cli.Usagef("%v", err)
	}
	if missing {
		if def, err = defineFromTable(name, codec, f.indexes); err != nil {
			return err
		}
		level := engine.Router(g).State().Level
		if warning := declared.Undeclared(codec.Table.SQL(), def.Fields, level); warning != "" {
			a.Notef("%s", cli.Printable(warning))
		}
		def.Fields = declared.AtLevel(declared.FitDerived(def.Fields, level), level)
	}
	rows := &rowReader{database: &databaseRows{scanner, codec}}
	im := importer{
		g: g, ops: g.NewBatch(), def: def, missing: missing, rows: rows, flags: f, timeout: a.Flags.Timeout,
		keySpec: &keySpec{}, finder: &duplicateFinder{limit: keyBufferBytes},
		unique:   f.key == "" && scanner.Table.Key() != nil,
		progress: a.NewProgress(scanner.Table.Rows, func() int64 { return int64(rows.row) }),
	}
	defer im.finder.close()
	scanner.Start(ctx, codec)
	return im.finish(ctx, a, im.run(ctx))
}

// importCodec chooses the key: that of the flag, of the table, or of the space, in this order.
func importCodec(t *pgtable.Table, def *space.Definition, f *importFlags) (*pgtable.Codec, error) {
	o := pgtable.Options{Routing: def.Routing, Columns: f.layout.Columns}
	switch {
	case f.key != "" && t.Column(f.key) != nil:
		o.Key = []string{f.key}
	case f.key != "":
		o.Key = strings.Split(f.key, ",")
	case t.Key() == nil && def.Key != "":
		o.Key = []string{def.Key}
	}
	codec, err := pgtable.NewCodec(t, o)
	if err != nil {
		return nil, fmt.Errorf("%s; nothing is written (--key names the key columns, --columns those to import)", strings.ReplaceAll(err.Error(), "\n", "; "))
	}
	return codec, nil
}

// defineFromTable defines a space with the table's columns, and with its indexes unless flags name others.
func defineFromTable(name string, codec *pgtable.Codec, indexes []string) (def space.Definition, err error) {
	def = codec.Definition(name)
	if len(indexes) == 0 {
		return def, nil
	}
	var names []string
	for _, c := range codec.Columns {
		names = append(names, c.Name)
	}
	def.Indexes, err = importIndexes(indexes, names)
	return def, err
}

// databaseRows are the rows of a table or a query.
type databaseRows struct {
	scanner *pgtable.Scanner
	codec   *pgtable.Codec
}

// nextOfDatabase is rowReader.next for a database.
func (r *rowReader) nextOfDatabase() (l entryLine, err error) {
	row, err := r.database.scanner.Next()
	if err != nil {
		return l, err
	}
	if row == nil {
		return l, io.EOF
	}
	r.row++
	l.kind = grid.Fields
	if l.key, err = r.database.codec.AppendKey(nil, row); err != nil {
		return l, r.bad(err)
	}
	if l.value, err = r.database.codec.AppendValue(nil, row); err != nil {
		return l, r.bad(fmt.Errorf("key %q: %w", l.key, err))
	}
	return l, nil
}
