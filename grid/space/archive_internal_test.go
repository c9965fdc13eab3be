package space

import (
	"bytes"
	"context"
	"fmt"
	"sync"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space/internal/cutmap"
)

// limited returns a partition with a space of a memory limit, whose store has nothing.
func limited(t *testing.T) *Partition {
	p := New(1, History{1})
	do(t, p, SinkCommand(Sink{ID: StoreSink, Name: "store", Required: true}))
	do(t, p, DefineCommand(&Definition{ID: 1, Name: "x", MemoryLimit: 1 << 20}))
	return p
}

func do(t *testing.T, p *Partition, c Command) {
	t.Helper()
	if r, err := DecodeReply(p.Apply(0, &c)); err != nil || r.Code != OK {
		t.Fatalf("%+v: %v, %v", c.Ops, r.Code, err)
	}
}

func (p *Partition) writeAndTake(t *testing.T, key string) {
	t.Helper()
	do(t, p, Command{Ops: []Op{{Code: OpWrite, Space: 1, Key: []byte(key)}}})
	do(t, p, Command{Ops: []Op{{Code: OpTake, Space: 1, Key: []byte(key)}}})
}

func restored(t *testing.T, p *Partition) *Partition {
	t.Helper()
	var b bytes.Buffer
	if err := p.Image().Export(&b); err != nil {
		t.Fatal(err)
	}
	q, err := Restore(&b)
	if err != nil {
		t.Fatal(err)
	}
	return q
}

// A reader beside Apply never finds an entry missing while it goes to the archive or comes back.
func TestGetBesideTheOnlyArchivedEntry(t *testing.T) {
	p, key := limited(t), []byte("k")
	do(t, p, Command{Ops: []Op{{Code: OpWrite, Space: 1, Key: key}}})
	e, _ := p.Get(1, key)
	do(t, p, TrimCommand(Trim{Floor: e.Version, Watermarks: []Watermark{{Sink: StoreSink, Seq: e.Version}}}))
	archive, load := ArchiveCommand(1, []uint64{e.Order}), LoadCommand(1, e.Version, []Stored{{Key: key, Found: true, Entry: e}})
	var reader sync.WaitGroup
	defer reader.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	reader.Go(func() {
		for ctx.Err() == nil {
			if _, code := p.Get(1, key); code != OK && code != CodeArchived {
				t.Errorf("Get: %v", code)
				return
			}
		}
	})
	for range 20_000 {
		do(t, p, archive)
		if !p.Archived(1, key) {
			t.Fatal("the entry was not archived")
		}
		do(t, p, load)
	}
}

// TestADroppedSpaceLeavesNoAbsentKeys: a snapshot that names them could not be read.
func TestADroppedSpaceLeavesNoAbsentKeys(t *testing.T) {
	p := limited(t)
	do(t, p, DefineCommand(&Definition{ID: 2, Name: "y", MemoryLimit: 1 << 20}))
	p.writeAndTake(t, "a")
	do(t, p, DropCommand(2))
	if cutmap.Len(&p.absent.keys) != 1 {
		t.Error("the end of one space forgets what is known of another")
	}
	do(t, p, DropCommand(1))
	if n, m := cutmap.Len(&p.absent.keys), len(p.absent.order); n+m != 0 {
		t.Errorf("%d absent keys are left, %d in order", n, m)
	}
	restored(t, p)
}

// TestAbsentKeysOfNoSpace: snapshots of earlier versions have them, and can be read.
func TestAbsentKeysOfNoSpace(t *testing.T) {
	p := limited(t)
	p.writeAndTake(t, "a")
	p.absent.note(entryKey{9, "b"}, p.seq)
	if q := restored(t, p); cutmap.Len(&q.absent.keys) != 1 {
		t.Errorf("%d absent keys, want the one of the space that is there", cutmap.Len(&q.absent.keys))
	}
}

// TestAbsencesWithoutStores: where no store follows, the list of removals is bounded all
// the same, and nothing is archived before the stores know what was forgotten.
func TestAbsencesWithoutStores(t *testing.T) {
	p := limited(t)
	do(t, p, Command{Ops: []Op{{Code: OpWrite, Space: 1, Key: []byte("stays")}}})
	early := p.seq
	for range 2 * leastTidy {
		p.writeAndTake(t, "same")
	}
	if n := len(p.absent.order); n > leastTidy+2 {
		t.Errorf("one key is %d times in order", n)
	}
	for i := range maxAbsences + 10 {
		p.writeAndTake(t, fmt.Sprint(i))
	}
	if n := cutmap.Len(&p.absent.keys); n > maxAbsences {
		t.Errorf("%d absent keys are kept", n)
	}
	for _, at := range []Seq{early, p.seq} {
		do(t, p, TrimCommand(Trim{Watermarks: []Watermark{{Sink: StoreSink, Seq: at}}}))
		do(t, p, ArchiveCommand(1, []uint64{1}))
		if archived := p.ArchivedCount(1) == 1; archived != (at == p.seq) {
			t.Errorf("with stores at %d of %d the entry is archived: %v", at, p.seq, archived)
		}
	}
}
