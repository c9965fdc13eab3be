# Standby sites with real processes, SeaweedFS, PostgreSQL and Kafka. proof.mk includes this file.

SWITCHES  ?= 10# in sites: the switches of run 1
FAILOVERS ?= 20# in sites: the failovers of run 2

comma := ,
SITE_PARTS = $(subst $(comma), ,$(or $(PARTS),1 2 3 4 5 6))
site_run_1 := TestSwitches
site_run_2 := TestFailovers
site_run_3 := TestAPrimaryThatIsCutOff
site_run_4 := TestKillsAtEachStep
site_run_5 := TestLagIsReported
site_run_6 := BenchmarkGoals
SITE_RUNS = ^($(subst $() ,|,$(foreach part,$(SITE_PARTS),$(or $(site_run_$(part)),$(error PARTS has $(part), and sites has the runs 1 to 6)))))$$

.PHONY: sites
sites: $(if $(filter 1,$(SITE_PARTS)),kafka-jars) ## two sites: 1 switches, 2 failovers, 3 a cut, 4 kills, 5 lag (15 minutes); 6 measures with ENTRIES; PARTS=1,2 selects
	$(GO) test -tags proof ./internal/proof/chaos/sites -count=1 -timeout 0 -v -run '$(SITE_RUNS)' -bench '$(SITE_RUNS)' -benchtime 1x \
		-sites.weed=$(WEED) -sites.switches=$(SWITCHES) -sites.failovers=$(FAILOVERS) -sites.entries=$(ENTRIES) $(ARGS)
