package suite

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const rootDir = "../../../.."

var (
	repo         = os.DirFS(rootDir)
	defaults     = Read(func(string) string { return "" })
	testFunction = regexp.MustCompile(`(?m)^func ((?:Test|Benchmark|Fuzz)\w*)\(`)
	patternFlag  = regexp.MustCompile(`-(?:run|bench|skip) '([^'/]*)`)
	// innerGroup matches parentheses that have none inside.
	innerGroup = regexp.MustCompile(`\(([^()]*)\)(\??)`)
)

func read(t *testing.T, name string) string {
	t.Helper()
	text, err := fs.ReadFile(repo, name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// submatches returns the first group of each match.
func submatches(pattern *regexp.Regexp, text string) []string {
	var found []string
	for _, m := range pattern.FindAllStringSubmatch(text, -1) {
		found = append(found, m[1])
	}
	return found
}

// testsOf returns the names of the tests and benchmarks that go test finds in a package, or below it for dir/....
func testsOf(t *testing.T, pattern string, proof bool) []string {
	t.Helper()
	dir, tree := strings.CutSuffix(path.Clean(pattern), "/...")
	var names []string
	err := fs.WalkDir(repo, dir, func(name string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() && name != dir && !tree {
			return fs.SkipDir
		}
		if strings.HasSuffix(name, "_test.go") {
			if text := read(t, name); proof || !strings.HasPrefix(text, "//go:build proof") {
				names = append(names, submatches(testFunction, text)...)
			}
		}
		return err
	})
	if err != nil || len(names) == 0 {
		t.Errorf("the table names %s, where there are no tests (%v)", pattern, err)
	}
	return names
}

// alternatives spells out the groups of a pattern, so that each name in it can be looked for.
func alternatives(pattern string) []string {
	at := innerGroup.FindStringSubmatchIndex(pattern)
	if at == nil {
		return strings.Split(pattern, "|")
	}
	choices := strings.Split(pattern[at[2]:at[3]], "|")
	if at[5] > at[4] {
		choices = append(choices, "")
	}
	var all []string
	for _, choice := range choices {
		all = append(all, alternatives(pattern[:at[0]]+choice+pattern[at[1]:])...)
	}
	return all
}

// Every package of a suite has tests, and every alternative of its patterns names one of them, also in its parts.
// So a test that is renamed or moved cannot drop out of its suite.
func TestCommandsNameExistingTests(t *testing.T) {
	known := map[[2]any][]string{}
	for _, s := range Table() {
		for _, p := range append(s.Parts(repo), Part{}) {
			vars := defaults.With(p.Set)
			steps, err := s.Steps(vars)
			if err != nil {
				t.Errorf("part %q: %v", p.Name, err)
			}
			for _, step := range steps {
				if _, err := Named(Table(), step.Include); step.Include != "" && err != nil {
					t.Errorf("%s includes another suite: %v", s.Name, err)
				}
				var inStep []string
				for _, c := range step.Commands {
					line := c.Line(vars) // which panics at an unknown variable
					if c.Packages == "" {
						continue
					}
					var tests []string
					for dir := range strings.FieldsSeq(c.Packages) {
						key := [2]any{dir, c.Proof}
						if known[key] == nil {
							known[key] = testsOf(t, dir, c.Proof)
						}
						tests = append(tests, known[key]...)
					}
					inStep = append(inStep, tests...)
					for _, pattern := range slices.Concat(submatches(patternFlag, line), c.MaySkip) {
						for _, one := range alternatives(pattern) {
							if one != "^$" && !slices.ContainsFunc(tests, regexp.MustCompile(one).MatchString) {
								t.Errorf("%s: %s matches no test of %s, want at least one", s.Name, one, c.Packages)
							}
						}
					}
				}
				if step.Summary == nil {
					continue
				}
				for _, run := range step.Summary.Runs {
					if name, _, _ := strings.Cut(run.Test, "/"); !slices.Contains(inStep, name) {
						t.Errorf("%s reports on %s, want a test of its packages", s.Name, name)
					}
				}
			}
		}
	}
}

// Every suite can be planned, and a long one is cut into parts of ten minutes at most.
func TestRowsAreComplete(t *testing.T) {
	ids := map[string]bool{}
	for _, s := range Table() {
		if s.About == "" || s.Kind == "" || s.Usual <= 0 || s.Quiet == (s.Cores > 0) {
			t.Errorf("%s: want a description, a kind, a usual time, and either cores or a quiet machine", s.Name)
		}
		parts := s.Parts(repo)
		steps, _ := s.Steps(defaults)
		if len(parts) == 0 && slices.ContainsFunc(steps, func(step Step) bool { return step.Include == "" }) {
			t.Errorf("%s has commands and no parts, so make long would never run them", s.Name)
		}
		for _, p := range parts {
			id := s.Name + "/" + p.Name
			if ids[id] || s.Kind == Long && (p.Usual <= 0 || p.Usual > PartMax) {
				t.Errorf("%s takes %s, want a name of its own and at most %s", id, p.Usual, PartMax)
			}
			ids[id] = true
			for name := range p.Set {
				if _, ok := defaults[name]; !ok {
					t.Errorf("%s sets %s, want one of Variables", id, name)
				}
			}
		}
	}
}

// `make NAME` reaches the runner unless the table says that the Makefile has the rule, and the suites that the table
// gives to CI are steps of .ci/run.
func TestMakeAndCIAgreeWithTheTable(t *testing.T) {
	rules := submatches(regexp.MustCompile(`(?m)^([a-z-]+):`), read(t, "Makefile")+read(t, "deploy/deploy.mk"))
	list := submatches(regexp.MustCompile(`(?m)^steps=\((.*)\)`), read(t, ".ci/run"))
	steps := strings.Fields(strings.ReplaceAll(strings.Join(list, " "), "+", " "))
	for _, s := range Table() {
		if got := slices.Contains(rules, s.Name); got != s.InMakefile {
			t.Errorf("%s has a rule in the Makefile: %t, want %t", s.Name, got, s.InMakefile)
		}
		if got := slices.Contains(steps, s.Name); got != (s.Kind == CI) {
			t.Errorf("%s is a step of .ci/run: %t, but its kind is %s", s.Name, got, s.Kind)
		}
	}
}

// The parts of chaos have every workload. The names are read from the source, to keep the engine out of this test.
func TestChaosHasEveryWorkload(t *testing.T) {
	files, _ := fs.Glob(repo, "internal/proof/chaos/workload/*.go")
	var want []string
	for _, file := range files {
		if !strings.HasSuffix(file, "_test.go") {
			want = append(want, submatches(regexp.MustCompile(`\) Name\(\) string +\{(?:\s+if [^}]*\})?\s+return "(\w+)"`), read(t, file))...)
		}
	}
	slices.Sort(want)
	if got := slices.Sorted(slices.Values(workloads)); !slices.Equal(got, want) {
		t.Errorf("the table has the workloads %v, want %v", got, want)
	}
}

// A wrong name or value is refused with what to give instead.
func TestMistakesAreExplained(t *testing.T) {
	for _, c := range []struct {
		name string
		set  Vars
		want string
	}{
		{"choas", nil, "did you mean chaos?"},
		{"redis", nil, "did you mean redis-diff or "},
		{"nothing-like-it", nil, "`make` lists all"},
		{"transactions", Vars{"PARTS": "multi,read"}, `PARTS has "read": give some of multi,reads,`},
		{"transactions", Vars{"SIZE": "0"}, "a percentage from 1 to 999"},
		{"transactions", Vars{"RAFT_GROUPS": "resize", "PARTS": "cold_start"}, "none of these PARTS runs while the grid resizes"},
		{"backups", Vars{"RAFT_GROUPS": "9"}, "give some of 1,2,"},
		{"sites", Vars{"PARTS": "7"}, "give some of 1,2,3,4,5,6"},
		{"autoscale", Vars{"RUNS": "kill"}, "give some of scale,"},
		{"power", Vars{"STEPS": "all"}, "give some of failures,resize"},
		{"damage", Vars{"STEPS": "all"}, "leave out STEPS"},
	} {
		s, err := Named(Table(), c.name)
		if err == nil {
			_, err = s.Steps(defaults.With(c.set))
		}
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s with %v: the error is %v, want one with %q", c.name, c.set, err, c.want)
		}
	}
}
