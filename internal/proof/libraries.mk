# Real client libraries of Redis against three members. proof.mk includes this file.

LIBRARIES ?= .*
JOBS ?= 10000

# It needs Python with venv, Node.js with npm, Java 17 with Maven, and Debian's ruby-sidekiq.
# ARGS=-libraries.redis checks the drivers against redis-server instead.
.PHONY: redis-libraries
redis-libraries: ## run the LIBRARIES built on Redis, then JOBS jobs through each queue while members are killed
	SPACEGRID_LIBRARIES='$(LIBRARIES)' $(GO) test -tags proof ./internal/proof/chaos/libraries -count=1 -timeout 0 -v -libraries.jobs=$(JOBS) $(ARGS)
