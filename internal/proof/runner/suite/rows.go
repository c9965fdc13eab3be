package suite

import (
	"io/fs"
	"slices"
	"strconv"
	"strings"
	"time"
)

// This file has the constructors that keep the rows of the table short.

const (
	minute = time.Minute
	// uncached makes go test run the tests, for as long as they take.
	uncached = "-count=1 -timeout 0 "
	// chaos is the directory of the tests with real processes.
	chaos = "./internal/proof/chaos/"
	// browserTools is the make target of the libraries that drive Chromium.
	browserTools = "internal/proof/chaos/drills/browser/node_modules"
)

var binary = []string{Binary}

func sh(line string) Command { return Command{Shell: line} }

// test runs tests without the build tag proof.
func test(packages, run, flags string) Command {
	return Command{Packages: packages, Run: run, Flags: flags}
}

// proof runs tests with that tag, and with ARGS.
func proof(packages, run, flags string) Command {
	return Command{Packages: packages, Proof: true, Run: run, Flags: flags + " $(ARGS)"}
}

// bench turns a command into one that runs benchmarks and no tests.
func (c Command) bench(pattern string) Command {
	c.Run, c.Bench = "^$", pattern
	return c
}

func (c Command) env(assignments string) Command {
	c.Env = assignments
	return c
}

func (c Command) maySkip(tests ...string) Command {
	c.MaySkip = tests
	return c
}

// eachBuild runs a line for each program that scripts/released prints, which it calls $from. RELEASES replaces
// the script's arguments.
func eachBuild(v Vars, arguments, line string) Command {
	if v["RELEASES"] != "" {
		arguments = strings.Join(Words(v["RELEASES"]), " ")
	}
	return sh("programs=$(" + strings.TrimSpace("scripts/released "+arguments) + ") && for from in $programs; do " + line + " || exit 1; done")
}

func step(name string, commands ...Command) Step { return Step{Name: name, Commands: commands} }

func include(name string) Step { return Step{Name: name, Include: name} }

func fixed(steps ...Step) func(Vars) ([]Step, error) {
	return func(Vars) ([]Step, error) { return steps, nil }
}

// runs makes a suite of one step.
func runs(commands ...Command) func(Vars) ([]Step, error) { return fixed(step("", commands...)) }

// drill runs a test of monitoring, which writes its line of JSON to bin/NAME.json.
func drill(name, run, flags string, before ...Command) func(Vars) ([]Step, error) {
	file := "bin/" + name + ".json"
	return fixed(Step{Summary: &Summary{File: file}, Commands: slices.Concat(
		[]Command{sh("mkdir -p bin && rm -f " + file)},
		before,
		[]Command{proof(chaos+"drills", "^"+run+"$", uncached+`-drills -result "$PWD/`+file+`" `+flags)},
	)})
}

// part makes a part from assignments of the form NAME=VALUE.
func part(name string, usual time.Duration, assignments ...string) Part {
	p := Part{Name: name, Usual: usual, Set: Vars{}}
	for _, assignment := range assignments {
		variable, value, _ := strings.Cut(assignment, "=")
		p.Set[variable] = value
	}
	return p
}

// each makes a part for each of the values, which replaces @ in the name and the assignments.
func each(values []string, name string, usual time.Duration, assignments ...string) []Part {
	var parts []Part
	for _, value := range values {
		filled := slices.Clone(assignments)
		for i := range filled {
			filled[i] = strings.ReplaceAll(filled[i], "@", value)
		}
		parts = append(parts, part(strings.ReplaceAll(name, "@", value), usual, filled...))
	}
	return parts
}

// repeated makes n parts that differ in their seeds.
func repeated(n int, name string, usual time.Duration, assignments ...string) []Part {
	var parts []Part
	for i := range n {
		parts = append(parts, part(name+"-"+strconv.Itoa(i+1), usual, assignments...))
	}
	return parts
}

// byTest makes a part of each of the tests, and one of all others, so that no new test is left out.
func byTest(usual time.Duration, tests ...string) []Part {
	return append(each(tests, "@", usual, "ARGS=-run '^@$'"), part("others", usual, "ARGS=-skip '^("+strings.Join(tests, "|")+")$'"))
}

func withInput(file string, parts ...Part) []Part {
	for i := range parts {
		parts[i].Input = file
	}
	return parts
}

func cut(parts ...Part) func(fs.FS) []Part { return func(fs.FS) []Part { return parts } }

func cutAll(lists ...[]Part) func(fs.FS) []Part { return cut(slices.Concat(lists...)...) }

// stems returns the names of a directory's files that have a suffix, without it.
func stems(root fs.FS, dir, suffix string) []string {
	names, _ := fs.Glob(root, dir+"*"+suffix) // it fails only for a malformed pattern
	for i, name := range names {
		names[i] = strings.TrimSuffix(strings.TrimPrefix(name, dir), suffix)
	}
	return names
}
