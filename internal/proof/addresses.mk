# The long run of restarts at other addresses. proof.mk includes this file.

.PHONY: addresses
addresses: ## members restart at addresses drawn from a small pool, 20 times under load; prints each time to ready. Then a secured grid recovers
	$(GO) test -tags proof ./internal/proof/chaos/addresses -count=1 -timeout 0 -v -addresses.rounds=20 -addresses.limit=5s -addresses.recover $(ARGS)
