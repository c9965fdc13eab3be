package suite

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// Variable is a setting of suites, given as in `make sim TIME=1m` or in the environment.
type Variable struct {
	Name    string
	Default string
	About   string
	// Machine marks a variable that says where something is. The others change what is checked, so
	// `make long` does not pass them on: a pass always means the part as the table has it.
	Machine bool
}

// Variables lists all variables of suites.
var Variables = []Variable{
	{Name: "ARGS", About: "further flags for the test or the program"},
	{Name: "STEPS", About: "some of the steps of a suite; `make -n NAME` shows their names"},
	{Name: "TIME", Default: "10m", About: "the duration of `model`, the simulations and `alarms-calm`"},
	{Name: "SEED", Default: "0", About: "the first seed of `model` and the simulations; 0 leaves the choice to the test"},
	{Name: "PARTS", About: "some of the parts of `transactions`, `sites`, `race-slow` or `kubernetes`, separated by commas"},
	{Name: "RUNS", About: "some of the runs of `autoscale` or `replicated`"},
	{Name: "DATA", About: "the input file of `queries`, `cities`, `trial` and `mixed`; the folder of `schemas`"},
	{Name: "SCHEMAS", Default: ".", About: "what `schemas` runs: `Plans`, which compiles nothing, `Applications`, or either with `/NAME` for one schema"},
	{Name: "BROKEN", About: "0 leaves out the check of `trial`, `takes` and `claims` that a broken build is caught"},
	{Name: "RAFT_GROUPS", Default: "1 3 resize", About: "`transactions` and `backups` run once for each; `resize` grows 3 members to 5 and shrinks them"},
	{Name: "SIZE", Default: "100", About: "the percentage of the full counts and durations of `transactions`"},
	{Name: "RELEASES", About: "the commits of the old builds in `upgrade`, `mixed` and `elastic-faults`"},
	{Name: "ORDERS", Default: "20", About: "the random orders in which `upgrade` replaces members"},
	{Name: "DOWN", Default: "60s", About: "how long `pump-faults` keeps a sink down, freezes an owner, and moves leaders"},
	{Name: "BURST", Default: "10m", About: "how long the tenfold load of `pump-faults` lasts"},
	{Name: "LIGHT", About: "if set, `autoscale` makes half the calls, each twice as long"},
	{Name: "SWITCHES", Default: "10", About: "the switches in part 1 of `sites`"},
	{Name: "FAILOVERS", Default: "20", About: "the failovers in part 2 of `sites`"},
	{Name: "ENTRIES", Default: "5000000", About: "the entries of `backups-bench`, and of part 6 of `sites`"},
	{Name: "ELEMENTS", Default: "10000000", About: "the length of the list in `structures-large`"},
	{Name: "OLD_ORDERS", Default: "20000000", About: "the rows that the tables of `old-orders` have at first; the default takes 4 GB of disk"},
	{Name: "KEYS", Default: "1000000", About: "the keys that `redis-data` moves"},
	{Name: "REPLAY_COMMANDS", Default: "1000000", About: "the commands that `replay` compares"},
	{Name: "LIBRARIES", Default: ".*", About: "a regular expression for the libraries of `redis-libraries`"},
	{Name: "JOBS", Default: "10000", About: "the jobs that `redis-libraries` sends through each queue"},
	{Name: "LOADS", Default: ".*", About: "a regular expression for the loads of `queues-bench`: bullmq, celery, limiter, sales"},
	{Name: "DELAY", Default: "0s", About: "the round trip that `queues-bench` adds between members"},
	{Name: "PACKAGES", About: "the packages of `race`, if not all"},
	{Name: "GO", Default: "go", About: "the go command", Machine: true},
	{Name: "WEED", Default: "weed", About: "the program of SeaweedFS", Machine: true},
	{Name: "RELEASED", About: "the program of release 0.4.6 for `transactions`, if it is not to be built", Machine: true},
	{
		Name: "NEWEST_POSTGRES", Default: "$PWD/bin/postgresql-18", Machine: true,
		About: "where `connectors-postgres-newest` installs PostgreSQL. Under root, another user must be able to read it",
	},
}

var reference = regexp.MustCompile(`\$\([A-Z_]+\)`)

// Vars holds values of variables by name.
type Vars map[string]string

// Read returns all variables, each with the value that get returns, or its default if that is empty.
func Read(get func(name string) string) Vars {
	v := Vars{}
	for _, variable := range Variables {
		v[variable.Name] = variable.Default
		if value := get(variable.Name); value != "" {
			v[variable.Name] = value
		}
	}
	return v
}

// With returns a copy in which the values of set replace those of v.
func (v Vars) With(set Vars) Vars {
	merged := Vars{}
	maps.Copy(merged, v)
	maps.Copy(merged, set)
	return merged
}

// Expand replaces each $(NAME) in text. Like make it quotes nothing, so ARGS may have several words.
func (v Vars) Expand(text string) string {
	return reference.ReplaceAllStringFunc(text, func(ref string) string {
		value, ok := v[ref[2:len(ref)-1]]
		if !ok {
			panic("suite: the table refers to " + ref + ", which is no variable")
		}
		return value
	})
}

// Words splits a list at commas and spaces.
func Words(list string) []string {
	return strings.Fields(strings.ReplaceAll(list, ",", " "))
}

// choose returns the words of a variable, each of which must be in all, or all if it has none.
func (v Vars) choose(name string, all []string) ([]string, error) {
	chosen := Words(v[name])
	for _, word := range chosen {
		if !slices.Contains(all, word) {
			return nil, fmt.Errorf("%s has %q: give some of %s", name, word, strings.Join(all, ","))
		}
	}
	if len(chosen) == 0 {
		return slices.Clone(all), nil
	}
	return chosen, nil
}
