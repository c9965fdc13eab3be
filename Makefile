# The tasks of this repository. `make` lists them.
# CI runs `make ci` and nothing else: what is green here is green there.

# Everything but the race detector is compiled in one way, the one of the released program,
# and so only once. The linters do all that go vet does, so the tests leave it out.
GO                 ?= go
export CGO_ENABLED ?= 0
export GOFLAGS     := -trimpath -vet=off $(filter-out -trimpath -vet=off,$(shell $(GO) env GOFLAGS))

# Compiler and linters are quicker for collecting less. Tests keep the collector's defaults.
ROOMY    := GOGC=400 GOMEMLIMIT=6GiB
LINT     := $(ROOMY) $(GO) tool -modfile=tools/go.mod golangci-lint
COMMAND  := $(GO) run ./cmd/spacegrid

FUZZTIME   ?= 10s# for each fuzz target
FUZZBUDGET ?= 150# seconds for all of them; targets get less when there are many
TIME       ?= 10m# for the comparison with the model
SEED       ?= 0# of it; 0 is drawn at random
DOWN       ?= 60s# how long a sink is down in pump-faults, an owner frozen, and leaders are moved
BURST      ?= 10m# how long ten times the load lasts there
ORDERS     ?= 20# in which upgrade has members change, beside the plain one
DATA       ?=# a file for queries and cities
ARGS       ?=# handed on by trial, takes, claims, demo and bench

.DEFAULT_GOAL := help
.PHONY: help build install test race race-smoke race-build model sim bugs fuzz lint fmt format vet verify rules readme trial takes claims queries cities archive
.PHONY: chaos chaos-smoke power damage pump-faults soak upgrade upgrade-smoke mixed failover demo bench ci clean

help: ## list the tasks
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  %-13s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

build: ## compile everything, and bin/spacegrid, without cgo
	$(ROOMY) $(GO) build ./...
	mkdir -p bin && $(GO) build -o bin/ ./cmd/...

install: ## put spacegrid into GOBIN
	$(GO) install ./cmd/spacegrid

test: ## run every test
	$(GO) test ./...

# In the first of these packages nothing runs beside anything else, and the others try the
# program in processes of its own, which are not raced, or measure it.
UNRACED := /(lint|surface|released|msgp|check|bugs|table|predicate|aggregate|pairtree|fault|lab|pumpfaults|bench)$$
# These run again, as whole clusters or programs, what the tests of other packages race.
WHOLES  := /(cmd|examples|chaos)(/|$$)|/(sim|member|spacetest|failover|primarybackup)$$
RACE    := -race -gcflags=all=-dwarf=false
# In Go 1.26 the timers of a synctest bubble share one context of the detector, which crashes when
# two threads run them at once (golang/go#78156). So each package gets one processor. The detector
# loses little by that: it looks at what orders two accesses, not at when they happen.
RACING   = CGO_ENABLED=1 $(GO) test $(RACE) -short -timeout 20m -cpu 1
RACED    = $$($(GO) list ./... | grep -vE '$(UNRACED)')
# These tests take long under the detector, and call the product from one goroutine.
ALONE   := TableIsAMapWithOrders FillGrowsFullSegments OrdersCostWhatTheyHold AStoreAndMemoryMakeOneAnswer \
	DirectEqualsApply EveryCodeIsCompared ArchivingChangesNoAnswer ModelForLong OneCommandTouchesSoMuch \
	LogStorageSurvivesACrashAfterEveryWrite LogStoresFollowAModel RecentIsWhatTheDiskHas ArrivalsAreSeldomWrittenAgain
PARTS    = $$($(GO) list ./... | grep -vE '$(UNRACED)|$(WHOLES)')

race-build:
	CGO_ENABLED=1 $(ROOMY) $(GO) list -export -test -f '{{""}}' $(RACE) $(PARTS)

race-smoke: ## run the tests of the product's packages under the race detector
	@$(RACING) -skip "^Test($$(echo $(ALONE) | tr ' ' '|'))$$" $(PARTS)

race: ## the same with the long ones, and those of the command, the examples and the simulator (15 minutes)
	@$(RACING) $(RACED)

model: ## compare a partition with its model for TIME or ten million operations, from SEED
	$(GO) test -C grid/space -count=1 -timeout 0 -run '^TestModelForLong$$' -model.time=$(TIME) -model.seed=$(SEED)

sim: sim-atomicity ## run whole clusters in memory, with faults, for TIME from SEED on; sim-atomicity first
	$(GO) test ./internal/proof/sim -count=1 -timeout 0 -v -run '^TestClustersForLong$$' -sim.time=$(TIME) -sim.seed=$(SEED)

.PHONY: sim-atomicity
sim-atomicity: ## in memory: pipelines, MULTI, transactions and handlers on the same keys, for TIME from SEED on
	$(GO) test ./internal/proof/sim -count=1 -timeout 0 -v -run '^TestAtomicity$$' -sim.time=$(TIME) -sim.seed=$(SEED)

.PHONY: sim-alone
sim-alone: ## in memory: a single member whose disk stalls and whose power fails, for TIME from SEED on
	$(GO) test ./internal/proof/sim -count=1 -timeout 0 -v -run '^TestAMemberAlone$$' -sim.time=$(TIME) -sim.seed=$(SEED)

.PHONY: security security-faults security-cost security-clients
security: ## every request to a closed grid against every kind of user
	@scripts/security

security-faults: ## intruders, beside the first release; certificates and rights changed while leaders are killed
	@scripts/security faults

security-cost: ## what guard and TLS cost, and what wrong passwords cost others
	@scripts/security cost

security-clients: ## Redis clients of four languages, a browser and Go log in over TLS
	@scripts/security clients

.PHONY: redis-diff
redis-diff: ## compare random commands with redis-server, and print the known differences
	$(GO) test ./gateway/resp -count=1 -run '^TestAgainstRedis$$' -redis.seeds=300
	$(GO) test ./gateway/resp -count=1 -run '^TestDifferencesFromRedis$$' -v

bugs: ## break the product in every known way and demand that a test notices
	$(GO) test ./internal/proof/chaos/bugs -count=1 -timeout 0 -v -run '^TestBugsAreCaught$$' -bugs.catch $(ARGS)

fuzz: ## fuzz every target for FUZZTIME, all of them for FUZZBUDGET seconds at most
	@.ci/fuzz $(FUZZTIME) $(FUZZBUDGET)

lint: ## run the linters that tools/go.mod pins
	$(LINT) run ./...
	@# What other modules can import is promised, whether or not anything here calls it.
	@out=$$($(GO) tool -modfile=tools/go.mod deadcode -test -filter "^$$($(GO) list -m)/(cmd|(.*/)?internal)/" ./...) && \
		if [ -n "$$out" ]; then echo "$$out"; exit 1; fi

format: ## rewrite the Go files in their standard form
	$(LINT) fmt ./...

fmt: ## check that the Go files are in their standard form
	@out=$$(gofmt -s -l .); if [ -n "$$out" ]; then echo "not formatted, run 'make format':"; echo "$$out"; exit 1; fi

vet: ## run go vet
	$(GO) vet ./...

verify: ## check the downloaded modules against go.sum, in both modules
	$(GO) mod verify
	cd tools && $(GO) mod verify

rules: ## check the import rules and the rest of internal/proof/lint
	$(GO) test -count=1 ./internal/proof/lint

readme: ## run the commands that README.md and the pages in docs promise
	@for page in README.md $$(grep -rl '^<!-- ci -->' docs); do .ci/readme $$page || exit 1; done

trial: ## run the acceptance trial
	scripts/trial $(ARGS)

takes: ## take entries while leaders are killed, and look whether each was handed out once
	scripts/work takes $(ARGS)

claims: ## claim entries of ordered groups while leaders and holders are killed
	scripts/work claims $(ARGS)

archive: ## fill a space with 5 million entries and a memory limit of 64 MiB, and look whether all are there
	$(COMMAND) trial archive $(ARGS)

queries: ## compare the answers about the CSV file DATA (birdstrikes.csv, whole) with those of SQLite
	@[ -f "$(DATA)" ] || { echo "give a file: make queries DATA=/path/to/birdstrikes.csv"; exit 1; }
	SPACEGRID_QUERIES_DATA="$$(realpath "$(DATA)")" $(GO) test -count=1 -v -run TestQueriesAgreeWithSQLite ./cmd/spacegrid

cities: ## compare the cities of DATA (cities.jsonl.gz) in PostgreSQL with the grid, under load and after a failover
	@[ -f "$(DATA)" ] || { echo "give a file: make cities DATA=/path/to/cities.jsonl.gz"; exit 1; }
	SPACEGRID_CITIES_DATA="$$(realpath "$(DATA)")" $(GO) test -count=1 -v -run TestCitiesInPostgreSQLEqualTheGrid ./cmd/spacegrid

.PHONY: tickets mistakes auction
tickets: ## the ticket shop under load, restarts and kills; receipts, bank, grid and PostgreSQL must agree
	$(GO) test ./examples/tickets -count=1 -v -run '^TestUnderLoad$$' -load 30s $(ARGS)

mistakes: ## the ticket shop with three mistakes, which its check must find
	$(GO) test ./examples/tickets -count=1 -v -run '^TestMistakesAreFound$$' -load 20s $(ARGS)

auction: ## the auction under load, restarts and kills; receipts, grid and PostgreSQL must agree
	$(GO) test ./examples/auction -count=1 -v -run '^TestUnderLoad$$' -load 30s -peak 500 $(ARGS)

chaos-smoke: bin/chaos ## real processes under each family of faults, once (5 minutes)
	bin/chaos chaos matrix --smoke --rounds 1 --under 8s

chaos: bin/chaos ## every workload under every family of faults, for 60 minutes; goes on where it was stopped
	bin/chaos chaos matrix --time 60m --out bin/chaos-results --page bin/chaos-results/README.md $(ARGS)

power: bin/chaos ## power failure of all members at once, 50 times under load
	bin/chaos chaos run --workload set --fault power-all --times 10 --strikes 5 $(ARGS)

damage: bin/chaos ## every kind of damage to every kind of file of one member
	bin/chaos chaos damage $(ARGS)

pump-faults: ## put the data pump and its stores through eight proofs, one line of JSON for each store
	$(GO) test ./internal/proof/chaos/pumpfaults -count=1 -timeout 0 -v -run '^TestPumpFaults$$' -pump.rate=100 -pump.down=$(DOWN) -pump.burst=$(BURST) $(ARGS)

soak: bin/chaos ## load in peace for an hour, and whether anything grows
	bin/chaos chaos soak --time 1h $(ARGS)

upgrade: bin/chaos ## from each release to this build under load, member by member, back, and forward again; then in ORDERS drawn orders
	@programs=$$(scripts/released) && for from in $$programs; do \
		bin/chaos chaos upgrade --from $$from $(ARGS) && \
		bin/chaos chaos upgrade --from $$from --under 1s --orders $(ORDERS) $(ARGS) || exit 1; done

upgrade-smoke: bin/chaos ## the same in one drawn order, from the first release and the last (two minutes)
	@programs=$$(scripts/released --ends) && for from in $$programs; do \
		bin/chaos chaos upgrade --from $$from --under 1s --orders 1 $(ARGS) || exit 1; done

.PHONY: elastic elastic-faults elastic-throughput sim-moves
elastic: bin/chaos ## from 3 members to 5, 4 and 3 under load, with 1 GiB in the grid
	bin/chaos chaos elastic grow --bytes 1GiB --baseline 5m $(ARGS)

elastic-faults: bin/chaos ## losses, restarts, kills at each step of a move, clients of each release; ARGS='--quiet 10m'
	@for scene in loss restarts strikes; do bin/chaos chaos elastic $$scene $(ARGS) || exit 1; done
	@programs=$$(scripts/released) && for from in $$programs; do \
		bin/chaos chaos elastic released --from $$from $(ARGS) || exit 1; done

elastic-throughput: bin/chaos ## writes with 3 to 6 members, each with a processor quota of its own
	bin/chaos chaos elastic throughput $(ARGS)

sim-moves: ## in memory: moves under all faults for TIME, then 20 crashes of each leader at each step
	$(GO) test ./internal/proof/sim -count=1 -timeout 0 -v -run '^TestMovesUnderFaults$$' -sim.time=$(TIME) -sim.seed=$(SEED)
	$(GO) test ./internal/proof/sim -count=1 -timeout 0 -v -run '^TestCrashesAtEachStep$$' -sim.strikes=20 -sim.seed=$(SEED)

mixed: bin/chaos ## the demo and the trial with members of each release beside those of this build
	@programs=$$(scripts/released) && for from in $$programs; do \
		bin/chaos demo --released $$from && BROKEN=0 scripts/trial --released $$from $(ARGS) || exit 1; done

failover: bin/chaos ## how long clients cannot write after a member is killed, frozen or cut off, beside Redis and Olric
	cd bench/failover/olricd && $(GO) build -o ../../../bin/olricd .
	bin/chaos bench failover --olricd bin/olricd $(ARGS)

.PHONY: compare
compare: bin/chaos ## every comparison, with NATS, etcd, Olric and Valkey where they are installed
	$(GO) build -C bench/peers -o ../../bin/peers .
	bin/chaos bench compare --peers bin/peers $(or $(ARGS),--only all)

# What operators see, tried with real processes: see internal/proof/chaos/drills.
BROWSER_TOOLS := internal/proof/chaos/drills/browser/node_modules
drill = mkdir -p bin; rm -f bin/$@.json; $(GO) test -C internal/proof/chaos/drills -count=1 -timeout 0 -v -run '^$(1)$$' -drills -result $(CURDIR)/bin/$@.json $(2) $(ARGS); \
	status=$$?; cat bin/$@.json; exit $$status

.PHONY: alarms alarms-calm counts console console-shots console-cost console-large alerts
alarms: ## bring every alarm about, follow its advice, and see it go
	@$(call drill,TestAlarms,-released "$$(scripts/released 3d75f7a)")

alarms-calm: ## load and a rolling restart for TIME, without a false alarm (needs Prometheus)
	@$(call drill,TestCalm,-calm $(TIME))

counts: ## compare what clients of every port count with the metrics
	@$(call drill,TestCounts)

console: $(BROWSER_TOOLS) ## use the console in a browser (needs Node and Chromium)
	@$(call drill,TestConsole)

console-shots: $(BROWSER_TOOLS) ## put pictures of every page into bin/shots
	@rm -rf bin/shots; $(call drill,TestConsoleShots,-shots $(CURDIR)/bin/shots)

console-cost: ## measure throughput with and without twenty pages and two scrapers
	@$(call drill,TestCostOfLooking)

console-large: ## time what the console asks for with 5 million entries in a space
	@$(call drill,TestLargeSpace)

alerts: ## try the alert rules and the dashboard (needs Prometheus)
	@$(call drill,TestAlerts)

$(BROWSER_TOOLS): $(dir $(BROWSER_TOOLS))package.json
	cd $(dir $@) && npm install --no-package-lock --no-audit --no-fund --ignore-scripts && touch node_modules

# Built anew each time: go knows best what has changed.
.PHONY: bin/chaos
bin/chaos:
	$(GO) build -o bin/chaos ./cmd/spacegrid

demo: ## run the demonstration
	$(COMMAND) demo $(ARGS)

bench: ## run the benchmarks
	$(COMMAND) bench $(ARGS)

ci: ## do everything CI does, and say how long each step took
	@bash .ci/run

clean: ## remove what was built here
	rm -rf bin

