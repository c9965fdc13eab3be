package nats

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/internal/connect/broker"
	"github.com/spacegrid/spacegrid/internal/connect/producer"
)

var (
	// The lengths leave room for the suffix of the state stream, and for a space's escaped name.
	streamName    = regexp.MustCompile(`^[\w-]{1,200}$`)
	subjectPrefix = regexp.MustCompile(`^[\w-]{1,64}(\.[\w-]{1,64}){0,7}$`)
)

// Config configures a sink. URL, Stream, Subject and Name are required.
type Config struct {
	// URL lists servers, separated by commas, as in "nats://nats-1:4222". It may not hold credentials.
	URL string
	// Stream must exist and serve this sink alone: its only subject is Subject followed by ".>".
	Stream string
	// Subject is the prefix of all subjects. A change is published to SUBJECT.SPACE.PARTITION.
	Subject string
	// Format is "debezium" (the default), "cloudevents" or "value". Schemas adds Kafka Connect's
	// schema to Debezium's format.
	Format  string
	Schemas bool

	// TLS is nil for plain TCP, unless the URL or the server asks for TLS.
	TLS *tls.Config
	// The sink logs in with at most one of: User and Password; Token; Credentials, the content of a
	// .creds file.
	User, Password string
	Token          string
	Credentials    []byte

	// Cluster is the grid's name, by default "spacegrid". With Name it identifies the stream's owner.
	Cluster string

	// These are the fields of grid.SinkSettings with the same names.
	Name       string
	Partitions int
	Term       uint64
	Logger     *slog.Logger
	Refence    func()
	Superseded func(term uint64)
}

// Open returns a sink without connecting to the server. The sink also implements datapump.Resyncer,
// datapump.DeadLetters and io.Closer. Open fails only if cfg is invalid.
func Open(cfg Config) (datapump.Sink, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	return producer.Open(producer.Config{
		Log: &streamLog{cfg: cfg}, Encoder: broker.NewEncoder(cfg.format(), broker.NATS, cfg.Cluster),
		Partitions: cfg.Partitions, Logger: cfg.Logger, Refence: cfg.Refence, Superseded: cfg.Superseded,
	}), nil
}

// Check connects to the server, and reports why the server or the stream cannot take the sink. It
// changes nothing, and blocks until it has an answer or ctx ends.
func Check(ctx context.Context, cfg Config) error {
	if err := cfg.validate(); err != nil {
		return err
	}
	l := &streamLog{cfg: cfg}
	defer l.disconnect()
	_, err := l.inspect(ctx)
	return err
}

func (c *Config) format() broker.Settings {
	return broker.Settings{Format: broker.Format(c.Format), Schemas: c.Schemas}
}

func (c *Config) validate() error {
	for server := range strings.SplitSeq(c.URL, ",") {
		u, err := url.Parse(strings.TrimSpace(server))
		switch {
		case strings.Contains(server, "@"):
			return errors.New("nats: url may not hold credentials, because settings are not secret (use user and password, or token)")
		case err != nil || u.Hostname() == "" || !slices.Contains([]string{"nats", "tls", "ws", "wss"}, u.Scheme):
			return errors.New("nats: url lists the servers, such as nats://nats-1:4222")
		}
	}
	logins := slices.DeleteFunc([]string{c.User, c.Token, string(c.Credentials)}, func(s string) bool { return s == "" })
	switch {
	case !streamName.MatchString(c.Stream):
		return errors.New("nats: stream is the name of a stream: 1 to 200 letters, digits, - and _")
	case !subjectPrefix.MatchString(c.Subject):
		return errors.New("nats: subject is a prefix such as shop.changes: 1 to 8 tokens of up to 64 letters, digits, - and _")
	case len(logins) > 1:
		return errors.New("nats: give only one of user, token and credentials")
	case (c.User == "") != (c.Password == ""):
		return errors.New("nats: user and password go together")
	case c.Name == "":
		return errors.New("nats: the sink has no name")
	}
	return c.format().Check()
}

// owner identifies the sink in its marks.
func (c *Config) owner() string {
	return fmt.Sprintf("sink %s of grid %s", c.Name, cmp.Or(c.Cluster, "spacegrid"))
}

// markSubject has one token after the prefix, so the filter SUBJECT.*.* leaves marks out.
func (c *Config) markSubject() string { return c.Subject + ".$mark" }

// The state stream and its subjects.
func (c *Config) stateStream() string       { return c.Stream + "_spacegrid" }
func (c *Config) chainSubject() string      { return "_SPACEGRID." + c.Stream + ".state" }
func (c *Config) checkpointSubject() string { return "_SPACEGRID." + c.Stream + ".mark" }

// subjectToken percent-encodes all bytes of a space's name but letters, digits, - and _.
func subjectToken(name string) string {
	var b strings.Builder
	for _, c := range []byte(name) {
		if 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' || c == '-' || c == '_' {
			b.WriteByte(c)
		} else {
			fmt.Fprintf(&b, "%%%02X", c)
		}
	}
	return b.String()
}
