package transfer

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/table"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
)

// ImportBatch is how many rows are written at once, enough for every partition to get
// some, and importBatchBytes how much of large ones.
const (
	// ImportBatch is the most rows or keys that an import writes at once.
	ImportBatch      = 2000
	importBatchBytes = 16 << 20
)

// The values of --duplicates.
const (
	duplicatesWarn   = "warn"
	duplicatesRefuse = "refuse"
)

type importFlags struct {
	key                string
	duplicates         string
	format             string
	sheet              string
	indexes            []string
	types              []string
	skipBad, dryRun    bool
	encoding           string
	separator          string
	decimal            string
	dates              string
	rows               string
	from, table, query string
	layout             table.Options // what the three above say, and the header and the columns
}

// ImportCommand returns the subcommand import.
func ImportCommand(shared *cli.App) *cobra.Command {
	a := &app{shared}
	var f importFlags
	c := &cobra.Command{
		Use:   "import SPACE FILE",
		Short: "Import the rows of a file or a PostgreSQL table, or a dump of Redis",
		Long: `Import the rows of a CSV, JSON or .xlsx file as entries. CSV and JSON may be compressed
(.gz), and - reads standard input. A sheet of a workbook is read like a CSV file. If the
space does not exist, it is created when the first row is written.

The separator, header row, encoding and decimal mark are detected automatically.
Ambiguous input is rejected, and the error names the flag that resolves it. Anything
that is not imported as written is reported on stderr.

A CSV column gets the type that the space declares for it. Otherwise it gets the first
of int, float, bool, date, time, json and text that fits all its cells. Type inference
reads the whole file first, or the first 10,000 rows or 64 MiB of a pipe. Empty cells are
omitted, as is n/a in a numeric column. Dates and times become UTC timestamps. A new
space declares the columns and their types, so a filter that names none of them is
rejected. --type COLUMN=bytes reads PostgreSQL's bytea.

JSON input may be JSON lines, one array, or concatenated objects. A line of the form
{"$key":…,"$value":…}, as written by spacegrid export, recreates the original entry.
With "$due", it is a job that waits until that time.
A space created for such lines, without --key, accepts both fields and bytes.

Without a key, every row becomes a separate entry, even if rows are identical, and the
generated keys follow the order of the rows. An invalid row stops the import with its
row number, unless you pass --skip-bad. A CSV file is validated first, so in that case
nothing is written.

--key order,line builds composite keys such as 17:2. If rows share a key, the last one
wins and the others are counted on stderr; --duplicates refuse rejects the file instead.

Write an index on several fields as a,b. With the suffix :ordered, the last field also
supports comparisons, ranges and prefixes: section,price:ordered.

With --from instead of FILE, the rows come from a PostgreSQL table (--table) or query
(--query), in one read-only transaction. Types, the key and the indexes come from the
database. A query, or a table without a primary key, needs --key.

A dump of Redis or Valkey takes no SPACE: its keys go into the Redis databases, and
replace keys of the same name. The whole file is checked first, so a damaged one writes
nothing. Each key that would not arrive whole is named and left out, and the exit status
is then 1. --dry-run only checks. Pass --format rdb unless the name ends in .rdb.`,
		Example: `  spacegrid import airports airports.csv --key iata
  spacegrid import cities cities.jsonl.gz --key id --index country
  spacegrid import strikes birdstrikes.csv --index 'Origin State,Flight Date:ordered'
  spacegrid import sales umsatz.csv --dates dmy --decimal ,
  spacegrid import customers --from env:SHOP_DSN --table customers
  spacegrid import open --from env:SHOP_DSN --query "SELECT * FROM orders WHERE NOT paid" --key id
  spacegrid import dump.rdb --dry-run`,
		Args: func(c *cobra.Command, args []string) error {
			if f.fromDatabase() || f.fromDump(args) {
				return cobra.ExactArgs(1)(c, args)
			}
			return cobra.ExactArgs(2)(c, args)
		},
		RunE: func(c *cobra.Command, args []string) error {
			switch {
			case f.fromDump(args):
				if err := refuseFlags(c, "format", "dry-run"); err != nil {
					return err
				}
				return a.importDump(c.Context(), args[0], f.dryRun)
			case f.dryRun:
				return cli.Usagef("--dry-run applies only to a dump of Redis, which takes no SPACE: spacegrid import dump.rdb --dry-run")
			case f.fromDatabase():
				return a.importDatabase(c, args[0], &f)
			}
			return a.importFile(c.Context(), args[0], args[1], &f)
		},
	}
	c.Flags().StringVar(&f.key, "key", "", "key field, which may be nested (customer.id) or composite (order,line); by default keys are generated")
	c.Flags().StringVar(&f.duplicates, "duplicates", duplicatesWarn, "how to handle duplicate keys: warn keeps the last row and counts the others, refuse writes nothing")
	c.Flags().StringVar(&f.format, "format", "", "csv, jsonl, xlsx or rdb; by default detected from the file's name or first lines")
	c.Flags().StringVar(&f.sheet, "sheet", "", "sheet of an .xlsx workbook; by default the first visible one")
	c.Flags().StringArrayVar(&f.indexes, "index", nil, "index for a new space, on one or more fields, optionally ordered: a,b:ordered (repeatable)")
	c.Flags().StringArrayVar(&f.types, "type", nil, "override the inferred type of a CSV column: zip=text")
	c.Flags().BoolVar(&f.skipBad, "skip-bad", false, "skip invalid rows and count them")
	c.Flags().BoolVar(&f.dryRun, "dry-run", false, "for a dump of Redis: name the keys that would be left out, and write nothing")
	c.Flags().StringVar(&f.encoding, "encoding", "", "encoding of the file if it is not UTF-8, such as windows-1252")
	c.Flags().StringVar(&f.separator, "separator", "", "CSV separator: comma, semicolon, tab, pipe or another character")
	c.Flags().IntVar(&f.layout.Header, "header", 0, "number of the CSV row that holds the column names")
	c.Flags().StringSliceVar(&f.layout.Columns, "columns", nil, "column names for a CSV file without a header, or the columns to import from --table: id,name")
	c.Flags().StringVar(&f.rows, "rows", "", "range of CSV rows that hold data, counted from 1: 3-90, 3- or -90")
	c.Flags().StringVar(&f.decimal, "decimal", "", "decimal mark of numbers in a CSV file: . or ,")
	c.Flags().StringVar(&f.dates, "dates", "", "order of day and month in CSV dates such as 05/03/2024: dmy or mdy")
	c.Flags().StringVar(&f.from, "from", "", "import from the PostgreSQL database whose connection string is in env:NAME or file:PATH")
	c.Flags().StringVar(&f.table, "table", "", "with --from: the table or view to import, as name or schema.name")
	c.Flags().StringVar(&f.query, "query", "", "with --from: the SELECT statement whose rows to import")
	return c
}

// fromDump reports whether the command names a dump of Redis.
func (f *importFlags) fromDump(args []string) bool {
	return f.format == formatDump || f.format == "" && !f.fromDatabase() && len(args) == 1 && isDumpName(args[0])
}

// parse reads the flags that describe a table.
func (f *importFlags) parse() error {
	if f.duplicates != duplicatesWarn && f.duplicates != duplicatesRefuse {
		return cli.Usagef("--duplicates %q: use %s or %s", f.duplicates, duplicatesWarn, duplicatesRefuse)
	}
	o := &f.layout
	if f.separator != "" {
		var err error
		if o.Separator, err = table.ParseSeparator(f.separator); err != nil {
			return cli.Usagef("--%v", err)
		}
	}
	switch f.decimal {
	case "":
	case ".", ",":
		o.Decimal = f.decimal[0]
	default:
		return cli.Usagef("--decimal %q: it is a point or a comma", f.decimal)
	}
	switch f.dates {
	case "":
	case "dmy":
		o.Dates = table.DayFirst
	case "mdy":
		o.Dates = table.MonthFirst
	default:
		return cli.Usagef("--dates %q: use dmy if the day comes first, mdy if the month does", f.dates)
	}
	if f.rows == "" {
		return nil
	}
	first, last, ok := strings.Cut(f.rows, "-")
	for _, x := range []struct {
		text string
		row  *int
	}{{first, &o.First}, {last, &o.Last}} {
		if x.text == "" {
			continue
		}
		n, err := strconv.Atoi(x.text)
		ok = ok && err == nil && n > 0
		*x.row = n
	}
	if !ok || o.Last > 0 && o.Last < o.First {
		return cli.Usagef("--rows %q: use FIRST-LAST, FIRST- or -LAST, with rows counted from 1", f.rows)
	}
	return nil
}

func (a *app) importFile(ctx context.Context, name, path string, f *importFlags) error {
	set, err := parseTypes(f.types)
	if err == nil {
		err = f.parse()
	}
	if err != nil {
		return err
	}
	in, err := a.openInput(path, f.duplicates == duplicatesRefuse)
	if err != nil {
		return err
	}
	defer in.close()
	if isDumpName(path) && holdsDump(in) {
		return cli.Usagef("%s is a dump of Redis, whose keys go into the Redis databases: leave out the space, as in spacegrid import dump.rdb", path)
	}
	notes, err := in.convertWorkbook(f)
	if err != nil {
		return err
	}
	for _, note := range notes {
		a.Notef("%s", note)
	}
	counted := &countingReader{r: in}
	rows, err := newRowReader(counted, path, f)
	if err != nil {
		return err
	}
	g, err := a.Dial(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = g.Close() }() // a remote handle: nothing is lost with it
	def, err := g.Describe(ctx, name)
	missing := errors.Is(err, grid.ErrNoSpace)
	if missing {
		err = nil
		def = space.Definition{Name: name}
	} else if err == nil && !rows.keyed {
		err = takesKind(&def, grid.Fields)
	}
	if err != nil {
		return err
	}
	rows.def = &def
	key := newKeySpec(cmp.Or(f.key, keyFieldsFlag(&def)), def.Key)
	if err := a.chooseTypes(rows, in, f, &def, key, set); err != nil {
		return err
	}
	if missing {
		if def, err = a.defineImported(name, rows, f); err != nil {
			return err
		}
		if !key.isName() {
			def.Key = ""
		}
	}
	im := importer{
		g: g, ops: g.NewBatch(), def: def, missing: missing, rows: rows, flags: f, types: set, timeout: a.Flags.Timeout, keys: newRowKeys(),
		keySpec: key, finder: &duplicateFinder{limit: keyBufferBytes},
	}
	defer im.finder.close()
	err = im.check(ctx, in)
	im.progress = a.NewProgress(in.size, func() int64 { return counted.n })
	if err == nil {
		err = im.run(ctx)
	}
	return im.finish(ctx, a, err)
}

// chooseTypes settles how the columns of a table are read: with the types that were asked
// for, that the space declares, or that fit the cells. A file is read once for it,
// standard input or a pipe as far as the rows are kept.
func (a *app) chooseTypes(rows *rowReader, in *importInput, f *importFlags, def *space.Definition, key *keySpec, set map[string]table.Type) error {
	if rows.table == nil {
		if len(set) > 0 {
			return cli.Usagef("--type applies only to CSV: JSON values carry their own types")
		}
		return nil
	}
	first := rows
	if in.seekable != nil {
		var err error
		if first, err = newRowReader(in.reread(), in.path, f); err != nil {
			return err
		}
	}
	declared := declaredTypes(def.Fields)
	respell := func(name string) {
		if note := first.table.Respell(name, slices.Sorted(maps.Keys(declared))); note != "" {
			a.Notef("%s", note)
		}
	}
	respell(key.text)
	for _, part := range key.parts {
		if !slices.Contains(first.table.Names, key.text) {
			respell(part.text)
		}
	}
	rows.table.Names = first.table.Names
	survey := table.NewSurvey(first.table)
	if err := first.look(survey, first == rows); err != nil {
		return err
	}
	names := first.table.Names
	keyColumns, err := key.settleColumns(names)
	if err != nil {
		return fmt.Errorf("%s: %w", in.path, err)
	}
	types := make([]table.Type, len(names))
	for i, name := range names {
		types[i] = survey.Guess(i)
		if slices.Contains(keyColumns, name) && types[i] == table.Float && survey.IsWhole(i) {
			types[i] = table.Int // 1.0 would be no key
		}
	}
	useDeclared(types, names, declared)
	if err := applyTypes(types, names, set); err != nil {
		return err
	}
	if rows.columns, err = survey.Columns(types); err != nil {
		return fmt.Errorf("%s: %w", in.path, err)
	}
	if err := survey.Check(rows.columns); err != nil && !f.skipBad {
		return fmt.Errorf("%w; nothing is written", advise(err, def, set))
	}
	for _, note := range survey.Notes(rows.columns) {
		a.Notef("%s", note)
	}
	return nil
}

// importer writes rows in batches.
type importer struct {
	g        *grid.Grid
	def      space.Definition
	missing  bool // the space is yet to be created
	created  bool // by this import
	rows     *rowReader
	flags    *importFlags
	types    map[string]table.Type // that were asked for
	keySpec  *keySpec
	keys     rowKeys
	finder   *duplicateFinder // of the keys that were written
	unique   bool             // the source guarantees distinct keys
	timeout  time.Duration
	progress *cli.Progress
	written  int
	skipped  int
	firstBad error // of those skipped
	loose    bool  // rows got keys that were made for them
	batch    []importedRow
	ops      *grid.Batch // that write them
	open     openStructure
}

// importedRow is an entry that the next batch writes.
type importedRow struct {
	entryLine
	row       int
	generated bool // its key
	at        int  // in ops
	hiddenAt  int  // in ops, of what hides a waiting job; 0 for other rows
}

func (im *importer) run(ctx context.Context) error {
	size, weight := 0, 0
	for {
		l, generated, err := im.next()
		bad, unread := errors.AsType[*table.RowError](err)
		switch {
		case errors.Is(err, io.EOF) && im.skipped > 0 && im.written+len(im.batch) == 0 && im.rows.database == nil:
			return errors.New("no row can be read: is the file of another kind?")
		case errors.Is(err, io.EOF):
			return im.write(ctx)
		case unread && im.flags.skipBad:
			if im.skipped++; im.skipped == 1 {
				im.firstBad = bad
			}
			continue
		case unread && im.missing:
			return fmt.Errorf("%w; nothing is written", advise(err, &im.def, im.types))
		case err != nil && im.missing:
			return err
		case err != nil:
			// What came before the bad row is written: the message says where to go on.
			return errors.Join(advise(err, &im.def, im.types), im.write(ctx))
		}
		im.loose = im.loose || generated
		im.batch = append(im.batch, importedRow{entryLine: l, row: im.rows.row, generated: generated})
		if size, weight = size+len(l.value), weight+l.weight(); weight >= ImportBatch || size >= importBatchBytes {
			size, weight = 0, 0
			if err := im.write(ctx); err != nil {
				return err
			}
		}
	}
}

// finish reports the outcome of an import that has ended with err, and returns the command's error.
func (im *importer) finish(ctx context.Context, a *app, err error) error {
	if err != nil && im.created && im.written == 0 {
		err = errors.Join(err, im.undo(ctx, err))
	}
	im.progress.End(im.written)
	duplicates := im.tellDuplicates(a)
	im.tell(a, err)
	if a.Flags.Output == cli.OutputJSON {
		if e := a.JSON(map[string]any{"space": im.def.Name, "rows": im.written, "skipped": im.skipped, "duplicates": duplicates, "seconds": im.progress.Seconds()}); err == nil {
			err = e
		}
	}
	return err
}

// create creates the space.
func (im *importer) create(ctx context.Context) error {
	def, err := im.g.CreateSpace(ctx, im.def)
	if err != nil {
		return err
	}
	im.def, im.missing, im.created = def, false, true
	return nil
}

// undo drops the space that was created for an import of which nothing was written, so
// that the next one finds no columns of a file that was refused. failed is why it was.
func (im *importer) undo(ctx context.Context, failed error) error {
	if errors.Is(failed, grid.ErrIndeterminate) {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), im.timeout)
	defer cancel()
	for _, err := range im.g.Query(ctx, im.def.Name, nil, grid.QueryOptions{Limit: 1, AllowScan: true}) {
		return err // or somebody else has written to it
	}
	return im.g.DropSpace(ctx, im.def.Name)
}

// rowKeys makes the keys of rows that have none: what is drawn once for an import,
// so that no two imports meet, and the number of the row.
type rowKeys string

func newRowKeys() rowKeys {
	var b [8]byte
	_, _ = rand.Read(b[:]) // it cannot fail
	return rowKeys(hex.EncodeToString(b[:]))
}

// key returns the key of a row. Keys are in the order of the rows, as long as these
// have ten digits at most.
func (k rowKeys) key(row int) []byte { return fmt.Appendf(nil, "%s-%010d", k, row) }

// next returns the next row as the entry that will be written, and whether its key was
// generated. It fails as rowReader.next does.
func (im *importer) next() (l entryLine, generated bool, err error) {
	if l, err = im.rows.next(); errors.Is(err, io.EOF) || err == nil && !l.continues() {
		err = cmp.Or(im.open.end(), err)
	}
	if err != nil {
		return l, false, err
	}
	generated = l.key == nil && im.keySpec.text == ""
	if l.key, err = im.key(&l); err == nil {
		l.value, err = im.conform(&l)
	}
	if err != nil {
		err = im.rows.bad(err)
	}
	return l, generated, err
}

// key returns the key of a row: its own, that of its fields, or a new one.
func (im *importer) key(l *entryLine) ([]byte, error) {
	if err := takesKind(&im.def, l.kind); err != nil || l.key != nil {
		return l.key, err
	}
	if im.keySpec.text == "" {
		return declared.Route(&im.def, im.keys.key(im.rows.row), l.value), nil
	}
	key, err := im.keySpec.of(l.value)
	if im.missing && !im.keySpec.isName() {
		im.def.Key = ""
	}
	return declared.Route(&im.def, key, l.value), err
}

// conform returns the value of a row as its space declares it. It checks the limits of an
// entry too: the grid would refuse the row's whole batch, without naming the row.
func (im *importer) conform(l *entryLine) ([]byte, error) {
	if len(l.key) == 0 || len(l.key) > space.MaxKeyBytes {
		return nil, fmt.Errorf("a key has 1 to %d bytes, not %d", space.MaxKeyBytes, len(l.key))
	}
	if l.structure != nil {
		return l.value, im.open.follow(&im.def, l)
	}
	value, err := l.withDue(&im.def)
	if err == nil {
		value, err = declared.Value(&im.def, l.key, l.kind, value)
	}
	if err != nil {
		return nil, err
	}
	write := space.Command{Ops: []space.Op{{Code: space.OpWrite, Kind: l.kind, Key: l.key, Value: value}}}
	return value, write.Validate()
}

// write writes the rows of the batch, into a new space if there is none.
func (im *importer) write(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, im.timeout)
	defer cancel()
	if im.missing {
		if err := im.create(ctx); err != nil {
			return err
		}
	}
	if len(im.batch) == 0 {
		return nil
	}
	b := im.ops
	for i := range im.batch {
		im.addRow(&im.batch[i])
	}
	if err := im.g.Run(ctx, b); err != nil {
		return err
	}
	failed := im.delayJobs(ctx)
	for i := range im.batch {
		r := &im.batch[i]
		// Rows go to many partitions: behind one that fails others are written.
		if _, err := b.Result(r.at); err == nil && !r.continues() {
			im.written++
			if !r.generated && !im.unique && im.flags.duplicates != duplicatesRefuse {
				im.finder.add(r.key, r.row)
			}
		} else if err != nil && failed == nil {
			failed = &table.RowError{Row: r.row, Err: err}
		}
	}
	b.Reset()
	im.batch = im.batch[:0]
	im.progress.At(im.written)
	return failed
}

// tellDuplicates warns of written rows that replaced an earlier row of the file. It returns
// how many they are, or nil if that is unknown.
func (im *importer) tellDuplicates(a *app) *int {
	report, err := im.finder.finish()
	if err != nil {
		a.Notef("warning: %v", err)
		return nil
	}
	if report.rows > 0 && im.rows.database != nil {
		a.Notef("warning: %s; the last row of each key is kept (--key a,b makes a key of several columns)", report)
	} else if report.rows > 0 {
		a.Notef("warning: %s; the last row of each key is kept (--key a,b makes a key of several fields, --duplicates refuse refuses such a file)", report)
	}
	return &report.rows
}

// tell says what became of the rows, and after a failure how to go on.
func (im *importer) tell(a *app, err error) {
	for i, x := range im.rows.absent {
		if x.count > 0 {
			a.Notef("column %q: %d cells such as %q hold no value and are left out", im.rows.columns[i].Name, x.count, x.first)
		}
	}
	for i, column := range im.rows.columns {
		if x := im.rows.dayNumbers[i]; x.count > 0 {
			a.Notef("column %q: %d cells are read as a spreadsheet's day numbers, such as %s", column.Name, x.count, x.first)
		}
	}
	if im.rows.values != nil {
		for _, note := range im.rows.values.Notes() {
			a.Notef("%s", note)
		}
	}
	if im.rows.rounded != "" {
		a.Notef("%s", im.rows.rounded)
	}
	if im.rows.blank > 0 {
		a.Notef("left out: %d rows without a value", im.rows.blank)
	}
	if im.rows.row == 1 && im.rows.list != "" {
		a.Notef("the file is a single object with an array in %q: jq -c '.%q[]' prints its elements as lines", im.rows.list, im.rows.list)
	}
	if im.skipped > 0 {
		a.Notef("left out: %d rows that cannot be read, the first of them %v", im.skipped, im.firstBad)
	}
	source := "file"
	if im.rows.database != nil {
		source = "table or query"
	}
	switch {
	case err == nil && im.loose:
		a.Notef("the rows got generated keys: importing them again would duplicate them, unless --key names a unique field")
	case err == nil, im.written == 0 && !errors.Is(err, grid.ErrIndeterminate): // nothing to go on from
	case im.loose:
		a.Notef("%d rows were written with generated keys: import only the missing rows, or you will get duplicates", im.written)
	default:
		a.Notef("%d rows were written: fix the cause and import the whole %s again, which creates no duplicates", im.written, source)
	}
}
