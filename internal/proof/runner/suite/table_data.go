package suite

import (
	"fmt"
	"io/fs"
	"regexp"
	"slices"
	"strings"
)

// The files that `make long` looks for in the directory DATA.
const (
	citiesFile    = "cities.jsonl.gz"
	strikesFile   = "birdstrikes.csv"
	schemasFolder = "schemas"
)

// resize is the value of RAFT_GROUPS for a grid that grows and shrinks.
const resize = "resize"

var (
	layouts    = []string{"1", "3", resize}
	percentage = regexp.MustCompile(`^[1-9]\d{0,2}$`)
)

func data() []Suite {
	return []Suite{
		{
			Name: "transactions", About: "transactions, consistent reads and backups under kills, for each of `RAFT_GROUPS`",
			Kind: Long, Quiet: true, Usual: 15 * minute, Builds: binary,
			steps: transactionSteps,
			parts: cutAll(each(layouts, "groups-@", 5*minute, "RAFT_GROUPS=@")),
		},
		{
			Name: "replicated", About: "views and eventual spaces: eight `RUNS` with real processes and in simulation",
			Kind: Long, Needs: []Need{root, nft, postgres}, Cores: Computes, Usual: 14 * minute, Builds: binary,
			steps: replicatedSteps,
			parts: cut(
				part("processes", 5*minute, "RUNS=from_memory,age,split,nothing_silent,churn"),
				part("simulated", 3*minute, "RUNS=formula,many_instances"),
				part("bugs", 6*minute, "RUNS=seeded_bugs"),
			),
		},
		{
			Name: "backups", About: "back up transfers while leaders and the bucket fail, and restore to 20 drawn times, for each of `RAFT_GROUPS`",
			Kind: Long, Needs: []Need{weed}, Cores: OneCore, Usual: 12 * minute, Builds: binary,
			steps: backupSteps,
			parts: cutAll(each(layouts, "groups-@", 5*minute, "RAFT_GROUPS=@")),
		},
		{
			Name: "sites", About: "two sites, in the `PARTS` 1 switches, 2 failovers, 3 a cut, 4 kills, 5 lag and 6, a benchmark",
			Kind: Long, Needs: []Need{weed, postgres, java, maven}, Cores: Computes, Usual: 40 * minute, Builds: binary,
			steps: siteSteps,
			parts: cutAll(each([]string{"1", "2", "3", "4", "5"}, "@", 6*minute, "PARTS=@")),
		},
		{
			Name: "queries", About: "compare the answers about `DATA` (" + strikesFile + ") with those of SQLite",
			Kind: Long, Needs: []Need{sqlite}, Cores: OneCore, Usual: 2 * minute,
			steps: onData("queries", strikesFile, "SPACEGRID_QUERIES_DATA", "TestQueriesAgreeWithSQLite"),
			parts: cutAll(withInput(strikesFile, part("", 2*minute))),
		},
		{
			Name: "cities", About: "compare `DATA` (" + citiesFile + ") in PostgreSQL with the grid, under load and after a failover",
			Kind: Long, Needs: []Need{postgres}, Cores: Computes, Usual: 3 * minute,
			steps: onData("cities", citiesFile, "SPACEGRID_CITIES_DATA", "TestCitiesInPostgreSQLEqualTheGrid"),
			parts: cutAll(withInput(citiesFile, part("", 3*minute))),
		},
		{
			Name: "trial", About: "the acceptance trial, on the JSON lines in `DATA`",
			Kind: Long, Needs: []Need{redis, strace}, Cores: Computes, Usual: 3 * minute, Builds: binary,
			steps: runs(sh("scripts/trial $(ARGS)")),
			parts: cutAll(withInput(citiesFile, part("", 3*minute))),
		},
		{
			Name: "decimals", About: "compare 100,000 drawn values, additions, filters, orders and sums with PostgreSQL",
			Kind: Long, Needs: []Need{postgres}, Cores: OneCore, Usual: 2 * minute,
			steps: runs(test("./internal/proof/decimals", "", uncached+"-decimals.draws=23000")),
		},
		{
			Name: "old-orders", About: "start a sale in front of `OLD_ORDERS`, and sell a twentieth as many in flat memory",
			Kind: Long, Needs: []Need{postgres}, Cores: Computes, Usual: 9 * minute,
			steps: runs(proof("./internal/integration", "^TestASaleInFrontOfOldOrders$", uncached+"-v -past.orders=$(OLD_ORDERS)")),
		},
		{
			Name: "schemas", About: "plan, generate, build and deploy each PostgreSQL schema `NAME.sql` in the folder `DATA`, and count the constraints that the grid checks",
			Kind: Long, Needs: []Need{postgres}, Cores: Computes, Usual: 15 * minute,
			steps: runs(
				sh(`[ -d "$(DATA)" ] || { echo "give a folder: make schemas DATA=/path/to/`+schemasFolder+`"; exit 1; }`),
				proof("./internal/proof/schemas", "$(SCHEMAS)", uncached+`-v -schemas.dir="$(realpath "$(DATA)")"`),
			),
			parts: cutAll(withInput(schemasFolder, part("plans", 5*minute, "SCHEMAS=Plans"), part("applications", 10*minute, "SCHEMAS=Applications"))),
		},
		{
			Name: "oscar", About: "10,000 holds on an item that django-oscar sells too, under faults, with one group and with three; installs it from PyPI",
			Kind: Long, Needs: []Need{python, postgres}, Cores: Computes, Usual: 5 * minute,
			steps: runs(
				proof(chaos+"oscar", "", uncached+"-oscar.holds=10000 -oscar.groups=1"),
				proof(chaos+"oscar", "", uncached+"-oscar.holds=10000 -oscar.groups=3"),
			),
		},
		{
			Name: "decimals-bench", About: "additions, indexed ranges and sums of decimals, beside integers",
			Kind: Benchmark, Quiet: true, Usual: 2 * minute,
			steps: runs(test("./internal/proof/decimals", "", "-count=5").bench(".")),
		},
		{
			Name: "bench-newest", About: "the newest 20 of 50,000 entries and of 5,000,000, in about 2 GiB",
			Kind: Benchmark, Quiet: true, Usual: 3 * minute,
			steps: runs(test("./grid/integration", "", "-benchtime 3s -timeout 0 -sorted.entries=5000000").bench("^BenchmarkNewest20$")),
		},
		{
			Name: "handlers-bench", About: "handlers that compute for 200 microseconds, on members with a CPU quota, with one group and with three",
			Kind: Benchmark, Needs: []Need{root}, Quiet: true, Usual: 5 * minute, Builds: binary,
			steps: runs(proof(chaos+"transactions", "", "-benchtime 1x -count=3").bench("HandlersWithQuota")),
		},
		{
			Name: "app-bench", About: "whole applications over HTTP, on a grid and on PostgreSQL alone; then the database's time at 1,000 sales a second",
			Kind: Benchmark, Needs: []Need{postgres}, Quiet: true, Usual: 30 * minute, Builds: binary,
			steps: runs(
				sh("bin/spacegrid bench app --runs 3 $(ARGS)"),
				sh("bin/spacegrid bench app --workloads hold --sides spacegrid,function-1 --rate 1000 --runs 3 $(ARGS)"),
			),
		},
		{
			Name: "scale-bench", About: "capacity for a sale on more members and workers; then its cost without work, beside PostgreSQL and Tarantool",
			Kind: Benchmark, Quiet: true, Usual: 10 * minute, Builds: binary,
			steps: runs(
				sh("bin/spacegrid bench scale --members 3 --workers 0,3,6 --runs 3 $(ARGS)"),
				sh("bin/spacegrid bench scale --members 3,4,6,9 --workers 0 --runs 3 $(ARGS)"),
				sh("bin/spacegrid bench scale --workers 0 --work 0 --peers postgres,tarantool --runs 3 $(ARGS)"),
				sh("bin/spacegrid bench scale --workers 0 --work 0 --peers postgres,tarantool --hot --runs 3 $(ARGS)"),
			),
		},
		{
			Name: "backups-bench", About: "writes with and without a backup, in pairs, and a restore of `ENTRIES` beside a cold start",
			Kind: Benchmark, Needs: []Need{weed}, Quiet: true, Usual: 15 * minute, Builds: binary,
			steps: runs(proof(chaos+"backups", "", "-timeout 0 -benchtime 1x -backups.weed=$(WEED) -backups.entries=$(ENTRIES)").bench(".")),
		},
	}
}

// raftGroups returns the words of RAFT_GROUPS.
func raftGroups(v Vars) ([]string, error) {
	return v.choose("RAFT_GROUPS", []string{"1", "2", "3", "4", "5", "6", "7", "8", resize})
}

func transactionSteps(v Vars) ([]Step, error) {
	all := []string{"multi", "reads", "backups", "killed_caller", "cold_start", "old_member", "old_client"}
	whileResizing := all[:4]
	chosen, err := v.choose("PARTS", all)
	if err != nil {
		return nil, err
	}
	if !percentage.MatchString(v["SIZE"]) {
		return nil, fmt.Errorf("SIZE is %q: give a percentage from 1 to 999", v["SIZE"])
	}
	wanted, err := raftGroups(v)
	if err != nil {
		return nil, err
	}
	var steps []Step
	for _, layout := range wanted {
		parts, groups, released := slices.Clone(chosen), layout, ""
		if layout == resize {
			groups = "1"
			parts = slices.DeleteFunc(parts, func(p string) bool { return !slices.Contains(whileResizing, p) })
		}
		if len(parts) == 0 {
			continue
		}
		if slices.ContainsFunc(parts, func(p string) bool { return strings.HasPrefix(p, "old_") }) {
			released = `"$(scripts/released 1d9831c)"`
			if v["RELEASED"] != "" {
				released = `"$(realpath "$(RELEASED)")"`
			}
		}
		summary := &Summary{Key: "parts", Fields: fmt.Sprintf(`,"size":%s,"groups":%s,"resize":%t`, v["SIZE"], groups, layout == resize)}
		for _, p := range parts {
			summary.Runs = append(summary.Runs, Run{p, "TestTransactions/" + p})
		}
		command := proof(chaos+"transactions", "^TestTransactions$/^("+strings.Join(parts, "|")+")$", fmt.Sprintf(
			"-count=1 -timeout 1h -transactions.size=$(SIZE) -transactions.groups=%s -transactions.resize=%t -transactions.released=%s",
			groups, layout == resize, released))
		steps = append(steps, Step{Commands: []Command{command}, Summary: summary})
	}
	if len(steps) == 0 {
		return nil, fmt.Errorf("none of these PARTS runs while the grid resizes: give some of %s", strings.Join(whileResizing, ","))
	}
	return steps, nil
}

// source is a command that has the tests of some runs of a suite. It gets those that are chosen.
type source struct {
	runs    []Run
	command func(chosen []Run) Command
}

// chooseRuns returns the step with the runs that RUNS selects.
func chooseRuns(v Vars, sources ...source) ([]Step, error) {
	var all []string
	for _, s := range sources {
		for _, r := range s.runs {
			all = append(all, r.Name)
		}
	}
	names, err := v.choose("RUNS", all)
	if err != nil {
		return nil, err
	}
	one := Step{Summary: &Summary{Key: "runs"}}
	for _, s := range sources {
		chosen := slices.DeleteFunc(slices.Clone(s.runs), func(r Run) bool { return !slices.Contains(names, r.Name) })
		if len(chosen) > 0 {
			one.Commands = append(one.Commands, s.command(chosen))
			one.Summary.Runs = slices.Concat(one.Summary.Runs, chosen)
		}
	}
	return []Step{one}, nil
}

// subtests is a source whose runs are the subtests of one test.
func subtests(packages, parent, flags string, names ...string) source {
	s := source{command: func(chosen []Run) Command {
		var pattern []string
		for _, r := range chosen {
			pattern = append(pattern, r.Name)
		}
		return Command{Packages: packages, Proof: true, Run: "^" + parent + "$/^(" + strings.Join(pattern, "|") + ")$", Flags: flags}
	}}
	for _, name := range names {
		s.runs = append(s.runs, Run{name, parent + "/" + name})
	}
	return s
}

// seededBugs is a source with one run: the bugs whose names have a prefix.
func seededBugs(name, prefix string) source {
	return source{[]Run{{name, "TestBugsAreCaught"}}, func([]Run) Command { return catchBugs("-bugs.sound=false -bugs.only=^" + prefix) }}
}

func catchBugs(flags string) Command {
	return Command{Packages: chaos + "bugs", Proof: true, Run: "^TestBugsAreCaught$", Flags: uncached + "-bugs.catch " + flags}
}

// eachBug makes a part of each seeded bug. A part of several would change its meaning whenever a bug is added.
func eachBug(root fs.FS) []Part {
	return each(stems(root, "internal/proof/chaos/bugs/testdata/", ".bug"), "@", 2*minute, "ARGS=-bugs.only='^@$'")
}

func replicatedSteps(v Vars) ([]Step, error) {
	simulated := source{[]Run{{"formula", "TestCollisionFormula"}, {"many_instances", "TestManyInstances"}}, func(chosen []Run) Command {
		var tests []string
		for _, r := range chosen {
			tests = append(tests, r.Test)
		}
		return Command{Packages: "./grid/internal/pending", Proof: true, Run: "^(" + strings.Join(tests, "|") + ")$", Flags: "-count=1 -pending.long"}
	}}
	return chooseRuns(v,
		subtests(chaos+"replicated", "TestReplicated", "-count=1 -replicated.long", "from_memory", "age", "split", "nothing_silent", "churn"),
		simulated,
		seededBugs("seeded_bugs", "view-"),
	)
}

func backupSteps(v Vars) ([]Step, error) {
	wanted, err := raftGroups(v)
	if err != nil {
		return nil, err
	}
	var commands []Command
	for _, layout := range wanted {
		flag := "-backups.groups=" + layout
		if layout == resize {
			flag = "-backups.resize"
		}
		commands = append(commands, proof(chaos+"backups", "", uncached+"-backups.weed=$(WEED) "+flag))
	}
	return []Step{step("", commands...)}, nil
}

func siteSteps(v Vars) ([]Step, error) {
	all := []string{"1", "2", "3", "4", "5", "6"}
	tests := []string{"TestSwitches", "TestFailovers", "TestAPrimaryThatIsCutOff", "TestKillsAtEachStep", "TestLagIsReported", "BenchmarkGoals"}
	parts, err := v.choose("PARTS", all)
	if err != nil {
		return nil, err
	}
	var commands []Command
	if slices.Contains(parts, "1") {
		commands = append(commands, sh("make --silent --no-print-directory kafka-jars"))
	}
	for i, p := range parts {
		parts[i] = tests[slices.Index(all, p)]
	}
	c := proof(chaos+"sites", "^("+strings.Join(parts, "|")+")$",
		uncached+"-benchtime 1x -sites.weed=$(WEED) -sites.switches=$(SWITCHES) -sites.failovers=$(FAILOVERS) -sites.entries=$(ENTRIES)")
	c.Bench = c.Run
	return []Step{step("", append(commands, c)...)}, nil
}

// onData runs a test of the command, which finds the file DATA in an environment variable.
func onData(name, file, variable, run string) func(Vars) ([]Step, error) {
	return runs(
		sh(`[ -f "$(DATA)" ] || { echo "give a file: make `+name+` DATA=/path/to/`+file+`"; exit 1; }`),
		test("./cmd/spacegrid", run, "-count=1").env(variable+`="$(realpath "$(DATA)")"`),
	)
}
