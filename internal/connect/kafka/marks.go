package kafka

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// maxChunkBytes bounds the value of one record in the marks topic.
	maxChunkBytes = 256 << 10
	// fetchWait is how long a broker may hold a fetch that finds nothing. Closing a client waits for it.
	fetchWait = 100 * time.Millisecond
)

// marksCodec maps a key-value state to records in partition 0 of the marks topic. A dead letter can be
// larger than Kafka allows for a record, which may be why it is one. So a value is split into chunks,
// with the record keys "KEY#0", "KEY#1" and so on.
type marksCodec struct {
	topic      string
	chunkBytes int
	chunks     map[string]int // of the stored values that have more than one
}

func newMarksCodec(topic string, maxBytes int32) *marksCodec {
	return &marksCodec{topic: topic, chunkBytes: min(int(maxBytes)/2, maxChunkBytes), chunks: map[string]int{}}
}

func chunkKey(key string, i int) string { return key + "#" + strconv.Itoa(i) }

// append appends the records that set a key, or delete it if value is nil.
func (m *marksCodec) append(dst []*kgo.Record, key string, value []byte) []*kgo.Record {
	n := 0
	for ; value != nil && (n == 0 || len(value) > 0); n++ {
		size := min(len(value), m.chunkBytes)
		dst = append(dst, &kgo.Record{Topic: m.topic, Key: []byte(chunkKey(key, n)), Value: value[:size]})
		value = value[size:]
	}
	for i := n; i < max(m.chunks[key], 1); i++ {
		dst = append(dst, &kgo.Record{Topic: m.topic, Key: []byte(chunkKey(key, i))})
	}
	delete(m.chunks, key)
	if n > 1 {
		m.chunks[key] = n
	}
	return dst
}

// appendJSON is append for a struct of plain fields.
func (m *marksCodec) appendJSON(dst []*kgo.Record, key string, value any) []*kgo.Record {
	encoded, err := json.Marshal(value)
	if err != nil {
		panic(err)
	}
	return m.append(dst, key, encoded)
}

// decode returns the state, given the latest value of each record key that is not deleted.
func (m *marksCodec) decode(records map[string][]byte) map[string][]byte {
	state := map[string][]byte{}
	for recordKey, value := range records {
		key, first := strings.CutSuffix(recordKey, "#0")
		if !first {
			continue
		}
		for n := 1; records[chunkKey(key, n)] != nil; n++ {
			value = append(value, records[chunkKey(key, n)]...)
			m.chunks[key] = n + 1
		}
		state[key] = value
	}
	return state
}

// marksReader reads the marks topic. It keeps its position between the attempts at a takeover, so that
// a long topic is read although each attempt has a deadline.
type marksReader struct {
	topicID    [16]byte
	began      time.Time
	next, last int64 // offsets
	records    map[string][]byte
}

// canContinue reports whether what has been read is still valid for an attempt that ends at deadline.
// It is not if the topic was replaced or truncated, or if compaction may remove the tombstone of a
// record that has been read.
func (m *marksReader) canContinue(t topicInfo, last int64, deadline time.Time) bool {
	return m.records != nil && m.topicID == t.id && m.last < last && deadline.Sub(m.began) < t.retention
}

// read returns the latest committed value of each record key up to the offset last, which must be
// that of a committed record.
func (m *marksReader) read(ctx context.Context, c *Config, t topicInfo, last int64) (map[string][]byte, error) {
	topic, from := c.marksTopic(), kgo.NewOffset().At(m.next)
	if deadline, ok := ctx.Deadline(); !ok || !m.canContinue(t, last, deadline) {
		*m, from = marksReader{topicID: t.id, began: time.Now(), records: map[string][]byte{}}, kgo.NewOffset().AtStart()
	}
	m.last = last
	// Control records advance the position where compaction has left only transaction markers.
	client, err := c.newClient(kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(), kgo.FetchMaxWait(fetchWait),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: from}}))
	if err != nil {
		return nil, err
	}
	defer client.Close()
	for {
		fetches := client.PollFetches(ctx)
		if ctx.Err() != nil {
			return nil, fmt.Errorf("read the marks topic %s, at offset %d of %d: %w (the sink tries again; check that the topic is being compacted, "+
				"with %s=%d, and that no other producer writes to it)", topic, m.next, last, ctx.Err(), retentionSetting, marksRetention.Milliseconds())
		}
		if err := fetches.Err(); err != nil {
			*m = marksReader{} // the error may be that the log has lost records
			return nil, topicError(topic, err)
		}
		for r := range fetches.RecordsAll() {
			m.next = r.Offset + 1
			switch {
			case r.Attrs.IsControl():
				continue
			case r.Value == nil:
				delete(m.records, string(r.Key))
			default:
				m.records[string(r.Key)] = bytes.Clone(r.Value) // so that the fetch's buffer can be freed
			}
			if r.Offset >= last {
				return m.records, nil
			}
		}
	}
}
