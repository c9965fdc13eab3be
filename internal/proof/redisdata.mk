# Moving the data of Redis and Valkey. proof.mk includes this file. Valkey is skipped unless valkey-server is on the PATH.

KEYS ?= 1000000

.PHONY: redis-data
redis-data: ## move KEYS keys from Redis and from Valkey into three members and back, and measure the importer's memory
	$(GO) test -tags proof ./internal/proof/chaos/redisdata -count=1 -timeout 0 -v -redisdata.keys=$(KEYS) $(ARGS)

.PHONY: redis-diff-dump
redis-diff: redis-diff-dump
redis-diff-dump:
	$(GO) test ./gateway/resp -count=1 -timeout 0 -run '^Test(Migrate|Restore)AgainstRedis$$' -redis.seeds=300
