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
)

// cloneDir is set by the linker in make install, whose program has no source paths.
var cloneDir string

func (a *app) newCommand() *cobra.Command {
	var source string
	c := &cobra.Command{
		Use:        "new NAME",
		SuggestFor: []string{"init", "create"},
		Short:      "Write a small application to start from",
		Long: `Write a small application into the directory NAME, which must be absent or empty. It has a
method, a view, a job, a live page and tests. spacegrid dev NAME runs it. Both need Go.

The application gets the Spacegrid module from where this command came from:

  go install of a git URL   go.mod requires the same version. On another machine, set
                            GOPRIVATE as you did for go install
  an archive or a package   the source that came with it is copied to third_party/spacegrid
  a clone                   go.mod refers to the clone's directory

Other modules are downloaded as usual. If that fails, nothing is written.`,
		Example: `  spacegrid new shop
  spacegrid dev shop`,
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			dir := args[0]
			if _, err := scaffold.Name(dir); err != nil {
				return cli.Usagef("%w", err)
			}
			from, err := findSource(source)
			if err = cmp.Or(gotool.Check(), err); err == nil {
				err = scaffold.Create(c.Context(), dir, from)
			}
			if err != nil {
				return fmt.Errorf("nothing was written: %w", err)
			}
			a.Notef("wrote %s, with Spacegrid %s", dir, describeSource(from))
			if work, _ := gotool.Run(c.Context(), dir, nil, "env", "GOWORK"); bytes.HasSuffix(bytes.TrimSpace(work), []byte("go.work")) {
				a.Notef("it is in a workspace, so first run: go work use %s", dir)
			}
			a.Notef("run it with: spacegrid dev %s", dir)
			return nil
		},
	}
	c.Flags().StringVar(&source, "source", "", "directory of a clone of Spacegrid, or the source file of a release archive (default: where this command came from)")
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
