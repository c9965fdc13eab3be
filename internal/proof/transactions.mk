# Transactions over several partitions, with real processes. proof.mk includes this file.

PARTS ?=# in transactions: the parts to run, separated by commas; default all
SIZE  ?= 100# in transactions: the percentage of the full counts and durations

.PHONY: transactions
transactions: ## transactions, consistent reads and backups under kills (5 minutes); PARTS=multi,reads SIZE=10; ends with a line of JSON
	@GO=$(GO) PARTS=$(PARTS) SIZE=$(SIZE) scripts/transactions
