package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/runner/suite"
)

const (
	// binaryVariable gives tests the command: see internal/proof/binarytest.
	binaryVariable = "SPACEGRID_LAB_BINARY"
	// requireAll makes a test fail if it lacks a program.
	requireAll = "SPACEGRID_REQUIRE=all"
)

// execution runs suites one command after the other, and writes their output to one place.
type execution struct {
	*runner
	base []string // the environment, without the variables of the suite
	log  io.Writer
	dry  bool
}

// runNamed is `make NAME`. It only warns of a missing program, because the variables may select tests that need none.
func (r *runner) runNamed(ctx context.Context, name string, dry bool) error {
	s, err := suite.Named(r.table, name)
	if err != nil {
		return usageError{err}
	}
	vars := suite.Read(r.getenv)
	if missing := lacks(s, vars); missing != "" && !dry {
		fmt.Fprintf(r.out, "warning: %s %s\n", name, missing)
	}
	err = execution{runner: r, base: r.env, log: r.out, dry: dry}.suite(ctx, s, vars)
	if !errors.As(err, &skipError{}) {
		return err
	}
	// CI also runs on machines that do not allow every fault.
	if s.Kind == suite.CI {
		fmt.Fprintf(r.out, "warning: %s: %v\n", name, err)
		return nil
	}
	return fmt.Errorf("%s has not passed: %w", name, err)
}

// lacks says what a suite needs that the machine does not have, or returns "".
func lacks(s suite.Suite, vars suite.Vars) string {
	var missing []string
	for _, need := range s.Needs {
		found := slices.ContainsFunc(need.Programs, func(program string) bool {
			program = vars.Expand(program)
			_, err := exec.LookPath(program)
			files, _ := filepath.Glob(program) // a malformed pattern matches nothing
			return err == nil || filepath.IsAbs(program) && len(files) > 0
		})
		if !found && (!need.Root || os.Geteuid() != 0) {
			missing = append(missing, need.Name+" ("+need.Install+")")
		}
	}
	if len(missing) == 0 {
		return ""
	}
	return "needs " + strings.Join(missing, " and ")
}

// suite stops at the first step that fails. It goes on after a skipError, and returns that if nothing fails.
func (e execution) suite(ctx context.Context, s suite.Suite, vars suite.Vars) error {
	steps, err := s.Steps(vars)
	if err != nil {
		return usageError{err}
	}
	if err := e.build(ctx, s.Builds); err != nil {
		return err
	}
	var result error
	for _, step := range steps {
		if e.dry && step.Name != "" {
			fmt.Fprintf(e.log, "# %s STEPS=%s\n", s.Name, step.Name)
		}
		result = worse(result, e.step(ctx, s, step, vars))
		if isFailure(result) {
			break
		}
	}
	return result
}

func isFailure(err error) bool { return err != nil && !errors.As(err, &skipError{}) }

// worse returns the first failure, or else the first skipError.
func worse(first, second error) error {
	if !isFailure(first) && isFailure(second) {
		return second
	}
	return cmp.Or(first, second)
}

func (e execution) build(ctx context.Context, targets []string) error {
	if len(targets) == 0 {
		return nil
	}
	select {
	case e.building <- struct{}{}:
		defer func() { <-e.building }()
	case <-ctx.Done():
		return ctx.Err()
	}
	return e.command(ctx, "make --silent --no-print-directory "+strings.Join(targets, " "), e.base, func(string) {})
}

func (e execution) step(ctx context.Context, s suite.Suite, step suite.Step, vars suite.Vars) error {
	if step.Include != "" {
		included, err := suite.Named(e.table, step.Include)
		if err != nil {
			return err
		}
		return e.suite(ctx, included, vars.With(step.Set).With(suite.Vars{"STEPS": ""}))
	}
	var result error
	began, figures := time.Now(), newStepOutput(step.Summary)
	for _, c := range step.Commands {
		output := commandOutput{command: c}
		err := e.command(ctx, c.Line(vars), e.environment(s, c, vars), func(line string) {
			output.see(line)
			figures.see(line)
		})
		if err == nil && !e.dry {
			err = output.err()
		}
		result = worse(result, err)
		if isFailure(err) && step.Summary == nil {
			break
		}
	}
	switch {
	case step.Summary == nil || e.dry:
		return result
	case step.Summary.File != "":
		line, err := os.ReadFile(filepath.Join(e.root, step.Summary.File)) //nolint:gosec // a path in the developer's clone
		fmt.Fprint(e.log, string(line))
		return cmp.Or(result, err)
	}
	line, err := figures.closingLine(step.Summary, time.Since(began), result == nil)
	fmt.Fprintln(e.log, line)
	return cmp.Or(result, err)
}

// environment has the variables too, for scripts and for make.
func (e execution) environment(s suite.Suite, c suite.Command, vars suite.Vars) []string {
	env := slices.Clone(e.base)
	for _, variable := range suite.Variables {
		if value := vars[variable.Name]; value != variable.Default {
			env = append(env, variable.Name+"="+value)
		}
	}
	if c.Packages != "" && slices.Contains(s.Builds, suite.Binary) && lookUp(env, binaryVariable) == "" {
		env = append(env, binaryVariable+"="+filepath.Join(e.root, suite.Binary))
	}
	return env
}

// command prints a line, and runs it.
func (e execution) command(ctx context.Context, line string, env []string, see func(line string)) error {
	fmt.Fprintln(e.log, line)
	if e.dry {
		return nil
	}
	err := e.shell(ctx, line, env, func(line string) {
		see(line)
		fmt.Fprintln(e.log, line)
	})
	if err != nil {
		return fmt.Errorf("a command has failed: %w", err)
	}
	return nil
}
