package main

import (
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/runner/suite"
)

// With the real go command, only tests that have run and passed make a suite pass.
func TestOnlyTestsThatRanArePasses(t *testing.T) {
	c := newClone(t)
	c.write("p/p_test.go", `package p
import "testing"
func TestPass(t *testing.T) { t.Run("one", func(*testing.T) {}) }
func TestSkip(t *testing.T) { t.Run("one", func(t *testing.T) { t.Skip() }) }
func TestFail(t *testing.T) { t.Fail() }
func BenchmarkAny(*testing.B) {}
`)
	for _, test := range []struct {
		command suite.Command
		want    string // in the error; empty for a pass
	}{
		{suite.Command{Run: "Pass"}, ""},
		{suite.Command{Run: "Pass|Skip"}, "skipped TestSkip/one"},
		{suite.Command{Run: "Pass|Skip", MaySkip: []string{"TestSkip"}}, ""},
		{suite.Command{Run: "Skip|Fail"}, "a command has failed: exit status 1"},
		{suite.Command{Run: "Renamed"}, "no test ran in ./p"},
		{suite.Command{Run: "Pass/renamed"}, "no test ran in ./p"},
		{suite.Command{Run: "^$", Bench: "Any", Flags: "-benchtime 1x"}, ""},
		{suite.Command{Run: "^$", Bench: "Renamed"}, "no test ran in ./p"},
	} {
		test.command.Packages = "./p"
		c.table = []suite.Suite{long("s", time.Second, test.command)}
		wantAll(t, c.run(test.want == "", "run s"), test.want)
	}
}

// A fault that the machine does not allow fails a long suite. In CI it is a warning.
func TestFaultsThatAreLeftOut(t *testing.T) {
	s := shell("s", `echo '{"faults_verified":3,"skipped":2,"ok":true}'`)
	smoke := s
	smoke.Name, smoke.Kind = "smoke", suite.CI
	c := newClone(t, s, smoke)
	wantAll(t, c.run(false, "run s"), "s has not passed: skipped faults")
	wantAll(t, c.run(true, "run smoke"), "warning: smoke: skipped faults")
}

// Steps run in order with their variables, up to the first failure. A dry run starts nothing.
func TestStepsRunInOrder(t *testing.T) {
	note := func(text string) []suite.Command { return []suite.Command{{Shell: "echo " + text + " >>bin/ran"}} }
	outer := suite.Suite{Name: "outer"}.WithSteps(
		suite.Step{Name: "first", Commands: note("first $(ARGS) $TIME")},
		suite.Step{Name: "inner", Include: "inner", Set: suite.Vars{"ARGS": "replaced"}},
		suite.Step{Name: "fails", Commands: []suite.Command{{Shell: "exit 3"}, note("never")[0]}},
		suite.Step{Name: "last", Commands: note("last")},
	)
	c := newClone(t, outer, suite.Suite{Name: "inner"}.WithSteps(suite.Step{Commands: note("inner $(ARGS)")}))
	wantAll(t, c.run(true, "run -n outer", "ARGS=x"), "echo first x $TIME", "echo inner replaced", "# outer STEPS=last")
	wantAll(t, c.run(false, "run outer", "ARGS='a  b'", "TIME=1m"), "exit status 3")
	c.run(true, "run outer", "STEPS=inner,last")
	if got, want := c.read("bin/ran"), "first a  b 1m\ninner replaced\ninner replaced\nlast\n"; got != want {
		t.Errorf("the commands wrote %q, want %q", got, want)
	}
}

// The closing line of JSON has each run's verdict and the figures, also after a failure.
func TestClosingLines(t *testing.T) {
	runs := &suite.Summary{Key: "runs", Fields: `,"size":5`, Runs: []suite.Run{{Name: "a", Test: "TestX/a"}, {Name: "b", Test: "TestB"}}}
	const passA, passB = "echo '    --- PASS: TestX/a (1s)'; echo ' x.go:1: figure rate 1.5'", "echo '--- PASS: TestB (1s)'"
	const counts = "echo 'x.go:1: tally ports 10 0 1'; echo 'x.go:2: worlds 4'"
	for _, test := range []struct {
		summary       *suite.Summary
		first, second string
		want          string
		ok            bool
	}{
		{runs, passA, passB, `{"runs":{"a":"passed","b":"passed"},"size":5,"rate":1.5,"seconds":`, true},
		{runs, passA, "true", `{"runs":{"a":"passed","b":"not run"},`, false},
		{runs, "echo '--- FAIL: TestX/a (1s)'; false", passB, `{"runs":{"a":"failed","b":"passed"},`, false},
		{&suite.Summary{}, counts, counts, `{"checked":20,"wrongly_allowed":0,"wrongly_refused":2,"identical_in_two_worlds":8,"ok":true}`, true},
		{&suite.Summary{}, "true", "true", `{"ok":false}`, false},
		{&suite.Summary{File: "bin/s.json"}, `printf '{"ok":%s}' false >bin/s.json`, "false", `{"ok":false}`, false},
	} {
		c := newClone(t, suite.Suite{Name: "s"}.WithSteps(suite.Step{Summary: test.summary, Commands: []suite.Command{{Shell: test.first}, {Shell: test.second}}}))
		out := c.run(test.ok, "run s")
		wantAll(t, out, test.want)
		if strings.Contains(out, `"ok":true`) != test.ok {
			t.Errorf("want ok to be %t in:\n%s", test.ok, out)
		}
	}
}

// Tests and suites are limited to what differs from a revision, including files that git does not know yet.
func TestOnlyWhatIsAffectedRuns(t *testing.T) {
	c := newClone(t, long("of-a", time.Second, suite.Command{Packages: "./a"}), long("of-b", time.Second, suite.Command{Packages: "./b/..."}))
	c.write("a/a_test.go", "package a")
	c.write("b/c/c_test.go", "package c")
	c.commit()
	wantAll(t, c.run(true, "affected"), "the tests of 0 packages")
	c.write("b/c/testdata/new", "")
	wantAll(t, c.run(true, "affected"), "go test ./b/c\n", "example.test/m/b/c")
	c.commit()
	wantAll(t, c.run(true, "affected -n", "SINCE=HEAD~1", "TAGS=proof"), "go test -tags proof ./b/c\n")
	wantAll(t, c.run(true, "long -n", "SINCE=HEAD~1"), "make of-b", " 1 never ran")
	wantAll(t, c.run(false, "affected", "SINCE=nowhere"), "SINCE must be a git revision")
}
