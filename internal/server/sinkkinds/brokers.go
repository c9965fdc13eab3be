package sinkkinds

import (
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/datapump/filter"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/connect/broker"
	"github.com/spacegrid/spacegrid/internal/connect/producer"
)

// brokers has the kinds of sinks that run on one host, each with the parser of its settings. A parser
// reports all that is wrong without reading a secret or connecting.
var brokers = map[string]func(text string) (brokerSettings, error){
	"kafka": parseKafka,
	"nats":  parseNATS,
}

// brokerSettings are the parsed settings of a broker sink.
type brokerSettings interface {
	// filterConfig returns the setting "filter", or nil.
	filterConfig() *filter.Config
	// check connects, and reports why the broker cannot take the sink. It changes nothing.
	check(ctx context.Context, m *brokerMember) error
	// open returns the sink without connecting.
	open(m *brokerMember) (*producer.Sink, error)
}

// brokerMember is the member that opens or checks a broker sink.
type brokerMember struct {
	grid.SinkSettings

	cluster string
	secrets broker.Secrets
}

// Hosted reports whether sinks of a kind run on one member for the whole grid. Such a sink needs
// space.LevelOrigins, and is required by default, because a broker's log cannot be replaced.
func Hosted(kind string) bool { return brokers[kind] != nil }

func parseBroker(kind, text string) (brokerSettings, *filter.Pipe, error) {
	s, err := brokers[kind](text)
	if err != nil {
		return nil, nil, err
	}
	pipe, err := pipeOf(s.filterConfig())
	return s, pipe, err
}

// withBrokers adds the brokers to kinds. allowFile is broker.Secrets.AllowFile, and nil unless the grid
// is secured.
func withBrokers(kinds map[string]grid.SinkKind, cluster string, allowFile func(string) error) map[string]grid.SinkKind {
	for kind := range brokers {
		secrets := broker.Secrets{LookupEnv: os.LookupEnv, AllowFile: allowFile}
		if allowFile != nil {
			secrets.EnvPrefix = strings.ToUpper(kind) + "_"
		}
		kinds[kind] = grid.SinkKind{
			Hosted: true,
			Check: func(ctx context.Context, from grid.SinkSettings) error {
				s, _, err := parseBroker(kind, from.Config)
				if err != nil {
					return err
				}
				return s.check(ctx, &brokerMember{from, cluster, secrets})
			},
			Open: func(_ context.Context, from grid.SinkSettings) (datapump.Sink, error) {
				s, pipe, err := parseBroker(kind, from.Config)
				if err != nil {
					return nil, fmt.Errorf("the settings of the sink: %w (spacegrid sink alter %s --config)", err, from.Name)
				}
				sink, err := s.open(&brokerMember{from, cluster, secrets})
				switch {
				case err != nil:
					return nil, fmt.Errorf("member %s, the sink's host: %w", from.Member, err)
				case pipe == nil:
					return sink, nil
				}
				return filteredProducer{filteredSink{filter.Sink(sink, pipe, from.SpaceName).WithDefinitions(from.Definition), sink}, sink}, nil
			},
		}
	}
	return kinds
}

// filteredProducer is a filteredSink that also reports the broker's warnings.
type filteredProducer struct {
	filteredSink

	producer *producer.Sink
}

// Warnings forwards to the producer.
func (f filteredProducer) Warnings() []string { return f.producer.Warnings() }
