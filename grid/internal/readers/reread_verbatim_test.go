package readers

import (
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
)

// verbatimModel is a rereadModel of a followed table that stores all values as they are.
type verbatimModel struct{ *rereadModel }

// stream passes all changes to the keys.
func (m verbatimModel) stream() {
	for c := m.after(m.keys.at[0].Seq); c != nil; c = m.after(c.Seq) {
		if c.Space == m.def.ID {
			m.keys.note(0, c)
		}
		m.keys.at[0].Seq = c.Seq
	}
}

// poll passes on the standing of a sink that has written everything, after some edits.
func (m verbatimModel) poll(edits ...func(*standing)) {
	marks := map[space.PartitionID]space.Position{0: {History: space.History{1}, Seq: m.p.Changelog().Last()}}
	s := &standing{watermarks: marks, generation: "1", verbatim: func([]byte) bool { return true }}
	for _, edit := range edits {
		edit(s)
	}
	m.keys.settleVerbatim(s)
}

// The watermark alone settles a client's write, unless something may have made its row differ from its entry.
func TestWatermarkSettlesOnlyVerbatimWrites(t *testing.T) {
	write := func(m verbatimModel) { m.add("n", 1); m.stream() }
	letters := func(s *standing) { s.letters = true }
	for name, c := range map[string]struct {
		run  func(verbatimModel)
		read bool
	}{
		"two writes": {func(m verbatimModel) { write(m); write(m) }, false},
		"a write that the sink lacks at first": {func(m verbatimModel) {
			write(m)
			if m.poll(func(s *standing) { s.watermarks[0] = space.Position{History: space.History{1}} }); len(m.keys.keys) != 1 {
				m.Error("the key does not wait for the sink")
			}
		}, false},
		"a write after the letters have gone": {func(m verbatimModel) { m.poll(letters); m.poll(); write(m) }, false},
		"a named key":                         {func(m verbatimModel) { write(m); m.keys.name(modelKey, true) }, true},
		"dead letters":                        {func(m verbatimModel) { write(m); m.poll(letters) }, true},
		"a resync":                            {func(m verbatimModel) { write(m); m.poll(func(s *standing) { clear(s.watermarks) }) }, true},
		"a migration":                         {func(m verbatimModel) { write(m); m.keys.policy.reread = []string{"n"} }, true},
		"a table that is not followed":        {func(m verbatimModel) { write(m); m.keys.policy.follows = false }, true},
		"another generation":                  {func(m verbatimModel) { m.poll(func(s *standing) { s.generation = "0" }); write(m) }, true},
		"another generation before the stream has the write": {func(m verbatimModel) {
			m.poll(func(s *standing) { s.generation = "0" })
			m.add("n", 1)
			m.poll()
			m.stream()
		}, true},
		"a delete": {func(m verbatimModel) {
			write(m)
			m.poll()
			m.do(space.Op{Code: space.OpTake, Space: 1, Key: modelKey})
			m.stream()
		}, true},
		"a change by the reader": {func(m verbatimModel) {
			write(m)
			m.do(space.Op{Code: space.OpPutRow, Space: 1, Target: 7, Kind: space.KindFields, Key: modelKey, Value: m.encode(map[string]any{"n": int64(5)})})
			m.stream()
		}, true},
		"a patch that has overtaken the write": {func(m verbatimModel) {
			m.keys.name(modelKey, true)
			m.keys.reading = m.keys.namings
			m.add("n", 1)
			v := &verdict{key: string(modelKey), waiting: m.keys.keys[string(modelKey)], complete: true, applied: m.p.Changelog().Last() + 1}
			m.keys.conclude(v, &space.Result{}, time.Now())
			m.stream()
		}, true},
		"a claim that has kept a row from its entry": {func(m verbatimModel) {
			m.keys.name(modelKey, true)
			m.keys.block(string(modelKey), obstacleClaim, time.Now())
			write(m)
		}, true},
		"a claim that has hidden an entry": {func(m verbatimModel) {
			m.keys.addSwept(0, &space.Entry{Key: modelKey})
			v := &verdict{key: string(modelKey), waiting: m.keys.keys[string(modelKey)]}
			m.keys.judgeRow(&m.def, &space.Entry{Key: modelKey}, &source.Reread{}, v, time.Now())
			write(m)
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			m := verbatimModel{newRereadModel(t)}
			m.keys.policy.follows = true
			m.stream()
			m.poll()
			c.run(m)
			m.poll()
			if read := m.keys.needsRows(); read != c.read || !read && len(m.keys.keys) > 0 {
				t.Errorf("%d keys wait, and their rows are read: %t", len(m.keys.keys), read)
			}
		})
	}
}
