# The long runs of structures. proof.mk includes this file.

ELEMENTS ?= 10000000

.PHONY: structures-large
structures-large: ## store, move, load and delete a list of ELEMENTS items while its partition takes writes
	$(GO) test -tags proof ./internal/proof/chaos/structures -count=1 -timeout 0 -v -structures.elements=$(ELEMENTS) $(ARGS)

.PHONY: structures-bench
structures-bench: ## commands on structures and their memory, beside Valkey, which must be on the PATH
	@scripts/structures-bench $(ARGS)
