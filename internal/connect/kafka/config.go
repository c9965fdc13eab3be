package kafka

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"regexp"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/spacegrid/spacegrid/internal/connect/broker"
)

const (
	spacePlaceholder = "{space}"
	// retryTimeout bounds the client's own retries of a request, so that the cause of a failure
	// reaches the sink's status before the caller's deadline.
	retryTimeout = 3 * time.Second
)

var (
	topicName = regexp.MustCompile(`^[a-zA-Z0-9._-]{1,249}$`)

	mechanisms = map[string]func(user, password string) sasl.Mechanism{
		"plain":         func(u, p string) sasl.Mechanism { return plain.Auth{User: u, Pass: p}.AsMechanism() },
		"scram-sha-256": func(u, p string) sasl.Mechanism { return scram.Auth{User: u, Pass: p}.AsSha256Mechanism() },
		"scram-sha-512": func(u, p string) sasl.Mechanism { return scram.Auth{User: u, Pass: p}.AsSha512Mechanism() },
	}
)

// Config describes the producer of one sink. The fields with a YAML name are the sink's settings.
type Config struct {
	// Brokers are the bootstrap servers, each as host:port.
	Brokers []string `yaml:"brokers"`
	// Topic receives the messages. "{space}" in it stands for the name of a change's space.
	Topic string `yaml:"topic"`
	// MarksTopic holds the sink's state, and is also its transactional id. The default is
	// spacegrid.CLUSTER.SINK.marks.
	MarksTopic string `yaml:"marks_topic"`
	// Partitions overrides, by topic, how many partitions keys are spread over. The default is the
	// number that the topic had when the sink first wrote to it.
	Partitions map[string]int32 `yaml:"partitions"`
	// TLS is nil for plain TCP.
	TLS *broker.TLS `yaml:"tls"`
	// SASL is nil for no login.
	SASL *saslSettings `yaml:"sasl"`

	// Cluster and Sink are the names of the grid and of the sink.
	Cluster, Sink string `yaml:"-"`
	// Spaces are the spaces that the sink is limited to, if any.
	Spaces []string `yaml:"-"`
	// Term is the host's fencing token.
	Term uint64 `yaml:"-"`
	// Secrets resolves the secrets, anew for each takeover.
	Secrets broker.Secrets `yaml:"-"`
}

type saslSettings struct {
	Mechanism string        `yaml:"mechanism"`
	User      string        `yaml:"user"`
	Password  broker.Secret `yaml:"password"`
}

// Check reports what is wrong with the configuration, without reading a secret or connecting.
func (c *Config) Check() error {
	if len(c.Brokers) == 0 {
		return errors.New("brokers lists the bootstrap servers, such as [kafka-1:9092]")
	}
	for _, address := range c.Brokers {
		if host, port, err := net.SplitHostPort(address); err != nil || host == "" || port == "" {
			return fmt.Errorf("broker %q is not host:port", address)
		}
	}
	if c.Topic == "" {
		return errors.New("topic names the topic of the messages, such as shop.{space}")
	}
	if err := checkTopicName(strings.ReplaceAll(c.Topic, spacePlaceholder, "space")); err != nil {
		return err
	}
	if err := checkTopicName(c.marksTopic()); err != nil {
		return fmt.Errorf("marks_topic: %w", err)
	}
	if c.Topic == c.marksTopic() {
		return errors.New("topic and marks_topic must differ")
	}
	for _, name := range c.Spaces {
		if _, err := c.topicOf(name); err != nil {
			return err
		}
	}
	for topic, n := range c.Partitions {
		if n < 1 {
			return fmt.Errorf("partitions: %s needs at least 1", topic)
		}
	}
	if s := c.SASL; s != nil {
		if mechanisms[s.Mechanism] == nil || s.User == "" {
			return errors.New("sasl needs a user and a mechanism: plain, scram-sha-256 or scram-sha-512")
		}
		if err := s.Password.Check("sasl.password"); err != nil {
			return err
		}
	}
	return c.TLS.Check()
}

func (c *Config) marksTopic() string {
	return cmp.Or(c.MarksTopic, "spacegrid."+cmp.Or(c.Cluster, "spacegrid")+"."+cmp.Or(c.Sink, "sink")+".marks")
}

// topicOf returns the topic of a space's messages.
func (c *Config) topicOf(space string) (string, error) {
	topic := strings.ReplaceAll(c.Topic, spacePlaceholder, space)
	if topic == c.marksTopic() {
		return "", fmt.Errorf("space %s would be written to the marks topic %s (set marks_topic to another name)", space, topic)
	}
	if err := checkTopicName(topic); err != nil {
		return "", fmt.Errorf("space %s: %w (give it a sink with a fixed topic)", space, err)
	}
	return topic, nil
}

func checkTopicName(name string) error {
	if !topicName.MatchString(name) || name == "." || name == ".." {
		return fmt.Errorf("%q is not a topic name: Kafka allows up to 249 ASCII letters, digits, dots, underscores and hyphens", name)
	}
	return nil
}

// newClient reads the secrets and returns a client, which connects on its first request.
func (c *Config) newClient(options ...kgo.Opt) (*kgo.Client, error) {
	options = append(options, kgo.SeedBrokers(c.Brokers...), kgo.ClientID("spacegrid"), kgo.DisableClientMetrics(), kgo.RetryTimeout(retryTimeout))
	tlsConfig, err := c.TLS.Load(c.Secrets)
	if err != nil {
		return nil, err
	}
	if tlsConfig != nil {
		options = append(options, kgo.DialTLSConfig(tlsConfig))
	}
	if s := c.SASL; s != nil {
		password, err := c.Secrets.Load("sasl.password", s.Password)
		if err != nil {
			return nil, err
		}
		options = append(options, kgo.SASL(mechanisms[s.Mechanism](s.User, string(password))))
	}
	return kgo.NewClient(options...)
}
