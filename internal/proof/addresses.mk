# The long run of restarts at other addresses. proof.mk includes this file.

.PHONY: addresses
addresses: ## members restart at addresses drawn from a small pool, 20 times under load; prints each time to ready
	$(GO) test -tags proof ./internal/proof/chaos/addresses -count=1 -timeout 0 -v -addresses.rounds=20 -addresses.limit=5s $(ARGS)
