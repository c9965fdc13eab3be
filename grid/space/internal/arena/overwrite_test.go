package arena

import (
	"bytes"
	"hash/maphash"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
)

func TestWhatNobodyHasIsWrittenOver(t *testing.T) {
	table := New(maphash.MakeSeed())
	put := func(version uint64, value string) {
		table.Peek([]byte("key"))
		table.Put([]byte("key"), Meta{Version: version, Order: 1, Deadline: int64(version), Extra: version}, []byte(value))
	}
	put(1, "one")
	put(2, "three")
	put(3, "2")
	if b := table.Bytes(); b.Garbage != 0 {
		t.Errorf("there are %d bytes of garbage", b.Garbage)
	}
	rec, _ := table.Get([]byte("key"))
	if err := same(rec, entry{"key", Meta{Version: 3, Order: 1, Deadline: 3, Extra: 3}, "2"}); err != nil {
		t.Error(err)
	}
}

// A record of the same size is not enough.
func TestAnotherFormIsNotWrittenOver(t *testing.T) {
	for _, m := range []Meta{{Deadline: 5, Kind: 1}, {Extra: 5}} {
		table := New(maphash.MakeSeed())
		table.Put([]byte("key"), Meta{Version: 1, Deadline: 7}, []byte("old"))
		m.Version = 2
		table.Put([]byte("key"), m, []byte("new"))
		rec, _ := table.Get([]byte("key"))
		if err := same(rec, entry{"key", m, "new"}); err != nil {
			t.Error(err)
		}
	}
}

func TestWhatSomebodyHasStays(t *testing.T) {
	key := []byte("key")
	first := func(all func(func(Record) bool)) (rec Record) {
		all(func(r Record) bool { rec = r; return false })
		return rec
	}
	ways := map[string]func(*Table) Record{
		"Get":     func(t *Table) Record { r, _ := t.Get(key); return r },
		"Find":    func(t *Table) Record { r, _ := t.Find(key); return r },
		"ByOrder": func(t *Table) Record { r, _ := t.ByOrder(1); return r },
		"Ascend":  func(t *Table) Record { return first(t.Ascend(0)) },
		"Image":   func(t *Table) Record { return first(t.Image().Ascend()) },
	}
	want := entry{"key", Meta{Version: 2, Order: 1}, "old"}
	origins := map[string]func(*Table){
		"put": func(t *Table) { t.Put(key, want.meta, []byte("old")) },
		"written over": func(t *Table) {
			t.Put(key, Meta{Version: 1, Order: 1}, nil)
			t.Put(key, want.meta, []byte("old"))
		},
		"filled": func(t *Table) {
			f := t.Fill()
			f.Add(key, want.meta, []byte("old"))
			f.Finish()
		},
	}
	for way, take := range ways {
		for origin, write := range origins {
			table := New(maphash.MakeSeed())
			write(table)
			rec := take(table)
			table.Put(key, Meta{Version: 3}, []byte("new"))
			if err := same(rec, want); err != nil {
				t.Errorf("%s, then %s: %v", origin, way, err)
			}
		}
	}
}

// A reader does not wait for a writer that stands still in the middle of a record.
func TestABusyRecordHasAStandIn(t *testing.T) {
	table := New(maphash.MakeSeed())
	table.Put([]byte("key"), Meta{Version: 1}, []byte("old"))
	table.Put([]byte("key"), Meta{Version: 2}, []byte("mid"))
	table.PutWith(new(StandIn), []byte("key"), &Meta{Version: 3}, []byte("new"))
	busy, _ := table.Peek([]byte("key"))
	busy.word().Or(markBusy)
	copy(busy.Value(), "ol")
	rec, _ := table.Get([]byte("key"))
	if err := same(rec, entry{"key", Meta{Version: 3}, "new"}); err != nil {
		t.Error(err)
	}
}

// Readers meet a record while it is written over. What they get is whole, not old, and stays as it is,
// although the writer has the same stand-in for another table in between.
func TestReadersMeetAnOverwrite(t *testing.T) {
	const writes = 200_000
	valueAt := func(version uint64) []byte { return bytes.Repeat([]byte{byte(version)}, 897+int(version%8)) }
	table := New(maphash.MakeSeed())
	table.Put(number(1), Meta{Version: 1}, valueAt(1))
	var (
		readers sync.WaitGroup
		done    atomic.Uint64
	)
	readers.Go(func() {
		var ahead Lookahead
		var held [4]Record
		for n := 0; done.Load() < writes; n++ {
			ahead.Add(table, number(1), n%2 == 0)
			before := done.Load()
			if held[n%len(held)], _ = table.Get(number(1)); held[n%len(held)].Version() < before {
				t.Errorf("version %d after %d was written", held[n%len(held)].Version(), before)
				return
			}
			for _, rec := range held[:min(n+1, len(held))] {
				if !bytes.Equal(rec.Value(), valueAt(rec.Version())) {
					t.Errorf("version %d has a foreign value", rec.Version())
					return
				}
			}
			runtime.Gosched()
		}
	})
	other, standIn := New(maphash.MakeSeed()), new(StandIn)
	for version := uint64(2); version <= writes; version++ {
		other.PutWith(standIn, number(1), &Meta{Version: version}, valueAt(version+1))
		table.PutWith(standIn, number(1), &Meta{Version: version}, valueAt(version))
		done.Store(version)
	}
	readers.Wait()
	mustAudit(t, table)
}
