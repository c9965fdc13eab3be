package lint

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
)

// Rule is one promise about the repository.
type Rule struct {
	Name  string // short, used in findings
	Says  string // the promise, as a sentence
	check func(*Tree) []Finding
}

// Finding is one place where a rule is broken.
type Finding struct {
	Path string
	Line int // 0 when the finding is about the whole file or package
	Rule string
	Text string // what is there, and what to do instead
}

// String gives the finding in the form that editors follow.
func (f Finding) String() string {
	if f.Line == 0 {
		return fmt.Sprintf("%s: %s: %s", f.Path, f.Rule, f.Text)
	}
	return fmt.Sprintf("%s:%d: %s: %s", f.Path, f.Line, f.Rule, f.Text)
}

// Rules lists every rule, in the order they are reported.
func Rules() []Rule {
	return []Rule{
		{"layers", "A package imports only its own layer and those below it.", checkLayers},
		{"owners", "A third-party library is imported only by the packages that own it.", checkOwners},
		{"test-support", "Test support is not linked into the product.", checkTestSupport},
		{"compile-once", "Tests do not make the go command compile the engine again.", checkCompileOnce},
		{"pure", "The core has no goroutine, clock, randomness, I/O, log or lock.", checkPure},
		{"partition-readers", "Only listed files of grid/cluster read a partition, because they must wait for its log.", checkPartitionReaders},
		{"catalog", "One package reads what PostgreSQL's catalog says about tables.", checkCatalog},
		{"init", "No package runs code by being imported.", checkInit},
		{"file-length", "A file can be read in a sitting.", checkFileLength},
		{"package-comment", "Every package says what it is.", checkPackageComment},
		{"package-name", "A package is named for an idea, not for being shared.", checkPackageName},
		{"labels", "A rule is stated in words where it holds; a label such as a letter with a number sends the reader elsewhere.", checkLabels},
		{"unfinished", "What is on the main branch is finished.", checkUnfinished},
	}
}

// Check runs every rule over the tree. Findings come in the order of Rules, then
// by path and line.
func Check(t *Tree) []Finding {
	var all []Finding
	for _, rule := range Rules() {
		found := rule.check(t)
		for i := range found {
			found[i].Rule = rule.Name
		}
		slices.SortStableFunc(found, func(a, b Finding) int {
			return cmp.Or(cmp.Compare(a.Path, b.Path), cmp.Compare(a.Line, b.Line))
		})
		all = append(all, found...)
	}
	return all
}

// owner is a row of the ownership table: the only packages that may import a
// third-party library, so that it can be replaced, or its traps be guarded
// against, in one place.
type owner struct {
	library string // a module path, without its major version
	by      []string
	tests   bool // test files of any package may import it as well
	why     string
}

// owners lists the libraries whose use is confined. Others are free outside the
// core, whose layers take the standard library only.
var owners = []owner{
	{"github.com/hashicorp/raft", []string{"grid/internal/replica/..."}, false,
		"agreement is reached through grid/internal/replica"},
	{"github.com/hashicorp/memberlist", []string{"grid/cluster/..."}, false,
		"membership is read from grid/cluster"},
	{"github.com/hashicorp/go-hclog", []string{"grid/internal/replica/...", "grid/cluster/..."}, true,
		"logs are written with log/slog; only the libraries that speak hclog get an adapter"},
	{"github.com/hashicorp/go-metrics", []string{"grid/internal/replica/...", "grid/cluster/..."}, true,
		"metrics are published through one registry; only the libraries that need this one get a sink"},
	{"github.com/cockroachdb/pebble", []string{"internal/disk/folder", "internal/disk/spill", "internal/disk/recordfile", "internal/disk/store/...", "grid/internal/replica/...", "writer/...", "reader/...", "internal/proof/sim/...", "bench/..."}, true,
		"folders belong to internal/disk/folder, keys and formats on disk to internal/disk/store, the group logs to grid/internal/replica"},
	{"github.com/klauspost/compress", []string{"grid/internal/replica", "internal/backup/repo"}, false,
		"entries of a group's log, and the objects of backups, are packed where they are made"},
	{"github.com/minio/minio-go", []string{"internal/backup/location"}, true,
		"buckets are reached in one place, which package grid does not link and which asks no metadata service unless told to"},
	{"github.com/jackc/pgx", []string{"writer/postgres/...", "reader/postgres", "internal/connect/pgtable", "internal/proof/apps/...", "bench/..."}, true,
		"PostgreSQL is written by writer/postgres and read by reader/postgres"},
	{"github.com/jackc/pglogrepl", []string{"reader/postgres"}, false,
		"logical replication is followed by reader/postgres"},
	{"github.com/twmb/franz-go", []string{"internal/connect/kafka"}, false,
		"Kafka is written by internal/connect/kafka, and tests check it with the Java client"},
	{"github.com/nats-io/nats.go", []string{"writer/nats"}, false,
		"NATS is written by writer/nats, and tests read it without this library"},
	{"go.yaml.in/yaml", []string{"datapump/filter", "reader/postgres", "internal/server/sinkkinds", "internal/admin/autoscale", "internal/encoding/yamlfile", "cmd/..."}, true,
		"configuration is read where it comes in"},
	{"golang.org/x/crypto", []string{"internal/network/access"}, false,
		"passwords are hashed in one place, which bounds what that costs"},
	{"golang.org/x/text", []string{"cmd/spacegrid/internal/table"}, true,
		"files in other encodings become UTF-8 where they are read"},
	{"github.com/xuri/excelize", []string{"cmd/spacegrid/internal/workbook"}, false,
		"workbooks become CSV in one place, which only the command line links"},
	{"github.com/hdt3213/rdb", []string{"internal/encoding/rdb"}, false,
		"it allocates by the lengths that it reads, so it may decode only what internal/encoding/rdb has checked"},
	{"github.com/vmihailenco/msgpack", []string{"grid", "internal/entry/gocodec", "processingunit/...", "gateway/web/...", "bench/...", "examples/...", "cmd/..."}, true,
		"it may decode only what internal/encoding/msgp has scanned, at the typed edges"},
	{"github.com/tidwall/redcon", nil, false,
		"small hostile inputs stop it; gateway/resp has its own bounded scanner"},
	{"github.com/gorilla/websocket", []string{"internal/live", "gateway/web/...", "internal/proof/chaos/workload", "bench/...", "examples/...", "cmd/..."}, true,
		"WebSocket is spoken by internal/live and its clients"},
	{"github.com/gobwas/ws", []string{"internal/live"}, true,
		"it reads and writes single frames, for a port whose idle connections have no goroutine"},
	{"github.com/redis/go-redis", []string{"bench/...", "examples/..."}, true,
		"a Redis client is a peer to measure and to test with, not a part"},
	{"go.opentelemetry.io/otel/sdk", []string{"telemetry", "cmd/..."}, true,
		"the grid uses only the API of OpenTelemetry; a program chooses its SDK, or calls package telemetry"},
	{"go.opentelemetry.io/otel/exporters", []string{"telemetry", "cmd/..."}, true,
		"the grid uses only the API of OpenTelemetry; a program chooses its exporter, or calls package telemetry"},
	{"google.golang.org/grpc", nil, false,
		"it keeps the linker from dropping unused methods; package telemetry sends spans with net/http"},
	{"github.com/spf13/cobra", []string{"cmd/...", "member", "internal/server/serve"}, false,
		"only programs read the command line"},
	{"github.com/anishathalye/porcupine", []string{"internal/proof/check/...", "internal/proof/sim/...", "internal/proof/chaos/..."}, true,
		"histories are checked by internal/proof/check"},
	{"go.uber.org/goleak", nil, true,
		"leaks are looked for by tests"},
	{"golang.org/x/net", nil, true,
		"its suite for connections is run by tests"},
	{"pgregory.net/rapid", []string{"internal/proof/sim/..."}, true,
		"properties are drawn by tests"},
}

// proving lists the packages that test the product: they drive or check its
// parts and are not part of it. Besides tests, bench and cmd may start them.
var proving = []string{"internal/proof/sim/...", "internal/proof/chaos/...", "internal/proof/check/...", "internal/proof/lint/..."}

// peers lists the support of tests that starts servers of others. Measurements need
// them too: bench and cmd may start them.
var peers = []string{"writer/postgres/pgtest"}

// core lists the packages that must give the same answer for the same input on
// every replica, today and on replay.
var core = []string{"grid/space/...", "internal/encoding/msgp/...", "internal/sys/prefetch", "grid/internal/pending"}

// impureImports may not be imported by the core. sync/atomic may: reads run
// beside the one writer.
var impureImports = []struct {
	path string
	why  string
}{
	{"os/...", "the core does no I/O"},
	{"net/...", "the core does no I/O"},
	{"syscall/...", "the core does no I/O"},
	{"io/ioutil", "the core does no I/O"},
	{"database/...", "the core does no I/O"},
	{"log/...", "the core returns results, it does not log"},
	{"sync", "the core has one owner, who needs no lock"},
	{"math/rand/...", "the core is deterministic"},
	{"crypto/rand", "the core is deterministic"},
	{"testing/...", "support for tests lives in a package named …test"},
}

// impureCalls may not be called by the core: package path, then names.
var impureCalls = map[string][]string{
	"time":    {"Now", "Since", "Until", "Sleep", "After", "AfterFunc", "Tick", "NewTimer", "NewTicker"},
	"context": {"WithTimeout", "WithTimeoutCause", "WithDeadline", "WithDeadlineCause", "AfterFunc"},
	"runtime": {"GC", "Gosched", "LockOSThread", "NumCPU", "NumGoroutine", "ReadMemStats", "GOMAXPROCS"},
}

// partitionHolders lists the packages that get at the partitions of a replica.
var partitionHolders = []string{
	"grid/cluster", "grid/cluster/internal/capacity", "grid/cluster/internal/cuts", "grid/cluster/internal/follow",
	"grid/cluster/internal/group", "grid/cluster/internal/membership",
}

// partitionReaders lists their files, from grid/cluster, that may read entries or changes from a
// partition. A single member's memory can be ahead of its log (see internal/group/unlogged.go there), so each of
// these either waits for the log or returns nothing that it read to a client.
var partitionReaders = []string{
	"aggregate.go", "browse.go", "direct.go", "direct_api.go", "follower_read.go", "node_service.go", "placement.go",
	"scatter.go", "sink_scope.go", "structure_read.go", "view_member.go",
	"internal/capacity/archive.go", "internal/capacity/archive_miss.go", "internal/capacity/archive_refill.go",
	"internal/cuts/read.go", "internal/group/unlogged.go",
}

// catalogReaders may query PostgreSQL's catalog. The proofs and the benchmarks look at a database independently of the product.
var catalogReaders = []string{"internal/connect/pgtable/...", "internal/proof/...", "bench/..."}

// catalogTable matches the tables of that catalog which describe the tables of users.
var catalogTable = regexp.MustCompile(`\bpg_(attribute|constraint|index|class|type|trigger|rewrite|inherits)\b`)

// fileLinesMax is the length of the longest file. Most should be a third of it.
// Tests and generated files may be longer: a table grows with what it covers.
const fileLinesMax = 900

// vaguePackageNames say that code is shared, not what it is about.
var vaguePackageNames = []string{"base", "common", "helper", "helpers", "lib", "misc", "pkg", "shared", "util", "utils"}

// labelledNotations are phrases that hold what looks like a label and is a name
// that users say.
var labelledNotations = []string{
	`Amazon S3`,
	`S3 (bucket|object|storage|API)`,
	`S3-compatible`,
	`(?i:seats?|rows?|blocks?|gates?) [A-Z]\d+`,
}
