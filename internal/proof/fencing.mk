# The long run of locks. proof.mk includes this file.

.PHONY: fencing
fencing: ## two processes compete for a lock while leaders are killed and holders frozen; a resource checks their tokens
	$(GO) test -tags proof ./internal/proof/chaos/fencing -count=1 -timeout 0 -v -fencing.rounds=20 $(ARGS)
