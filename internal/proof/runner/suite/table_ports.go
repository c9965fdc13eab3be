package suite

import (
	"fmt"
	"strings"
)

func connectors() []Suite {
	const readers = chaos + "pgreaders"
	const newest = `PATH="$(NEWEST_POSTGRES)/bin:$PATH"`
	const install = `test -x "$(NEWEST_POSTGRES)/bin/initdb" || micromamba create --yes --quiet --prefix "$(NEWEST_POSTGRES)" --channel conda-forge postgresql=18`
	const oracle, fullOracle = "./internal/proof/pgoracle", uncached + "-parallel 4 -oracle.grids=2 -oracle.schemas=200 -oracle.transactions=500"
	quarters := func(first int) (parts []Part) {
		const schemas = 50
		for seed := first; seed < first+4*schemas; seed += schemas {
			parts = append(parts, part(fmt.Sprint("from-", seed), 8*minute, fmt.Sprintf("ARGS=-oracle.seed=%d -oracle.schemas=%d", seed, schemas)))
		}
		return parts
	}
	return []Suite{
		{
			Name: "write-behind", About: "100,000 drawn transactions through the grid and as SQL, with faults; all tables must be equal",
			Kind: Long, Needs: []Need{postgres}, Cores: Computes, Usual: 25 * minute, Builds: binary,
			steps: runs(proof(readers, "AsIfItHadRun|HalfATransfer|ChangesOver",
				uncached+`-oracle.transactions=100000 -oracle.sums=10000 -oracle.pause=12s -oracle.released="$(scripts/released 427538a1)"`)),
			parts: cutAll(
				each([]string{"3", "5"}, "members-@", 9*minute, "ARGS=-run '^TestDatabaseEndsAsIfItHadRunTheTransactions$/^members=@'"),
				[]Part{part("others", 7*minute, "ARGS=-skip '^TestDatabaseEndsAsIfItHadRunTheTransactions$'")}),
		},
		{
			Name: "tables", About: "100,000 transactions on 200 drawn schemas, with migrations and faults; entries and rows never differ in silence",
			Kind: Long, Needs: []Need{postgres}, Cores: Computes, Usual: 30 * minute, Builds: binary,
			steps: runs(proof(oracle, "NeverDiffer", fullOracle)),
			parts: cutAll(quarters(1)),
		},
		{
			Name: "counters", About: "100,000 sales on drawn counters and bounds, beside SQL's additions; none counts twice or is lost",
			Kind: Long, Needs: []Need{postgres}, Cores: Computes, Usual: 10 * minute, Builds: binary,
			steps: runs(proof(oracle, "CountersAddUp", uncached+"-oracle.schemas=80 -oracle.transactions=2500")),
		},
		{
			Name: "frameworks", About: "100,000 transactions on schemas as frameworks write them; the grid accepts and refuses what SQL does",
			Kind: Long, Needs: []Need{postgres}, Cores: Computes, Usual: 10 * minute, Builds: binary,
			steps: runs(proof(oracle, "FrameworksSchemas", uncached+"-oracle.schemas=40 -oracle.transactions=2500 -oracle.round=250")),
		},
		{
			Name: "frameworks-newest", About: "a quarter of `frameworks` on PostgreSQL 18 from conda-forge, with other schemas",
			Kind: Long, Needs: []Need{micromamba}, Cores: Computes, Usual: 4 * minute, Builds: binary,
			steps: runs(sh(install), proof(oracle, "FrameworksSchemas", uncached+"-oracle.seed=41 -oracle.schemas=10 -oracle.transactions=2500 -oracle.round=250").env(newest)),
		},
		{
			Name: "tables-newest", About: "`tables` on PostgreSQL 18 from conda-forge, with other schemas",
			Kind: Long, Needs: []Need{micromamba}, Cores: Computes, Usual: 30 * minute, Builds: binary,
			steps: runs(sh(install), proof(oracle, "NeverDiffer", fullOracle+" -oracle.seed=201").env(newest)),
			parts: cutAll(quarters(201)),
		},
		{
			Name: "pump-faults", About: "eight fault scenarios against the data pump; prints a line of JSON for each store",
			Kind: Long, Needs: []Need{postgres}, Cores: OneCore, Usual: 30 * minute, Builds: binary,
			steps: runs(proof(chaos+"pumpfaults", "^TestPumpFaults$", uncached+"-pump.rate=100 -pump.down=$(DOWN) -pump.burst=$(BURST)")),
			parts: cut(part("short", 10*minute, "DOWN=30s", "BURST=2m", "ARGS=-pump.seed=$(SEED)")),
		},
		{
			Name: "connectors", About: "`write-behind`, and every `connectors-` suite that is no benchmark",
			Kind: Long, Cores: Computes, Usual: 50 * minute,
			steps: fixed(include("connectors-nats"), include("connectors-kafka"), include("connectors-postgres"),
				include("connectors-postgres-newest"), include("write-behind"), include("connectors-readers")),
			parts: cut(),
		},
		{
			Name: "connectors-nats", About: "increment counters while members and nats-server fail; a consumer must see each value once",
			Kind: Long, Cores: OneCore, Usual: 4 * minute, Builds: binary,
			steps: runs(proof(chaos+"brokers", "^TestNATS$", uncached+"-brokers.rounds=3")),
		},
		{
			Name: "connectors-kafka", About: "increment counters while members and Kafka are killed; Java's consumer checks each key's order",
			Kind: Long, Needs: []Need{java, maven}, Cores: Computes, Usual: 6 * minute, Builds: []string{"kafka-jars", Binary},
			steps: runs(proof("./internal/connect/kafka", "^TestCountersUnderFaults$", uncached+"-brokers.rounds=3")),
		},
		{
			Name: "connectors-postgres", About: "load, follow and write behind pgbench's tables, with members and the database killed",
			Kind: Long, Needs: []Need{postgres}, Cores: Computes, Usual: 18 * minute, Builds: binary,
			steps: runs(proof(readers, "", uncached+"-readers.rounds=2 -readers.scale=2").maySkip("TestRunningSinkChangesOver")),
			parts: cutAll(byTest(6*minute, "TestFollowPgbench", "TestWriteBehindPgbench")),
		},
		{
			Name: "connectors-postgres-newest", About: "the tests of readers on PostgreSQL 18 from conda-forge",
			Kind: Long, Needs: []Need{micromamba}, Cores: OneCore, Usual: 4 * minute,
			steps: runs(
				sh(install),
				test("./reader/postgres ./internal/server/sinkkinds", "", "-count=1 $(ARGS)").env(newest),
				test("./cmd/spacegrid", "^TestScripts$/^reader", "-count=1 $(ARGS)").env(newest),
			),
		},
		{
			Name: "connectors-readers", About: "trigger each alarm of readers, follow its advice, and check that it clears",
			Kind: Long, Needs: []Need{postgres}, Cores: OneCore, Usual: 3 * minute, Builds: binary,
			steps: drill("connectors-readers", "TestAlarms/reader-.*", ""),
		},
		{
			Name: "connectors-postgres-bench", About: "a reader's first load, the delay of a followed change, and the memory of a load",
			Kind: Benchmark, Needs: []Need{postgres}, Quiet: true, Usual: 10 * minute, Builds: binary,
			steps: runs(
				proof(readers, "", "-timeout 0 -benchtime 1x -readers.scale=10").bench("FirstLoad"),
				proof(readers, "", "-timeout 0 -benchtime 2000x").bench("FollowLatency"),
				proof(readers, "", "-timeout 0 -benchtime 1x").bench("LoadMemory"),
			),
		},
		{
			Name: "write-behind-bench", About: "drain a backlog of pgbench's transactions, beside pgbench itself",
			Kind: Benchmark, Needs: []Need{postgres}, Quiet: true, Usual: 5 * minute, Builds: binary,
			steps: runs(proof(readers, "", "-timeout 0 -benchtime 1x").bench("DrainBacklog")),
		},
	}
}

func redisPort() []Suite {
	const resp = "./gateway/resp"
	return []Suite{
		{
			Name: "redis-diff", About: "`redis-diff-dump`; then compare random commands with redis-server, and print the known differences",
			Kind: Long, Needs: []Need{redis}, Cores: Computes, Usual: 17 * minute,
			steps: fixed(
				include("redis-diff-dump"),
				step("commands", test(resp, "^Test(Structures)?AgainstRedis$", uncached+"-redis.seeds=300")),
				step("others",
					test(resp, "ScriptsAgainstRedis$", "-count=1 -redis.seeds=1000"),
					test(resp, "^Test(Geo|HyperLogLog|Floats)AgainstRedis$", "-count=1 -redis.seeds=100"),
					test(resp, "^Test(BlockedClients|Sentinel|Monitor|ClientReply|KeyspaceStatistics)AgainstRedis$", "-count=1"),
					test(resp, "^TestDifferencesFromRedis$", "-count=1"),
				),
			),
			parts: cutAll(each([]string{"commands", "others"}, "@", 7*minute, "STEPS=@")),
		},
		{
			Name: "redis-diff-dump", About: "compare `RESTORE` and `MIGRATE` with redis-server",
			Kind: Long, Needs: []Need{redis}, Cores: Computes, Usual: 3 * minute,
			steps: runs(test(resp, "^Test(Migrate|Restore)AgainstRedis$", uncached+"-redis.seeds=300")),
		},
		{
			Name: "replay", About: "concurrent clients send `REPLAY_COMMANDS`, some under faults; every reply and key is compared with redis-server",
			Kind: Long, Needs: []Need{redis}, Cores: Computes, Usual: 28 * minute, Builds: binary,
			steps: runs(proof(chaos+"replay", "", uncached+"-replay.commands=$(REPLAY_COMMANDS)")),
			parts: cutAll(repeated(4, "quarter", 7*minute, "REPLAY_COMMANDS=250000", "ARGS=-replay.seed=$(SEED)")),
		},
		{
			Name: "redis-libraries", About: "run the `LIBRARIES` built on Redis, then `JOBS` through each queue while members are killed",
			Kind: Long, Needs: []Need{python, node, java, maven, sidekiq}, Cores: Computes, Usual: 24 * minute, Builds: binary,
			steps: librarySteps,
			parts: cutAll(byTest(8*minute, "TestLibraries", "TestNoJobIsLost")),
		},
		{
			Name: "openapi-clients", About: "generate TypeScript and Java clients from the OpenAPI document, and compile them",
			Kind: Long, Needs: []Need{node, java, maven}, Cores: Computes, Usual: 2 * minute,
			steps: runs(proof(chaos+"openapi", "", uncached+"-openapi.generate")),
		},
		{
			Name: "redis-data", About: "move `KEYS` from Redis and from Valkey into three members and back, and measure the importer's memory",
			Kind: Long, Needs: []Need{redis, valkey}, Cores: Computes, Usual: 8 * minute, Builds: binary,
			steps: runs(proof(chaos+"redisdata", "", uncached+"-redisdata.keys=$(KEYS)")),
		},
		{
			Name: "eviction", About: "a Zipf load over ten times a cache's limit on three members, beside Valkey",
			Kind: Long, Needs: []Need{valkey}, Quiet: true, Usual: 6 * minute, Builds: binary,
			steps: runs(proof(chaos+"eviction", "TestZipf", uncached+"-eviction")),
		},
		{
			Name: "large-values", About: "time small writes on three members while others write 1 to 16 MiB at once",
			Kind: Long, Quiet: true, Usual: 3 * minute, Builds: binary,
			steps: runs(proof(chaos+"eviction", "TestLargeWrites", uncached+"-eviction")),
		},
		{
			Name: "structures-large", About: "store, move, load and delete a list of `ELEMENTS` while its partition takes writes",
			Kind: Long, Cores: Computes, Usual: 5 * minute,
			steps: runs(proof(chaos+"structures", "", uncached+"-structures.elements=$(ELEMENTS)")),
		},
		{
			Name: "structures-bench", About: "commands on structures and their memory, beside Valkey",
			Kind: Benchmark, Needs: []Need{valkey}, Quiet: true, Usual: 15 * minute, Builds: binary,
			steps: runs(sh("scripts/structures-bench $(ARGS)")),
		},
		{
			Name: "scripts-bench", About: "`EVALSHA` on one hot key and on spread keys, in the port and on the leaders of three members",
			Kind: Benchmark, Quiet: true, Usual: 2 * minute,
			steps: runs(test(resp, "", "-benchtime 3s").bench("ScriptRoutes")),
		},
		{
			Name: "queues-bench", About: "the `LOADS` of queue libraries on three durable members with `DELAY` between them, beside Valkey or Redis",
			Kind: Benchmark, Needs: []Need{python, node, redis}, Quiet: true, Usual: 10 * minute, Builds: binary,
			steps: runs(proof(chaos+"libraries", "^TestQueueRates$/^($(LOADS))$", uncached+"-queues -queues.delay=$(DELAY)").
				env("SPACEGRID_LIBRARIES='bullmq|celery'")),
		},
	}
}

func librarySteps(v Vars) ([]Step, error) {
	c := proof(chaos+"libraries", "", uncached+"-libraries.jobs=$(JOBS)").env("SPACEGRID_LIBRARIES='$(LIBRARIES)'").maySkip("TestQueueRates")
	// These settings leave out tests on purpose.
	if v["LIBRARIES"] != ".*" {
		c.MaySkip = append(c.MaySkip, "TestRQRunsEveryJob")
	}
	if v["JOBS"] == "0" {
		c.MaySkip = append(c.MaySkip, "TestNoJobIsLost")
	}
	if strings.Contains(v["ARGS"], "-libraries.redis") {
		c.MaySkip = append(c.MaySkip, "TestLibraries", "TestSentinelClientsFailOver")
	}
	return []Step{step("", c)}, nil
}

func security() []Suite {
	counted := func(commands ...Command) Step { return Step{Commands: commands, Summary: &Summary{}} }
	closed := func(run, flags string) Command { return proof(chaos+"closed", run, "-count=1 -closed "+flags) }
	return []Suite{
		{
			Name: "security", About: "send every request to a secured grid, by every kind of user",
			Kind: Long, Cores: Computes, Usual: minute,
			steps: fixed(counted(test("./grid/cluster/internal/guard/... ./gateway/resp ./gateway/web", "^Test(Sweep|TwoWorlds)", "-count=1"))),
		},
		{
			Name: "security-faults", About: "unauthorized peers, the first release, and changes of certificates and permissions while leaders are killed",
			Kind: Long, Cores: OneCore, Usual: 4 * minute, Builds: binary,
			steps: fixed(counted(closed("Intruders|Rebinding|ChangesUnderLoad", `-released "$(scripts/released 3d75f7a)"`))),
		},
		{
			Name: "security-clients", About: "Redis clients of four languages, a browser and Go log in over TLS",
			Kind: Long, Needs: []Need{python, node, java, maven, chromium}, Cores: OneCore, Usual: 2 * minute, Builds: binary,
			steps: fixed(
				step("",
					sh(`rm -rf bin/clients`), // it may have other versions
					sh(`python3 -m pip install --quiet --target "$PWD/bin/clients/python" redis==8.2.1`),
					sh(`npm install --silent --prefix "$PWD/bin/clients" ioredis@6.2.0`),
					sh(`mvn --quiet --batch-mode -f internal/proof/chaos/closed/testdata/pom.xml `+
						`validate dependency:copy-dependencies -DoutputDirectory="$PWD/bin/clients/java"`),
				),
				counted(closed("Clients", `-clients "$PWD/bin/clients"`)),
			),
		},
		{
			Name: "security-cost", About: "the cost of authorization, TLS and failed logins",
			Kind: Benchmark, Quiet: true, Usual: 8 * minute, Builds: binary,
			steps: fixed(counted(closed("Cost|WrongPasswords", ""))),
		},
	}
}
