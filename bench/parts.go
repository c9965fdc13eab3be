package bench

import "context"

// parts are the comparisons, in the order in which they run.
var parts = []struct {
	name    string
	measure func(CompareConfig, context.Context, *Report) error
}{
	{PartRESP, CompareConfig.resp},
	{"embedded", CompareConfig.embeddedReads},
	{"reads", CompareConfig.remoteReads},
	{PartReplicated, func(c CompareConfig, ctx context.Context, r *Report) error {
		return ReplicatedConfig{
			Start: c.Start, Members: c.Members, Callers: c.Callers, Workload: c.Workload, Load: c.Load, Runs: c.Runs, Progress: c.Progress,
		}.withDefaults().addTo(ctx, r, c.peers(ctx, r, "nats", "olric")...)
	}},
	{"durable", CompareConfig.durableWrites},
	{"single", CompareConfig.singleMember},
	{"cluster", CompareConfig.clusterPort},
	{"disk", CompareConfig.diskCost},
	{"hot", func(c CompareConfig, ctx context.Context, r *Report) error {
		return r.include(Hot(ctx, HotConfig{Callers: c.Callers, Redis: c.Redis, Load: c.Load, Runs: c.Runs, Progress: c.Progress}))
	}},
	{"takes", func(c CompareConfig, ctx context.Context, r *Report) error {
		return r.include(Takes(ctx, TakesConfig{Start: c.Start, Members: c.Members, Load: c.Load, Runs: c.Runs, Progress: c.Progress}))
	}},
	{"fanout", CompareConfig.fanOut},
	{"tail", CompareConfig.tailOfReads},
	{"entry-bytes", CompareConfig.entryBytes},
	{"memory", CompareConfig.residentMemory},
	{"idle", CompareConfig.idle},
	{"pump", func(c CompareConfig, ctx context.Context, r *Report) error {
		return r.include(Pump(ctx, PumpConfig{Workload: c.Workload, Load: c.Load, Runs: c.Runs, Progress: c.Progress}))
	}},
	{"coldstart", func(c CompareConfig, ctx context.Context, r *Report) error {
		return r.include(ColdStart(ctx, ColdStartConfig{Start: c.Start, Redis: c.Redis, Workload: c.Workload, Runs: c.Runs, Progress: c.Progress}))
	}},
}

// Parts returns the names of all that Compare can measure.
func Parts() (names []string) {
	for _, part := range parts {
		names = append(names, part.name)
	}
	return names
}
