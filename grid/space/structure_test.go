package space_test

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/encoding/structure/structuretest"
	"github.com/spacegrid/spacegrid/internal/entry/structop"
)

func structurePartition(t *testing.T) *space.Partition {
	t.Helper()
	p := newPartition(t)
	apply(t, p, 0, space.LevelCommand(space.LevelStructures))
	return p
}

func request(key string, r structure.Request) space.Op {
	op := structop.Op([]byte(key), r)
	op.Space = 1
	return op
}

func setField(key, field string, size, limit int) space.Op {
	return space.Op{
		Code: space.OpChange, Space: 1, Key: []byte(key), Kind: space.KindFields, Flags: space.FlagCreate, Limit: limit,
		Mutations: []space.Mutation{{Code: space.MutSet, Field: field, Arg: msgp.AppendString(nil, strings.Repeat("v", size))}},
	}
}

// drawOnStructures draws an operation on one of a few keys, each of which usually has the same kind. inSteps keeps
// to those that a transaction with steps may have.
func drawOnStructures(r *rand.Rand, inSteps bool) space.Op {
	n := r.IntN(5)
	key := "k" + strconv.Itoa(n)
	switch choice := r.IntN(30); {
	case choice == 0:
		return put(key, "plain")
	case choice <= 2:
		return space.Op{Code: space.OpTake, Space: 1, Key: []byte(key)}
	case choice == 3:
		return space.Op{Code: space.OpRenew, Space: 1, Key: []byte(key), Lease: time.Duration(5 + r.IntN(50))}
	case choice == 4:
		n = r.IntN(5)
	case choice <= 7 && !inSteps:
		op := setField("k3", strconv.Itoa(r.IntN(8)), 1, 2)
		if r.IntN(3) == 0 {
			op.Mutations[0].Code, op.Mutations[0].Arg = space.MutUnset, nil
		}
		return op
	}
	return request(key, structuretest.Draw(r, structure.List+structure.Kind(n)))
}

func describe(e *space.Entry, s *structure.Structure) string {
	text := fmt.Sprintf("%s: %d %x until %d", e.Key, e.Kind, e.Value, e.Deadline)
	if s != nil {
		text += fmt.Sprintf(" %q", slices.Collect(s.All()))
	}
	return text
}

// contentOf describes the entries of a partition and their elements, without versions.
func contentOf(p *space.Partition) string {
	var lines []string
	img := p.Image()
	img.Scan(1, func(e space.Entry) bool {
		lines = append(lines, describe(&e, img.Elements(1, &e)))
		return true
	})
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

// changeFollower rebuilds a space from its changes, as a sink does.
type changeFollower struct {
	at       space.Seq
	entries  map[string]string
	elements map[string]*structure.Builder
}

func (f *changeFollower) follow(t *testing.T, p *space.Partition) string {
	t.Helper()
	changes, err := p.Changelog().Read(nil, f.at, 1<<30)
	for i, c := range changes {
		key := string(c.Key)
		if f.at = c.Seq; c.More > 0 && changes[i+1].More != c.More-1 {
			t.Fatalf("change %d says that %d follow, and the next one %d", c.Seq, c.More, changes[i+1].More)
		}
		if c.Kind.IsStructure() && f.elements[key] == nil {
			f.elements[key] = structure.NewBuilder(structure.Kind(c.Kind), nil)
		}
		var s *structure.Structure
		switch {
		case c.Op == space.Removed:
			if delete(f.entries, key); c.Kind.IsStructure() {
				delete(f.elements, key)
			}
		case c.Op.OfElements():
			err = cmp.Or(err, f.elements[key].Apply(structure.Edit{Op: structure.EditOp(c.Op), Element: structure.Element{ID: c.Element, Value: c.Value}}))
		case c.Kind.IsStructure() && err == nil:
			s, err = f.elements[key].Finish(c.Value)
			fallthrough
		case c.Op != space.Defined:
			f.entries[key] = describe(&space.Entry{Key: c.Key, Kind: c.Kind, Value: c.Value, Deadline: c.Deadline}, s)
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	return strings.Join(slices.Sorted(maps.Values(f.entries)), "\n")
}

func throughExport(t *testing.T, p *space.Partition) *space.Partition {
	t.Helper()
	var b bytes.Buffer
	if err := p.Image().Export(&b); err != nil {
		t.Fatal(err)
	}
	restored, err := space.Restore(&b)
	if err != nil || restored.Image().Digest() != p.Image().Digest() {
		t.Fatalf("an export does not restore the partition: %v", err)
	}
	return restored
}

// The same operations leave the same structures as one command, as a prepared transaction that goes through an
// export, and in steps. The changes rebuild them, an abort leaves nothing, and an image stays as it was cut.
func TestStructuresOnEveryPath(t *testing.T) {
	seed := rand.Uint64()
	t.Log("seed", seed)
	r := rand.New(rand.NewPCG(seed, 0))
	plain, prepared := structurePartition(t), structurePartition(t)
	var followers [2]changeFollower
	for i := range followers {
		followers[i] = changeFollower{entries: map[string]string{}, elements: map[string]*structure.Builder{}}
	}
	for n := uint64(1); n <= 600; n++ {
		now, inSteps := space.Time(n), r.IntN(3) == 0
		txn := space.TxnID{Session: 1, Number: n}
		ops, phases := []space.Op(nil), []space.Op{{Code: space.OpPrepare, Txn: txn, Target: 1 << 40}}
		for range 1 + r.IntN(5) {
			op := drawOnStructures(r, inSteps)
			if ops, phases = append(ops, op), append(phases, op); inSteps {
				phases = append(phases, space.Op{Code: space.OpStep})
			}
		}
		apply(t, plain, now, space.TickCommand())
		before, img := contentOf(plain), plain.Image()
		digest := img.Digest()
		reply := apply(t, plain, now, command(ops...))
		if reply.Code != space.OK && contentOf(plain) != before || img.Digest() != digest {
			t.Fatalf("command %d, which ended with %v, has changed an image or left something behind", n, reply.Code)
		}
		if got := apply(t, prepared, now, session(n, n, 1<<30, phases...)); got.Code != reply.Code {
			t.Fatalf("command %d ends with %v, and with %v when it is prepared", n, reply.Err(), got.Err())
		}
		if n%20 == 0 {
			prepared = throughExport(t, prepared)
		}
		apply(t, prepared, now, command(space.Op{Code: space.OpFinish, Txn: txn, Flags: space.FlagCommit}))
		want := contentOf(plain)
		for path, got := range []string{contentOf(prepared), followers[0].follow(t, plain), followers[1].follow(t, prepared)} {
			if got != want {
				t.Fatalf("after command %d path %d has\n%s\nwant\n%s", n, path, got, want)
			}
		}
	}
}

// A hash becomes a map when it outgrows its limit, keeps its lease, and goes with its last field.
func TestHashBecomesAMap(t *testing.T) {
	for limit, fields := range map[int]int{structure.SmallHash: 7, structure.WhenTooLarge: 105} {
		p := structurePartition(t)
		unset := space.Op{Code: space.OpChange, Space: 1, Key: []byte("h"), Limit: limit}
		for i := range fields {
			if e, _ := p.Get(1, unset.Key); e.Kind == space.KindMap {
				t.Fatalf("with limit %d the hash is a map at %d fields", limit, i)
			}
			op := setField("h", strconv.Itoa(i), 10_000, limit)
			op.Lease = time.Hour
			if r := apply(t, p, space.Time(i), command(op)); r.Err() != nil || r.Results[0].Count != 1 {
				t.Fatalf("field %d: %+v", i, r)
			}
			unset.Mutations = append(unset.Mutations, space.Mutation{Code: space.MutUnset, Field: strconv.Itoa(i)})
		}
		if e, _ := p.Get(1, unset.Key); e.Kind != space.KindMap || p.Elements(1, &e).Len() != fields || e.Deadline != space.Time(time.Hour) {
			t.Fatalf("with limit %d the hash ends as %+v", limit, e)
		}
		for _, half := range slices.Collect(slices.Chunk(unset.Mutations, 60)) {
			unset.Mutations = half
			apply(t, p, 200, command(unset))
		}
		if p.Count(1) != 0 || p.Resident(1) > 4<<20 {
			t.Fatalf("an emptied hash leaves %d entries and %d bytes", p.Count(1), p.Resident(1))
		}
	}
}

// No operation hands out a structure without its elements, and none makes one below its level.
func TestStructuresAreNotHandedOut(t *testing.T) {
	push, key := request("l", &structure.Push{Values: [][]byte{[]byte("x")}}), []byte("l")
	if r := apply(t, newPartition(t), 0, command(push)); r.Results[0].Code != space.CodeInvalid {
		t.Errorf("below its level a push gives %v", r.Results[0].Code)
	}
	p := structurePartition(t)
	apply(t, p, 0, command(push))
	for _, c := range []struct {
		op   space.Op
		want space.Code
	}{
		{space.Op{Code: space.OpTake, Key: key, Flags: space.FlagReturn}, space.CodeWrongKind},
		{space.Op{Code: space.OpWrite, Key: key, Flags: space.FlagReturn}, space.CodeWrongKind},
		{space.Op{Code: space.OpClaim, Key: key}, space.CodeWrongKind},
		{setField("l", "f", 1, 0), space.CodeWrongKind},
		{space.Op{Code: space.OpTakeMatch}, space.CodeNotFound},
		{space.Op{Code: space.OpClaimMatch}, space.CodeNotFound},
		{space.Op{Code: space.OpClear}, space.OK},
		{space.Op{Code: space.OpRead, Key: key}, space.CodeNotFound},
	} {
		c.op.Space = 1
		if r := apply(t, p, 0, command(c.op)); r.Results[0].Code != c.want {
			t.Errorf("operation %d gives %v, want %v", c.op.Code, r.Results[0].Code, c.want)
		}
	}
}

// A reader beside the writer finds a key at every moment while it is replaced, and elements that match their entry.
func TestStructuresAreReadBesideTheWriter(t *testing.T) {
	p, key := structurePartition(t), []byte("l")
	push := func(key string, n int) space.Op { return request(key, &structure.Push{Values: make([][]byte, n)}) }
	apply(t, p, 0, command(push("l", 1)))
	done := make(chan struct{})
	go func() {
		defer close(done)
		for i := range 2000 {
			other := strconv.Itoa(i % 300)
			c := command(space.Op{Code: space.OpTake, Space: 1, Key: key}, push("l", 1+i%5), push(other, 1))
			if i%7 == 0 {
				c.Ops = append(c.Ops, space.Op{Code: space.OpTake, Space: 1, Key: []byte(other)})
				p.Image()
			}
			p.Apply(0, &c)
		}
	}()
	for running := true; running; {
		select {
		case <-done:
			running = false
		default:
		}
		e, code := p.Get(1, key)
		if s := p.Elements(1, &e); code != space.OK || s != nil && !bytes.Equal(s.Root(), e.Value) || s == nil && !running {
			t.Fatalf("a reader finds %v, %+v", code, e)
		}
	}
}
