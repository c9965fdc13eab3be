// Package producertest runs the suite of datapump/sinktest over a producer.Log and a real broker.
package producertest

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"sync"
	"testing"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/datapump/sinktest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/broker"
	"github.com/spacegrid/spacegrid/internal/producer"
)

// Destination is an empty topic or stream.
type Destination struct {
	Protocol broker.Protocol
	// Open returns a Log for a host with the given term.
	Open func(term uint64) producer.Log
	// Consume returns all committed messages, oldest first, with the entry's key as Key.
	Consume func() []broker.Message
}

// Run checks a Log against the contract of sinks. create is called for each check.
func Run(t *testing.T, create func(*testing.T) Destination) {
	sinktest.Run(t, func(t *testing.T) sinktest.Opened {
		return (&harness{t: t, to: create(t), offered: map[string]space.Entry{}}).open()
	})
}

// harness reads a sink's content back from its messages. The suite also compares an entry's order,
// deadline and attempts, which no message carries, so those are remembered from what was offered.
type harness struct {
	*producer.Sink

	t    *testing.T
	to   Destination
	term uint64

	mu      sync.Mutex // guards offered
	offered map[string]space.Entry
}

func (h *harness) open() sinktest.Opened {
	h.term++
	sink := producer.Open(producer.Config{
		Log: h.to.Open(h.term), Encoder: broker.NewEncoder(broker.Settings{Format: broker.Value}, h.to.Protocol, ""),
	})
	h.Sink = sink
	h.t.Cleanup(func() { h.must(sink.Close()) })
	return sinktest.Opened{Sink: h, Read: h.read, Reopen: func() sinktest.Opened {
		h.must(sink.Close())
		return h.open()
	}}
}

func (h *harness) must(err error) {
	h.t.Helper()
	if err != nil {
		h.t.Fatal(err)
	}
}

func entryID(p space.PartitionID, id space.ID, e *space.Entry) string {
	return fmt.Sprintf("%d %d %d %q %q", p, id, e.Version, e.Key, e.Value)
}

func (h *harness) offer(p space.PartitionID, id space.ID, e space.Entry) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.offered[entryID(p, id, &e)] = e
}

func (h *harness) offerChange(p space.PartitionID, c *space.Change) {
	h.offer(p, c.Space, space.Entry{
		Key: c.Key, Value: c.Value, Kind: c.Kind, Version: c.Seq, Order: c.Order, Deadline: c.Deadline, Attempts: c.Attempts,
	})
}

func (h *harness) offerLetters(p space.PartitionID, dead []datapump.DeadLetter) {
	for i := range dead {
		if c, _, err := space.DecodeChange(dead[i].Change); err == nil {
			h.offerChange(p, &c)
		}
	}
}

// Apply implements datapump.Sink.
func (h *harness) Apply(ctx context.Context, b *datapump.Batch) error {
	for _, s := range b.Sections {
		for i := range s.Changes {
			h.offerChange(s.Partition, &s.Changes[i])
		}
		h.offerLetters(s.Partition, s.Dead)
	}
	return h.Sink.Apply(ctx, b)
}

// BeginResync implements datapump.Resyncer.
func (h *harness) BeginResync(ctx context.Context, to datapump.Target) (datapump.Resync, error) {
	r, err := h.Sink.BeginResync(ctx, to)
	return offeringResync{r, h, to.Partition}, err
}

type offeringResync struct {
	datapump.Resync

	h         *harness
	partition space.PartitionID
}

func (r offeringResync) Write(ctx context.Context, def *space.Definition, entries []space.Entry) error {
	for _, e := range entries {
		r.h.offer(r.partition, def.ID, e)
	}
	return r.Resync.Write(ctx, def, entries)
}

func (r offeringResync) Finish(ctx context.Context, dead []datapump.DeadLetter) error {
	r.h.offerLetters(r.partition, dead)
	return r.Resync.Finish(ctx, dead)
}

// read folds the messages of a partition as a consumer would.
func (h *harness) read(p space.PartitionID) (sinktest.Content, space.Position) {
	position, defs, err := h.Progress(h.t.Context(), p)
	h.must(err)
	content := sinktest.Content{}
	for i := range defs {
		content.Define(&defs[i])
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for name, entries := range h.consume(p) {
		i := slices.IndexFunc(defs, func(d space.Definition) bool { return d.Name == name })
		for _, e := range entries {
			if i < 0 {
				h.t.Fatalf("consumers have key %q of space %s, which is gone", e.Key, name)
			}
			whole, ok := h.offered[entryID(p, defs[i].ID, &e)]
			if !ok {
				h.t.Fatalf("consumers have %q = %q at version %d, which was never offered", e.Key, e.Value, e.Version)
			}
			content.Put(defs[i].ID, whole)
		}
	}
	return content, position
}

// consume returns the entries of a partition by space and key. It fails the test if a change of a key
// is repeated or out of order.
func (h *harness) consume(p space.PartitionID) map[string]map[string]space.Entry {
	spaces := map[string]map[string]space.Entry{}
	for _, m := range h.to.Consume() {
		headers := map[string]string{}
		for _, header := range m.Headers {
			headers[header.Name] = header.Value
		}
		if headers["spacegrid-partition"] != strconv.Itoa(int(p)) {
			continue
		}
		name, err := url.PathUnescape(headers["spacegrid-space"])
		h.must(err)
		seq, err := strconv.ParseUint(headers["spacegrid-seq"], 10, 64)
		h.must(err)
		if spaces[name] == nil {
			spaces[name] = map[string]space.Entry{}
		}
		switch before := spaces[name][string(m.Key)].Version; {
		case headers["spacegrid-reset"] != "":
			delete(spaces, name)
		case space.Seq(seq) <= before:
			h.t.Fatalf("change %d of key %q follows change %d", seq, m.Key, before)
		case headers["spacegrid-deleted"] != "":
			delete(spaces[name], string(m.Key))
		default:
			spaces[name][string(m.Key)] = space.Entry{Key: m.Key, Value: m.Value, Version: space.Seq(seq)}
		}
	}
	return spaces
}
