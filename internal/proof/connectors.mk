# Long runs of the connectors against real servers. proof.mk includes this file.
# Each connector has a target connectors-NAME, which it adds to the prerequisites of connectors.

.PHONY: connectors
connectors: ## run every connector against its real server, with members and servers killed

.PHONY: connectors-nats
connectors: connectors-nats
connectors-nats: ## increment counters while members and nats-server fail; a consumer must see each value once
	$(GO) test -tags proof ./internal/proof/chaos/brokers -count=1 -timeout 0 -v -run '^TestNATS$$' -brokers.rounds=3 $(ARGS)
