# The long runs of zones and of scaling down. proof.mk includes this file.

.PHONY: zones standby
zones: ## lose each zone of a secured grid in turn, for every split of 3 to 7 members over three zones or more
	$(GO) test ./internal/status/scale -count=1 -timeout 0 -v -run '^TestASecuredGridOutlastsAnyZone$$' -zones.all $(ARGS)

standby: ## let a process of a secured grid leave, wait, restart and join again
	$(GO) test -tags proof ./member -count=1 -v -run '^TestAMemberThatHasLeftWaits$$' -standby $(ARGS)
