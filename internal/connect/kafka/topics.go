package kafka

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// marksSegmentBytes keeps a takeover short: Kafka never compacts the newest segment of a topic,
	// and its default is 1 GiB.
	marksSegmentBytes = 16 << 20
	// hostedSegmentBytes is the second choice. Confluent Cloud allows no less than 50 MiB.
	hostedSegmentBytes = 64 << 20
	// marksRetention is how long compaction keeps tombstones and the marker of each transaction, all of
	// which a takeover reads. Kafka's default is a day. It also bounds that read: see marksReader.
	marksRetention   = 15 * time.Minute
	retentionSetting = "delete.retention.ms"
	// verifyTimeout bounds how long Verify waits for the brokers.
	verifyTimeout = 3 * time.Second
	// createPause is the time between checks for a topic that was just created.
	createPause = 50 * time.Millisecond

	// The client accepts a limit for its batches only in this range.
	minBatchBytes, maxBatchBytes = 512, 64 << 20
)

var (
	errNoTopic      = errors.New("does not exist (create it)")
	errNotCompacted = errors.New("must have cleanup.policy=compact, or retention would delete the sink's watermarks and dead letters")
)

// topicInfo is what the brokers say about a topic.
type topicInfo struct {
	id         [16]byte // differs after a topic is deleted and created again
	partitions int32
	maxBytes   int32 // max.message.bytes, which bounds a batch of records
	compacted  bool  // cleanup.policy is compact alone
	err        error // why the topic cannot be used

	retention    time.Duration // delete.retention.ms
	ownRetention bool          // it is set on the topic, not inherited from the brokers
}

// Verify checks a configuration against the brokers, and creates nothing. It fails for a missing
// secret, a rejected login or certificate, and a marks topic that is not compacted. It accepts brokers
// that do not answer within 3 seconds, and missing topics or rights, because the sink waits for those.
func Verify(ctx context.Context, c *Config) error {
	if err := c.Check(); err != nil {
		return err
	}
	client, err := c.newClient()
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, verifyTimeout)
	defer cancel()
	_, err = describeMarks(ctx, client, c.marksTopic())
	if _, untrusted := errors.AsType[*tls.CertificateVerificationError](err); untrusted ||
		errors.Is(err, errNotCompacted) || errors.Is(err, kerr.SaslAuthenticationFailed) || errors.Is(err, kerr.UnsupportedSaslMechanism) {
		return err
	}
	return nil
}

// describeMarks describes the marks topic, and fails if it could lose marks.
func describeMarks(ctx context.Context, client *kgo.Client, name string) (topicInfo, error) {
	t, err := describeTopic(ctx, client, name)
	if err == nil {
		err = t.checkMarks(name)
	}
	return t, err
}

func (t topicInfo) checkMarks(name string) error {
	if t.err == nil && !t.compacted {
		return fmt.Errorf("the marks topic %s %w", name, errNotCompacted)
	}
	return t.err
}

// ensureMarks describes the marks topic, after creating it if it is missing. An existing one
// gets marksRetention, unless its owner has chosen a time.
func ensureMarks(ctx context.Context, client *kgo.Client, name string) (topicInfo, error) {
	t, err := describeMarks(ctx, client, name)
	if err == nil && !t.ownRetention && t.retention > marksRetention && shortenRetention(ctx, client, name) {
		t.retention = marksRetention
	}
	if !errors.Is(err, errNoTopic) {
		return t, err
	}
	if err := createMarks(ctx, client, name); err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
		return t, fmt.Errorf("create the marks topic %s: %w (create it with one partition and cleanup.policy=compact)", name, err)
	}
	// The brokers learn of a new topic a moment after the controller.
	for {
		if t, err = describeMarks(ctx, client, name); !errors.Is(err, errNoTopic) {
			return t, err
		}
		time.Sleep(createPause)
	}
}

// createMarks creates the marks topic with the best settings that the brokers' policy allows.
func createMarks(ctx context.Context, client *kgo.Client, name string) (err error) {
	for _, retention := range []time.Duration{marksRetention, 0} {
		for _, segmentBytes := range []int{marksSegmentBytes, hostedSegmentBytes, 0} {
			err = createCompacted(ctx, client, name, segmentBytes, retention)
			if !errors.Is(err, kerr.PolicyViolation) && !errors.Is(err, kerr.InvalidConfig) {
				return err
			}
		}
	}
	return err
}

// createCompacted creates a compacted topic with one partition. A zero setting is left to the brokers,
// and so is the replication factor.
func createCompacted(ctx context.Context, client *kgo.Client, name string, segmentBytes int, retention time.Duration) error {
	configs := []kmsg.CreateTopicsRequestTopicConfig{{Name: "cleanup.policy", Value: new("compact")}}
	if segmentBytes > 0 {
		configs = append(configs, kmsg.CreateTopicsRequestTopicConfig{Name: "segment.bytes", Value: new(strconv.Itoa(segmentBytes))})
	}
	if retention > 0 {
		configs = append(configs, kmsg.CreateTopicsRequestTopicConfig{Name: retentionSetting, Value: milliseconds(retention)})
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: name, NumPartitions: 1, ReplicationFactor: -1, Configs: configs}}
	resp, err := req.RequestWith(ctx, client)
	if err != nil || len(resp.Topics) != 1 {
		return err
	}
	err = kerr.ErrorForCode(resp.Topics[0].ErrorCode)
	if reason := resp.Topics[0].ErrorMessage; err != nil && reason != nil {
		return fmt.Errorf("%w The broker says: %s", err, *reason)
	}
	return err
}

// shortenRetention sets marksRetention, and reports whether that may have taken effect. The sink works
// without the right to do so, and a takeover that is slow then names the setting.
func shortenRetention(ctx context.Context, client *kgo.Client, name string) bool {
	req := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: retentionSetting, Value: milliseconds(marksRetention)}},
	}}}
	resp, err := req.RequestWith(ctx, client)
	return err != nil || len(resp.Resources) != 1 || resp.Resources[0].ErrorCode == 0
}

func milliseconds(d time.Duration) *string { return new(strconv.FormatInt(d.Milliseconds(), 10)) }

func describeTopic(ctx context.Context, client *kgo.Client, name string) (topicInfo, error) {
	topics, err := describeTopics(ctx, client, []string{name})
	if err != nil {
		return topicInfo{}, err
	}
	return topics[name], topics[name].err
}

// describeTopics describes at least one topic, and never creates one. The result has every name.
func describeTopics(ctx context.Context, client *kgo.Client, names []string) (map[string]topicInfo, error) {
	var (
		metadataReq kmsg.MetadataRequest
		configsReq  kmsg.DescribeConfigsRequest
	)
	for _, name := range names {
		metadataReq.Topics = append(metadataReq.Topics, kmsg.MetadataRequestTopic{Topic: &name})
		configsReq.Resources = append(configsReq.Resources, kmsg.DescribeConfigsRequestResource{
			ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name, ConfigNames: []string{"max.message.bytes", "cleanup.policy", retentionSetting},
		})
	}
	metadata, err := metadataReq.RequestWith(ctx, client)
	if err != nil {
		return nil, fmt.Errorf("ask the brokers for metadata: %w", err)
	}
	configs, err := configsReq.RequestWith(ctx, client)
	if err != nil {
		return nil, fmt.Errorf("ask the brokers for the settings of topics: %w", err)
	}
	topics := make(map[string]topicInfo, len(names))
	for _, m := range metadata.Topics {
		if m.Topic != nil {
			topics[*m.Topic] = topicInfo{id: m.TopicID, partitions: int32(len(m.Partitions)), err: kerr.ErrorForCode(m.ErrorCode)}
		}
	}
	for _, r := range configs.Resources {
		t := topics[r.ResourceName]
		if t.err == nil {
			t.err = kerr.ErrorForCode(r.ErrorCode)
		}
		for _, c := range r.Configs {
			switch {
			case c.Value == nil:
			case c.Name == "cleanup.policy":
				t.compacted = *c.Value == "compact"
			case c.Name == retentionSetting:
				ms, _ := strconv.ParseInt(*c.Value, 10, 64)
				t.retention = time.Duration(min(ms, math.MaxInt64/int64(time.Millisecond))) * time.Millisecond
				t.ownRetention = c.Source == kmsg.ConfigSourceDynamicTopicConfig
			case c.Name == "max.message.bytes":
				n, _ := strconv.Atoi(*c.Value)
				t.maxBytes = int32(min(max(n, minBatchBytes), maxBatchBytes))
			}
		}
		topics[r.ResourceName] = t
	}
	for _, name := range names {
		t := topics[name]
		if t.err == nil && (t.partitions == 0 || t.maxBytes == 0) {
			t.err = errors.New("the brokers did not describe it")
		}
		if t.err != nil {
			topics[name] = topicInfo{err: topicError(name, t.err)}
		}
	}
	return topics, nil
}

// topicError names the topic and, for the usual causes, the remedy.
func topicError(name string, err error) error {
	switch {
	case errors.Is(err, kerr.UnknownTopicOrPartition):
		return fmt.Errorf("topic %s %w", name, errNoTopic)
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return fmt.Errorf("topic %s: a right is missing (grant Write and DescribeConfigs, and on the marks topic also Read)", name)
	}
	return fmt.Errorf("topic %s: %w", name, err)
}
