package main

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/gotool"
	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/scaffold"
	"github.com/spacegrid/spacegrid/internal/connect/source"
)

// cloneDir is set by the linker in make install, whose program has no source paths.
var cloneDir string

func (a *app) newCommand() *cobra.Command {
	var sourcePath, database, owner, routeBy string
	c := &cobra.Command{
		Use:        "new NAME",
		SuggestFor: []string{"init", "create"},
		Short:      "Write a small application to start from",
		Long: `Write a small application into the directory NAME, which must be absent or empty. It has a
method, a view, a timer, a job, a live page behind a waiting room, and tests.
spacegrid dev NAME runs it. Both need Go.

With --from, the application is for tables of a PostgreSQL database instead. It has a struct
for each table that you list after NAME, with tags for its keys and constraints, and a test.
Without a list, it has all tables that can be used, and the others are named. The connection
string is written to no file.

With --route-by, rows with the same value in that column share a partition, in every table
whose primary key has the column. The command says which tables it cannot route, and why.

The application gets the Spacegrid module from where this command came from:

  go install of a git URL   go.mod requires the same version. On another machine, set
                            GOPRIVATE as you did for go install
  an archive or a package   the source that came with it is copied to third_party/spacegrid
  a clone                   go.mod refers to the clone's directory

Other modules are downloaded as usual. If that fails, nothing is written.`,
		Example: `  spacegrid new shop
  spacegrid dev shop
  spacegrid new sales --from env:DATABASE_URL orders order_lines
  spacegrid new stores --from env:DATABASE_URL --route-by store_id
  spacegrid dev sales --postgres "$DATABASE_URL"`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			dir := args[0]
			name, err := scaffold.Name(dir)
			switch {
			case err != nil:
				return cli.Usagef("%w", err)
			case database == "" && (len(args) > 1 || c.Flags().Changed("owner") || c.Flags().Changed("from")):
				return cli.Usagef("tables and --owner need --from with a connection string")
			case c.Flags().Changed("route-by") && (database == "" || routeBy == ""):
				return cli.Usagef("--route-by names a column, and needs --from with a connection string")
			case !scaffold.ValidOwner(source.Owner(owner)):
				return cli.Usagef("--owner is grid, database or shared")
			}
			from, err := findSource(sourcePath)
			var files map[string][]byte
			if err = cmp.Or(gotool.Check(), err); err == nil && database == "" {
				files, err = scaffold.Starter(name)
			} else if err == nil {
				files, err = a.filesForTables(c.Context(), name, database, args[1:], source.Owner(owner), routeBy)
			}
			if err == nil {
				err = scaffold.Create(c.Context(), dir, files, from)
			}
			if err != nil {
				return fmt.Errorf("nothing was written: %w", err)
			}
			a.Notef("wrote %s, with Spacegrid %s", dir, describeSource(from))
			if work, _ := gotool.Run(c.Context(), dir, nil, "env", "GOWORK"); bytes.HasSuffix(bytes.TrimSpace(work), []byte("go.work")) {
				a.Notef("it is in a workspace, so first run: go work use %s", dir)
			}
			if database == "" {
				a.Notef("run it with: spacegrid dev %s", dir)
			} else {
				a.Notef("run it with: spacegrid dev %s --postgres CONNECTION_STRING", dir)
			}
			return nil
		},
	}
	c.Flags().StringVar(&database, "from", "", "write structs for the tables of this PostgreSQL database: a connection string, env:NAME or file:PATH")
	c.Flags().StringVar(&owner, "owner", string(source.OwnerGrid), "with --from, who writes the tables: grid, database or shared")
	c.Flags().StringVar(&routeBy, "route-by", "", "with --from, route the tables by this column of their primary keys")
	c.Flags().StringVar(&sourcePath, "source", "", "directory of a clone of Spacegrid, or the source file of a release archive (default: where this command came from)")
	return c
}

// findSource returns the source at a path, or that of this program if the path is empty.
func findSource(path string) (scaffold.Source, error) {
	if path != "" {
		return scaffold.At(path)
	}
	_, thisFile, _, _ := runtime.Caller(0) // it is relative after go build -trimpath
	in := scaffold.Installation{BuiltIn: cmp.Or(cloneDir, filepath.Dir(thisFile))}
	if info, ok := debug.ReadBuildInfo(); ok {
		in.Main = info.Main
	}
	// Each of these is one place to look, so an error only leaves it out.
	in.WorkDir, _ = os.Getwd()
	if executable, err := os.Executable(); err == nil {
		in.Executable, _ = filepath.EvalSymlinks(executable)
	}
	return scaffold.Find(in)
}

func describeSource(s scaffold.Source) string {
	switch {
	case s.Clone != "":
		return "from the clone in " + s.Clone
	case s.Archive != "":
		return "in its directory " + scaffold.CopyDir
	}
	return s.Version
}
