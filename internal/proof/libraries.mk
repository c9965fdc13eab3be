# Real client libraries of Redis against three members. proof.mk includes this file.

LIBRARIES ?= .*
JOBS ?= 10000

# It needs Python with venv, Node.js with npm, Java 17 with Maven, and Debian's ruby-sidekiq.
# ARGS=-libraries.redis checks the drivers against redis-server instead, and ARGS=-libraries.together
# keeps database 0 in one partition.
.PHONY: redis-libraries
redis-libraries: ## run the LIBRARIES built on Redis, then JOBS jobs through each queue while members are killed
	SPACEGRID_LIBRARIES='$(LIBRARIES)' $(GO) test -tags proof ./internal/proof/chaos/libraries -count=1 -timeout 0 -v -libraries.jobs=$(JOBS) $(ARGS)

.PHONY: scripts-bench
scripts-bench: ## time EVALSHA on one hot key and on spread keys, in the port and on the leaders of three members
	$(GO) test ./gateway/resp -run '^$$' -bench ScriptRoutes -benchtime 3s

LOADS ?= .*
DELAY ?= 0s

# It needs Python with venv, Node.js with npm, and valkey-server or redis-server. The loads are bullmq, celery,
# limiter and sales. SPACEGRID_LAB_BINARY=/path/to/spacegrid measures another build.
.PHONY: queues-bench
queues-bench: ## time the LOADS of queue libraries on three durable members with DELAY between them, beside Valkey
	SPACEGRID_LIBRARIES='bullmq|celery' $(GO) test -tags proof ./internal/proof/chaos/libraries -count=1 -timeout 0 -v \
		-run '^TestQueueRates$$/^($(LOADS))$$' -queues -queues.delay=$(DELAY) $(ARGS)
