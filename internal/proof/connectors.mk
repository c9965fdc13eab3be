# Long runs of the connectors against real servers. proof.mk includes this file.
# Each connector has a target connectors-NAME, which it adds to the prerequisites of connectors.

.PHONY: connectors
connectors: ## run every connector against its real server, with members and servers killed

.PHONY: connectors-nats
connectors: connectors-nats
connectors-nats: ## increment counters while members and nats-server fail; a consumer must see each value once
	$(GO) test -tags proof ./internal/proof/chaos/brokers -count=1 -timeout 0 -v -run '^TestNATS$$' -brokers.rounds=3 $(ARGS)

.PHONY: connectors-kafka kafka-jars
connectors: connectors-kafka
connectors-kafka: kafka-jars ## raise counters while members and Kafka are killed, and check each key's order with Java's consumer
	$(GO) test -tags proof ./internal/connect/kafka -count=1 -timeout 0 -v -run '^TestCountersUnderFaults$$' -brokers.rounds=3 $(ARGS)

kafka-jars: bin/kafka ## fetch Kafka for the tests of internal/connect/kafka (needs Java 17 and Maven)

# Maven's own settings choose the repository and the cache.
bin/kafka: internal/connect/kafka/testdata/pom.xml
	rm -rf $@ $@.new
	mvn --batch-mode --quiet --file $< dependency:copy-dependencies -DoutputDirectory="$(CURDIR)/$@.new"
	mv $@.new $@

.PHONY: connectors-postgres connectors-postgres-bench
connectors: connectors-postgres
connectors-postgres: ## load, follow and write behind pgbench's tables, with members and the database killed
	$(GO) test -tags proof ./internal/proof/chaos/pgreaders -count=1 -timeout 0 -v -readers.rounds=2 -readers.scale=2 $(ARGS)

.PHONY: connectors-postgres-newest
connectors: connectors-postgres-newest
connectors-postgres-newest: ## run the tests of readers on PostgreSQL 18 from conda-forge (needs micromamba)
	test -x $(NEWEST_POSTGRES)/bin/initdb || micromamba create --yes --quiet --prefix $(NEWEST_POSTGRES) --channel conda-forge postgresql=18
	PATH="$(NEWEST_POSTGRES)/bin:$$PATH" $(GO) test ./reader/postgres ./internal/server/sinkkinds -count=1 $(ARGS)
	PATH="$(NEWEST_POSTGRES)/bin:$$PATH" $(GO) test ./cmd/spacegrid -count=1 -run '^TestScripts$$/^reader' $(ARGS)

# Under root the server runs as another user, who must be able to read this directory.
NEWEST_POSTGRES ?= $(CURDIR)/bin/postgresql-18

connectors-postgres-bench: ## measure a reader's first load, the delay of a followed change, and the memory of a load
	$(GO) test -tags proof ./internal/proof/chaos/pgreaders -timeout 0 -run '^$$' -bench FirstLoad -benchtime 1x -readers.scale=10 $(ARGS)
	$(GO) test -tags proof ./internal/proof/chaos/pgreaders -timeout 0 -run '^$$' -bench FollowLatency -benchtime 2000x $(ARGS)
	$(GO) test -tags proof ./internal/proof/chaos/pgreaders -timeout 0 -run '^$$' -bench LoadMemory -benchtime 1x $(ARGS)

.PHONY: write-behind write-behind-bench
connectors: write-behind
write-behind: ## 100,000 drawn transactions through the grid and as SQL, with faults; all tables must be equal
	$(GO) test -tags proof ./internal/proof/chaos/pgreaders -count=1 -timeout 0 -v -run 'AsIfItHadRun|HalfATransfer|ChangesOver' \
		-oracle.transactions=100000 -oracle.sums=10000 -oracle.pause=12s -oracle.released="$$(scripts/released 427538a1)" $(ARGS)

write-behind-bench: ## drain a backlog of pgbench's transactions, beside pgbench itself
	$(GO) test -tags proof ./internal/proof/chaos/pgreaders -timeout 0 -run '^$$' -bench DrainBacklog -benchtime 1x $(ARGS)

.PHONY: connectors-readers
connectors: connectors-readers
connectors-readers: ## trigger each alarm of readers with PostgreSQL, follow its advice, and check that it clears
	@$(call drill,TestAlarms/reader-.*)
