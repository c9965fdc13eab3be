# Members at their limits of memory and disk. proof.mk includes this file.

.PHONY: limits
limits: ## fill the memory and the disks of real members, and measure the size of an entry; with cgo: make limits CGO_ENABLED=1
	$(GO) test -tags proof ./internal/proof/chaos/limits -count=1 -timeout 0 -v -limits $(ARGS)
