package suite

import (
	"io/fs"
	"regexp"
	"slices"
	"strings"
)

// workloads lists those of spacegrid chaos.
var workloads = []string{"register", "set", "queue", "claims", "bank", "list", "lease", "watch", "atomicity", "phantoms"}

func faults() []Suite {
	return []Suite{
		{
			Name: "chaos-smoke", About: "real processes under each family of faults, once",
			Kind: CI, Needs: lab, Cores: OneCore, Usual: 2 * minute, Builds: binary,
			// A run mostly waits, so three processes share the pairs. Each then has a fraction of a machine, and of its rate.
			steps: runs(sh("seq 3 | xargs -P 3 -I @ bin/spacegrid chaos matrix --smoke --rounds 1 --under 8s --min-rate 4 --shard @/3")),
		},
		{
			Name: "chaos", About: "every workload under every family of faults, resumed if interrupted; then `chaos-resize`",
			Kind: Long, Needs: lab, Cores: Waits, Usual: 85 * minute, Builds: binary,
			steps: fixed(
				step("matrix", sh("bin/spacegrid chaos matrix --rounds 1 --time 3h --out bin/chaos-results --page bin/chaos-results/README.md $(ARGS)")),
				Step{Name: "chaos-resize", Include: "chaos-resize", Set: Vars{"ARGS": ""}},
			),
			// Without --out the matrix does not resume, so no result of another commit counts.
			parts: cutAll(each(workloads, "@", 8*minute, "STEPS=matrix", "ARGS=--workload @ --seed $(SEED) --out= --page=")),
		},
		{
			Name: "growth", About: "the serializability workload, the comparison with redis-server and ordered write-behind, while 3 members grow to 4, 6 and 9 and shrink again",
			Kind: Long, Needs: append([]Need{redis, postgres}, lab...), Cores: Computes, Usual: 8 * minute, Builds: binary,
			steps: runs(
				sh("bin/spacegrid chaos run --workload atomicity --fault kill --grow"),
				proof(chaos+"replay", "^TestReplay$/^grow$", uncached+"-replay.grow"),
				proof(chaos+"pgreaders", "^TestSumNeverShowsHalfATransfer$", uncached+"-oracle.grow"),
			),
		},
		{
			Name: "growth-tpcc", About: "TPC-C on routed tables under kills, while 3 members grow to 9 and shrink again; its conditions must hold",
			Kind: Long, Needs: []Need{postgres}, Cores: Computes, Usual: 5 * minute,
			steps: runs(proof("./bench", "^TestTPCCSurvivesResizing$", uncached+"-app.resize")),
		},
		{
			Name: "chaos-resize", About: "the serializability workloads under kills, while 3 members grow to 5 and shrink again",
			Kind: Long, Needs: lab, Cores: Waits, Usual: 7 * minute, Builds: binary,
			steps: runs(
				sh("bin/spacegrid chaos run --workload list --fault kill --resize $(ARGS)"),
				sh("bin/spacegrid chaos run --workload atomicity --fault kill --resize $(ARGS)"),
				sh("bin/spacegrid chaos run --workload phantoms --fault kill --resize $(ARGS)"),
			),
			parts: cut(part("", 7*minute, "ARGS=--seed $(SEED)")),
		},
		{
			Name: "power", About: "power failure of all members at once, 50 times under load; then while the grid resizes",
			Kind: Long, Needs: lab, Cores: Waits, Usual: 13 * minute, Builds: binary,
			steps: fixed(
				step("failures", sh("bin/spacegrid chaos run --workload set --fault power-all --times 10 --strikes 5 $(ARGS)")),
				step("resize", sh("bin/spacegrid chaos run --workload set --fault power-all --strikes 5 --resize")),
			),
			parts: cutAll(
				repeated(2, "failures", 5*minute, "STEPS=failures", "ARGS=--times 5 --seed $(SEED)"),
				each([]string{"resize"}, "@", 3*minute, "STEPS=@"),
			),
		},
		{
			Name: "damage", About: "every kind of damage to every kind of file of one member",
			Kind: Long, Needs: lab, Cores: Waits, Usual: 9 * minute, Builds: binary,
			steps: runs(sh("bin/spacegrid chaos damage $(ARGS)")),
			parts: cut(part("", 9*minute, "ARGS=--seed $(SEED)")),
		},
		{
			Name: "soak", About: "an hour of load without faults, and a check for leaks",
			Kind: Long, Cores: Waits, Usual: 62 * minute, Builds: binary,
			steps: runs(sh("bin/spacegrid chaos soak --time 1h $(ARGS)")),
			parts: cut(part("short", 10*minute, "ARGS=--time 9m --seed $(SEED)")),
		},
		{
			Name: "addresses", About: "members restart at other addresses, 20 times under load; then a secured grid recovers",
			Kind: Long, Quiet: true, Usual: 3 * minute, Builds: binary,
			steps: runs(proof(chaos+"addresses", "", uncached+"-addresses.rounds=20 -addresses.limit=5s -addresses.recover")),
		},
		{
			Name: "fencing", About: "two processes compete for a lock while leaders are killed and holders frozen",
			Kind: Long, Cores: Waits, Usual: 4 * minute, Builds: binary,
			steps: runs(proof(chaos+"fencing", "", uncached+"-fencing.rounds=20")),
		},
		{
			Name: "crowd", About: "100,000 visitors queue for 5,000 seats, while a worker and the leader are killed",
			Kind: Long, Quiet: true, Usual: 2 * minute,
			steps: runs(proof(chaos+"crowd", "^TestCrowd$", uncached+"-crowd.visitors=100000 -crowd.seats=5000 -crowd.arrive=10s")),
		},
		{
			Name: "crowd-proxies", About: "5,000 visitors and one who forges addresses queue through two proxies with caches, and buy",
			Kind: Long, Needs: []Need{haproxy, nginx}, Cores: Computes, Usual: 2 * minute,
			steps: runs(proof(chaos+"crowd", "^TestBehindProxies$", uncached+"-crowd.proxied=5000")),
		},
		{
			Name: "timers", About: "a million timers fire once each, 5,000 a second, while the leader is killed; prints how late they are",
			Kind: Long, Quiet: true, Usual: 6 * minute,
			steps: runs(proof(chaos+"timers", "", uncached+"-timers.count=1000000 -timers.rate=5000")),
		},
		{
			Name: "takes", About: "take entries while leaders are killed, and check that each was returned once",
			Kind: Long, Cores: OneCore, Usual: 4 * minute, Builds: binary,
			steps: runs(sh("scripts/work takes $(ARGS)")),
		},
		{
			Name: "claims", About: "claim entries of ordered groups while leaders and holders are killed",
			Kind: Long, Cores: OneCore, Usual: 4 * minute, Builds: binary,
			steps: runs(sh("scripts/work claims $(ARGS)")),
		},
		{
			Name: "limits", About: "fill the memory and the disks of members, and measure the size of an entry; `CGO_ENABLED=1` uses cgo",
			Kind: Long, Needs: []Need{root, ext4}, Cores: Computes, Usual: 30 * minute, Builds: binary,
			steps: runs(proof(chaos+"limits", "", uncached+"-limits")),
			parts: cutAll(byTest(6*minute, "TestMemoryFillsUp", "TestDisksFillUp", "TestFullMembersRestartAndJoin", "TestAMemberThatIsFarBehindCatchesUp", "TestFourMembersHoldMoreThanOne")),
		},
		{
			Name: "archive", About: "fill a space with 5 million entries and a memory limit of 64 MiB, and check that none is missing",
			Kind: Long, Cores: Computes, Usual: 8 * minute, Builds: binary,
			steps: runs(sh("bin/spacegrid trial archive $(ARGS)")),
		},
		{
			Name: "failover", About: "how long clients cannot write after a member is killed, frozen or cut off, beside Redis and Olric",
			Kind: Benchmark, Needs: []Need{root, nft, redis}, Quiet: true, Usual: 30 * minute, Builds: binary,
			steps: runs(
				sh("cd bench/failover/olricd && $(GO) build -o ../../../bin/olricd ."),
				sh("bin/spacegrid bench failover --olricd bin/olricd $(ARGS)"),
			),
		},
		{
			Name: "compare", About: "every comparison, with NATS, etcd, Olric and Valkey where they are installed",
			Kind: Benchmark, Quiet: true, Usual: 60 * minute, Builds: binary,
			steps: func(v Vars) ([]Step, error) {
				flags := "$(ARGS)"
				if v["ARGS"] == "" {
					flags = "--only all"
				}
				return []Step{step("", sh("$(GO) build -C bench/peers -o ../../bin/peers ."), sh("bin/spacegrid bench compare --peers bin/peers "+flags))}, nil
			},
		},
	}
}

func simulations() []Suite {
	simulate := func(name, flags string) Command {
		return Command{Packages: "./internal/proof/sim", Proof: true, Run: "^" + name + "$", Flags: uncached + flags + " -sim.seed=$(SEED)"}
	}
	const timed = "-sim.time=$(TIME)"
	// The last seed begins just before TIME is over.
	seeded := func(name string, assignments ...string) Part {
		return part(name, 9*minute, append(assignments, "TIME=8m", "SEED=$(SEED)")...)
	}
	return []Suite{
		{
			Name: "model", About: "compare a partition with its model for `TIME` or ten million operations, from `SEED`",
			Kind: Long, Cores: OneCore, Usual: 10 * minute,
			steps: runs(test("./grid/space", "^TestModelForLong$", uncached+"-model.time=$(TIME) -model.seed=$(SEED)")),
			parts: cut(seeded("")),
		},
		{
			Name: "sim", About: "`sim-atomicity`, `sim-phantoms` and `sim-resize`; then whole clusters in memory, with faults, for `TIME` from `SEED`",
			Kind: Long, Cores: OneCore, Usual: 40 * minute,
			steps: fixed(include("sim-atomicity"), include("sim-phantoms"), include("sim-resize"), step("clusters", simulate("TestClustersForLong", timed))),
			parts: cut(seeded("", "STEPS=clusters")),
		},
		{
			Name: "sim-atomicity", About: "in memory: pipelines, `MULTI`, transactions and handlers on the same keys",
			Kind: Long, Cores: OneCore, Usual: 10 * minute,
			steps: runs(simulate("TestAtomicity", timed)),
			parts: cut(seeded("")),
		},
		{
			Name: "sim-phantoms", About: "in memory: limits that transactions and handlers keep by searching for an indexed value",
			Kind: Long, Cores: OneCore, Usual: 10 * minute,
			steps: runs(simulate("TestPhantoms", timed)),
			parts: cut(seeded("")),
		},
		{
			Name: "sim-resize", About: "in memory: 3 members grow to 5 and shrink again under faults",
			Kind: Long, Cores: OneCore, Usual: 10 * minute,
			steps: runs(simulate("TestResizeUnderFaults", timed)),
			parts: cut(seeded("")),
		},
		{
			Name: "sim-alone", About: "in memory: a single member whose disk stalls and whose power fails",
			Kind: Long, Cores: OneCore, Usual: 10 * minute,
			steps: runs(simulate("TestAMemberAlone", timed)),
			parts: cut(seeded("")),
		},
		{
			Name: "sim-moves", About: "in memory: moves under all faults for `TIME`, then 20 crashes of each leader at each step",
			Kind: Long, Cores: OneCore, Usual: 18 * minute,
			steps: fixed(
				step("faults", simulate("TestMovesUnderFaults", timed)),
				step("crashes", simulate("TestCrashesAtEachStep", "-sim.strikes=20")),
			),
			parts: cut(seeded("faults", "STEPS=faults"), part("crashes", 8*minute, "STEPS=crashes", "SEED=$(SEED)")),
		},
	}
}

func upgrades() []Suite {
	const upgrade = "bin/spacegrid chaos upgrade --from $from"
	scenes := []string{"loss", "restarts", "strikes"}
	return []Suite{
		{
			Name: "upgrade-smoke", About: "a rolling upgrade under load in one random order, from the first release and the last",
			Kind: CI, Cores: Waits, Usual: 2 * minute, Builds: binary,
			steps: func(v Vars) ([]Step, error) {
				return []Step{step("", eachBuild(v, "--ends", upgrade+" --under 1s --orders 1 $(ARGS)"))}, nil
			},
		},
		{
			Name: "upgrade", About: "from each release to this build under load, back, and forward again; then in `ORDERS` random orders",
			Kind: Long, Cores: Waits, Usual: 140 * minute, Builds: binary,
			steps: func(v Vars) ([]Step, error) {
				return []Step{
					step("whole", eachBuild(v, "", upgrade+" $(ARGS)")),
					step("orders", eachBuild(v, "", upgrade+" --under 1s --orders $(ORDERS) $(ARGS)")),
				}, nil
			},
			parts: upgradeParts,
		},
		{
			Name: "mixed", About: "the demo, and the trial on `DATA`, with members of each old build beside those of this one",
			Kind: Long, Needs: []Need{redis, strace}, Cores: Computes, Usual: 60 * minute, Builds: binary,
			steps: func(v Vars) ([]Step, error) {
				const line = "bin/spacegrid demo --released $from && BROKEN=0 scripts/trial --released $from $(ARGS)"
				return []Step{step("", eachBuild(v, "--all", line))}, nil
			},
			parts: func(root fs.FS) []Part {
				return withInput(citiesFile, each(oldBuilds(root), "@", 4*minute, "RELEASES=@")...)
			},
		},
		{
			Name: "elastic-faults", About: "losses, restarts, kills at each step of a move, and clients of each old build; `ARGS='--quiet 10m'` waits longer",
			Kind: Long, Needs: lab, Quiet: true, Usual: 60 * minute, Builds: binary,
			steps: func(v Vars) ([]Step, error) {
				var steps []Step
				for _, scene := range scenes {
					steps = append(steps, step(scene, sh("bin/spacegrid chaos elastic "+scene+" $(ARGS)")))
				}
				return append(steps, step("released", eachBuild(v, "--all", "bin/spacegrid chaos elastic released --from $from $(ARGS)"))), nil
			},
			parts: func(root fs.FS) []Part {
				return slices.Concat(each(scenes, "@", 8*minute, "STEPS=@"), each(oldBuilds(root), "@", 3*minute, "STEPS=released", "RELEASES=@"))
			},
		},
		{
			Name: "zones", About: "lose each zone of a secured grid in turn, for every split of 3 to 7 members over three zones or more",
			Kind: Long, Cores: OneCore, Usual: 5 * minute,
			steps: runs(test("./internal/integration", "^TestASecuredGridOutlastsAnyZone$", uncached+"-zones.all $(ARGS)")),
		},
		{
			Name: "standby", About: "a process of a secured grid leaves, waits, restarts and joins again",
			Kind: Long, Cores: Waits, Usual: minute,
			steps: runs(proof("./member", "^TestAMemberThatHasLeftWaits$", "-count=1 -standby")),
		},
		{
			Name: "elastic", About: "latency while 3 members become 5, 4 and 3, with 1 GiB in the grid",
			Kind: Benchmark, Quiet: true, Usual: 60 * minute, Builds: binary,
			steps: runs(sh("bin/spacegrid chaos elastic grow --bytes 1GiB --baseline 5m $(ARGS)")),
		},
		{
			Name: "elastic-throughput", About: "writes with 3 to 6 members, each with a processor quota of its own",
			Kind: Benchmark, Needs: []Need{root}, Quiet: true, Usual: 10 * minute, Builds: binary,
			steps: runs(sh("bin/spacegrid chaos elastic throughput $(ARGS)")),
		},
	}
}

// upgradeParts cuts the random orders of each release into four parts. The releases are those of scripts/released.
func upgradeParts(root fs.FS) []Part {
	script, _ := fs.ReadFile(root, "scripts/released") // a test of the table fails if a suite has no parts
	list := regexp.MustCompile(`(?m)^releases=\((.*)\)$`).FindSubmatch(script)
	if list == nil {
		return nil
	}
	releases := strings.Fields(string(list[1]))
	parts := each(releases, "@", 6*minute, "RELEASES=@", "STEPS=whole", "ARGS=--seed $(SEED)")
	for _, release := range releases {
		parts = slices.Concat(parts, repeated(4, release+"-orders", 6*minute, "RELEASES="+release, "STEPS=orders", "ORDERS=5", "ARGS=--seed $(SEED)"))
	}
	return parts
}

// oldBuilds returns the commits of all recorded builds. Each has an archive of its data.
func oldBuilds(root fs.FS) []string {
	return stems(root, "internal/proof/released/testdata/", ".tar.gz")
}
