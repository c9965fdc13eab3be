package kafka

import (
	"bytes"
	"maps"
	"strings"
	"testing"

	yaml "go.yaml.in/yaml/v3"
	"pgregory.net/rapid"
)

// Settings that cannot work are refused without a broker, and the error names what to change.
func TestBadSettingsAreRefused(t *testing.T) {
	const good = "brokers: [localhost:9092]\ntopic: shop.{space}\n"
	for _, c := range []struct{ settings, space, want string }{
		{good, "orders", ""},
		{"brokers: [localhost:9092]\ntopic: a:b", "orders", `"a:b" is not a topic name`},
		{good, strings.Repeat("x", 245), "is not a topic name"},
		{good + "marks_topic: shop.marks", "marks", "would be written to the marks topic"},
		{good + "marks_topic: a b", "orders", "marks_topic"},
		{good + "partitions: {shop.orders: 0}", "orders", "at least 1"},
		{good + "sasl: {mechanism: gssapi, user: grid, password: 'env:P'}", "orders", "scram-sha-512"},
		{good + "sasl: {mechanism: plain, user: grid, password: hunter2}", "orders", "sasl.password says where"},
		{good + "tls: {cert: 'file:cert.pem'}", "orders", "tls.key"},
		{"topic: all", "orders", "brokers"},
		{"brokers: [localhost]\ntopic: all", "orders", "host:port"},
		{"brokers: [localhost:9092]", "orders", "topic names"},
		{"brokers: [localhost:9092]\ntopic: shop.{key}", "orders", "is not a topic name"},
	} {
		config := Config{Spaces: []string{c.space}}
		if err := yaml.Unmarshal([]byte(c.settings), &config); err != nil {
			t.Fatal(err)
		}
		if err := config.Check(); (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q: got %v, want %q", c.settings, err, c.want)
		}
	}
}

// After any updates and takeovers, the compacted records decode to the state and hold nothing else.
func TestMarksFollowAMap(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		codec, topic, want := newMarksCodec("marks", 8), map[string][]byte{}, map[string][]byte{}
		for range 20 {
			key := rapid.SampledFrom([]string{"a", "a#0", "a#1"}).Draw(t, "key")
			var value []byte
			delete(want, key)
			if rapid.Bool().Draw(t, "set") {
				value = append([]byte{}, rapid.SliceOfN(rapid.Byte(), 0, 14).Draw(t, "value")...)
				want[key] = value
			}
			for _, r := range codec.append(nil, key, value) {
				if topic[string(r.Key)] = bytes.Clone(r.Value); r.Value == nil {
					delete(topic, string(r.Key))
				}
			}
			next := newMarksCodec("marks", 8)
			if got := next.decode(topic); !maps.EqualFunc(got, want, bytes.Equal) || len(want) == 0 && len(topic) > 0 {
				t.Fatalf("records %q decode to %q, want %q", topic, got, want)
			}
			if rapid.Bool().Draw(t, "takeover") {
				codec = next
			}
		}
	})
}
