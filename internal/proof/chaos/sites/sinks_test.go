//go:build proof

package sites

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab/labtest"
	"github.com/spacegrid/spacegrid/internal/proof/postgrestest"
	"github.com/spacegrid/spacegrid/internal/proof/programtest"
	"github.com/spacegrid/spacegrid/internal/sys/process"
)

const (
	tableSink, topicSink = "table", "topic"
	kafkaJars            = "../../../../bin/kafka" // filled by make kafka-jars

	tableSettings = `{dsn: "file:%s", mappings: [{space: bank, table: bank, columns: [{name: id, type: text, from: $key}, {name: n, type: bigint}]}]}`
	// A resync would write every row again, and this trigger counts that for the receipts, which the load never changes.
	countRewrites = `CREATE TABLE rewrites (id text);
CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO rewrites VALUES (OLD.id); RETURN NULL; END $$;
CREATE TRIGGER note AFTER UPDATE OR DELETE ON bank FOR EACH ROW WHEN (OLD.id LIKE 'op%') EXECUTE FUNCTION note()`

	kafkaSettings = `process.roles=broker,controller
node.id=1
log.dirs=%s/data
controller.quorum.voters=1@%[2]s
controller.listener.names=CONTROLLER
listeners=CONTROLLER://%[2]s,PLAINTEXT://%[3]s
auto.create.topics.enable=false
offsets.topic.replication.factor=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
transaction.state.log.num.partitions=1
log.cleaner.dedupe.buffer.size=4194304
log.index.size.max.bytes=65536
`
)

// startPostgres returns a connection to an empty database, and its connection string.
func startPostgres(t testing.TB) (*pgx.Conn, string) {
	server := postgrestest.Start(t)
	t.Cleanup(func() { must(t, server.Close()) })
	dsn := server.NewDatabase(t)
	conn, err := pgx.Connect(t.Context(), dsn)
	must(t, err)
	t.Cleanup(func() { _ = conn.Close(context.Background()) }) // it has no open transaction
	return conn, dsn
}

// table is the bank's space in PostgreSQL.
type table struct{ *pgx.Conn }

func (s *stage) addTable() {
	conn, dsn := startPostgres(s)
	s.table = &table{conn}
	must(s, os.WriteFile(s.path("secrets/dsn"), []byte(dsn), 0o600))
	s.addSink(tableSink, "postgres", bankSpace, fmt.Sprintf(tableSettings, s.path("secrets/dsn")))
	must(s, failure(conn.Exec(s.Context(), countRewrites)))
}

func (s *stage) addSink(name, kind, spaceName, settings string) {
	s.openSpaces(s.client)
	s.mustRun(s.primary, "sink", "add", name, "--kind", kind, "--space", spaceName, "--config", settings)
	s.flush(name)
}

func (s *stage) flush(sink string) {
	s.Helper()
	await(s, "flush "+sink, func(ctx context.Context) error { return s.client.FlushSink(ctx, sink) })
}

func (s *stage) isPaused(sink string) bool {
	must(s, s.client.Router().Agree(s.Context()))
	return slices.ContainsFunc(s.client.Sinks(), func(d grid.SinkDefinition) bool { return d.Name == sink && d.Paused })
}

func (s *stage) rows() state {
	rows, err := s.table.Query(s.Context(), "SELECT id, n FROM bank")
	must(s, err)
	all := state{}
	var x item
	must(s, failure(pgx.ForEachRow(rows, []any{&x.ID, &x.N}, func() error {
		all[bankSpace+"/"+x.ID] = entry{item: x}
		return nil
	})))
	return all
}

// auditTable checks that the table gets to equal a state of the primary.
func (s *stage) auditTable(now state) {
	s.Helper()
	s.flush(tableSink)
	bank, rows := state{}, s.rows()
	for key, e := range now {
		if strings.HasPrefix(key, bankSpace+"/") {
			bank[key] = entry{item: item{ID: e.ID, N: e.N}}
		}
	}
	s.failOn("the table", bank.differences(rows, false), rows.without(bank).differences(bank, false))
}

func (s *stage) auditNoResync() {
	s.Helper()
	var n int
	if must(s, s.table.QueryRow(s.Context(), "SELECT count(*) FROM rewrites").Scan(&n)); n > 0 {
		s.Errorf("%d rows were written again", n)
	}
}

// topic is the counters' space in Kafka.
type topic struct{ broker string }

// java returns a command for a JVM that starts quickly and stays small.
func java(ctx context.Context, args ...string) *exec.Cmd {
	flags := []string{"-Xmx384m", "-XX:+UseSerialGC", "-XX:-UsePerfData", "-XX:TieredStopAtLevel=1", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", kafkaJars + "/*"}
	c := exec.CommandContext(ctx, "java", append(flags, args...)...) //nolint:gosec // the arguments are the test's
	c.SysProcAttr = process.EndWithParent(syscall.SIGKILL)
	return c
}

func (s *stage) addTopic() *topic {
	programtest.Kafka(s, kafkaJars)
	addrs, err := lab.FreePorts(s.Context(), 2)
	must(s, err)
	dir := s.TempDir()
	settings := filepath.Join(dir, "server.properties")
	must(s, os.WriteFile(settings, fmt.Appendf(nil, kafkaSettings, dir, addrs[0], addrs[1]), 0o600))
	must(s, failure(labtest.Output(java(s.Context(), "kafka.tools.StorageTool", "format", "--cluster-id", "c3BhY2VncmlkLXRlc3RzMQ", "--config", settings))))
	server, err := process.StartCommand("kafka", filepath.Join(dir, "log"), java(s.Context(), "kafka.Kafka", settings))
	must(s, err)
	s.Cleanup(server.Kill)
	must(s, failure(labtest.Output(java(s.Context(), "testdata/CreateTopic.java", addrs[1], counterSpace))))
	s.addSink(topicSink, "kafka", counterSpace, fmt.Sprintf("{brokers: [%q], topic: '{space}', format: value}", addrs[1]))
	return &topic{addrs[1]}
}

// auditTopic checks with Java's consumer that the topic has 0, 1, 2… for each counter, up to its value in a state, and no reset.
func (s *stage) auditTopic(k *topic, now state) {
	s.Helper()
	s.flush(topicSink)
	out, err := labtest.Output(java(s.Context(), "../../../connect/kafka/testdata/Consume.java", k.broker, counterSpace, "value"))
	must(s, err)
	next := map[string]int64{}
	var faults []string
	for line := range strings.Lines(string(out)) {
		var record struct {
			Op    string `json:"op"`
			Value string `json:"value"`
		}
		var x item
		if must(s, json.Unmarshal([]byte(line), &record)); record.Op != "value" || json.Unmarshal([]byte(record.Value), &x) != nil || x.N != next[x.ID] {
			faults = append(faults, fmt.Sprintf("%s comes in place of %d", strings.TrimSpace(line), next[x.ID]))
		}
		next[x.ID] = x.N + 1
	}
	for key, e := range now {
		if strings.HasPrefix(key, counterSpace+"/") && next[e.ID] != e.N+1 {
			faults = append(faults, fmt.Sprintf("%s ends at %d, and is %d in the grid", key, next[e.ID]-1, e.N))
		}
	}
	s.failOn("the topic", faults)
}
