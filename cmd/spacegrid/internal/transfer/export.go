package transfer

import (
	"compress/gzip"
	"context"
	"errors"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
)

// ExportCommand returns the subcommand export.
func ExportCommand(shared *cli.App) *cobra.Command {
	a := &app{shared}
	var values, consistent bool
	var format string
	c := &cobra.Command{
		Use:   "export SPACE [FILE]",
		Short: "Export the entries of a space as JSON lines, or the Redis databases as a dump",
		Long: `Export the entries of a space to a file (compressed if it ends in .gz) or to standard
output. Each entry becomes a line of JSON from which spacegrid import recreates it. If
the key is in the space's key field, the line is just the value. Otherwise it includes
the key: {"$key":"ann","$value":{"name":"Ann"}}. Byte values are written as
strings, or as {"$bytes":"…"} in base64 if they are not text. A list, set, sorted set, map
or stream becomes a line that describes it, followed by lines of up to 1,000 elements.

The export is a snapshot of one moment, so it has all or nothing of each transaction. If
a member fails meanwhile, an export to a file starts again, and one to standard output
fails. With --consistent=false it goes on instead, but is not of one moment.

A job that is waiting has its due time beside its key and value, as "$due", and waits again
after an import. An entry that a worker has claimed is exported as a ready one.

The export omits leases, counts of attempts, and the definition of the space. To keep
those too, use spacegrid store snapshot and spacegrid store load.

A FILE whose name promises another format, such as .csv, .parquet or .zip, is refused.

With only a FILE that ends in .rdb, or with --format rdb, the export is a dump of all Redis
databases at one moment, with expiries and consumer groups. Redis 7.0 and later, Valkey
and spacegrid import load it.`,
		Example: `  spacegrid export cities cities.jsonl.gz
  spacegrid export customers --values | jq .name
  spacegrid export dump.rdb`,
		Args: cobra.RangeArgs(1, 2),
		RunE: func(c *cobra.Command, args []string) error {
			switch {
			case format != "" && format != formatDump && format != "jsonl":
				return cli.Usagef("--format %q: use jsonl or %s", format, formatDump)
			case format == formatDump && len(args) == 2:
				return cli.Usagef("a dump has all Redis databases: leave out the space, as in spacegrid export dump.rdb")
			case format == formatDump, format == "" && len(args) == 1 && isDumpName(args[0]):
				if handled, err := a.exportAsDump(c, args[0], format == formatDump); handled {
					return err
				}
			case format == "" && len(args) == 2 && namesOtherFormat(args[1]):
				return cli.Usagef("an export has JSON lines, and %s names another format: name the file .jsonl or .jsonl.gz, or give --format jsonl; "+
					"nothing was written", args[1])
			case format == "" && len(args) == 2 && isDumpName(args[1]):
				a.Notef("warning: the file gets JSON lines, despite its name; for a dump of Redis, leave out the space")
			}
			path := "-"
			if len(args) == 2 {
				path = args[1]
			}
			return a.exportFile(c.Context(), args[0], path, values, consistent)
		},
	}
	c.Flags().BoolVar(&values, "values", false, "export only values, for other programs; keys that are not stored in a field are lost")
	c.Flags().BoolVar(&consistent, "consistent", true, "read all partitions at one moment")
	c.Flags().StringVar(&format, "format", "", "jsonl, or rdb for a dump of Redis; by default rdb if the only argument ends in .rdb")
	return c
}

// otherFormats are the extensions of formats and compressions that an export does not write.
var otherFormats = []string{
	".csv", ".tsv", ".xlsx", ".xls", ".ods", ".parquet", ".avro", ".sql", ".sqlite", ".xml", ".yaml", ".yml", ".zip", ".zst", ".xz", ".bz2", ".tar", ".tgz",
}

// namesOtherFormat reports whether the name of a file promises something else than JSON lines.
func namesOtherFormat(path string) bool {
	return slices.Contains(otherFormats, filepath.Ext(strings.TrimSuffix(strings.ToLower(path), ".gz")))
}

func (a *app) exportFile(ctx context.Context, name, path string, values, consistent bool) error {
	g, err := a.Dial(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = g.Close() }() // a remote handle: nothing is lost with it
	def, err := g.Describe(ctx, name)
	if err != nil {
		return err
	}
	if consistent && engine.Router(g).State().Level < space.LevelSnapshots {
		consistent = false
		a.Notef("warning: the export is not of one moment, because the cluster is below level %d: see spacegrid upgrade", space.LevelSnapshots)
	}
	x := exporter{g: g, def: &def, values: values}
	write := func(out io.Writer) error {
		if strings.HasSuffix(path, ".gz") {
			z := gzip.NewWriter(out)
			return errors.Join(a.export(ctx, x, z, consistent), z.Close())
		}
		return a.export(ctx, x, out, consistent)
	}
	if path == "-" || cli.IsStdout(path) {
		return write(a.Out)
	}
	if err := a.ReplaceFileFromSnapshot(path, write); err != nil {
		return err
	}
	if def.Mode != space.Partitioned {
		a.Notef("the file does not keep the mode: create a new space with --mode %s before you import into it", def.Mode)
	}
	for _, alias := range def.Aliases {
		a.Notef("the file has the field %s as %s: a Go program that calls it %[1]s needs the tag option was=%[2]s for a new space", alias.Name, alias.Stored)
	}
	switch {
	case def.Routing != "":
		a.Notef("the file does not keep the routing: create a new space with --key %q --routing %q before you import into it", def.Key, def.Routing)
	case def.Key != "":
		a.Notef("keys are in the field %s: to import the file into a new space give --key %q", def.Key, def.Key)
	}
	return nil
}
