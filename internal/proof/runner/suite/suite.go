package suite

import (
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"
)

// PartMax is the longest usual time of a part of a long suite. An interruption loses at most that much.
const PartMax = 10 * time.Minute

// Binary is the make target of the spacegrid command. The tests of a suite that builds it get its path.
const Binary = "bin/spacegrid"

// RaceSlow is the suite that `make long` begins with by default, because CI runs its tests only without the race detector.
const RaceSlow = "race-slow"

// Kind says when a suite runs.
type Kind string

// The kinds of suite.
const (
	CI        Kind = "CI"        // a step of .ci/run
	Long      Kind = "long"      // in make long
	Benchmark Kind = "benchmark" // only by name: it measures
	Tool      Kind = "tool"      // only by name: it writes files to look at
)

// Cores is the number of processors that a suite keeps busy.
type Cores float64

// The loads of suites. On two cores, one that waits fits beside one that computes.
const (
	Waits    Cores = 0.5
	OneCore  Cores = 1
	Computes Cores = 1.5
)

// Suite is a row of the table.
type Suite struct {
	Name  string
	About string
	Kind  Kind
	Needs []Need
	Cores Cores
	Quiet bool          // it checks or measures times, and so runs alone
	Usual time.Duration // of `make NAME` on two cores, with a warm build cache
	// InMakefile marks a suite whose recipe is a rule of the Makefile. Its one step calls make.
	InMakefile bool
	// Builds lists the make targets that come before the steps.
	Builds []string

	steps func(Vars) ([]Step, error)
	parts func(root fs.FS) []Part // nil: the whole suite is one part
}

// Step is a sequence of commands, or another suite. The variable STEPS selects steps by name.
type Step struct {
	Name     string
	Commands []Command
	// Summary describes a closing line of JSON. With one, a failed command does not stop the step.
	Summary *Summary
	// Include is the name of a suite to run instead of commands, with the variables of Set replaced.
	Include string
	Set     Vars
}

// Command is a shell line, or else a run of go test.
type Command struct {
	Shell string

	Env      string // assignments before the go command
	Packages string // separated by spaces
	Proof    bool   // with the build tag proof
	Run      string
	Bench    string
	Flags    string
	// MaySkip lists the tests of the packages that belong to other suites, and skip in this one.
	MaySkip []string
}

// Summary describes the line of JSON that ends a step. Tests log its figures as "figure NAME VALUE".
type Summary struct {
	File   string // the tests write the line to this file, and the other fields are unused
	Key    string // the name of the object with the verdicts of Runs; without one, counts are added up
	Runs   []Run
	Fields string // further members of the object, each after a comma
}

// Run is a test that must pass, under the name that a summary gives it.
type Run struct {
	Name string
	Test string
}

// Part is a suite with some variables set.
type Part struct {
	Name  string // empty if it is the suite's only part
	Usual time.Duration
	Set   Vars   // values may refer to $(SEED)
	Input string // the file of the directory DATA that the suite gets as DATA
}

// Named returns the suite of a name. Its error suggests the names that are spelt alike.
func Named(table []Suite, name string) (Suite, error) {
	var alike []string
	for _, s := range table {
		if s.Name == name {
			return s, nil
		}
		if distance(s.Name, name) <= 2 || strings.HasPrefix(s.Name, name+"-") {
			alike = append(alike, s.Name)
		}
	}
	if len(alike) > 0 {
		return Suite{}, fmt.Errorf("there is no task or suite %q: did you mean %s? `make` lists all", name, strings.Join(alike, " or "))
	}
	return Suite{}, fmt.Errorf("there is no task or suite %q: `make` lists all", name)
}

// distance returns the Levenshtein distance of two names.
func distance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			if a[i] != b[j] {
				diagonal++
			}
			diagonal, row[j+1] = row[j+1], min(diagonal, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}

// WithSteps returns the suite with these steps.
func (s Suite) WithSteps(steps ...Step) Suite {
	s.steps = fixed(steps...)
	return s
}

// Steps returns the steps that the variables select. It fails if a variable has a value that the suite does not take.
func (s Suite) Steps(v Vars) ([]Step, error) {
	if s.InMakefile {
		return []Step{{Commands: []Command{sh("make --no-print-directory " + s.Name)}}}, nil
	}
	all, err := s.steps(v)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", s.Name, err)
	}
	var names []string
	for _, step := range all {
		if step.Name != "" {
			names = append(names, step.Name)
		}
	}
	if v["STEPS"] == "" {
		return all, nil
	}
	if len(names) == 0 {
		return nil, fmt.Errorf("%s: it has no steps to choose from: leave out STEPS", s.Name)
	}
	chosen, err := v.choose("STEPS", names)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", s.Name, err)
	}
	return slices.DeleteFunc(slices.Clone(all), func(step Step) bool { return !slices.Contains(chosen, step.Name) }), nil
}

// Parts returns what `make long` runs of the suite. Root is the repository.
func (s Suite) Parts(root fs.FS) []Part {
	if s.parts == nil {
		return []Part{{Usual: s.Usual}}
	}
	return s.parts(root)
}

// Line returns the command as a line for sh, to be run in the root of the repository. Tests run with -v, because
// go test reports a skipped test only then.
func (c Command) Line(v Vars) string {
	if c.Shell != "" {
		return strings.TrimSpace(v.Expand(c.Shell))
	}
	words := []string{c.Env, "$(GO) test"}
	if c.Proof {
		words = append(words, "-tags proof")
	}
	words = append(words, c.Packages, "-v")
	if c.Run != "" {
		words = append(words, "-run '"+c.Run+"'")
	}
	if c.Bench != "" {
		words = append(words, "-bench '"+c.Bench+"'")
	}
	return strings.TrimSpace(v.Expand(strings.Join(append(words, c.Flags), " ")))
}
