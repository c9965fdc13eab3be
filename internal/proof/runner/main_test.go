package main

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/programtest"
	"github.com/spacegrid/spacegrid/internal/proof/runner/suite"
)

const (
	// asRunner makes this test program a runner of interruptible, so that a test can send it signals.
	asRunner = "SPACEGRID_TEST_AS_RUNNER"
	// patience limits each wait for what must happen. It is long, because other tests share the machine.
	patience = time.Minute
)

func TestMain(m *testing.M) {
	if root := os.Getenv(asRunner); root != "" {
		r := newRunner(root, interruptible, os.Environ(), os.Stdout)
		r.cores, r.grace, r.tick = 1, 200*time.Millisecond, 20*time.Millisecond
		os.Exit(r.main(os.Args[1:]))
	}
	os.Exit(m.Run())
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// clone is a git repository with a table of small suites.
type clone struct {
	t     *testing.T
	root  string
	table []suite.Suite
}

func newClone(t *testing.T, table ...suite.Suite) clone {
	programtest.Need(t, "git")
	c := clone{t, t.TempDir(), table}
	c.write(".gitignore", "/bin/\n")
	c.write("go.mod", "module example.test/m\n\ngo 1.27\n")
	c.sh("git init -q && mkdir bin")
	c.commit()
	return c
}

// long returns a long suite of one command, which runs alone on one core.
func long(name string, usual time.Duration, command suite.Command) suite.Suite {
	return suite.Suite{Name: name, Kind: suite.Long, Cores: 1, Usual: usual}.WithSteps(suite.Step{Commands: []suite.Command{command}})
}

func shell(name, line string) suite.Suite { return long(name, time.Second, suite.Command{Shell: line}) }

func (c clone) sh(line string) {
	c.t.Helper()
	cmd := exec.Command("sh", "-c", line)
	cmd.Dir, cmd.Env = c.root, append(cleanEnv(), "GIT_CONFIG_GLOBAL=/dev/null")
	if out, err := cmd.CombinedOutput(); err != nil {
		c.t.Fatalf("%s: %v\n%s", line, err, out)
	}
}

func (c clone) commit() {
	c.sh("git add -A && git -c user.name=test -c user.email=test@example.test commit -q --allow-empty -m change")
}

func (c clone) write(name, text string) {
	c.t.Helper()
	name = filepath.Join(c.root, name)
	must(c.t, os.MkdirAll(filepath.Dir(name), 0o755))
	must(c.t, os.WriteFile(name, []byte(text), 0o644))
}

// read returns the text of a file, which is empty if there is none.
func (c clone) read(name string) string {
	text, _ := os.ReadFile(filepath.Join(c.root, name))
	return string(text)
}

// cleanEnv returns the environment without the variables of a make that may have started this test.
func cleanEnv() []string {
	return append((&runner{env: os.Environ()}).partEnv(), "BUDGET=", "SUITES=", "FIRST=", "SINCE=", "TAGS=", "GO=")
}

func (c clone) runner(env ...string) (*runner, *bytes.Buffer) {
	var out bytes.Buffer
	r := newRunner(c.root, c.table, append(cleanEnv(), env...), &out)
	r.cores, r.grace, r.tick = 1, 200*time.Millisecond, 20*time.Millisecond
	return r, &out
}

// run calls the runner, checks whether it succeeds, and returns its output with its error.
func (c clone) run(succeeds bool, args string, env ...string) string {
	c.t.Helper()
	r, out := c.runner(env...)
	r.grace = patience // no output of a slow machine is cut off
	err := r.dispatch(c.t.Context(), strings.Fields(args))
	if (err == nil) != succeeds {
		c.t.Fatalf("%s with %v: the error is %v, want success to be %t\n%s", args, env, err, succeeds, out)
	}
	if err != nil {
		out.WriteString(err.Error())
	}
	return out.String()
}

func wantAll(t *testing.T, got string, wants ...string) {
	t.Helper()
	for _, want := range wants {
		if !strings.Contains(got, want) {
			t.Errorf("want %q in:\n%s", want, got)
		}
	}
}

// The runner must build while the product does not, and must not spend a budget on compiling it.
func TestTheRunnerLinksNothingOfTheProduct(t *testing.T) {
	out, err := exec.Command("go", "list", "-deps", "-f", "{{if not .Standard}}{{.ImportPath}}{{end}}", ".").Output()
	must(t, err)
	for name := range strings.FieldsSeq(string(out)) {
		if !strings.Contains(name, "/internal/proof/runner") {
			t.Errorf("the runner imports %s, want only its own packages and the standard library", name)
		}
	}
}

// The Makefile passes every name that it has no rule for to the runner, even that of a directory, and asks for a dry
// run only under -n. A dry run by mistake would pass CI without checking anything.
func TestMakeCallsTheRunner(t *testing.T) {
	programtest.Need(t, "make")
	c := newClone(t)
	for _, name := range []string{"../../../Makefile", "../../../deploy/deploy.mk", "../../../scripts/env"} {
		text, err := os.ReadFile(name)
		must(t, err)
		c.write(strings.TrimLeft(name, "./"), string(text))
	}
	c.write("internal/sys/version/version.go", "")
	c.write("bin/runner", "#!/bin/sh\necho \"called: $* TIME=$TIME\"\n")
	must(t, os.Chmod(filepath.Join(c.root, "bin", "runner"), 0o755))
	for args, want := range map[string]string{
		"--no-print-directory chaos-smoke": "called: run chaos-smoke TIME=\n",
		"deploy TIME=never":                "called: run deploy TIME=never\n",
		"-kn --no-print-directory sim":     "called: run -n sim TIME=\n",
		"long":                             "called: long -began ",
	} {
		c.sh("make GO=true " + args + " >bin/output")
		wantAll(t, c.read("bin/output"), want)
	}
}
