# The cost of sorted queries. proof.mk includes this file.

.PHONY: bench-newest
bench-newest: ## time the newest 20 of 50,000 entries and of 5,000,000 (needs about 2 GiB)
	$(GO) test ./grid -run '^$$' -bench '^BenchmarkNewest20$$' -benchtime 3s -timeout 0 -sorted.entries=5000000
