# Scheduled backups with real processes and real S3 storage. proof.mk includes this file.

WEED    ?= weed# in backups: the program of SeaweedFS, such as conda-forge's package seaweedfs has
ENTRIES ?= 5000000# in backups-bench: the entries to restore

.PHONY: backups backups-bench
backups: ## back up transfers to SeaweedFS while leaders and the bucket fail, and restore to 20 drawn times (4 minutes for each of RAFT_GROUPS)
	for groups in $(RAFT_GROUPS); do \
		if [ $$groups = resize ]; then layout=-backups.resize; else layout=-backups.groups=$$groups; fi; \
		$(GO) test -tags proof ./internal/proof/chaos/backups -count=1 -timeout 0 -v -backups.weed=$(WEED) $$layout $(ARGS) || exit 1; done

backups-bench: ## measure writes with and without a backup, in pairs, and a restore beside a cold start
	$(GO) test -tags proof ./internal/proof/chaos/backups -timeout 0 -run '^$$' -bench . -benchtime 1x -backups.weed=$(WEED) -backups.entries=$(ENTRIES) $(ARGS)
