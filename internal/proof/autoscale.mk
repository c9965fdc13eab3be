# The acceptance runs of elastic units. proof.mk includes this file.

.PHONY: autoscale
autoscale: ## scale a shop 3 → 20 → 3, with kills and updates (10 minutes, on a quiet machine); RUNS="kills bugs" selects; ends with a line of JSON
	@GO=$(GO) scripts/autoscale $(RUNS)
