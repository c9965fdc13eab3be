//go:build proof

package kafka

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"errors"
	"flag"
	"fmt"
	"math/big"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/spacegrid/spacegrid/internal/proof/programtest"
	"github.com/spacegrid/spacegrid/internal/sys/ports"
	"github.com/spacegrid/spacegrid/internal/sys/process"
)

const (
	jars     = "../../../bin/kafka" // filled by `make kafka-jars`
	Patience = 3 * time.Minute      // for anything that a test waits for
	password = "correct-horse"      // of every user
)

// serverProperties describe one process that is both broker and controller. Clients of the plain and
// the mutual TLS listener may do anything. On the SASL listener "grid" may, and "guest" needs ACLs.
const serverProperties = `process.roles=broker,controller
node.id=1
log.dirs=%[1]s/data
controller.quorum.voters=1@%[2]s
controller.listener.names=CONTROLLER
listeners=CONTROLLER://%[2]s,PLAINTEXT://%[3]s,SASL_SSL://%[4]s,SSL://%[5]s
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SASL_SSL:SASL_SSL,SSL:SSL
ssl.keystore.type=PEM
ssl.keystore.location=%[1]s/both.pem
ssl.truststore.type=PEM
ssl.truststore.location=%[1]s/cert.pem
listener.name.ssl.ssl.client.auth=required
sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512
listener.name.sasl_ssl.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_grid="%[6]s" user_guest="%[6]s";
listener.name.sasl_ssl.scram-sha-256.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:ANONYMOUS;User:grid;User:CN=grid
auto.create.topics.enable=false
offsets.topic.replication.factor=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
transaction.state.log.num.partitions=1
broker.heartbeat.interval.ms=500
broker.session.timeout.ms=3000
log.cleaner.dedupe.buffer.size=4194304
log.index.size.max.bytes=65536
`

// Server is a real Kafka on loopback. Its exported names are for the tests in package kafka_test.
type Server struct {
	dir                 string // has cert.pem and key.pem, which serve as authority, server and client
	Plain, sasl, mutual string // the addresses of the listeners
	admin               *kgo.Client
	process             *process.Process
}

var shared struct {
	sync.Once
	server *Server
	err    error
}

// StopSharedServer ends the shared server, if a test has started it.
func StopSharedServer() {
	if s := shared.server; s != nil {
		s.Kill()
		if s.admin != nil {
			s.admin.Close()
		}
		os.RemoveAll(s.dir)
	}
}

// SharedServer returns the server that all tests share, and starts it for the first.
func SharedServer(tb testing.TB) *Server {
	tb.Helper()
	programtest.Kafka(tb, jars)
	shared.Do(func() {
		shared.server = new(Server)
		shared.err = shared.server.create()
	})
	Must(tb, shared.err)
	return shared.server
}

func Must(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}

// java returns a command for a JVM that starts quickly and stays small.
func java(ctx context.Context, args ...string) *exec.Cmd {
	flags := []string{"-Xmx384m", "-XX:+UseSerialGC", "-XX:-UsePerfData", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", jars + "/*"}
	if flag.Lookup("test.bench").Value.String() == "" { // a benchmark needs the optimizing compiler
		flags = append(flags, "-XX:TieredStopAtLevel=1")
	}
	cmd := exec.CommandContext(ctx, "java", append(flags, args...)...)
	cmd.SysProcAttr = process.EndWithParent(syscall.SIGKILL)
	return cmd
}

func (s *Server) path(name string) string { return filepath.Join(s.dir, name) }

func (s *Server) create() error {
	ctx := context.Background()
	addrs, err := ports.Free(ctx, 4)
	if err != nil {
		return err
	}
	if s.dir, err = os.MkdirTemp("", "kafkatest"); err != nil {
		return err
	}
	s.Plain, s.sasl, s.mutual = addrs[1], addrs[2], addrs[3]
	cert, key, err := selfSigned()
	if err != nil {
		return err
	}
	for name, content := range map[string][]byte{
		"cert.pem": cert, "key.pem": key, "both.pem": append(bytes.Clone(key), cert...), "password": []byte(password),
		"server.properties": fmt.Appendf(nil, serverProperties, s.dir, addrs[0], s.Plain, s.sasl, s.mutual, password),
	} {
		if err := os.WriteFile(s.path(name), content, 0o600); err != nil {
			return err
		}
	}
	out, err := java(ctx, "kafka.tools.StorageTool", "format", "--cluster-id", "c3BhY2VncmlkLXRlc3RzMQ", "--config", s.path("server.properties"),
		"--add-scram", "SCRAM-SHA-256=[name=grid,password="+password+"]", "--add-scram", "SCRAM-SHA-512=[name=grid,password="+password+"]").CombinedOutput()
	if err != nil {
		return fmt.Errorf("format Kafka's storage: %w\n%s", err, out)
	}
	if s.admin, err = kgo.NewClient(kgo.SeedBrokers(s.Plain)); err != nil {
		return err
	}
	return s.Start()
}

func selfSigned() (cert, key []byte, err error) {
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, err
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "grid"}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour),
	}
	cert, certErr := x509.CreateCertificate(rand.Reader, template, template, private.Public(), private)
	key, keyErr := x509.MarshalPKCS8PrivateKey(private)
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}), errors.Join(certErr, keyErr)
}

// Start runs the broker and waits until it answers.
func (s *Server) Start() error {
	ctx, cancel := context.WithTimeout(context.Background(), Patience)
	defer cancel()
	p, err := process.StartCommand("kafka", s.path("log"), java(context.Background(), "kafka.Kafka", s.path("server.properties")))
	if err != nil {
		return err
	}
	s.process = p
	for s.admin.Ping(ctx) != nil {
		if ctx.Err() != nil || !p.Running() {
			return fmt.Errorf("the broker did not start:\n%s", p.Logged())
		}
		time.Sleep(100 * time.Millisecond)
	}
	return nil
}

// Kill ends the broker with SIGKILL.
func (s *Server) Kill() {
	if s.process != nil {
		s.process.Kill()
	}
}

// Eventually retries f until it returns nil.
func Eventually(tb testing.TB, f func() error) {
	tb.Helper()
	deadline := time.Now().Add(Patience)
	for err := f(); err != nil; err = f() {
		if time.Now().After(deadline) {
			tb.Fatal(err)
		}
		time.Sleep(50 * time.Millisecond)
	}
}

// CreateTopic creates a topic with settings given as name and value in turn.
func (s *Server) CreateTopic(tb testing.TB, name string, partitions int32, settings ...string) {
	tb.Helper()
	topic := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: partitions, ReplicationFactor: 1}
	for i := 0; i < len(settings); i += 2 {
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: settings[i], Value: &settings[i+1]})
	}
	resp, err := (&kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{topic}, TimeoutMillis: 60_000}).RequestWith(tb.Context(), s.admin)
	Must(tb, err)
	Must(tb, kerr.ErrorForCode(resp.Topics[0].ErrorCode))
	s.awaitTopic(tb, name, func(t topicInfo) bool { return t.partitions == partitions })
}

// awaitTopic waits until the broker has learned of a change from the controller.
func (s *Server) awaitTopic(tb testing.TB, name string, ok func(topicInfo) bool) {
	tb.Helper()
	Eventually(tb, func() error {
		t, err := describeTopic(tb.Context(), s.admin, name)
		if err == nil && !ok(t) {
			err = fmt.Errorf("topic %s is still %+v", name, t)
		}
		return err
	})
}

func (s *Server) deleteTopic(tb testing.TB, name string) {
	tb.Helper()
	_, err := (&kmsg.DeleteTopicsRequest{Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: &name}}, TimeoutMillis: 60_000}).RequestWith(tb.Context(), s.admin)
	Must(tb, err)
	Eventually(tb, func() error {
		if _, err := describeTopic(tb.Context(), s.admin, name); !errors.Is(err, errNoTopic) {
			return fmt.Errorf("topic %s is still there", name)
		}
		return nil
	})
}

func (s *Server) AddPartitions(tb testing.TB, name string, total int32) {
	tb.Helper()
	req := kmsg.CreatePartitionsRequest{Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: name, Count: total}}, TimeoutMillis: 60_000}
	resp, err := req.RequestWith(tb.Context(), s.admin)
	Must(tb, err)
	Must(tb, kerr.ErrorForCode(resp.Topics[0].ErrorCode))
	s.awaitTopic(tb, name, func(t topicInfo) bool { return t.partitions == total })
}

func (s *Server) SetMaxBytes(tb testing.TB, name string, limit int32) {
	tb.Helper()
	req := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "max.message.bytes", Value: new(fmt.Sprint(limit))}},
	}}}
	resp, err := req.RequestWith(tb.Context(), s.admin)
	Must(tb, err)
	Must(tb, kerr.ErrorForCode(resp.Resources[0].ErrorCode))
	s.awaitTopic(tb, name, func(t topicInfo) bool { return t.maxBytes == limit })
}

// allowGuest grants operations on a topic or a transactional id to the user "guest".
func (s *Server) allowGuest(tb testing.TB, kind kmsg.ACLResourceType, name string, operations ...kmsg.ACLOperation) {
	tb.Helper()
	var req kmsg.CreateACLsRequest
	for _, op := range operations {
		req.Creations = append(req.Creations, kmsg.CreateACLsRequestCreation{
			ResourceType: kind, ResourceName: name, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
			Principal: "User:guest", Host: "*", Operation: op, PermissionType: kmsg.ACLPermissionTypeAllow,
		})
	}
	resp, err := req.RequestWith(tb.Context(), s.admin)
	Must(tb, err)
	for _, r := range resp.Results {
		Must(tb, kerr.ErrorForCode(r.ErrorCode))
	}
}

// Decoded is a record as testdata/Consume.java prints it.
type Decoded struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Key       string `json:"key"`
	Op        string `json:"op"`
	Value     string `json:"value"`
}

// ConsumeInJava returns the committed records of topics, which are given as name and format in turn.
func (s *Server) ConsumeInJava(t *testing.T, topics ...string) []Decoded {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), Patience)
	defer cancel()
	cmd := java(ctx, append([]string{"testdata/Consume.java", s.Plain}, topics...)...)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("Java's consumer: %v\n%s", err, &stderr)
	}
	var records []Decoded
	for line := range bytes.Lines(out) {
		var r Decoded
		Must(t, json.Unmarshal(line, &r))
		records = append(records, r)
	}
	return records
}
