# Transactions over several partitions, with real processes. proof.mk includes this file.

PARTS ?=# in transactions: the parts to run, separated by commas; default all
SIZE  ?= 100# in transactions: the percentage of the full counts and durations

.PHONY: transactions
transactions: ## transactions, consistent reads and backups under kills (5 minutes and a line of JSON for each of RAFT_GROUPS); PARTS=multi,reads SIZE=10
	@for groups in $(RAFT_GROUPS); do GO=$(GO) PARTS=$(PARTS) SIZE=$(SIZE) RAFT_GROUPS=$$groups scripts/transactions || exit 1; done

.PHONY: handlers-bench
handlers-bench: ## time handlers that compute for 200 microseconds, on members with a CPU quota, with one group and with three
	$(GO) test -tags proof ./internal/proof/chaos/transactions -run '^$$' -bench HandlersWithQuota -benchtime 1x -count 3 $(ARGS)
