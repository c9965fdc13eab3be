package sinkkinds

import (
	"context"
	"errors"

	"github.com/spacegrid/spacegrid/datapump/filter"
	"github.com/spacegrid/spacegrid/internal/connect/broker"
	"github.com/spacegrid/spacegrid/internal/connect/producer"
	"github.com/spacegrid/spacegrid/writer/nats"
)

// natsSettings are the settings of a sink of kind nats; see docs/nats.md.
type natsSettings struct {
	broker.Settings `yaml:",inline"`

	URL         string         `yaml:"url"`
	Stream      string         `yaml:"stream"`
	Subject     string         `yaml:"subject"`
	TLS         *broker.TLS    `yaml:"tls"`
	User        string         `yaml:"user"`
	Password    broker.Secret  `yaml:"password"`
	Token       broker.Secret  `yaml:"token"`
	Credentials broker.Secret  `yaml:"credentials"`
	Filter      *filter.Config `yaml:"filter"`
}

func parseNATS(text string) (brokerSettings, error) {
	s := new(natsSettings)
	if err := decodeSettings(text, s); err != nil {
		return nil, err
	}
	// The references stand in for the secrets.
	c, err := s.config(func(setting string, secret broker.Secret) ([]byte, error) {
		return []byte(secret), secret.Check(setting)
	})
	if err = errors.Join(err, s.TLS.Check()); err != nil {
		return nil, err
	}
	c.Name = "check"
	sink, err := nats.Open(c) // it does not connect
	if err != nil {
		return nil, err
	}
	return s, sink.(*producer.Sink).Close()
}

// config returns the part of the configuration that the settings decide, without TLS.
func (s *natsSettings) config(load func(string, broker.Secret) ([]byte, error)) (c nats.Config, failed error) {
	resolve := func(setting string, secret broker.Secret) []byte {
		if secret == "" {
			return nil
		}
		value, err := load(setting, secret)
		failed = errors.Join(failed, err)
		return value
	}
	c = nats.Config{
		URL: s.URL, Stream: s.Stream, Subject: s.Subject, Format: string(s.Format), Schemas: s.Schemas, User: s.User,
		Password: string(resolve("password", s.Password)), Token: string(resolve("token", s.Token)), Credentials: resolve("credentials", s.Credentials),
	}
	return c, failed
}

func (s *natsSettings) configOn(m *brokerMember) (nats.Config, error) {
	c, err := s.config(m.secrets.Load)
	if err == nil {
		c.TLS, err = s.TLS.Load(m.secrets)
	}
	c.Cluster, c.Name, c.Partitions, c.Term = m.cluster, m.Name, m.Partitions, m.Term
	c.Logger, c.Refence, c.Superseded = m.Logger, m.Refence, m.Superseded
	return c, err
}

func (s *natsSettings) filterConfig() *filter.Config { return s.Filter }

func (s *natsSettings) check(ctx context.Context, m *brokerMember) error {
	c, err := s.configOn(m)
	if err != nil {
		return err
	}
	return nats.Check(ctx, c)
}

func (s *natsSettings) open(m *brokerMember) (*producer.Sink, error) {
	c, err := s.configOn(m)
	if err != nil {
		return nil, err
	}
	sink, err := nats.Open(c)
	if err != nil {
		return nil, err
	}
	return sink.(*producer.Sink), nil
}
