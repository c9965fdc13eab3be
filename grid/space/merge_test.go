package space_test

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/proof/sweeptest"
)

// mergeStart is the stamp at which the tests of merges begin.
const mergeStart = space.Stamp(1_800_000_000 * time.Second)

var eventualDefinition = space.Definition{ID: 3, Name: "carts", Mode: space.Eventual, Origins: 1, Collisions: 2}

func newEventualPartition(tb testing.TB) *space.Partition {
	tb.Helper()
	p := space.New(0, space.History{1})
	for _, c := range []space.Command{
		space.LevelCommand(space.LevelOrigins), space.EpochCommand(int64(mergeStart)),
		space.DefineCommand(&space.Definition{ID: 1, Name: "origins", Shape: space.ShapeFields}),
		space.DefineCommand(&space.Definition{ID: 2, Name: "journal", Shape: space.ShapeFields}),
		space.DefineCommand(&eventualDefinition),
	} {
		if r, err := space.DecodeReply(p.Apply(1, &c)); err != nil || r.Code != space.OK {
			tb.Fatal(r.Code, err)
		}
	}
	return p
}

func mergeUpdates(tb testing.TB, p *space.Partition, now space.Stamp, updates []byte) space.MergeResult {
	tb.Helper()
	c := space.MergeCommand(eventualDefinition.ID, []byte("{0}"), now, updates)
	r, err := space.DecodeMergeResult(p.ApplyBytes(space.Time(now-mergeStart), c.Append(nil)))
	if err != nil {
		tb.Fatal(err)
	}
	return r
}

func encodeUpdate(origin space.OriginID, stamp space.Stamp, op space.Op, seen *space.Entry) []byte {
	op.Space = eventualDefinition.ID
	u := space.NewUpdate(&op, seen)
	u.Origin, u.Stamp = origin, stamp
	return u.Append(nil)
}

// modelCart is an entry in the model of merges. nil is an absent one.
type modelCart map[string]int64

func (c modelCart) encode() []byte {
	b := []byte{0x80}
	for name, n := range c {
		b, _ = msgp.SetField(nil, b, name, msgp.AppendInt(nil, n))
	}
	return b
}

// modelWrite is an update that keeps what its writer saw, instead of a hash of it.
type modelWrite struct {
	verb, field string // write, delete, set or add
	n           int64
	stamp       space.Stamp
	seen        modelCart
}

func (w *modelWrite) op(key string) space.Op {
	op := space.Op{Code: space.OpChange, Key: []byte(key), Kind: space.KindFields, Flags: space.FlagCreate}
	switch w.verb {
	case "write":
		op.Code, op.Flags, op.Value = space.OpWrite, 0, modelCart{w.field: w.n}.encode()
	case "delete":
		op.Code, op.Flags = space.OpTake, 0
	case "set":
		op.Mutations = []space.Mutation{{Code: space.MutSet, Field: w.field, Arg: msgp.AppendInt(nil, w.n)}}
	default:
		op.Mutations = []space.Mutation{{Code: space.MutAdd, Field: w.field, Arg: msgp.AppendInt(nil, w.n)}}
	}
	return op
}

// merge is the manual's table of rules. It returns the entry and its stamp afterwards, and whether
// something goes to the journal.
func (w *modelWrite) merge(now modelCart, stamp space.Stamp) (modelCart, space.Stamp, bool) {
	next := modelCart{}
	if w.verb != "write" {
		maps.Copy(next, now)
	}
	if w.verb == "add" {
		next[w.field] += w.n
		return next, stamp, false
	}
	next[w.field] = w.n
	nextStamp, unchanged := max(stamp, w.stamp), (now == nil) == (w.seen == nil) && maps.Equal(now, w.seen)
	switch w.verb {
	case "delete":
		next, nextStamp = nil, 0
	case "set":
		unchanged = now[w.field] == w.seen[w.field]
	}
	switch {
	case now == nil && w.seen != nil:
		return nil, 0, w.verb != "delete"
	case unchanged:
		return next, nextStamp, false
	case w.stamp > stamp:
		return next, nextStamp, true
	}
	return now, stamp, true
}

// Writers with outdated views and different clocks get the results of the documented rules, each
// update once however often it is proposed, and also from a replica that went through a snapshot.
func TestMergesFollowTheRules(t *testing.T) {
	const origins, keys, steps = 3, 2, 300
	for seed := range sweeptest.Count(uint64(10)) {
		r, p := rand.New(rand.NewPCG(seed, 0)), newEventualPartition(t)
		var history [keys][]modelCart
		var stamps [keys]space.Stamp
		var proposed []byte
		for k := range history {
			history[k] = []modelCart{nil}
		}
		for step := range steps {
			k, origin := r.IntN(keys), r.IntN(origins)
			key, now := strconv.Itoa(k), history[k][len(history[k])-1]
			w := modelWrite{
				verb: []string{"write", "delete", "set", "add"}[r.IntN(4)], field: []string{"a", "b"}[r.IntN(2)], n: int64(step+1) << 20,
				stamp: mergeStart + space.Stamp(10*step+33*origin), seen: history[k][max(0, len(history[k])-1-r.IntN(3))],
			}
			var seen *space.Entry
			switch {
			case w.verb == "add":
				w.n = 1
			case w.seen != nil:
				seen = &space.Entry{Kind: space.KindFields, Value: w.seen.encode()}
			case w.verb == "delete":
				continue
			}
			if r.IntN(10) == 0 {
				proposed = nil
			}
			proposed = append(proposed, encodeUpdate(space.OriginID(origin), w.stamp, w.op(key), seen)...)
			result := mergeUpdates(t, p, mergeStart+10*steps, proposed)
			want, stamp, collides := w.merge(now, stamps[k])
			history[k], stamps[k] = append(history[k], want), stamp
			e, code := p.Get(eventualDefinition.ID, []byte(key))
			if (code == space.OK) != (want != nil) || want != nil && !bytes.Equal(e.Value, want.encode()) || e.Stamp != stamp || (result.Collisions == 1) != collides {
				t.Fatalf("seed %d, step %d: %+v on %v gives %x at %d with %d collisions, want %v at %d", seed, step, w, now, e.Value, e.Stamp, result.Collisions, want, stamp)
			}
			if step%50 == 0 {
				p = throughSnapshot(t, p)
			}
		}
	}
}

func throughSnapshot(t *testing.T, p *space.Partition) *space.Partition {
	t.Helper()
	var b bytes.Buffer
	if err := p.Image().Export(&b); err != nil {
		t.Fatal(err)
	}
	restored, err := space.Restore(&b)
	if err != nil || restored.Image().Digest() != p.Image().Digest() {
		t.Fatalf("the restored partition differs: %v", err)
	}
	return restored
}

// The journal keeps its newest entries within both limits, and reports how many it dropped.
func TestTheJournalIsBounded(t *testing.T) {
	for size, want := range map[int]int{10: 1024, space.MaxEventualBytes: 31} {
		p, gone := newEventualPartition(t), &space.Entry{Value: []byte("gone")}
		var updates [][]byte
		for i := range want + want/2 {
			op := space.Op{Code: space.OpWrite, Key: []byte(strconv.Itoa(i)), Value: make([]byte, size)}
			updates = append(updates, encodeUpdate(1, mergeStart+space.Stamp(i), op, gone))
		}
		var total space.MergeResult
		for total.Done < len(updates) {
			r := mergeUpdates(t, p, mergeStart, bytes.Join(updates[total.Done:min(len(updates), total.Done+want/2+2)], nil))
			total.Done, total.Collisions, total.Dropped = total.Done+r.Done, total.Collisions+r.Collisions, total.Dropped+r.Dropped
		}
		var newest []byte
		p.Scan(eventualDefinition.Collisions, 0, func(e space.Entry) bool {
			newest, _ = msgp.Field(e.Value, "key")
			return true
		})
		kept := p.Count(eventualDefinition.Collisions)
		if kept != want || total.Collisions != len(updates) || total.Dropped != len(updates)-want || !bytes.HasSuffix(newest, []byte(strconv.Itoa(len(updates)-1))) {
			t.Errorf("values of %d bytes: %d entries are kept, the newest of key %s, after %+v", size, kept, newest, total)
		}
	}
}

// An update whose watermark may have expired is journalled, so that it cannot take effect twice.
func TestLateUpdatesAreNotApplied(t *testing.T) {
	p := newEventualPartition(t)
	add := encodeUpdate(1, mergeStart, space.Op{
		Code: space.OpChange, Key: []byte("n"), Flags: space.FlagCreate, Mutations: []space.Mutation{{Code: space.MutAdd, Arg: msgp.AppendInt(nil, 1)}},
	}, nil)
	var collisions []int
	for _, after := range []time.Duration{0, 24*time.Hour + time.Minute, 26 * time.Hour} {
		collisions = append(collisions, mergeUpdates(t, p, mergeStart+space.Stamp(after), add).Collisions)
	}
	if e, _ := p.Get(eventualDefinition.ID, []byte("n")); string(e.Value) != "1" || fmt.Sprint(collisions) != "[0 0 1]" {
		t.Errorf("the counter is %q, after %v collisions", e.Value, collisions)
	}
}

// A write through the log gets a stamp too, so an older update that has not seen it loses.
func TestWritesThroughTheLogAreStamped(t *testing.T) {
	p, op := newEventualPartition(t), space.Op{Code: space.OpWrite, Space: eventualDefinition.ID, Key: []byte("k"), Value: []byte("log")}
	p.Apply(space.Time(time.Minute), &space.Command{Ops: []space.Op{op}})
	op.Value = []byte("older")
	r := mergeUpdates(t, p, mergeStart+space.Stamp(time.Minute), encodeUpdate(1, mergeStart+space.Stamp(time.Second), op, nil))
	if e, _ := p.Get(op.Space, op.Key); string(e.Value) != "log" || e.Attempts != 0 || r.Collisions != 1 {
		t.Errorf("the entry is %+v, after %d collisions", e, r.Collisions)
	}
}

// Whatever passes validation can be merged.
func FuzzUpdate(f *testing.F) {
	w := modelWrite{verb: "set", field: "a", n: 1}
	f.Add(encodeUpdate(1, mergeStart, w.op("k"), &space.Entry{Kind: space.KindFields, Value: modelCart{"a": 2}.encode()}))
	f.Fuzz(func(t *testing.T, b []byte) {
		var u space.Update
		if rest, err := u.Decode(b); err == nil && u.Validate(&eventualDefinition) == nil {
			if r := mergeUpdates(t, newEventualPartition(t), mergeStart, b[:len(b)-len(rest)]); r.Done != 1 {
				t.Errorf("%+v", r)
			}
		}
	})
}
