# The long run of a large structure. proof.mk includes this file.

ELEMENTS ?= 10000000

.PHONY: structures-large
structures-large: ## store, move, load and delete a list of ELEMENTS items while its partition takes writes
	$(GO) test -tags proof ./internal/proof/chaos/structures -count=1 -timeout 0 -v -structures.elements=$(ELEMENTS) $(ARGS)
