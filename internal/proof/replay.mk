# The long run of the replay on redis-server. proof.mk includes this file.

REPLAY_COMMANDS ?= 1000000

# ARGS=-replay.seed=7 draws other requests. ARGS=-replay.founder=PROGRAM adds three members at the level of that release.
.PHONY: replay
replay: ## concurrent clients send REPLAY_COMMANDS drawn commands, some under faults; every reply and key is compared with redis-server
	$(GO) test -tags proof ./internal/proof/chaos/replay -count=1 -timeout 0 -v -replay.commands=$(REPLAY_COMMANDS) $(ARGS)
