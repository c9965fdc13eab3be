# Fault tests, simulations and comparisons that take minutes to hours. The Makefile includes this file.

TIME   ?= 10m# duration of model checks and simulations
SEED   ?= 0# their first seed; 0 picks a random one
DOWN   ?= 60s# in pump-faults: how long a sink is down, an owner is frozen, and leaders are moved
BURST  ?= 10m# in pump-faults: how long the tenfold load lasts
ORDERS ?= 20# in upgrade: the number of random orders in which members are replaced
DATA   ?=# the input file of queries, cities, trial and mixed

RAFT_GROUPS ?= 1 3 resize# in transactions and backups: one run for each number of groups; resize grows 3 members to 5 and shrinks them

.PHONY: model sim sim-atomicity sim-alone security security-faults security-cost security-clients redis-diff bugs trial takes claims
.PHONY: archive queries cities tickets mistakes auction chaos-smoke chaos power damage pump-faults soak upgrade upgrade-smoke elastic
.PHONY: elastic-faults elastic-throughput sim-moves mixed failover compare alarms alarms-calm counts console console-shots console-cost
.PHONY: replicated console-large alerts sim-resize chaos-resize

model: ## compare a partition with its model for TIME or ten million operations, from SEED
	$(GO) test -C grid/space -count=1 -timeout 0 -run '^TestModelForLong$$' -model.time=$(TIME) -model.seed=$(SEED)

sim: sim-atomicity sim-resize ## run whole clusters in memory, with faults, for TIME from SEED on; sim-atomicity and sim-resize first
	$(GO) test -tags proof ./internal/proof/sim -count=1 -timeout 0 -v -run '^TestClustersForLong$$' -sim.time=$(TIME) -sim.seed=$(SEED)

sim-atomicity: ## in memory: pipelines, MULTI, transactions and handlers on the same keys, for TIME from SEED on
	$(GO) test -tags proof ./internal/proof/sim -count=1 -timeout 0 -v -run '^TestAtomicity$$' -sim.time=$(TIME) -sim.seed=$(SEED)

sim-resize: ## in memory: 3 members grow to 5 and shrink again under faults, for TIME from SEED on
	$(GO) test -tags proof ./internal/proof/sim -count=1 -timeout 0 -v -run '^TestResizeUnderFaults$$' -sim.time=$(TIME) -sim.seed=$(SEED)

sim-alone: ## in memory: a single member whose disk stalls and whose power fails, for TIME from SEED on
	$(GO) test -tags proof ./internal/proof/sim -count=1 -timeout 0 -v -run '^TestAMemberAlone$$' -sim.time=$(TIME) -sim.seed=$(SEED)

security: ## send every request to a secured grid, by every kind of user
	@scripts/security

security-faults: ## unauthorized peers, the first release, and certificate and permission changes while leaders are killed
	@scripts/security faults

security-cost: ## measure the cost of authorization, TLS and failed logins
	@scripts/security cost

security-clients: ## Redis clients of four languages, a browser and Go log in over TLS
	@scripts/security clients

redis-diff: ## compare random commands with redis-server, and print the known differences
	$(GO) test ./gateway/resp -count=1 -timeout 0 -run '^Test(Structures)?AgainstRedis$$' -redis.seeds=300
	$(GO) test ./gateway/resp -count=1 -run 'ScriptsAgainstRedis$$' -redis.seeds=1000
	$(GO) test ./gateway/resp -count=1 -run '^Test(Geo|HyperLogLog|Floats)AgainstRedis$$' -redis.seeds=100
	$(GO) test ./gateway/resp -count=1 -run '^Test(BlockedClients|Sentinel|Monitor|ClientReply|KeyspaceStatistics)AgainstRedis$$'
	$(GO) test ./gateway/resp -count=1 -run '^TestDifferencesFromRedis$$' -v

bugs: ## apply each seeded bug and check that a test catches it
	$(GO) test -tags proof ./internal/proof/chaos/bugs -count=1 -timeout 0 -v -run '^TestBugsAreCaught$$' -bugs.catch $(ARGS)

.PHONY: outside openapi-python
openapi-python: ## call a method through a Python client that is generated from /openapi.json (needs Python and PyPI)
	$(GO) test -tags proof ./internal/proof/outside -count=1 -timeout 20m -v -run '^TestPythonClient$$' -python $(ARGS)

outside: ## install from git, the archive and npm into empty directories, and follow the tutorial
	$(GO) test -tags proof ./internal/proof/outside -count=1 -timeout 0 -v -outside $(ARGS)

trial: ## run the acceptance trial on the JSON lines in DATA
	scripts/trial $(ARGS)

takes: ## take entries while leaders are killed, and check that each was returned once
	scripts/work takes $(ARGS)

claims: ## claim entries of ordered groups while leaders and holders are killed
	scripts/work claims $(ARGS)

archive: bin/spacegrid ## fill a space with 5 million entries and a memory limit of 64 MiB, and check that none is missing
	bin/spacegrid trial archive $(ARGS)

queries: ## compare the answers about the CSV file DATA (birdstrikes.csv, whole) with those of SQLite
	@[ -f "$(DATA)" ] || { echo "give a file: make queries DATA=/path/to/birdstrikes.csv"; exit 1; }
	SPACEGRID_QUERIES_DATA="$$(realpath "$(DATA)")" $(GO) test -count=1 -v -run TestQueriesAgreeWithSQLite ./cmd/spacegrid

cities: ## compare the cities of DATA (cities.jsonl.gz) in PostgreSQL with the grid, under load and after a failover
	@[ -f "$(DATA)" ] || { echo "give a file: make cities DATA=/path/to/cities.jsonl.gz"; exit 1; }
	SPACEGRID_CITIES_DATA="$$(realpath "$(DATA)")" $(GO) test -count=1 -v -run TestCitiesInPostgreSQLEqualTheGrid ./cmd/spacegrid

tickets: ## the ticket shop under load, restarts and kills; receipts, bank, grid and PostgreSQL must agree
	$(GO) test -tags proof ./examples/tickets -count=1 -v -run '^TestUnderLoad$$' -load 30s $(ARGS)

mistakes: ## the ticket shop with three mistakes, which its check must find
	$(GO) test -tags proof ./examples/tickets -count=1 -v -run '^TestMistakesAreFound$$' -load 20s $(ARGS)

auction: ## the auction under load, restarts and kills; receipts, grid and PostgreSQL must agree
	$(GO) test -tags proof ./examples/auction -count=1 -v -run '^TestUnderLoad$$' -load 30s -peak 500 $(ARGS)

chaos-smoke: bin/spacegrid ## real processes under each family of faults, once (5 minutes)
	bin/spacegrid chaos matrix --smoke --rounds 1 --under 8s

chaos-resize: bin/spacegrid ## the serializability workloads under kills, while 3 members grow to 5 and shrink again
	@for workload in list atomicity; do bin/spacegrid chaos run --workload $$workload --fault kill --resize $(ARGS) || exit 1; done

chaos: bin/spacegrid ## every workload under every family of faults, once (70 minutes); resumes if interrupted; then chaos-resize
	bin/spacegrid chaos matrix --rounds 1 --time 3h --out bin/chaos-results --page bin/chaos-results/README.md $(ARGS)
	$(MAKE) chaos-resize ARGS=

power: bin/spacegrid ## power failure of all members at once, 50 times under load; with one group and with three in turn; then while the grid resizes
	bin/spacegrid chaos run --workload set --fault power-all --times 10 --strikes 5 $(ARGS)
	bin/spacegrid chaos run --workload set --fault power-all --strikes 5 --resize

damage: bin/spacegrid ## every kind of damage to every kind of file of one member
	bin/spacegrid chaos damage $(ARGS)

pump-faults: ## run eight fault scenarios against the data pump; prints a line of JSON for each store
	$(GO) test -tags proof ./internal/proof/chaos/pumpfaults -count=1 -timeout 0 -v -run '^TestPumpFaults$$' -pump.rate=100 -pump.down=$(DOWN) -pump.burst=$(BURST) $(ARGS)

replicated: ## views and eventual spaces: eight runs with real processes and in simulation (10 minutes); ends with a line of JSON
	@GO=$(GO) scripts/replicated

soak: bin/spacegrid ## run an hour of load without faults, and check for leaks
	bin/spacegrid chaos soak --time 1h $(ARGS)

upgrade: bin/spacegrid ## from each release to this build under load, member by member, back, and forward again; then in ORDERS random orders
	@programs=$$(scripts/released) && for from in $$programs; do \
		bin/spacegrid chaos upgrade --from $$from $(ARGS) && \
		bin/spacegrid chaos upgrade --from $$from --under 1s --orders $(ORDERS) $(ARGS) || exit 1; done

upgrade-smoke: bin/spacegrid ## the same in one random order, from the first release and the last (two minutes)
	@programs=$$(scripts/released --ends) && for from in $$programs; do \
		bin/spacegrid chaos upgrade --from $$from --under 1s --orders 1 $(ARGS) || exit 1; done

elastic: bin/spacegrid ## from 3 members to 5, 4 and 3 under load, with 1 GiB in the grid
	bin/spacegrid chaos elastic grow --bytes 1GiB --baseline 5m $(ARGS)

elastic-faults: bin/spacegrid ## losses, restarts, kills at each step of a move, clients of each release (on a quiet machine); ARGS='--quiet 10m'
	@for scene in loss restarts strikes; do bin/spacegrid chaos elastic $$scene $(ARGS) || exit 1; done
	@programs=$$(scripts/released) && for from in $$programs; do \
		bin/spacegrid chaos elastic released --from $$from $(ARGS) || exit 1; done

elastic-throughput: bin/spacegrid ## writes with 3 to 6 members, each with a processor quota of its own
	bin/spacegrid chaos elastic throughput $(ARGS)

sim-moves: ## in memory: moves under all faults for TIME, then 20 crashes of each leader at each step
	$(GO) test -tags proof ./internal/proof/sim -count=1 -timeout 0 -v -run '^TestMovesUnderFaults$$' -sim.time=$(TIME) -sim.seed=$(SEED)
	$(GO) test -tags proof ./internal/proof/sim -count=1 -timeout 0 -v -run '^TestCrashesAtEachStep$$' -sim.strikes=20 -sim.seed=$(SEED)

mixed: bin/spacegrid ## the demo and the trial with members of each release beside those of this build
	@programs=$$(scripts/released) && for from in $$programs; do \
		bin/spacegrid demo --released $$from && BROKEN=0 scripts/trial --released $$from $(ARGS) || exit 1; done

failover: bin/spacegrid ## how long clients cannot write after a member is killed, frozen or cut off, beside Redis and Olric
	cd bench/failover/olricd && $(GO) build -o ../../../bin/olricd .
	bin/spacegrid bench failover --olricd bin/olricd $(ARGS)

compare: bin/spacegrid ## every comparison, with NATS, etcd, Olric and Valkey where they are installed
	$(GO) build -C bench/peers -o ../../bin/peers .
	bin/spacegrid bench compare --peers bin/peers $(or $(ARGS),--only all)

# Monitoring, tested with real processes: see internal/proof/chaos/drills.
BROWSER_TOOLS := internal/proof/chaos/drills/browser/node_modules
drill = mkdir -p bin; rm -f bin/$@.json; $(GO) test -C internal/proof/chaos/drills -tags proof -count=1 -timeout 0 -v -run '^$(1)$$' -drills -result $(CURDIR)/bin/$@.json $(2) $(ARGS); \
	status=$$?; cat bin/$@.json; exit $$status

alarms: ## trigger every alarm, follow its advice, and check that it clears
	@$(call drill,TestAlarms,-released "$$(scripts/released 3d75f7a)")

alarms-calm: ## load and a rolling restart for TIME, without a false alarm (needs Prometheus)
	@$(call drill,TestCalm,-calm $(TIME))

counts: ## compare what clients of every port count with the metrics
	@$(call drill,TestCounts)

console: $(BROWSER_TOOLS) ## use the console in a browser (needs Node and Chromium)
	@$(call drill,TestConsole)

console-jobs: $(BROWSER_TOOLS) ## let the payments of the ticket shop die, and retry them in the console
	@$(call drill,TestConsoleRetriesDeadJobs)

console-shots: $(BROWSER_TOOLS) ## save screenshots of every page in bin/shots
	@rm -rf bin/shots; $(call drill,TestConsoleShots,-shots $(CURDIR)/bin/shots)

console-cost: ## measure throughput with and without twenty pages and two scrapers
	@$(call drill,TestCostOfLooking)

console-large: ## time what the console asks for with 5 million entries in a space
	@$(call drill,TestLargeSpace)

.PHONY: live live-bench
pages = $(GO) test -C internal/proof/chaos/pages -tags proof -count=1 -timeout 30m -v -run '^$(1)$$' $(2) $(ARGS)

live: $(BROWSER_TOOLS) ## two buyers follow their orders in a browser, over an update and kills (needs Node and Chromium)
	for v in 1 2; do $(GO) build -ldflags "-s -X main.version=$$v" -o bin/live-$$v ./docs/examples/live || exit; done
	$(call pages,TestTwoBuyers,-old $(CURDIR)/bin/live-1 -new $(CURDIR)/bin/live-2)

live-bench: ## measure 10,000 subscribers of a live route beside those of the HTTP port
	$(call pages,TestSubscribers,-subscribers 10000)

alerts: ## test the alert rules and the dashboard (needs Prometheus)
	@$(call drill,TestAlerts)

$(BROWSER_TOOLS): $(dir $(BROWSER_TOOLS))package.json
	cd $(dir $@) && npm install --no-package-lock --no-audit --no-fund --ignore-scripts && touch node_modules

# The tests of these targets run the command: see internal/proof/binarytest.
WITH_BINARY := addresses alarms alarms-calm alerts autoscale backups backups-bench connectors-kafka connectors-nats \
	connectors-postgres connectors-postgres-bench connectors-readers console console-cost console-jobs console-large \
	console-shots counts deploy fencing handlers-bench limits live provisioner pump-faults queues-bench redis-libraries replay replicated sites transactions \
	write-behind write-behind-bench
$(WITH_BINARY): bin/spacegrid
$(WITH_BINARY): export SPACEGRID_LAB_BINARY ?= $(CURDIR)/bin/spacegrid

include internal/proof/addresses.mk
include internal/proof/autoscale.mk
include internal/proof/backups.mk
include internal/proof/connectors.mk
include internal/proof/eviction.mk
include internal/proof/redisdata.mk
include internal/proof/fencing.mk
include internal/proof/libraries.mk
include internal/proof/limits.mk
include internal/proof/provisioner.mk
include internal/proof/queries.mk
include internal/proof/replay.mk
include internal/proof/scale.mk
include internal/proof/sites.mk
include internal/proof/structures.mk
include internal/proof/transactions.mk
