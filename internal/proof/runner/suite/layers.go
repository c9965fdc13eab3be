package suite

// Layer is a kind of test in docs/faults.md.
type Layer struct {
	Name   string
	Runs   string
	Faults string
	Suites []string
	Also   string // where else it runs
}

// Layers lists the kinds of test, from fast models to real processes.
var Layers = []Layer{
	{"state machine", "a partition against its model, for millions of operations", "snapshots at any step", []string{"model"}, ""},
	{
		"simulation", "complete members in one process, driven by a seed, with virtual time and in-memory links and disks",
		"network partitions, slow and one-way links, crashes that lose unsynced data, power failure of all members, lost disks, cold starts",
		[]string{"sim"}, "a few seeds in `make proof`",
	},
	{
		"single member", "the simulation with one member that applies writes before they are on disk, and that others join later",
		"a stalled disk, and a power failure during the stall", []string{"sim-alone"}, "one seed in `make proof`",
	},
	{
		"mixed requests", "the simulation with the [atomicity workload](#the-atomicity-workload) and a Redis port on each member",
		"those of the simulation, and callers killed in mid-commit; some seeds move partitions or have a single member",
		[]string{"sim-atomicity"}, "`make sim` runs it first; three seeds in `make proof`",
	},
	{
		"searches", "the simulation with the [phantoms workload](#the-phantoms-workload)",
		"those of the simulation; about half of the seeds move partitions", []string{"sim-phantoms"}, "`make sim` runs it; two seeds in `make proof`",
	},
	{
		"crash enumeration", "the log storage and the writer, with a crash after every write and sync",
		"0, 50 or 100% of unsynced data survives", []string{"test"}, "",
	},
	{
		"real processes", "three members as shipped, each with its own address and disk", "everything described below",
		[]string{"chaos", "chaos-smoke", "power", "damage"}, "",
	},
	{
		"transactions", "three members under transfers, with readers of one moment and backups",
		"[seven parts](#transactions-over-several-partitions)", []string{"transactions"}, "",
	},
	{
		"replay", "concurrent Redis clients, [compared with `redis-server`](#replay-on-redis)", "kills, partition moves, cold starts",
		[]string{"replay"}, "a short form in `make proof`",
	},
	{"scheduled backups", "three members under transfers, and SeaweedFS", "killed leaders, clocks that jump and return, a bucket that is away, damaged objects", []string{"backups"}, ""},
	{"data pump", "members, their stores and PostgreSQL", "eight scenarios", []string{"pump-faults"}, ""},
	{
		"views and eventual spaces", "a secured grid, its workers and PostgreSQL; simulations of up to 1,000 instances",
		"[eight runs](#views-and-eventual-spaces)", []string{"replicated"}, "a short form in `make proof`",
	},
	{
		"upgrades", "members that switch between each release and this build", "a member killed in the middle of its switch",
		[]string{"upgrade", "upgrade-smoke"}, "",
	},
	{"seeded bugs", "the product with one known bug at a time", "each bug must make a test or a simulation fail", []string{"bugs"}, ""},
}
