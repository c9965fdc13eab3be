package main

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/runner/suite"
)

var (
	// verdictLine is not anchored, because a test's own output may lack its last newline.
	verdictLine = regexp.MustCompile(`--- (PASS|FAIL|SKIP): (\S+)`)
	// faultsLeftOut is in the closing line of spacegrid chaos if the machine did not allow every fault.
	faultsLeftOut = regexp.MustCompile(`"faults_verified":\d+,"skipped":[1-9]`)

	verdictWords = map[string]string{"PASS": "passed", "FAIL": "failed", "SKIP": "skipped"}
)

// skipError says that a command has succeeded without checking all that it should.
type skipError struct{ why string }

func (e skipError) Error() string { return e.why }

// commandOutput judges the output of one command.
type commandOutput struct {
	command   suite.Command
	ran       bool // a test has passed, or a benchmark has run
	unmatched bool // a package had no test to run
	skipped   []string
}

func (o *commandOutput) see(line string) {
	if faultsLeftOut.MatchString(line) {
		o.skipped = append(o.skipped, "faults that this machine does not allow")
	}
	o.unmatched = o.unmatched || strings.HasSuffix(line, "[no tests to run]")
	o.ran = o.ran || o.command.Bench != "" && strings.HasPrefix(line, "Benchmark")
	m := verdictLine.FindStringSubmatch(line)
	if m == nil {
		return
	}
	test, _, _ := strings.Cut(m[2], "/")
	o.ran = o.ran || m[1] == "PASS"
	if m[1] == "SKIP" && !slices.Contains(o.command.MaySkip, test) {
		o.skipped = append(o.skipped, m[2])
	}
}

// err returns a skipError if the output shows that something was not checked. A pattern with three dots may
// include packages that have none of the tests.
func (o *commandOutput) err() error {
	packages := o.command.Packages
	switch {
	case len(o.skipped) > 0:
		return skipError{"skipped " + strings.Join(o.skipped, ", ")}
	case packages != "" && (!o.ran || o.unmatched && !strings.Contains(packages, "...")):
		return skipError{"no test ran in " + strings.ReplaceAll(packages, " ", " or ") + ": check the pattern of -run"}
	}
	return nil
}

// stepOutput collects the verdicts and figures of a step for its closing line of JSON.
type stepOutput struct {
	verdicts map[string]string // by test
	names    []string          // of the figures, as they first appeared
	figures  map[string]string
	adds     bool // figures of one name are added up
}

func newStepOutput(summary *suite.Summary) *stepOutput {
	return &stepOutput{verdicts: map[string]string{}, figures: map[string]string{}, adds: summary != nil && summary.Key == ""}
}

func (o *stepOutput) see(line string) {
	if m := verdictLine.FindStringSubmatch(line); m != nil {
		o.verdicts[m[2]] = verdictWords[m[1]]
	}
	words := strings.Fields(line) // the first is the file and line that a test logs
	switch {
	case len(words) >= 4 && words[1] == "figure":
		o.note(words[2], words[3])
	case o.adds && len(words) >= 6 && words[1] == "tally":
		o.note("checked", words[3])
		o.note("wrongly_allowed", words[4])
		o.note("wrongly_refused", words[5])
	case o.adds && len(words) >= 3 && words[1] == "worlds":
		o.note("identical_in_two_worlds", words[2])
	}
}

func (o *stepOutput) note(name, value string) {
	old, known := o.figures[name]
	if !known {
		o.names = append(o.names, name)
	}
	if known && o.adds {
		a, _ := strconv.ParseFloat(old, 64) // what is no number counts as 0
		b, _ := strconv.ParseFloat(value, 64)
		value = strconv.FormatFloat(a+b, 'f', -1, 64)
	}
	o.figures[name] = value
}

// closingLine returns the line of JSON, and a skipError if one of its runs has not passed or nothing was counted.
func (o *stepOutput) closingLine(s *suite.Summary, took time.Duration, succeeded bool) (string, error) {
	var members, runs []string
	var err error
	for _, run := range s.Runs {
		verdict, ok := o.verdicts[run.Test]
		if !ok {
			verdict = "not run"
		}
		if verdict != verdictWords["PASS"] {
			err = skipError{run.Name + " has not passed"}
		}
		runs = append(runs, fmt.Sprintf("%q:%q", run.Name, verdict))
	}
	if !o.adds {
		members = append(members, fmt.Sprintf("%q:{%s}%s", s.Key, strings.Join(runs, ","), s.Fields))
	}
	for _, name := range o.names {
		members = append(members, fmt.Sprintf("%q:%s", name, o.figures[name]))
	}
	if !o.adds {
		members = append(members, fmt.Sprintf(`"seconds":%.0f`, took.Seconds()))
	}
	if len(members) == 0 {
		err = skipError{"the tests have logged no counts"}
	}
	members = append(members, fmt.Sprintf(`"ok":%t`, succeeded && err == nil))
	return "{" + strings.Join(members, ",") + "}", err
}
