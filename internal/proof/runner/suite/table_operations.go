package suite

func applications() []Suite {
	const provision = "./cmd/spacegrid/internal/provision"
	return []Suite{
		{
			Name: "tickets", About: "the ticket shop under load, restarts and kills; receipts, bank, grid and PostgreSQL must agree",
			Kind: Long, Needs: []Need{postgres}, Cores: Computes, Usual: 3 * minute,
			steps: runs(proof("./examples/tickets", "^TestUnderLoad$", "-count=1 -load 30s")),
		},
		{
			Name: "mistakes", About: "the ticket shop with three mistakes, which its check must find",
			Kind: Long, Needs: []Need{postgres}, Cores: Computes, Usual: 4 * minute,
			steps: runs(proof("./examples/tickets", "^TestMistakesAreFound$", "-count=1 -load 20s")),
		},
		{
			Name: "auction", About: "the auction under load, restarts and kills; receipts, grid and PostgreSQL must agree",
			Kind: Long, Needs: []Need{postgres}, Cores: Computes, Usual: 3 * minute,
			steps: runs(proof("./examples/auction", "^TestUnderLoad$", "-count=1 -load 30s -peak 500")),
		},
		{
			Name: "autoscale", About: "scale a shop 3 → 20 → 3, with kills and updates; `RUNS=\"kills bugs\"` selects",
			Kind: Long, Needs: []Need{postgres}, Quiet: true, Usual: 15 * minute, Builds: binary,
			steps: autoscaleSteps,
			parts: cut(
				part("scaling", 5*minute, "RUNS=scale,baseline,runaway,decisions,sale,hot"),
				part("faults", 5*minute, "RUNS=kills,updates,scatter,restart"),
				part("bugs", 5*minute, "RUNS=bugs"),
			),
		},
		{
			Name: "provisioner", About: "the provisioner with real processes: updates, hangs, a slow dependency, members that join and leave",
			Kind: Long, Cores: OneCore, Usual: 5 * minute, Builds: binary,
			steps: runs(proof(provision, "", "-count=1 -timeout 30m -skip '^TestSecuredShop' -provision.long")),
		},
		{
			Name: "deploy", About: "update a secured shop whose unit takes 20 s to start, give it a broken version and roll it back, under load",
			Kind: Long, Cores: OneCore, Usual: 6 * minute, Builds: binary,
			steps: runs(proof(provision, "^TestSecuredShop", "-count=1 -timeout 30m -provision.long")),
		},
		{
			Name: "live", About: "two buyers follow their orders in a browser, over an update and kills",
			Kind: Long, Needs: []Need{node, chromium}, Cores: OneCore, Usual: 3 * minute, Builds: []string{browserTools, Binary},
			steps: runs(
				sh(`for v in 1 2; do $(GO) build -ldflags "-s -X main.version=$v" -o bin/live-$v ./docs/examples/live || exit; done`),
				proof(chaos+"pages", "^TestTwoBuyers$", `-count=1 -timeout 30m -old "$PWD/bin/live-1" -new "$PWD/bin/live-2"`),
			),
		},
		{
			Name: "waiting-page", About: "in a browser, a visitor of the shop of `spacegrid new` waits, reloads, is admitted and buys, also in a frame of another site",
			Kind: Long, Needs: []Need{node, chromium}, Cores: OneCore, Usual: 2 * minute, Builds: []string{browserTools, Binary},
			steps: runs(
				sh(`$(GO) build -o bin/starter ./cmd/spacegrid/internal/scaffold/starter`),
				proof(chaos+"pages", "^TestAVisitorWaits", `-count=1 -timeout 20m -starter "$PWD/bin/starter"`),
			),
		},
		{
			Name: "outside", About: "install from git, the archive and npm into empty directories, and follow the tutorial and the guide",
			Kind: Long, Needs: []Need{node, postgres}, Cores: Computes, Usual: 9 * minute,
			steps: runs(proof("./internal/proof/outside", "", uncached+"-outside").maySkip("TestPythonClient", "TestGeneratedClientsBuyASeat")),
		},
		{
			Name: "openapi-python", About: "call a method through a Python client that is generated from `/openapi.json`",
			Kind: Long, Needs: []Need{python}, Cores: OneCore, Usual: minute,
			steps: runs(proof("./internal/proof/outside", "^TestPythonClient$", "-count=1 -timeout 20m -python")),
		},
		{
			Name: "openapi-sale", About: "buy seats of the guide's sale through generated Python and TypeScript clients",
			Kind: Long, Needs: []Need{python, node, postgres}, Cores: OneCore, Usual: 2 * minute,
			steps: runs(proof("./internal/proof/outside", "^TestGeneratedClientsBuyASeat$", "-count=1 -timeout 20m -clients")),
		},
		{
			Name: "released-errors", About: "callers and members of 0.7.0 and of this version recognize each other's errors",
			Kind: Long, Cores: Computes, Usual: 2 * minute,
			steps: runs(proof("./internal/proof/released", "^TestErrorsAcrossReleases$", "-count=1 -timeout 20m -errors.release=a44dc660")),
		},
		{
			Name: "released-wide", About: "a client of 0.7.0 works beside a space whose definition it cannot decode",
			Kind: Long, Cores: Computes, Usual: 2 * minute,
			steps: runs(proof("./internal/proof/released", "^TestWideSpaceAcrossReleases$", "-count=1 -timeout 20m -wide.release=a44dc660")),
		},
		{
			Name: "live-bench", About: "10,000 subscribers of a live route, beside those of the HTTP port",
			Kind: Benchmark, Quiet: true, Usual: 3 * minute,
			steps: runs(proof(chaos+"pages", "^TestSubscribers$", "-count=1 -timeout 30m -subscribers 10000")),
		},
	}
}

func autoscaleSteps(v Vars) ([]Step, error) {
	flags := "-count=1 -timeout 30m -autoscale.long"
	if v["LIGHT"] != "" {
		flags += " -autoscale.light"
	}
	decisions := source{[]Run{{"decisions", "TestDecideKeepsItsRules"}}, func([]Run) Command {
		return test("./internal/admin/autoscale", "^TestDecide", "-count=1")
	}}
	return chooseRuns(v,
		subtests("./cmd/spacegrid/internal/harness/shop", "TestAutoscale", flags, "scale", "baseline", "kills", "updates", "runaway", "scatter", "restart", "sale", "hot"),
		decisions,
		seededBugs("bugs", "elastic-"),
	)
}

func monitoring() []Suite {
	browser, withBrowser := []Need{node, chromium}, []string{browserTools, Binary}
	return []Suite{
		{
			Name: "alarms", About: "trigger every alarm, follow its advice, and check that it clears",
			Kind: Long, Needs: []Need{root, nft, ext4, strace, postgres}, Cores: OneCore, Usual: 25 * minute, Builds: binary,
			steps: drill("alarms", "TestAlarms", `-released "$(scripts/released 3d75f7a)"`),
			parts: cutAll(
				each([]string{"a-d", "e-p", "q-r", "s"}, "@", 5*minute, "ARGS=-run '^TestAlarms$/^[@]'"),
				[]Part{part("others", 5*minute, "ARGS=-run '^TestAlarms$/^[^a-s]'")},
			),
		},
		{
			Name: "alarms-calm", About: "load and a rolling restart for `TIME`, without a false alarm",
			Kind: Long, Needs: []Need{prometheus}, Cores: Waits, Usual: 11 * minute, Builds: binary,
			steps: drill("alarms-calm", "TestCalm", "-calm $(TIME)"),
			parts: cut(part("", 9*minute, "TIME=8m")),
		},
		{
			Name: "alerts", About: "test the alert rules and the dashboard",
			Kind: Long, Needs: []Need{prometheus}, Cores: Waits, Usual: 3 * minute, Builds: binary,
			steps: drill("alerts", "TestAlerts", ""),
		},
		{
			Name: "counts", About: "compare what clients of every port count with the metrics",
			Kind: Long, Cores: OneCore, Usual: minute, Builds: binary,
			steps: drill("counts", "TestCounts", ""),
		},
		{
			Name: "console", About: "use the console in a browser",
			Kind: Long, Needs: browser, Cores: Computes, Usual: 4 * minute, Builds: withBrowser,
			steps: drill("console", "TestConsole", ""),
		},
		{
			Name: "console-jobs", About: "let the payments of the ticket shop die, and retry them in the console",
			Kind: Long, Needs: browser, Cores: OneCore, Usual: 2 * minute, Builds: withBrowser,
			steps: drill("console-jobs", "TestConsoleRetriesDeadJobs", ""),
		},
		{
			Name: "console-large", About: "time what the console asks for with 5 million entries in a space",
			Kind: Long, Quiet: true, Usual: 5 * minute, Builds: binary,
			steps: drill("console-large", "TestLargeSpace", ""),
		},
		{
			Name: "console-cost", About: "throughput with and without twenty pages and two scrapers",
			Kind: Benchmark, Quiet: true, Usual: 5 * minute, Builds: binary,
			steps: drill("console-cost", "TestCostOfLooking", ""),
		},
		{
			Name: "console-shots", About: "save screenshots of every page in `bin/shots`",
			Kind: Tool, Needs: browser, Cores: Computes, Usual: 3 * minute, Builds: withBrowser,
			steps: drill("console-shots", "TestConsoleShots", `-shots "$PWD/bin/shots"`, sh("rm -rf bin/shots")),
		},
	}
}

func repository() []Suite {
	return []Suite{
		{
			Name: "check", About: "the format, the import rules, the released API, the generated pages, the links, and the linters on changed code",
			Kind: CI, Cores: Computes, Usual: 2 * minute, InMakefile: true,
		},
		{
			Name: "test", About: "the tests, except the slow ones",
			Kind: CI, Needs: []Need{postgres, redis, sqlite, node}, Quiet: true, Usual: 7 * minute, InMakefile: true,
		},
		{
			Name: "proof", About: "the slow tests, which have the build tag `proof`, in their short forms",
			Kind: CI, Needs: []Need{postgres, redis, java, maven, node, python}, Quiet: true, Usual: 9 * minute, InMakefile: true,
		},
		{
			Name: "race-smoke", About: "the product's quick tests, and some of contention and failover, under the race detector",
			Kind: CI, Needs: []Need{compiler, postgres, redis}, Quiet: true, Usual: 5 * minute, InMakefile: true,
		},
		{
			Name: RaceSlow, About: "the product's slow tests under the race detector, in the `PARTS` 1, 2 and 3",
			Kind: Long, Needs: []Need{compiler, postgres, redis, java, maven}, Quiet: true, Usual: 15 * minute, InMakefile: true,
			parts: cutAll(each([]string{"1", "2", "3"}, "packages-@", 7*minute, "PARTS=@")),
		},
		{
			Name: "kubernetes", About: "the chart on a real Kubernetes; `FROM=REVISION` is the chart to upgrade from",
			Kind: Long, Needs: []Need{root, micromamba}, Quiet: true, Usual: 13 * minute, InMakefile: true,
			parts: cut(
				part("events", 7*minute, "PARTS=rolling,deleted,killed,emptied,scale"),
				part("scenarios", 8*minute, "PARTS=manual,plain,previous,workers,backup,recover"),
			),
		},
		{
			Name: "dist-check", About: "test the image's builder, and install, run and purge the packages",
			Kind: Long, Needs: []Need{root}, Cores: Computes, Usual: 5 * minute, InMakefile: true,
		},
		{
			Name: "fuzz", About: "fuzz every decoder briefly; `FUZZTIME=60s FUZZBUDGET=3600` runs longer",
			Kind: Long, Quiet: true, Usual: 9 * minute, InMakefile: true,
		},
		{
			Name: "race", About: "all tests under the race detector, also those of the command, the examples, the simulator and the fault harness",
			Kind: Long, Needs: []Need{compiler, postgres, redis}, Quiet: true, Usual: 60 * minute, InMakefile: true,
			// The parts have what race-smoke and race-slow leave out. Their patterns have no dollar sign, which make would expand.
			parts: cutAll(
				each([]string{"A-D", "E-R", "S"}, "command-@", 9*minute, "PACKAGES=./cmd/spacegrid", "ARGS=-run '^Test[@]' -skip '^TestScripts'"),
				each([]string{"a-l", "m-r"}, "scripts-@", 9*minute, "PACKAGES=./cmd/spacegrid", "ARGS=-run '^TestScripts/^[@]'"),
				[]Part{
					part("command-others", 9*minute, "PACKAGES=./cmd/spacegrid", "ARGS=-skip '^Test[A-S]'"),
					part("scripts-others", 9*minute, "PACKAGES=./cmd/spacegrid", "ARGS=-run '^TestScripts/^[^a-r]'"),
					part("harness", 8*minute, "PACKAGES=./cmd/spacegrid/internal/..."),
					part("examples", 5*minute, "PACKAGES=./examples/... ./docs/... ./bench/... ./deploy/..."),
					part("proof", 10*minute, "PACKAGES=./internal/proof/..."),
				},
			),
		},
		{
			Name: "bugs", About: "apply each seeded bug and check that a test catches it; `ARGS=-bugs.only=REGEXP` selects",
			Kind: Long, Cores: Computes, Usual: 180 * minute,
			steps: runs(catchBugs("$(ARGS)")),
			parts: eachBug,
		},
	}
}
