package reader_test

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/spacegrid/spacegrid/datapump/sinktest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/disk/store"
	"github.com/spacegrid/spacegrid/reader"
)

// randomWrite writes or takes one of a few entries.
func randomWrite(rng *rand.Rand) space.Op {
	o := space.Op{Code: space.OpWrite, Space: 1, Key: fmt.Appendf(nil, "key-%02d", rng.IntN(24)), Value: []byte{byte(rng.IntN(256))}}
	if rng.IntN(4) == 0 {
		o.Code, o.Value = space.OpTake, nil
	}
	return o
}

// prepare prepares a few transactions over random keys. Some meet others and are not.
func prepare(src *sinktest.Source, history space.History, rng *rand.Rand) (prepared []space.TxnID) {
	for n := range uint64(8) {
		id := space.TxnID{Session: 7, Number: n + 1}
		c := space.Command{
			History: history, Session: space.SessionID(n + 1), Sequence: 1, Acked: 1, Deadline: space.Time(time.Hour),
			Ops: []space.Op{{Code: space.OpPrepare, Txn: id, Home: 4, Target: 1 << 60}},
		}
		for range 1 + rng.IntN(3) {
			c.Ops = append(c.Ops, randomWrite(rng))
		}
		if r := src.Apply(c); r.Code == space.OK {
			prepared = append(prepared, id)
		}
	}
	return prepared
}

// What was under way when a member stopped is loaded with what the store holds, here and
// over a stream, and ends as it would have ended without the stop.
func TestUnfinishedTransactionsAreLoaded(t *testing.T) {
	for seed := range uint64(50) {
		rng, history := rng(seed), space.History{4, 1}
		p := space.New(4, history)
		src := sinktest.SourceOf(p)
		src.Define(1)
		for range 60 {
			o := randomWrite(rng)
			o.Lease = time.Duration(rng.IntN(3)*20) * time.Millisecond
			src.Apply(space.Command{Ops: []space.Op{o}})
		}
		prepared := prepare(src, history, rng)
		s := openStore(t, vfs.NewMem())
		pump(t, s, src)
		at := space.Position{History: history, Seq: src.Last()}
		left := map[space.PartitionID]*store.Unfinished{4: {At: at, Index: 33, Clock: p.Clock(), Transactions: p.Unfinished()}}
		if err := s.Leave(left); err != nil {
			t.Fatal(err)
		}
		r := reader.New(s)
		if at, err := r.Positions(); err != nil || at[0].Unfinished != 33 {
			t.Fatalf("the store says it holds %+v, %v", at, err)
		}
		loaded, err := r.Load(t.Context(), 4, space.Beginning{History: space.History{4, 2}})
		if err != nil {
			t.Fatal(err)
		}
		var stream bytes.Buffer
		if _, err := r.Export(t.Context(), 4, &stream); err != nil {
			t.Fatal(err)
		}
		imported, err := reader.Import(&stream, space.Beginning{History: space.History{4, 2}})
		if err != nil {
			t.Fatal(err)
		}
		if len(prepared) == 0 {
			t.Fatalf("seed %d: all transactions are refused", seed)
		}
		for i, id := range prepared {
			end := space.Command{Ops: []space.Op{{Code: space.OpFinish, Txn: id, Flags: space.OpFlags(i%2) * space.FlagCommit}}}
			for _, q := range []*space.Partition{p, loaded, imported} {
				if r, err := space.DecodeReply(q.Apply(p.Clock(), &end)); err != nil || r.Code != space.OK {
					t.Fatalf("seed %d: transaction %d ends with %v, %v", seed, i, r.Code, err)
				}
			}
		}
		want := entries(p)
		for _, q := range []*space.Partition{loaded, imported} {
			if got := entries(q); !maps.Equal(got, want) {
				t.Fatalf("seed %d: it ends as\n%v\nwant\n%v", seed, got, want)
			}
		}
	}
}

// entries returns what a partition holds, but for the places in the order of their spaces:
// those of entries that are gone may be given out again after a cold start.
func entries(p *space.Partition) map[string]string {
	all := map[string]string{}
	img := p.Image()
	for _, def := range img.Definitions() {
		img.Scan(def.ID, func(e space.Entry) bool {
			all[fmt.Sprintf("%d/%s", def.ID, e.Key)] = fmt.Sprintf("%x of %d until %d", e.Value, e.Version, e.Deadline)
			return true
		})
	}
	return all
}

// Transactions belong to one state of the store: when it has gone on, they mean nothing.
func TestUnfinishedTransactionsBelongToOneState(t *testing.T) {
	s := openStore(t, vfs.NewMem())
	src := filled(4, 50)
	src.Define(1)
	pump(t, s, src)
	at := space.Position{History: src.Fence().History, Seq: src.Last()}
	leave := func(at space.Position) uint64 {
		t.Helper()
		if err := s.Leave(map[space.PartitionID]*store.Unfinished{4: {At: at, Index: 5}}); err != nil {
			t.Fatal(err)
		}
		return unfinishedAt(t, s)
	}
	if n := leave(at); n != 5 {
		t.Errorf("left at the store's own state, it is at %d", n)
	}
	src.Put(1, "one", "more")
	pump(t, s, src)
	if n := unfinishedAt(t, s); n != 0 {
		t.Errorf("after a change it is still at %d", n)
	}
	if n := leave(at); n != 0 {
		t.Errorf("left at a state that is over, it is at %d", n)
	}
	at.Seq = src.Last()
	leave(at)
	if err := s.Leave(nil); err != nil || unfinishedAt(t, s) != 0 {
		t.Errorf("a stop with nothing under way leaves what an earlier one did, %v", err)
	}
}

func unfinishedAt(t *testing.T, s *store.Store) uint64 {
	t.Helper()
	at, err := reader.New(s).Positions()
	if err != nil || len(at) != 1 {
		t.Fatal(at, err)
	}
	return at[0].Unfinished
}
