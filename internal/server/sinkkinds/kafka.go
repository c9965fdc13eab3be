package sinkkinds

import (
	"context"

	"github.com/spacegrid/spacegrid/datapump/filter"
	"github.com/spacegrid/spacegrid/internal/connect/broker"
	"github.com/spacegrid/spacegrid/internal/connect/kafka"
	"github.com/spacegrid/spacegrid/internal/connect/producer"
)

// kafkaSettings are the settings of a sink of kind kafka; see docs/kafka.md.
type kafkaSettings struct {
	Kafka    kafka.Config    `yaml:",inline"`
	Messages broker.Settings `yaml:",inline"`
	Filter   *filter.Config  `yaml:"filter"`
}

func parseKafka(text string) (brokerSettings, error) {
	s := new(kafkaSettings)
	if err := decodeSettings(text, s); err != nil {
		return nil, err
	}
	if err := s.Messages.Check(); err != nil {
		return nil, err
	}
	return s, s.Kafka.Check()
}

func (s *kafkaSettings) configOn(m *brokerMember) *kafka.Config {
	c := s.Kafka
	c.Cluster, c.Sink, c.Spaces, c.Term, c.Secrets = m.cluster, m.Name, m.Spaces, m.Term, m.secrets
	return &c
}

func (s *kafkaSettings) filterConfig() *filter.Config { return s.Filter }

func (s *kafkaSettings) check(ctx context.Context, m *brokerMember) error {
	return kafka.Verify(ctx, s.configOn(m))
}

func (s *kafkaSettings) open(m *brokerMember) (*producer.Sink, error) {
	log, err := kafka.Open(s.configOn(m))
	if err != nil {
		return nil, err
	}
	return producer.Open(producer.Config{
		Log: log, Encoder: broker.NewEncoder(s.Messages, broker.Kafka, m.cluster),
		Partitions: m.Partitions, Logger: m.Logger, Refence: m.Refence, Superseded: m.Superseded,
	}), nil
}
