package readers

import (
	"bytes"
	"encoding/binary"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// rereadModel is one entry in a real partition, a sink that writes its changed fields, a trigger that sets the field
// stamp, and a stream. Each of them advances on its own.
type rereadModel struct {
	*testing.T
	p    *space.Partition
	def  space.Definition
	keys waitingKeys

	row     map[string]any
	written space.Seq
	stamps  int64
}

var modelKey = []byte("k")

func newRereadModel(t *testing.T) *rereadModel {
	t.Helper()
	m := &rereadModel{T: t, p: space.New(0, space.History{1}), row: map[string]any{}}
	state := space.Definition{ID: 2, Name: "state", Shape: space.ShapeAny, Source: space.Source{ReadOnly: true}}
	m.def = space.Definition{ID: 1, Name: "t", Shape: space.ShapeFields, Source: space.Source{Reader: "r", Number: 7, State: state.ID}}
	for _, c := range []space.Command{space.LevelCommand(space.LevelTables), space.DefineCommand(&state), space.DefineCommand(&m.def)} {
		m.p.Apply(1, &c)
	}
	m.do(space.Op{Code: space.OpPutRow, Space: state.ID, Kind: space.KindFields, Key: []byte("{0}7"), Value: m.encode(map[string]any{"loaded": []any{int64(1)}})})
	m.keys = waitingKeys{source: &m.def.Source, policy: &rereadPolicy{all: true}, at: []space.Position{{History: space.History{1}}}}
	m.keys.forget()
	return m
}

func (m *rereadModel) encode(v any) []byte {
	b, err := msgp.AppendValue(nil, v)
	if err != nil {
		m.Fatal(err)
	}
	return b
}

func (m *rereadModel) do(op space.Op) *space.Result {
	reply, err := space.DecodeReply(m.p.Apply(1, &space.Command{Ops: []space.Op{op}}))
	if err != nil || reply.Err() != nil {
		m.Fatal(err, reply.Err())
	}
	return &reply.Results[0]
}

func (m *rereadModel) add(name string, n int64) {
	m.do(space.Op{
		Code: space.OpChange, Space: 1, Kind: space.KindFields, Key: modelKey, Flags: space.FlagCreate,
		Mutations: []space.Mutation{{Code: space.MutAdd, Field: name, Arg: m.encode(n)}},
	})
}

// after returns the change that follows one, or nil.
func (m *rereadModel) after(seq space.Seq) *space.Change {
	changes, _ := m.p.Changelog().Read(nil, seq, 1)
	if len(changes) == 0 {
		return nil
	}
	return &changes[0]
}

func (m *rereadModel) stepSink() bool {
	c := m.after(m.written)
	if c == nil {
		return false
	}
	if m.written = c.Seq; c.Space == 1 && m.def.Source.WritesBack(c) {
		for name, value := range msgp.EachField(c.Value) {
			if !bytes.Equal(value, field(c.Before, string(name))) {
				m.row[string(name)], _ = msgp.Decode(value)
			}
		}
		m.stamps++
		m.row["stamp"] = m.stamps
	}
	return true
}

func (m *rereadModel) stepStream() bool {
	c := m.after(m.keys.at[0].Seq)
	if c == nil {
		return false
	}
	if m.keys.at[0].Seq = c.Seq; c.Space == 1 {
		m.keys.note(0, c)
	}
	return true
}

func (m *rereadModel) readRow() *source.Reread {
	return &source.Reread{
		Watermarks: map[space.PartitionID]space.Position{0: {History: space.History{1}, Seq: m.written}},
		Rows:       map[string]source.Row{"k": {Key: modelKey, Value: m.encode(m.row)}},
	}
}

// round reads the row again, and calls between before each of its further steps.
func (m *rereadModel) round(between func()) {
	found := m.readRow()
	between()
	found.Rows = m.readRow().Rows // they may be newer than the watermarks
	between()
	e, _ := m.p.Get(1, modelKey)
	e.Key, e.Value = modelKey, slices.Clone(e.Value)
	between()
	if v, _ := m.keys.judge(&m.def, &e, found, time.Now()); v != nil {
		between()
		result := m.do(v.op)
		between()
		m.keys.conclude(v, result, time.Now())
	}
}

// However clients, the sink, the stream and the rounds interleave, no addition is lost, even if values recur. In the
// end the entry equals its row, and no patch has reached the sink.
func TestRereadingLosesNoWrite(t *testing.T) {
	for seed := range uint64(300) {
		m, random := newRereadModel(t), rand.New(rand.NewPCG(seed, 0))
		sums, writes := map[string]int64{}, int64(0)
		between := func() {
			for range random.IntN(5) {
				switch name, n := strconv.Itoa(random.IntN(2)), 2*random.Int64N(2)-1; random.IntN(5) {
				case 0:
					m.add(name, n)
					sums[name], writes = sums[name]+n, writes+1
				case 1, 2:
					m.stepSink()
				default:
					m.stepStream()
				}
			}
		}
		for range 40 {
			m.round(between)
		}
		for m.stepSink() || m.stepStream() || len(m.keys.keys) > 0 {
			m.round(func() {})
		}
		e, _ := m.p.Get(1, modelKey)
		want := map[string]any{"stamp": writes}
		for name, sum := range sums {
			want[name] = sum
		}
		if !bytes.Equal(e.Value, m.encode(want)) || !bytes.Equal(e.Value, m.encode(m.row)) {
			got, _ := msgp.Decode(e.Value)
			t.Fatalf("seed %d: the entry is %v, the row %v, want %v", seed, got, m.row, want)
		}
	}
}

// Nothing is taken from a database that is behind the entry, has another history, or holds a dead letter of the key.
func TestUnreliableRowsAreNotTaken(t *testing.T) {
	for name, spoil := range map[string]func(*source.Reread){
		"reliable": func(*source.Reread) {},
		"behind": func(r *source.Reread) {
			r.Watermarks[0] = space.Position{History: space.History{1}, Seq: r.Watermarks[0].Seq - 1}
		},
		"other history": func(r *source.Reread) {
			r.Watermarks[0] = space.Position{History: space.History{2}, Seq: r.Watermarks[0].Seq}
		},
		"in a resync": func(r *source.Reread) { clear(r.Watermarks) },
		"held":        func(r *source.Reread) { r.Held = map[string]bool{"k": true} },
	} {
		m := newRereadModel(t)
		for m.add("n", 1); m.stepSink() || m.stepStream(); {
		}
		found := m.readRow()
		spoil(found)
		e, _ := m.p.Get(1, modelKey)
		if v, _ := m.keys.judge(&m.def, &e, found, time.Now()); (v != nil) != (name == "reliable") || len(m.keys.keys) != 1 {
			t.Errorf("%s: %+v", name, v)
		}
	}
}

// At their limits, waiting keys make way for a sweep, and keys without a row are still counted.
func TestLimitsOfWaitingKeys(t *testing.T) {
	w := &newRereadModel(t).keys
	add := func(n int) string {
		key := string(binary.AppendUvarint(nil, uint64(n)))
		w.add(0, key, 1)
		return key
	}
	for n := range maxDiffering + 5 {
		w.block(add(n), obstacleNoRow, time.Now())
	}
	if c := w.census(); len(w.keys) != maxDiffering || c.count[obstacleNoRow] != maxDiffering+5 || c.example[obstacleNoRow] != slices.Min(slices.Collect(maps.Keys(w.keys))) {
		t.Errorf("%d keys, %+v", len(w.keys), c)
	}
	epoch := w.epoch
	for n := range maxWaitingKeys + 1 {
		add(n)
	}
	if len(w.keys) != 1 || w.epoch == epoch {
		t.Errorf("%d keys in epoch %d", len(w.keys), w.epoch)
	}
}
