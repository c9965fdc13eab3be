# The daily tasks. Any other name is a suite of internal/proof/runner/suite. `make` lists both.
# CI runs `make ci` and nothing else.

# scripts/env has the settings of the go command, so that make and the README's commands share one
# build cache. go vet is a task of its own, so the tests skip it.
GO                 ?= go
export CGO_ENABLED ?= 0
export GOFLAGS     := $(shell . scripts/env && echo "$$GOFLAGS")

# The compiler and the linters run faster with less garbage collection. Tests keep the defaults.
ROOMY    := GOGC=400 GOMEMLIMIT=6GiB
LINT     := $(ROOMY) $(GO) tool -modfile=tools/go.mod golangci-lint
COMMAND  := $(GO) run ./cmd/spacegrid
# This fills the build cache, and links nothing.
COMPILE  := $(ROOMY) $(GO) list -export -f '{{""}}'
# Tests wait for about half of their time, so each core gets two packages.
TEST     := $(GO) test -p $(shell echo $$((2 * $$(getconf _NPROCESSORS_ONLN))))

FUZZTIME   ?= 10s# for each fuzz target
FUZZBUDGET ?= 150# seconds for all of them; targets get less when there are many
ARGS       ?=# extra arguments for targets that run a program, such as demo and bench
LINTFLAGS  ?=# extra flags for golangci-lint run
PACKAGES   ?= ./...# in race: where to look for packages

# Under `make -n` the runner is still built and started, and prints what it would do.
DRY_RUN := $(if $(findstring n,$(firstword -$(MAKEFLAGS))),-n)
BEGAN   := $(shell date +%s)

.DEFAULT_GOAL := help
.PHONY: help build bin/spacegrid bin/runner install check test test-build quick slow-tests stress affected long kafka-jars proof race race-smoke race-slow race-build fuzz lint lint-changed fmt format vet verify rules readme site demo bench ci clean

help: bin/runner ## list the tasks and the suites
	@awk -F ':.*## ' '/^[a-z\/-]+:.*## / { printf "  %-13s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)
	@bin/runner list

build: bin/spacegrid bin/runner ## compile everything, and link bin/spacegrid
	$(COMPILE) ./...

# Always rebuilt: go build tracks what has changed.
bin/spacegrid: ## build the command
	$(ROOMY) $(GO) build -o $@ ./cmd/spacegrid

bin/runner:
	+@$(GO) build -buildvcs=false -o $@ ./internal/proof/runner

install: ## put spacegrid into GOBIN
	@# spacegrid new finds the source through cloneDir.
	$(GO) install -ldflags "-s -X 'main.cloneDir=$(CURDIR)'" ./cmd/spacegrid

# The tests that start the command share one link of it.
check test quick slow-tests stress proof race race-smoke race-slow: export SPACEGRID_LAB_BINARY = $(CURDIR)/bin/spacegrid

# What is cheap and certain, the cheapest first. The tests of the pages are named, because their packages have slow ones too.
check: fmt ## check the format, the import rules, the released API, the generated pages, the links and the changed code
	$(TEST) ./internal/proof/lint ./internal/proof/runner/suite ./internal/proof/runner/slow
	$(TEST) -tags proof -run '^TestEveryBugApplies$$' ./internal/proof/chaos/bugs
	@$(MAKE) --no-print-directory bin/spacegrid
	@$(COMPILE) -test $(PAGE_PACKAGES)
	$(TEST) ./internal/proof/surface ./internal/proof/weight ./internal/status/monitoring
	$(TEST) -run '^Test($(PAGE_TESTS))$$' $(PAGE_PACKAGES)
	@$(MAKE) --no-print-directory lint-changed

PAGE_PACKAGES := ./cmd/spacegrid ./docs/examples ./gateway/resp ./gateway/web
PAGE_TESTS    := Reference|RoutesPage|PageListsTheCommands|PagesListTheDifferences|GoOnPagesIsCompiled|LinksLeadSomewhere|IndexListsEveryPage|EveryRouteAndConstraintIsListed

test-build: bin/spacegrid
	@$(COMPILE) -test ./...

# The go command starts packages in the order in which they are named. These take longest, so they must not start last.
SLOWEST := ./grid/integration ./gateway/resp ./reader/postgres ./cmd/spacegrid ./grid/cluster ./writer/postgres ./processingunit ./member

test: test-build ## run the tests, except the slow suites
	$(TEST) -timeout 20m $(SLOWEST) ./...

# Each list has a directory and a test on a line. The patterns have only the names.
SLOW_LIST  := internal/proof/runner/slow/slow.txt
RACED_LIST := internal/proof/runner/slow/raced.txt
SLOW_TESTS    = $$(awk '!/^\#/ { print $$2 }' $(SLOW_LIST) | paste -sd '|')
UNRACED_TESTS = $$(awk 'NR == FNR { raced[$$2]; next } !/^\#/ && !($$2 in raced) { print $$2 }' $(RACED_LIST) $(SLOW_LIST) | paste -sd '|')

quick: test-build ## run the tests that take less than half a second each
	@$(TEST) -skip "^($(SLOW_TESTS))$$" ./...

slow-tests: test-build bin/runner ## time every test, and rewrite the list of the slow ones
	$(TEST) -json -count=1 -parallel 1 ./... | bin/runner slow-tests $(SLOW_LIST)

stress: bin/spacegrid ## run the tests that differ from SINCE (default HEAD) ten times on busy cores, and once under the race detector
	@scripts/stress $(SINCE)

affected: bin/runner ## run the tests whose inputs differ from SINCE (default HEAD); TAGS=proof adds the slow ones
	+@exec bin/runner affected $(DRY_RUN)

long: bin/runner ## run parts of the long suites for BUDGET (default 90m), or resume; SUITES, FIRST and SINCE select
	+@exec bin/runner long $(DRY_RUN) -began $(BEGAN)

# The other tests of these packages are part of make test.
PROOF_FILES = grep -rl --include='*_test.go' '^//go:build proof' .
PROOF_PACKAGES = $$($(PROOF_FILES) | xargs -n1 dirname | sort -u)
PROOF_TESTS = $$($(PROOF_FILES) | xargs grep -hoE '^func (Test|Fuzz|Example)[[:alnum:]_]*' | cut -c6- | sort -u | paste -sd '|')

proof: bin/spacegrid ## run the slow suites: the tests with the build tag proof
	@$(COMPILE) -test -tags proof $(PROOF_PACKAGES)
	@$(TEST) -timeout 20m -tags proof -run "^($(PROOF_TESTS))$$" $(PROOF_PACKAGES)

# These packages test and measure the product, and are no part of it. The tests of the command and of the
# provisioner run whole programs, whose packages are raced by themselves; make race has those too.
HARNESS := /(internal/proof|harness|bench|examples|deploy)(/|$$)|/(cmd/(spacegrid|demo|internal/.*)|provision)$$
PRODUCT  = $$($(GO) list -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' -tags proof $(SLOWEST) ./... | grep -vE '$(HARNESS)')
# Of those, these have no concurrency, or run the program in separate processes, which the race
# detector does not see, or measure it.
UNRACED := /(lint|surface|released|weight|check|bugs|fault|lab|pumpfaults|transactions|chaos/backups|chaos/sites|drills|replay|bench)$$
# In Go 1.26 the timers of a synctest bubble share one context of the detector, which crashes when
# two threads run them at once (golang/go#78156). So each package gets one processor. That costs
# little coverage: the detector checks happens-before relations, not timing. Its tests run one at a
# time, because several clusters on that processor would miss their heartbeats.
# The detector makes tests ten times slower, so with -short a sweep or a property runs fewer cases.
# The tag pebblegozstd saves compiling the C code of zstd.
RACING   = CGO_ENABLED=1 GORACE=atexit_sleep_ms=0 $(TEST) -race -short -timeout 30m -cpu 1 -parallel 1

race-build:
	@CGO_ENABLED=1 $(COMPILE) -test -race -tags pebblegozstd $(PRODUCT)

race-smoke: race-build bin/spacegrid ## run the product's quick tests, and some of contention and failover, under the race detector
	@$(RACING) -tags pebblegozstd -skip "^($(UNRACED_TESTS))$$" $(PRODUCT)

# Part N has every third package from the Nth on.
race-slow: bin/spacegrid ## run the product's slow tests under the race detector; PARTS selects among 1, 2 and 3
	@$(RACING) -tags pebblegozstd,proof -run "^($(SLOW_TESTS)|$(PROOF_TESTS))$$" \
		$$(echo "$(PRODUCT)" | awk -v parts='$(or $(PARTS),123)' 'index(parts, (NR - 1) % 3 + 1)') $(ARGS)

race: bin/spacegrid ## run all tests under the race detector, also those of the command, the examples, the simulator and the fault harness
	@$(RACING) -tags pebblegozstd,proof $$($(GO) list $(PACKAGES) | grep -vE '$(UNRACED)') $(ARGS)

fuzz: ## fuzz every target for FUZZTIME, all of them for FUZZBUDGET seconds at most
	@.ci/fuzz $(FUZZTIME) $(FUZZBUDGET)

lint: ## run the linters that tools/go.mod pins
	$(LINT) run $(LINTFLAGS) ./...
	@# Importable packages are public API, so only internal ones are checked for dead code.
	@out=$$($(GO) tool -modfile=tools/go.mod deadcode -test -tags proof -filter "^$$($(GO) list -m)/(cmd|(.*/)?internal)/" ./...) && \
		if [ -n "$$out" ]; then echo "$$out"; exit 1; fi

# The linter caches its results, so a later make lint does not repeat this work.
lint-changed: ## run the linters on the directories that differ from SINCE, by default those of the last 10 commits
	@dirs=$$(git diff --name-only $(or $(SINCE),HEAD~10) -- '*.go' 2>/dev/null | sed 's|/[^/]*$$||' | sort -u); \
	dirs=$$($(GO) list -tags proof -f '{{.Dir}}' ./... | sed 's|^$(CURDIR)/||' | grep -Fx "$$dirs" | sed 's|^|./|'); \
	if [ -n "$$dirs" ]; then $(LINT) run $(LINTFLAGS) $$dirs; else echo "no Go file has changed, or this copy has no history"; fi

format: ## rewrite the Go files in their standard form
	$(LINT) fmt ./...

fmt: ## check that the Go files are in their standard form
	@out=$$(gofmt -s -l .); if [ -n "$$out" ]; then echo "not formatted, run 'make format':"; echo "$$out"; exit 1; fi

vet: ## run go vet
	$(GO) vet -tags proof ./...

verify: ## check the downloaded modules against go.sum, and that the module of the benchmarks' peers still builds
	$(GO) mod verify
	cd tools && $(GO) mod verify
	cd tools/dist && $(GO) mod verify
	cd bench/peers && $(GO) vet ./...

rules: ## check the import rules and the rest of internal/proof/lint
	$(GO) test -count=1 ./internal/proof/lint

readme: ## run the commands shown in README.md and in docs
	@for page in README.md $$(grep -rl '^<!-- ci -->' docs); do .ci/readme $$page || exit 1; done

site: bin/site-tools/installed ## render the manual, with search, into bin/site
	PYTHONDONTWRITEBYTECODE=1 bin/site-tools/bin/mkdocs build --config-file tools/site/mkdocs.yml
	@echo "to read it: python3 -m http.server --bind 127.0.0.1 --directory bin/site"

bin/site-tools/installed: tools/site/requirements.txt
	python3 -m venv --clear $(@D)
	$(@D)/bin/pip install --quiet --disable-pip-version-check --no-deps --requirement $<
	touch $@

demo: ## run the demonstration
	$(COMMAND) demo $(ARGS)

bench: ## run the benchmarks
	$(COMMAND) bench $(ARGS)

ci: ## do everything CI does, and say how long each step took
	@bash .ci/run

clean: ## remove the built programs
	rm -rf bin

kafka-jars: bin/kafka ## fetch Kafka for the tests of internal/connect/kafka (needs Java 25 and Maven 3.10)

# Maven's own settings choose the repository and the cache.
bin/kafka: internal/connect/kafka/testdata/pom.xml
	rm -rf $@ $@.new
	mvn --batch-mode --quiet --file $< validate dependency:copy-dependencies -DoutputDirectory="$(CURDIR)/$@.new"
	mv $@.new $@

BROWSER := internal/proof/chaos/drills/browser
$(BROWSER)/node_modules: $(BROWSER)/package.json
	cd $(BROWSER) && npm install --no-package-lock --no-audit --no-fund --ignore-scripts && touch node_modules

include deploy/deploy.mk

# Make applies the last rule to every file that has no other, so each source above needs an empty one.
$(MAKEFILE_LIST) tools/site/requirements.txt internal/connect/kafka/testdata/pom.xml $(BROWSER)/package.json: ;

%: bin/runner
	+@exec bin/runner run $(DRY_RUN) $@
