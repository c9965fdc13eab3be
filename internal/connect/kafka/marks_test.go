//go:build proof

package kafka

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"runtime/metrics"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// The marks topic keeps transaction markers briefly, also if it exists already, unless its owner has
// chosen a time.
func TestMarkersExpire(t *testing.T) {
	s := SharedServer(t)
	t.Parallel()
	for _, x := range []struct {
		existing []string
		want     string
	}{
		{nil, "900000"},
		{[]string{"cleanup.policy", "compact", "segment.bytes", "16777216"}, "900000"},
		{[]string{"cleanup.policy", "compact", "delete.retention.ms", "7200000"}, "7200000"},
	} {
		c := s.config(t, "")
		if x.existing != nil {
			s.CreateTopic(t, c.marksTopic(), 1, x.existing...)
		}
		load(t, open(t, c))
		req := kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: c.marksTopic(), ConfigNames: []string{"delete.retention.ms"},
		}}}
		Eventually(t, func() error {
			resp, err := req.RequestWith(t.Context(), s.admin)
			Must(t, err)
			if got := *resp.Resources[0].Configs[0].Value; got != x.want {
				return fmt.Errorf("%q: delete.retention.ms is %s, want %s", x.existing, got, x.want)
			}
			return nil
		})
	}
}

// A read starts again if its position may be in another log, or if it could miss a tombstone.
func TestStaleReadStartsAgain(t *testing.T) {
	m, topic := marksReader{began: time.Now(), last: 9, records: map[string][]byte{}}, topicInfo{retention: time.Hour}
	for name, wrong := range map[string]bool{
		"in time":   !m.canContinue(topic, 10, m.began.Add(time.Hour-1)),
		"too late":  m.canContinue(topic, 10, m.began.Add(time.Hour)),
		"truncated": m.canContinue(topic, 9, m.began),
		"replaced":  m.canContinue(topicInfo{id: [16]byte{1}, retention: time.Hour}, 10, m.began),
	} {
		if wrong {
			t.Errorf("%s: the decision is wrong", name)
		}
	}
}

// allocationContext ends when the process has allocated up to a limit. It stands in for a deadline,
// and does not depend on the machine's speed.
type allocationContext struct {
	context.Context

	cancel context.CancelFunc
	limit  uint64
}

func (c allocationContext) Err() error {
	if allocatedBytes() > c.limit {
		c.cancel()
	}
	return c.Context.Err()
}

func allocatedBytes() uint64 {
	sample := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}

// A marks topic that one attempt cannot read is read in several, with the deletions and without the
// aborted transactions.
func TestTakeoverContinuesReading(t *testing.T) {
	const commits, attemptBytes = 24, 16 << 20
	s := SharedServer(t)
	c := s.config(t, "")
	s.CreateTopic(t, c.marksTopic(), 1, "cleanup.policy", "compact") // one segment, so it is never compacted
	l := open(t, c)
	load(t, l)
	filler, want := make([]byte, 1<<20), map[string][]byte{}
	rand.Read(filler)
	for i := range commits {
		key := fmt.Sprint(i)
		want[key] = []byte(key)
		Must(t, l.Commit(t.Context(), nil, map[string][]byte{key: want[key], "filler": filler}))
	}
	delete(want, "0")
	Must(t, l.Commit(t.Context(), nil, map[string][]byte{"0": nil, "filler": nil}))
	Must(t, l.client.BeginTransaction())
	Must(t, l.produce(t.Context(), l.marks.append(nil, statePrefix+"aborted", filler)))

	c.Term++
	l = open(t, c)
	for attempt := 1; ; attempt++ {
		ctx, cancel := context.WithTimeout(t.Context(), Patience)
		got, err := l.Load(allocationContext{ctx, cancel, allocatedBytes() + attemptBytes})
		cancel()
		if err != nil && attempt < commits {
			continue
		}
		if attempt == 1 || !maps.EqualFunc(got, want, bytes.Equal) {
			t.Errorf("attempt %d finds %d of %d keys: %v", attempt, len(got), len(want), err)
		}
		return
	}
}
