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
	$(GO) test -tags proof ./writer/kafka -count=1 -timeout 0 -v -run '^TestCountersUnderFaults$$' -brokers.rounds=3 $(ARGS)

kafka-jars: bin/kafka ## fetch Kafka for the tests of writer/kafka (needs Java 17 and Maven)

# Maven's own settings choose the repository and the cache.
bin/kafka: writer/kafka/testdata/pom.xml
	rm -rf $@ $@.new
	mvn --batch-mode --quiet --file $< dependency:copy-dependencies -DoutputDirectory="$(CURDIR)/$@.new"
	mv $@.new $@
