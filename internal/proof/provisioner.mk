.PHONY: provisioner

provisioner: ## run the provisioner with real processes: updates, hangs, a slow dependency, members that join and leave
	$(GO) test -tags proof -count=1 ./cmd/spacegrid/internal/provision -provision.long
