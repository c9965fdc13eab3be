package main

import (
	"cmp"
	"context"
	"fmt"
	"hash/fnv"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/runner/plan"
	"github.com/spacegrid/spacegrid/internal/proof/runner/suite"
)

const (
	defaultBudget = "90m"
	// seedMax keeps seeds short enough to type.
	seedMax = 1_000_000
)

// settings are the variables of `make long`. A run resumes only with the same.
type settings struct {
	Budget time.Duration `json:"budget_ns"`
	Suites string        `json:"suites,omitempty"`
	First  string        `json:"first,omitempty"`
	Since  string        `json:"since,omitempty"`
	Seed   uint64        `json:"seed,omitempty"` // 0 draws one
}

// job is a part with what it takes to run it.
type job struct {
	id      string
	suite   suite.Suite
	part    suite.Part
	index   int
	missing string // why it cannot run on this machine
}

func (r *runner) readSettings() (settings, error) {
	s := settings{Suites: r.getenv("SUITES"), First: r.getenv("FIRST"), Since: r.getenv("SINCE")}
	var err error
	s.Budget, err = time.ParseDuration(cmp.Or(r.getenv("BUDGET"), defaultBudget))
	if err != nil || s.Budget <= 0 {
		return s, usageError{fmt.Errorf("BUDGET is %q: give a duration such as 90m or 2h", r.getenv("BUDGET"))}
	}
	s.Seed, err = strconv.ParseUint(cmp.Or(r.getenv("SEED"), "0"), 10, 64)
	if err != nil {
		return s, usageError{fmt.Errorf("SEED is %q: give a whole number", r.getenv("SEED"))}
	}
	return s, nil
}

// selectJobs returns the parts that the settings select, and the suites that come first.
func (r *runner) selectJobs(ctx context.Context, s settings) (jobs []job, first []string, err error) {
	only, err := r.withParts(suite.Words(s.Suites))
	if err != nil {
		return nil, nil, err
	}
	first, err = r.withParts(suite.Words(s.First))
	if err != nil {
		return nil, nil, err
	}
	first = slices.Concat(first, only)
	if len(first) == 0 {
		first = []string{suite.RaceSlow}
	}
	chosen := slices.DeleteFunc(slices.Clone(r.table), func(row suite.Suite) bool {
		return !slices.Contains(first, row.Name) && (len(only) > 0 || row.Kind != suite.Long)
	})
	if s.Since != "" {
		chosen, err = r.affectedSuites(ctx, chosen, s.Since)
		if err != nil {
			return nil, nil, err
		}
	}
	vars := r.machineVars()
	for _, row := range chosen {
		missing := lacks(row, vars)
		for i, part := range row.Parts(os.DirFS(r.root)) {
			jobs = append(jobs, job{
				id: strings.TrimSuffix(row.Name+"/"+part.Name, "/"), suite: row, part: part, index: i,
				missing: cmp.Or(missing, r.lacksInput(part)),
			})
		}
	}
	return jobs, first, nil
}

// withParts checks the names of suites, and replaces one that has no parts with the suites that it includes.
func (r *runner) withParts(names []string) ([]string, error) {
	var found []string
	for _, name := range names {
		s, err := suite.Named(r.table, name)
		if err != nil {
			return nil, usageError{err}
		}
		if len(s.Parts(os.DirFS(r.root))) > 0 {
			found = append(found, name)
			continue
		}
		steps, err := s.Steps(r.machineVars())
		if err != nil {
			return nil, err
		}
		for _, step := range steps {
			found = append(found, step.Include)
		}
	}
	return found, nil
}

func (r *runner) lacksInput(part suite.Part) string {
	if part.Input == "" {
		return ""
	}
	if _, err := os.Stat(filepath.Join(r.getenv("DATA"), part.Input)); err != nil { //nolint:gosec // the developer's own path
		return "needs " + part.Input + " (set DATA to the directory that has it)"
	}
	return ""
}

// machineVars returns the defaults, except for the variables that say where something is.
func (r *runner) machineVars() suite.Vars {
	env := r.partEnv()
	return suite.Read(func(name string) string { return lookUp(env, name) })
}

// partEnv returns the environment without all that would change what a part checks. MAKEFLAGS has the variables
// of make's command line.
func (r *runner) partEnv() []string {
	drop := []string{"MAKEFLAGS", "MAKEOVERRIDES", "FUZZTIME", "FUZZBUDGET", "FROM", binaryVariable}
	for _, variable := range suite.Variables {
		if !variable.Machine {
			drop = append(drop, variable.Name)
		}
	}
	env := slices.DeleteFunc(slices.Clone(r.env), func(assignment string) bool {
		name, _, _ := strings.Cut(assignment, "=")
		return slices.Contains(drop, name)
	})
	return append(env, requireAll)
}

func (j job) planned(h plan.History) plan.Part {
	return plan.Part{
		ID: j.id, Suite: j.suite.Name, Index: j.index,
		Cores: float64(j.suite.Cores), Quiet: j.suite.Quiet, Usual: j.part.Usual, History: h,
	}
}

// seed returns the seed with which the part has failed, so that a pass shows the repair. Otherwise each part gets
// its own from that of the run.
func (j job) seed(h plan.History, run uint64) uint64 {
	if h.Last != nil && h.Last.Verdict != plan.Passed {
		return h.Last.Seed
	}
	hash := fnv.New64a()
	fmt.Fprint(hash, run, j.id)
	return 1 + hash.Sum64()%seedMax
}

// set returns the variables of the part.
func (j job) set(seed uint64, dataDir string) suite.Vars {
	seeded := suite.Vars{"SEED": strconv.FormatUint(seed, 10)}
	set := suite.Vars{}
	for name, value := range j.part.Set {
		set[name] = seeded.Expand(value)
	}
	if j.part.Input != "" {
		set["DATA"] = filepath.Join(dataDir, j.part.Input)
	}
	return set
}

// makeLine returns the command that runs the part by itself.
func (j job) makeLine(seed uint64, dataDir string) string {
	words := []string{"make", j.suite.Name}
	set := j.set(seed, dataDir)
	for _, name := range slices.Sorted(maps.Keys(set)) {
		value := set[name]
		if strings.ContainsAny(value, ` '"$|()[]*`) {
			value = `"` + strings.NewReplacer(`$`, `\$\$`, `"`, `\"`).Replace(value) + `"`
		}
		words = append(words, name+"="+value)
	}
	return strings.Join(append(words, fmt.Sprint("RAPID_SEED=", seed)), " ")
}
