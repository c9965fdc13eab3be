# The cost of sorted queries, and the checks of decimals. proof.mk includes this file.

.PHONY: bench-newest
bench-newest: ## time the newest 20 of 50,000 entries and of 5,000,000 (needs about 2 GiB)
	$(GO) test ./grid -run '^$$' -bench '^BenchmarkNewest20$$' -benchtime 3s -timeout 0 -sorted.entries=5000000

.PHONY: decimals decimals-bench
decimals: ## compare 100,000 drawn values, additions, filters, orders and sums with PostgreSQL
	$(GO) test ./internal/proof/decimals -v -count 1 -timeout 0 -decimals.draws=23000

decimals-bench: ## time additions, indexed ranges and sums of decimals beside integers
	$(GO) test ./internal/proof/decimals -run '^$$' -bench . -count 5
