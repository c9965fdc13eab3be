package space_test

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/proof/sweeptest"
)

// TestArchivingChangesNoAnswer: a partition that archives entries at any moment, and
// brings them back from stores that may be behind, answers every command by key like
// one that keeps everything, to the byte, and ends with the same entries.
func TestArchivingChangesNoAnswer(t *testing.T) {
	for seed := range sweeptest.Count(uint64(60)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			pair := newArchivePair(t, rand.New(rand.NewPCG(seed, 1)))
			for range 400 {
				pair.step()
			}
			pair.compare()
			if pair.loaded == 0 || pair.archived == 0 {
				t.Fatalf("%d entries were archived and %d commands needed one: nothing was tried", pair.archived, pair.loaded)
			}
		})
	}
}

// archivePair is a partition with a memory limit beside its twin without one.
type archivePair struct {
	t         *testing.T
	r         *rand.Rand
	p, twin   *space.Partition
	now       space.Time
	sequence  uint64
	prepared  uint64 // the transaction that is prepared, 0 for none
	txns      uint64
	from      uint64 // where the next look for victims begins
	states    []storeState
	watermark space.Seq // that the replicas have agreed on
	archived  int
	loaded    int
}

// storeState is what a store held when it had come as far as at.
type storeState struct {
	at   space.Seq
	rows map[string]space.Entry
}

const archivedSpace = 7

func newArchivePair(t *testing.T, r *rand.Rand) *archivePair {
	a := &archivePair{t: t, r: r, p: space.New(3, testHistory), twin: space.New(3, testHistory), states: []storeState{{rows: map[string]space.Entry{}}}}
	def := space.Definition{ID: archivedSpace, Name: "x", Indexes: []space.Index{{Name: "a", Fields: []string{"a"}}}}
	apply(t, a.twin, 0, space.DefineCommand(&def))
	def.MemoryLimit = 1 << 10
	apply(t, a.p, 0, space.DefineCommand(&def))
	for _, p := range []*space.Partition{a.p, a.twin} {
		apply(t, p, 0, space.SinkCommand(space.Sink{ID: space.StoreSink, Name: "store", Required: true}))
	}
	return a
}

func (a *archivePair) step() {
	a.now += space.Time(a.r.IntN(3))
	switch a.r.IntN(12) {
	case 0:
		a.store()
	case 1:
		a.trim()
	case 2, 3:
		orders, next := a.p.Victims(nil, archivedSpace, a.from, int64(a.r.IntN(400)), 10, func([]byte) bool { return a.r.IntN(4) == 0 })
		a.from = next
		before := a.p.Status().Archived
		a.system(a.twin, space.TickCommand()) // leases end by commands
		a.system(a.p, space.ArchiveCommand(archivedSpace, orders))
		a.archived += a.p.Status().Archived - before
	case 4:
		a.p = exported(a.t, a.p)
	case 5:
		a.transaction()
	default:
		var ops []space.Op
		for range 1 + a.r.IntN(3) {
			ops = append(ops, a.op())
		}
		a.both(ops)
	}
}

func (a *archivePair) key() []byte { return fmt.Append(nil, "k", a.r.IntN(24)) }

func (a *archivePair) op() space.Op {
	o := space.Op{Space: archivedSpace, Key: a.key()}
	switch a.r.IntN(9) {
	case 0:
		o.Code, o.Flags = space.OpTake, space.FlagReturn
	case 1:
		o.Code, o.Flags = space.OpChange, space.FlagCreate|space.FlagReturn
		o.Mutations = []space.Mutation{{Code: space.MutAppend, Arg: []byte("+")}}
	case 2:
		o.Code = space.OpRead
	case 3:
		o.Code, o.Lease = space.OpRenew, space.Forever
	case 4:
		o.Code, o.Lease = space.OpClaim, 3
	case 5:
		o.Code, o.Mode, o.Value = space.OpWrite, space.ModeInsert, fmt.Append(nil, a.r.IntN(100))
	case 6:
		o.Code, o.Value, o.Lease = space.OpWrite, []byte("short"), 5
	default:
		o.Code, o.Flags, o.Value = space.OpWrite, space.FlagReturn, fmt.Append(nil, a.r.IntN(100))
	}
	return o
}

// transaction prepares one, or finishes the one that is prepared.
func (a *archivePair) transaction() {
	if a.prepared != 0 {
		finish := finishTxn(txn(a.prepared), a.r.IntN(2) == 0)
		a.prepared = 0
		a.both(finish.Ops)
		return
	}
	a.txns++
	c := prepareOps(a.txns, a.op(), space.Op{Code: space.OpCheck, Space: archivedSpace, Key: a.key()})
	if a.both(c.Ops).Code == space.OK {
		a.prepared = a.txns
	}
}

// both has the pair carry a command out and compares the answers.
func (a *archivePair) both(ops []space.Op) space.Reply {
	a.sequence++
	c := session(a.sequence, a.sequence, a.now+1000, ops...)
	c.Independent = len(ops) > 1 && ops[0].Code < space.OpPrepare && a.r.IntN(2) == 0
	want := a.twin.ApplyBytes(a.now, c.Append(nil))
	got := a.p.ApplyBytes(a.now, c.Append(nil))
	for tries := 0; ; tries++ {
		r, err := space.DecodeReply(got)
		if err != nil {
			a.t.Fatal(err)
		}
		if r.Code != space.CodeArchived {
			break
		}
		if tries == 100 {
			a.t.Fatal("a command is refused although its keys were looked up")
		}
		a.load(ops)
		got = a.p.ApplyBytes(a.now, c.Append(nil))
	}
	if !bytes.Equal(got, want) {
		g, _ := space.DecodeReply(got)
		w, _ := space.DecodeReply(want)
		a.t.Fatalf("%+v is answered\n%+v\nand without an archive\n%+v", ops, g, w)
	}
	r, _ := space.DecodeReply(want)
	return r
}

// load asks a store that may be behind, as long as what it says is refused.
func (a *archivePair) load(ops []space.Op) {
	a.loaded++
	for {
		at := a.states[a.r.IntN(len(a.states))]
		var found []space.Stored
		for i := range ops {
			if e, ok := at.rows[string(ops[i].Key)]; ok || len(ops[i].Key) > 0 {
				found = append(found, space.Stored{Key: ops[i].Key, Found: ok, Entry: e})
			}
		}
		apply(a.t, a.twin, a.now, space.TickCommand()) // leases end by commands
		if r := apply(a.t, a.p, a.now, space.LoadCommand(archivedSpace, at.at, found)); r.Code == space.OK {
			return
		} else if r.Code != space.CodeTrimmed || at.at >= a.watermark {
			a.t.Fatalf("what a store at %d has is refused: %v; the watermark is %d", at.at, r.Code, a.watermark)
		}
	}
}

func (a *archivePair) system(p *space.Partition, c space.Command) {
	if r := apply(a.t, p, a.now, c); r.Code != space.OK {
		a.t.Fatalf("%+v: %v", c.Ops, r.Code)
	}
}

// store lets the store follow the partition, some changes at a time.
func (a *archivePair) store() {
	last := a.states[len(a.states)-1]
	changes, err := a.p.Changelog().Read(nil, last.at, 1+a.r.IntN(500))
	if err != nil {
		a.t.Fatal(err)
	}
	next := storeState{at: last.at, rows: maps.Clone(last.rows)}
	for i := range changes {
		c := &changes[i]
		next.at = c.Seq
		switch c.Op {
		case space.Removed:
			delete(next.rows, string(c.Key))
		case space.Written, space.Updated, space.Released:
			next.rows[string(c.Key)] = space.Entry{
				Key: bytes.Clone(c.Key), Value: bytes.Clone(c.Value), Kind: c.Kind, Version: c.Seq, Order: c.Order, Deadline: c.Deadline, Attempts: c.Attempts,
			}
		}
	}
	a.states = append(a.states, next)
}

// trim has the replicas agree on how far the store has come.
func (a *archivePair) trim() {
	a.watermark = a.states[len(a.states)-1].at
	trim := space.TrimCommand(space.Trim{Floor: a.watermark, Watermarks: []space.Watermark{{Sink: space.StoreSink, Seq: a.watermark}}})
	a.system(a.p, trim)
	a.system(a.twin, trim)
}

// compare looks at every entry of both.
func (a *archivePair) compare() {
	a.system(a.p, space.TickCommand())
	a.system(a.twin, space.TickCommand())
	for last := space.Seq(0); last < a.p.Changelog().Last(); last = a.states[len(a.states)-1].at {
		a.store()
	}
	a.trim()
	want := map[string]space.Entry{}
	a.twin.Scan(archivedSpace, 0, func(e space.Entry) bool { want[string(e.Key)] = e; return true })
	got := map[string]space.Entry{}
	a.p.Scan(archivedSpace, 0, func(e space.Entry) bool { got[string(e.Key)] = e; return true })
	for k, e := range a.states[len(a.states)-1].rows {
		if _, here := got[k]; !here {
			got[k] = e
		}
	}
	if len(got) != len(want) || a.p.Count(archivedSpace) != a.twin.Count(archivedSpace) {
		a.t.Fatalf("%d entries, and %d without an archive; counted %d and %d", len(got), len(want), a.p.Count(archivedSpace), a.twin.Count(archivedSpace))
	}
	for k, w := range want {
		if g := got[k]; fmt.Sprintf("%+v", g) != fmt.Sprintf("%+v", w) {
			a.t.Errorf("%s is %+v, and without an archive %+v", k, g, w)
		}
	}
}

// TestTheArchiveAnswersByKeyOnly: what would have to see every entry is refused, not
// answered from some.
func TestTheArchiveAnswersByKeyOnly(t *testing.T) {
	a := newArchivePair(t, rand.New(rand.NewPCG(1, 2)))
	for _, code := range []space.OpCode{space.OpTakeMatch, space.OpReadMatch, space.OpClaimMatch, space.OpChangeMatch, space.OpClear, space.OpCheckMatch} {
		o := space.Op{Code: code, Space: archivedSpace, Flags: space.FlagAllowScan, Mutations: []space.Mutation{{Code: space.MutUnset, Field: "a"}}}
		if r := apply(t, a.p, 0, command(o)); r.Code != space.CodeAborted || r.Results[0].Code != space.CodeArchived {
			t.Errorf("operation %d: %v, %+v", code, r.Code, r.Results)
		}
	}
}

// TestAColdStartKeepsToTheLimit: of a space with a memory limit a loader takes most of this
// partition's share, leaves room for writes, and knows that there is more.
func TestAColdStartKeepsToTheLimit(t *testing.T) {
	const count, partitions = 10_000, 4
	l := space.NewLoader(space.Loaded{ID: 1, History: testHistory, Origin: space.Position{History: space.History{1}, Seq: count}, Partitions: partitions})
	def := space.Definition{ID: archivedSpace, Name: "x", MemoryLimit: partitions << 17}
	if err := l.Define(def); err != nil {
		t.Fatal(err)
	}
	for i := range uint64(count) {
		if err := l.Add(archivedSpace, space.Entry{Key: fmt.Append(nil, "key", i), Value: make([]byte, 100), Order: i + 1, Version: space.Seq(i + 1)}); err != nil {
			t.Fatal(err)
		}
	}
	p, err := l.Partition()
	if err != nil {
		t.Fatal(err)
	}
	if s := p.Status(); s.Archived == 0 || s.Entries == 0 || s.Entries+s.Archived != count || p.Count(archivedSpace) != count {
		t.Fatalf("%d in memory, %d archived, %d counted", s.Entries, s.Archived, p.Count(archivedSpace))
	}
	if took, share := p.Resident(archivedSpace), def.Share(partitions); took < share*6/10 || took > share*9/10 {
		t.Fatalf("%d bytes, of a share of %d", took, share)
	}
	if _, code := p.Get(archivedSpace, []byte("key9999")); code != space.CodeArchived && code != space.OK {
		t.Fatal(code)
	}
}

// TestAStoreAndMemoryMakeOneAnswer: what any store has of a space, brought up to date by a
// partition that archives, has every entry that a partition without an archive shows and
// that was not written since, as it is; and nothing else if the store is up to date.
func TestAStoreAndMemoryMakeOneAnswer(t *testing.T) {
	all, err := space.NewFilter(nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	for seed := range sweeptest.Count(uint64(40)) {
		pair := newArchivePair(t, rand.New(rand.NewPCG(seed, 3)))
		for range 300 {
			pair.step()
			pair.browse(&all)
		}
		if pair.archived == 0 {
			t.Fatal("nothing was archived: nothing was tried")
		}
	}
}

func (a *archivePair) browse(f *space.Filter) {
	if a.r.IntN(2) == 0 {
		for a.states[len(a.states)-1].at < a.p.Changelog().Last() {
			a.store()
		}
	}
	a.system(a.p, space.TickCommand())
	a.system(a.twin, space.TickCommand())
	at := a.states[len(a.states)-1-a.r.IntN(min(2, len(a.states)))]
	found, code := a.p.Refresh(slices.Collect(maps.Values(at.rows)), archivedSpace, f)
	shown, _, wanted := a.twin.Match(nil, archivedSpace, nil, nil, 0, 100, 1<<20, true)
	if code != space.OK || wanted != space.OK {
		a.t.Fatal(code, wanted)
	}
	got := map[string]string{}
	for _, e := range found {
		got[string(e.Key)] = fmt.Sprintf("%+v", e)
	}
	for _, e := range shown {
		if want := fmt.Sprintf("%+v", e); e.Version <= at.at && got[string(e.Key)] != want {
			a.t.Fatalf("of a store at %d comes %s, and without an archive there is %s", at.at, got[string(e.Key)], want)
		}
	}
	if at.at == a.twin.Changelog().Last() && len(got) != len(shown) {
		a.t.Fatalf("of a store that is up to date come %d entries, and there are %d", len(got), len(shown))
	}
}
