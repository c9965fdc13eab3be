// Package producertest runs the suite of datapump/sinktest over a producer.Log and a real broker.
package producertest

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/datapump/sinktest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/broker"
	"github.com/spacegrid/spacegrid/internal/connect/producer"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/structjson"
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
	open := func(t *testing.T) sinktest.Opened {
		return (&harness{t: t, to: create(t), offered: map[string]space.Entry{}}).open()
	}
	sinktest.Run(t, open)
	sinktest.RunStructures(t, open)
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
	sent := e
	if e.Kind.IsStructure() {
		sent.Value = structjson.AppendRoot(nil, e.Kind, e.Value)
	} else if e.Kind == space.KindFields {
		sent.Value, _ = msgp.AppendJSON(nil, e.Value) // the suite's fields are strings
	}
	h.offered[entryID(p, id, &sent)] = e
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

func (r offeringResync) WriteElements(ctx context.Context, def *space.Definition, changes []space.Change) error {
	return datapump.WriteElements(ctx, r.Resync, def, changes)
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
	elements := map[string][]space.Change{}
	for name, entries := range h.consume(p, elements) {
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
			for _, c := range elements[name+"/"+string(e.Key)] {
				c.Space, c.Key = defs[i].ID, e.Key
				content.Fold(&c)
			}
		}
	}
	return content, position
}

// consume returns the entries of a partition by space and key. It fails the test if a change of a key
// is repeated or out of order. It collects the changes of elements by space and key.
func (h *harness) consume(p space.PartitionID, elements map[string][]space.Change) map[string]map[string]space.Entry {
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
			maps.DeleteFunc(elements, func(at string, _ []space.Change) bool { return strings.HasPrefix(at, name+"/") })
		case headers["spacegrid-element"] != "":
			elements[name+"/"+string(m.Key)] = append(elements[name+"/"+string(m.Key)], h.elementChange(headers, m.Value))
		case space.Seq(seq) <= before:
			h.t.Fatalf("change %d of key %q follows change %d", seq, m.Key, before)
		case headers["spacegrid-deleted"] != "":
			delete(spaces[name], string(m.Key))
			delete(elements, name+"/"+string(m.Key))
		default:
			spaces[name][string(m.Key)] = space.Entry{Key: m.Key, Value: m.Value, Version: space.Seq(seq)}
		}
	}
	return spaces
}

// elementChange reads the message of a change of elements.
func (h *harness) elementChange(headers map[string]string, body []byte) space.Change {
	kind, err := structjson.ParseKind(headers["spacegrid-kind"])
	h.must(err)
	if headers["spacegrid-element"] == space.ElementPut.String() {
		x, err := structjson.ParseElement(kind, body)
		h.must(err)
		return space.Change{Op: space.ElementPut, Element: x.ID, Value: x.Value}
	}
	var ids map[string]json.RawMessage
	h.must(json.Unmarshal(body, &ids))
	if ids["through"] == nil {
		ids["through"] = ids["id"]
	}
	id := func(name string) []byte {
		x, err := structjson.ParseElement(kind, fmt.Appendf(nil, `{"id":%s,"bytes":""}`, ids[name]))
		h.must(err)
		return x.ID
	}
	return space.Change{Op: space.ElementsRemoved, Element: id("id"), Value: id("through")}
}
