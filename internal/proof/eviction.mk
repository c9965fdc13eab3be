# Caches at their memory limit, and large values. proof.mk includes this file.

eviction large-values: bin/spacegrid
eviction large-values: export SPACEGRID_LAB_BINARY ?= $(CURDIR)/bin/spacegrid

.PHONY: eviction
eviction: ## a Zipf load over ten times a cache's limit on three members, beside Valkey, which must be on the PATH
	$(GO) test -tags proof ./internal/proof/chaos/eviction -count=1 -timeout 0 -v -run TestZipf -eviction $(ARGS)

.PHONY: large-values
large-values: ## time small writes on three members while others write 1 to 16 MiB at once
	$(GO) test -tags proof ./internal/proof/chaos/eviction -count=1 -timeout 0 -v -run TestLargeWrites -eviction $(ARGS)
