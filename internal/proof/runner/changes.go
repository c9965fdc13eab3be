package main

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/internal/proof/runner/affected"
	"github.com/spacegrid/spacegrid/internal/proof/runner/suite"
)

// commandDir is the package of the spacegrid command.
const commandDir = "cmd/spacegrid"

// recipes lists the files that say how suites run. A change of one affects all suites.
var recipes = []string{"Makefile", "scripts", "internal/proof/runner/suite"}

// runAffected is `make affected`.
func (r *runner) runAffected(ctx context.Context, dry bool) error {
	since, tags, vars := cmp.Or(r.getenv("SINCE"), "HEAD"), r.getenv("TAGS"), suite.Read(r.getenv)
	change, err := affected.Load(ctx, r.root, vars["GO"], tags, since)
	if err != nil {
		return err
	}
	dirs := change.Tests()
	fmt.Fprintf(r.out, "# the changes since %s affect the tests of %d packages\n", since, len(dirs))
	if len(dirs) == 0 {
		return nil
	}
	line := "$(GO) test "
	if tags != "" {
		line += "-tags " + tags + " "
	}
	e := execution{runner: r, base: r.env, log: r.out, dry: dry}
	// The tests that start the command share one link of it.
	if r.getenv(binaryVariable) == "" && change.Starts(dirs, commandDir) {
		if err := e.build(ctx, []string{suite.Binary}); err != nil {
			return err
		}
		e.base = slices.Concat(e.base, []string{binaryVariable + "=" + filepath.Join(r.root, suite.Binary)})
	}
	return e.command(ctx, strings.TrimSpace(vars.Expand(line+"./"+strings.Join(dirs, " ./")+" $(ARGS)")), e.base, func(string) {})
}

// affectedSuites returns the suites whose tests or programs have changed since a revision. What a rule of the
// Makefile depends on is not known, so any change affects it.
func (r *runner) affectedSuites(ctx context.Context, suites []suite.Suite, since string) ([]suite.Suite, error) {
	vars := r.machineVars()
	change, err := affected.Load(ctx, r.root, vars["GO"], "proof", since)
	if err != nil {
		return nil, err
	}
	tests := change.Tests()
	var kept []suite.Suite
	for _, s := range suites {
		steps, err := s.Steps(vars)
		if err != nil {
			return nil, err
		}
		hit := change.Under(recipes...) || s.InMakefile && change.Under(".") ||
			slices.Contains(s.Builds, suite.Binary) && change.Program(commandDir)
		for _, step := range steps {
			hit = hit || slices.ContainsFunc(step.Commands, func(c suite.Command) bool { return touches(c, change, tests) })
		}
		if hit {
			kept = append(kept, s)
		}
	}
	return kept, nil
}

// touches reports whether a command runs affected tests, or builds an affected program.
func touches(c suite.Command, change affected.Change, tests []string) bool {
	for word := range strings.FieldsSeq(c.Shell) {
		if strings.HasPrefix(word, "./") && change.Program(path.Clean(word)) {
			return true
		}
	}
	for pattern := range strings.FieldsSeq(c.Packages) {
		dir, tree := strings.CutSuffix(path.Clean(pattern), "/...")
		if slices.ContainsFunc(tests, func(test string) bool { return test == dir || tree && strings.HasPrefix(test, dir+"/") }) {
			return true
		}
	}
	return false
}
