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

// readMarks returns the latest committed value of each record key up to the offset last, which must be
// that of a committed record.
func readMarks(ctx context.Context, c *Config, last int64) (map[string][]byte, error) {
	topic := c.marksTopic()
	client, err := c.newClient(kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(fetchWait),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().AtStart()}}))
	if err != nil {
		return nil, err
	}
	defer client.Close()
	records := map[string][]byte{}
	for {
		fetches := client.PollFetches(ctx)
		if ctx.Err() != nil {
			return nil, fmt.Errorf("read the marks topic %s: %w (check that it is being compacted and that no other producer writes to it)", topic, ctx.Err())
		}
		if err := fetches.Err(); err != nil {
			return nil, topicError(topic, err)
		}
		for r := range fetches.RecordsAll() {
			if r.Value == nil {
				delete(records, string(r.Key))
			} else {
				records[string(r.Key)] = bytes.Clone(r.Value) // so that the fetch's buffer can be freed
			}
			if r.Offset >= last {
				return records, nil
			}
		}
	}
}
