package lint

import (
	"cmp"
	"fmt"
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
		{"layers", "Imports within the module point towards grid/space; only cmd joins everything.", checkLayers},
		{"owners", "A third-party library is imported only by the packages that own it.", checkOwners},
		{"test-support", "Test support is not linked into the product.", checkTestSupport},
		{"pure", "The core has no goroutine, clock, randomness, I/O, log or lock.", checkPure},
		{"partition-readers", "Only listed files of grid/cluster read a partition, because they must wait for its log.", checkPartitionReaders},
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

// layer is a row of the import table: what the packages that match pkg may
// import of this module. A package may always import those below itself.
type layer struct {
	pkg     string
	may     []string
	stdOnly bool // no third-party import at all
}

// layers is the import table. The first row that matches a package decides; a
// package that no row matches is a finding, so that a new package
// gets its layer by decision and not by accident. Test files are free: what may
// not be built upon may still be tested against.
var layers = []layer{
	// The core. It imports no other layer.
	{pkg: "grid/space/predicate/...", may: []string{"internal/msgp"}, stdOnly: true},
	{pkg: "grid/space/...", may: []string{"grid/space/...", "internal/bitfield", "internal/msgp", "internal/prefetch", "internal/structure"}, stdOnly: true},
	{pkg: "internal/structure/structchange", may: []string{"grid/space", "internal/structure"}, stdOnly: true},
	{pkg: "internal/structure/structjson", may: []string{"grid/space", "internal/structure", "internal/msgp"}, stdOnly: true},
	{pkg: "internal/structure/structop", may: []string{"grid/space", "internal/structure", "internal/backoff"}},
	{pkg: "internal/structure/...", may: []string{"internal/msgp"}, stdOnly: true},
	{pkg: "internal/msgp/...", stdOnly: true},
	{pkg: "internal/prefetch", stdOnly: true},

	// The whole-cluster simulator and the fault injector drive the real parts.
	{pkg: "internal/proof/sim/...", may: []string{"grid/...", "datapump/...", "writer/...", "reader/...", "processingunit/...", "gateway/...", "internal/..."}},
	{pkg: "internal/proof/chaos/...", may: []string{"grid/...", "datapump/...", "writer/...", "reader/...", "processingunit/...", "gateway/...", "internal/..."}},
	// A member as a process, for cmd and for the programs of users.
	{pkg: "internal/serve", may: []string{"grid", "grid/cluster", "datapump", "processingunit", "gateway/...", "telemetry", "internal/..."}},
	{pkg: "internal/access/accesstest", may: []string{"grid", "grid/space", "internal/..."}},
	{pkg: "internal/unitload", may: []string{"grid", "internal/..."}},
	{pkg: "internal/lockport", may: []string{"grid"}},
	{pkg: "internal/jobs", may: []string{"grid", "grid/space", "internal/..."}},
	{pkg: "internal/hotkeys", may: []string{"grid", "internal/..."}},
	{pkg: "internal/manage", may: []string{"grid", "grid/space", "grid/cluster", "internal/scale", "internal/backoff", "internal/backup/schedule"}},
	{pkg: "internal/apply", may: []string{"grid", "grid/space", "grid/cluster", "gateway/form", "internal/..."}},
	{pkg: "internal/unitstore", may: []string{"grid", "grid/space", "internal/autoscale", "internal/overview"}},
	{pkg: "internal/sinkkinds", may: []string{"grid", "grid/space", "internal/source", "reader/postgres", "datapump/...", "writer/postgres", "internal/kafka", "writer/nats", "internal/broker", "internal/producer"}},
	{pkg: "internal/backup/repo", may: []string{"grid/space", "datapump", "writer", "internal/..."}},
	{pkg: "internal/producer/...", may: []string{"grid/space/...", "datapump/...", "internal/..."}},
	{pkg: "internal/...", may: []string{"grid/space/...", "internal/..."}},

	// The cluster, from the inside out. The root wires the parts together, and
	// with them the pump, writer and reader of the embedded default; no part
	// knows the root. Handlers reach the grid through a seam that it declares.
	{pkg: "grid/replica/...", may: []string{"grid/space/...", "internal/..."}},
	{pkg: "grid/cluster/internal/control", may: []string{"grid/space/...", "grid/cluster/internal/codec"}, stdOnly: true},
	{pkg: "grid/cluster/internal/...", may: []string{"grid/space/...", "grid/cluster/internal/...", "internal/..."}},
	{pkg: "grid/internal/pending", may: []string{"grid/space"}, stdOnly: true},
	{pkg: "grid/internal/view", may: []string{"grid/space", "grid/internal/pending", "internal/..."}},
	// The light client, which must not reach grid/cluster or grid/replica.
	{pkg: "grid/cluster/bridge", may: []string{"grid/space/...", "grid/cluster/internal/...", "internal/..."}},
	{pkg: "grid/internal/typed", may: []string{"grid/space/...", "internal/gocodec", "internal/declared", "internal/msgp", "internal/structure"}},
	{pkg: "grid/internal/handle", may: []string{"grid/space/...", "grid/cluster/bridge", "grid/internal/typed", "internal/..."}},
	{pkg: "grid/client", may: []string{"grid/space/...", "grid/cluster/bridge", "grid/internal/typed", "grid/internal/handle", "internal/..."}},
	{pkg: "grid/cluster/...", may: []string{"grid/space/...", "grid/replica/...", "grid/internal/view", "grid/internal/pending", "internal/..."}},
	{pkg: "grid/gridtest", may: []string{"grid/...", "processingunit", "internal/..."}},
	{pkg: "grid/...", may: []string{"grid/...", "datapump/...", "writer/...", "reader/...", "internal/..."}},

	// The outward flow and the way back know entries and changes, not clusters.
	{pkg: "datapump/filter/...", may: []string{"grid/space/...", "datapump", "internal/msgp"}},
	{pkg: "datapump/remote/...", may: []string{"grid/space/...", "datapump", "internal/wire", "internal/structure/structchange"}},
	{pkg: "datapump/...", may: []string{"grid/space/...", "internal/..."}},
	{pkg: "writer/...", may: []string{"grid/space/...", "datapump/...", "internal/..."}},
	{pkg: "reader/...", may: []string{"grid/space/...", "internal/..."}},

	// What serves people and programs uses the grid's public API.
	{pkg: "processingunit/...", may: []string{"grid", "grid/space/...", "internal/..."}},
	{pkg: "gateway/console", stdOnly: true},
	{pkg: "gateway/web", may: []string{"grid", "grid/space/...", "gateway/form", "gateway/console", "internal/..."}},
	{pkg: "gateway/...", may: []string{"grid", "grid/space/...", "gateway/form", "internal/..."}},
	{pkg: "bench/...", may: []string{"grid", "grid/cluster", "grid/space/...", "datapump/...", "writer/...", "reader/...", "processingunit/...", "gateway/...", "internal/..."}},
	{pkg: "telemetry", may: []string{"internal/tracing"}},
	{pkg: "member", may: []string{"grid", "processingunit", "internal/serve"}},
	{pkg: "examples/internal/rigtest", may: []string{"grid", "writer/postgres/pgtest", "internal/ports"}},
	{pkg: "examples/...", may: []string{"member", "grid", "grid/space", "processingunit/...", "datapump", "writer", "reader"}},
	{pkg: "docs/...", may: []string{"member", "grid", "grid/client", "grid/space", "processingunit/...", "datapump", "writer", "reader", "telemetry"}},

	// Only cmd joins everything. What its subcommands share knows the grid and none of them.
	{pkg: "cmd/spacegrid/internal/cli/...", may: []string{"grid", "grid/space", "grid/cluster", "gateway/form", "internal/wire", "internal/access", "internal/backoff", "internal/serve"}},
	{pkg: "cmd/...", may: []string{"..."}},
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
	{"github.com/hashicorp/raft", []string{"grid/replica/..."}, false,
		"agreement is reached through grid/replica"},
	{"github.com/hashicorp/memberlist", []string{"grid/cluster/..."}, false,
		"membership is read from grid/cluster"},
	{"github.com/hashicorp/go-hclog", []string{"grid/replica/...", "grid/cluster/..."}, true,
		"logs are written with log/slog; only the libraries that speak hclog get an adapter"},
	{"github.com/hashicorp/go-metrics", []string{"grid/replica/...", "grid/cluster/..."}, true,
		"metrics are published through one registry; only the libraries that need this one get a sink"},
	{"github.com/cockroachdb/pebble", []string{"internal/folder", "internal/spill", "internal/recordfile", "internal/store/...", "grid/replica/...", "writer/...", "reader/...", "internal/proof/sim/...", "bench/..."}, true,
		"folders belong to internal/folder, keys and formats on disk to internal/store, the group logs to grid/replica"},
	{"github.com/klauspost/compress", []string{"grid/replica", "internal/backup/repo"}, false,
		"entries of a group's log, and the objects of backups, are packed where they are made"},
	{"github.com/minio/minio-go", []string{"internal/backup/location"}, true,
		"buckets are reached in one place, which package grid does not link and which asks no metadata service unless told to"},
	{"github.com/jackc/pgx", []string{"writer/postgres/...", "reader/postgres", "internal/pgtable", "bench/..."}, true,
		"PostgreSQL is written by writer/postgres and read by reader/postgres"},
	{"github.com/jackc/pglogrepl", []string{"reader/postgres"}, false,
		"logical replication is followed by reader/postgres"},
	{"github.com/twmb/franz-go", []string{"internal/kafka"}, false,
		"Kafka is written by internal/kafka, and tests check it with the Java client"},
	{"github.com/nats-io/nats.go", []string{"writer/nats"}, false,
		"NATS is written by writer/nats, and tests read it without this library"},
	{"go.yaml.in/yaml", []string{"datapump/filter", "reader/postgres", "internal/sinkkinds", "internal/autoscale", "internal/yamlfile", "cmd/..."}, true,
		"configuration is read where it comes in"},
	{"golang.org/x/crypto", []string{"internal/access"}, false,
		"passwords are hashed in one place, which bounds what that costs"},
	{"golang.org/x/text", []string{"internal/table"}, true,
		"files in other encodings become UTF-8 where they are read"},
	{"github.com/xuri/excelize", []string{"internal/workbook"}, false,
		"workbooks become CSV in one place, which only the command line links"},
	{"github.com/vmihailenco/msgpack", []string{"grid", "internal/gocodec", "processingunit/...", "gateway/web/...", "bench/...", "examples/...", "cmd/..."}, true,
		"it may decode only what internal/msgp has scanned, at the typed edges"},
	{"github.com/tidwall/redcon", nil, false,
		"small hostile inputs stop it; gateway/resp has its own bounded scanner"},
	{"github.com/gorilla/websocket", []string{"gateway/web/...", "internal/proof/chaos/workload", "bench/...", "examples/...", "cmd/..."}, true,
		"WebSocket is spoken by the HTTP port and its clients"},
	{"github.com/gobwas/ws", []string{"gateway/web/..."}, false,
		"it reads and writes single frames, for a port whose idle connections have no goroutine"},
	{"github.com/redis/go-redis", []string{"bench/...", "examples/..."}, true,
		"a Redis client is a peer to measure and to test with, not a part"},
	{"go.opentelemetry.io/otel/sdk", []string{"telemetry", "cmd/..."}, true,
		"the grid uses only the API of OpenTelemetry; a program chooses its SDK, or calls package telemetry"},
	{"go.opentelemetry.io/otel/exporters", []string{"telemetry", "cmd/..."}, true,
		"the grid uses only the API of OpenTelemetry; a program chooses its exporter, or calls package telemetry"},
	{"github.com/spf13/cobra", []string{"cmd/...", "member", "internal/serve"}, false,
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
var core = []string{"grid/space/...", "internal/msgp/...", "internal/prefetch", "grid/internal/pending"}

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

// partitionReaders lists the files of grid/cluster that may read entries or changes from a
// partition. A single member's memory can be ahead of its log (see unlogged.go there), so each of
// these either waits for the log or returns nothing that it read to a client.
var partitionReaders = []string{
	"aggregate.go", "archive.go", "archive_browse.go", "archive_miss.go", "archive_refill.go", "direct.go", "follower_read.go", "node_service.go", "placement.go",
	"scatter.go", "unlogged.go", "snapshot_read.go", "structure_read.go", "view_member.go",
}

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
