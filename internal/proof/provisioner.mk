.PHONY: provisioner deploy

provisioner: ## run the provisioner with real processes: updates, hangs, a slow dependency, members that join and leave
	$(GO) test -tags proof -count=1 ./cmd/spacegrid/internal/provision -timeout 30m -skip '^TestSecuredShop' -provision.long

deploy: ## update a secured shop whose unit takes 20 s to start, give it a broken version and roll it back, under load
	$(GO) test -tags proof -count=1 ./cmd/spacegrid/internal/provision -timeout 30m -v -run '^TestSecuredShop' -provision.long
