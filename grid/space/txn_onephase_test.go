package space_test

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/spacegrid/spacegrid/grid/space"
)

// onePhaseRig is the partitions of a group. Each has a copy, as during a move, that gets only its own parts.
type onePhaseRig struct {
	t                  testing.TB
	partitions, copies []*space.Partition
	now                space.Time
}

func newOnePhaseRig(t testing.TB, partitions int) *onePhaseRig {
	t.Helper()
	r := &onePhaseRig{t: t, now: 1}
	for i := range partitions {
		r.partitions, r.copies = append(r.partitions, newPartition(t)), append(r.copies, newPartition(t))
		r.alone(i, space.LevelCommand(space.LevelOnePhase))
	}
	return r
}

// alone applies a command to one partition.
func (r *onePhaseRig) alone(i int, c space.Command) space.Reply {
	r.t.Helper()
	apply(r.t, r.copies[i], r.now, c)
	return apply(r.t, r.partitions[i], r.now, c)
}

// onePhase returns the commit of transaction n, which is also its sequence number, with a part for each partition.
func onePhase(n uint64, settled []space.TxnID, parts ...[]space.Op) space.Command {
	c := session(n, 1, 1000, space.Op{Code: space.OpPrepare, Flags: space.FlagCommit, Txn: txn(n), Value: space.AppendSettled(nil, settled)})
	for i, ops := range parts {
		if i > 0 {
			c.Parts = append(c.Parts, space.Part{Partition: space.PartitionID(i), Start: len(c.Ops)})
		}
		c.Ops = append(c.Ops, ops...)
	}
	return c
}

// commit applies a one-phase commit without the partition absent, unless that is 0, and compares the copies.
func (r *onePhaseRig) commit(sent space.Command, absent int) (space.Reply, bool) {
	r.t.Helper()
	var c space.Command
	if err := errors.Join(space.DecodeCommand(&c, sent.Append(nil)), c.Validate()); err != nil {
		r.t.Fatal(err)
	}
	to := make([]space.Participant, len(c.Parts)+1)
	for i := range to {
		if i == 0 || i != absent {
			to[i] = space.Participant{Partition: r.partitions[i], Now: r.now}
		}
	}
	b, committed := space.ApplyOnePhase(&c, to)
	for i := range to {
		if to[i].Partition != nil {
			r.copies[i].ApplyBytes(r.now, space.AppendDecided(nil, &c, i, b, committed))
		}
		var original, copied bytes.Buffer
		err := errors.Join(r.partitions[i].Image().Export(&original), r.copies[i].Image().Export(&copied))
		if err != nil || !bytes.Equal(original.Bytes(), copied.Bytes()) {
			r.t.Fatalf("the copy of partition %d differs: %v", i, err)
		}
	}
	reply, err := space.DecodeReply(b)
	if err != nil {
		r.t.Fatal(err)
	}
	return reply, committed
}

// values returns the value under each of the keys a and b in each partition.
func (r *onePhaseRig) values() map[string]string {
	values := map[string]string{}
	for i, p := range r.partitions {
		for _, key := range []string{"a", "b"} {
			if e, code := p.Get(1, []byte(key)); code == space.OK {
				values[fmt.Sprint(i, key)] = string(e.Value)
			}
		}
	}
	return values
}

// drawPart returns operations for partition i, and applies them to a model. failed is the first that cannot succeed, or -1.
func drawPart(rt *rapid.T, i int, value string, model map[string]string) (ops []space.Op, failed int) {
	failed = -1
	for range rapid.IntRange(1, 3).Draw(rt, "operations") {
		key := rapid.SampledFrom([]string{"a", "b"}).Draw(rt, "key")
		_, present := model[fmt.Sprint(i, key)]
		op, ok := put(key, value), true
		switch rapid.IntRange(0, 5).Draw(rt, "kind") {
		case 0:
			op, ok = on(space.OpTake, key), present
			delete(model, fmt.Sprint(i, key))
		case 1:
			op, ok = on(space.OpCheck, key), !present
		case 2:
			ops = append(ops, space.Op{Code: space.OpStep})
			fallthrough
		default:
			model[fmt.Sprint(i, key)] = value
		}
		if ops = append(ops, op); !ok && failed < 0 {
			failed = len(ops) - 1
		}
	}
	return ops, failed
}

// A one-phase commit takes effect in all its partitions or in none, once however often it arrives, and names the
// operation that has failed. The copy of a partition arrives at the same state without the others.
func TestOnePhaseIsAllOrNothing(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		r, model := newOnePhaseRig(t, 3), map[string]string{}
		for n := range rapid.Uint64Range(1, 8).Draw(rt, "transactions") {
			after, parts, failed, start := maps.Clone(model), make([][]space.Op, 3), -1, 1
			for i := range parts {
				var at int
				if parts[i], at = drawPart(rt, i, fmt.Sprint(n), after); at >= 0 && failed < 0 {
					failed = start + at
				}
				start += len(parts[i])
			}
			c := onePhase(n+1, nil, parts...)
			r.now++
			reply, committed := r.commit(c, 0)
			if committed != (failed < 0) || reply.Failed != failed || len(reply.Results) != len(c.Ops) {
				rt.Fatalf("committed: %v, failed at %d, want %d; %d results", committed, reply.Failed, failed, len(reply.Results))
			}
			if committed {
				model = after
			}
			again, twice := r.commit(c, rapid.IntRange(0, 2).Draw(rt, "absent at the repeat"))
			if twice || !bytes.Equal(again.Append(nil), reply.Append(nil)) {
				rt.Fatalf("the repeat has got %+v, and the first attempt %+v", again, reply)
			}
			if got := r.values(); !maps.Equal(got, model) {
				rt.Fatalf("the entries are %v, want %v", got, model)
			}
		}
	})
}

// A commit without one of its partitions is aborted for good, so that its coordinator may use two phases instead. Locks
// of prepared transactions count in every partition.
func TestOnePhaseIsAborted(t *testing.T) {
	r, writes := newOnePhaseRig(t, 2), []space.Op{put("a", "1")}
	for _, absent := range []int{1, 0} {
		if reply, _ := r.commit(onePhase(1, nil, writes, writes), absent); !errors.Is(reply.Err(), errUnprepared) {
			t.Errorf("without partition %d: %v", absent, reply.Err())
		}
	}
	r.alone(1, prepareOps(9, put("a", "9")))
	if reply, _ := r.commit(onePhase(2, nil, writes, writes), 0); !errors.Is(reply.Err(), space.ErrLocked) || reply.Failed != 2 {
		t.Errorf("at a lock: %v at operation %d", reply.Err(), reply.Failed)
	}
	if got := r.values(); len(got) > 0 {
		t.Errorf("the entries are %v", got)
	}
}

// The home tells the outcome for ten minutes, unless a later commit has settled it, and honours an earlier abort.
// Changes name their transaction in every partition.
func TestOnePhaseKeepsItsOutcome(t *testing.T) {
	r, writes := newOnePhaseRig(t, 2), []space.Op{put("a", "1")}
	committed := func(n uint64) bool { return r.alone(0, decideTxn(n, false, 1000)).Results[0].Count == 1 }
	committed(1)
	if reply, _ := r.commit(onePhase(1, nil, writes, writes), 0); !errors.Is(reply.Err(), errUnprepared) {
		t.Errorf("after its status was asked for: %v", reply.Err())
	}
	r.commit(onePhase(2, nil, writes, writes), 0)
	r.commit(onePhase(3, []space.TxnID{txn(1), txn(2)}, writes, writes), 0)
	if n := r.partitions[0].Status().Outcomes; n != 2 {
		t.Errorf("%d outcomes are kept, want the abort and the last commit", n)
	}
	for i, p := range r.partitions {
		changes, err := p.Changelog().Read(nil, 2, 1<<20) // after the definitions
		if err != nil || !slices.EqualFunc(changes, []uint64{2, 3}, func(c space.Change, n uint64) bool { return c.Txn == txn(n) }) {
			t.Errorf("partition %d has the changes %+v: %v", i, changes, err)
		}
	}
	if r.now = space.Time(10 * time.Minute); !committed(3) {
		t.Error("the commit is forgotten within ten minutes")
	}
	if r.now += 1000; committed(3) {
		t.Error("the commit is kept for longer")
	}
}

// A command whose parts Apply could not rely on is refused before it is proposed.
func TestMalformedOnePhaseCommits(t *testing.T) {
	writes := []space.Op{put("a", "1")}
	for name, damage := range map[string]func(*space.Command){
		"a partition twice":      func(c *space.Command) { c.Parts[1].Partition = c.Parts[0].Partition },
		"an empty part":          func(c *space.Command) { c.Parts[1].Start = c.Parts[0].Start },
		"a part beyond the end":  func(c *space.Command) { c.Parts[1].Start = len(c.Ops) },
		"only a prepare":         func(c *space.Command) { c.Ops[0].Flags = 0 },
		"a second prepare":       func(c *space.Command) { c.Ops[2] = c.Ops[0] },
		"a system operation":     func(c *space.Command) { c.Ops[3] = space.DropCommand(1).Ops[0] },
		"a claim":                func(c *space.Command) { c.Ops[3].Code = space.OpClaim },
		"an empty key":           func(c *space.Command) { c.Ops[3].Key = nil },
		"independent operations": func(c *space.Command) { c.Independent = true },
		"too many are settled": func(c *space.Command) {
			c.Ops[0].Value = space.AppendSettled(nil, make([]space.TxnID, space.MaxSettled+1))
		},
		"half of an ID is listed": func(c *space.Command) { c.Ops[0].Value = []byte{1} },
	} {
		c := onePhase(1, nil, writes, writes, writes)
		if damage(&c); !errors.Is(c.Validate(), space.ErrInvalid) {
			t.Errorf("%s: %v", name, c.Validate())
		}
	}
}
