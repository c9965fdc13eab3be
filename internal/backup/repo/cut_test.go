package repo

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

const (
	modelPartitions = 4
	modelKeys       = 6
	modelSkew       = 8 // the most that a partition's clock is off, in steps
)

// modelGrid runs single commands and two-phase commits on partitions with skewed clocks. Time is a count of steps.
type modelGrid struct {
	rand     *rand.Rand
	now      int64
	skew     [modelPartitions]int64
	log      [modelPartitions][]space.Change
	locked   [modelPartitions][modelKeys]bool
	prepared []modelPart // of transactions that are committed in their home
	txns     uint64

	objects []modelObject
	written [modelPartitions]int
}

type modelPart struct {
	txn            space.TxnID
	partition, key int
}

type modelObject struct {
	head     Head
	sections []Section
}

func (g *modelGrid) command(p int, txn space.TxnID, keys ...int) {
	for i, key := range keys {
		g.log[p] = append(g.log[p], space.Change{
			Seq: space.Seq(len(g.log[p]) + 1), Op: space.Updated, Space: 1, Key: []byte{byte(key)}, At: space.Time(g.now), More: len(keys) - 1 - i, Txn: txn,
		})
	}
}

func (g *modelGrid) step() {
	g.now++
	order, a, b := g.rand.Perm(modelPartitions), g.rand.IntN(modelKeys), g.rand.IntN(modelKeys)
	home := order[0]
	switch choice := g.rand.IntN(3); {
	case choice == 0 && len(g.prepared) > 0:
		g.finish(g.rand.IntN(len(g.prepared)))
	case g.locked[home][a] || g.locked[home][b]:
	case choice == 1:
		g.command(home, space.TxnID{}, a, b)
	case !g.locked[order[1]][b] && !g.locked[order[2]][a]:
		g.txns++
		txn := space.TxnID{Number: g.txns}
		g.prepared = append(g.prepared, modelPart{txn, order[1], b}, modelPart{txn, order[2], a})
		g.locked[order[1]][b], g.locked[order[2]][a] = true, true
		g.command(home, txn, a)
	}
}

func (g *modelGrid) finish(i int) {
	part := g.prepared[i]
	g.prepared, g.locked[part.partition][part.key] = slices.Delete(g.prepared, i, i+1), false
	g.command(part.partition, part.txn, part.key)
}

// cut is a snapshot: it notes the positions, and then finishes the committed transactions.
func (g *modelGrid) cut() (index []space.SnapshotInfo, seqs []space.Seq) {
	for p := range g.log {
		seqs = append(seqs, space.Seq(len(g.log[p])))
	}
	for len(g.prepared) > 0 {
		g.finish(0)
	}
	for p, seq := range seqs {
		info := space.SnapshotInfo{Position: space.Position{Seq: seq}}
		for _, c := range g.log[p][seq:] {
			info.Included = append(info.Included, c.Seq)
		}
		index = append(index, info)
	}
	return index, seqs
}

// mark writes an object whose changes go on for a while after its cut, as those of a stream do.
func (g *modelGrid) mark() {
	_, seqs := g.cut()
	o := modelObject{head: Head{Seqs: seqs, Mark: &Mark{At: time.Unix(0, g.now), Seqs: seqs}}}
	for range g.rand.IntN(10) {
		g.step()
	}
	for p := range g.log {
		if changes := g.log[p][g.written[p]:]; len(changes) > 0 {
			o.sections = append(o.sections, NewSection(space.PartitionID(p), changes, int64(changes[len(changes)-1].At)+g.skew[p]))
		}
		g.written[p] = len(g.log[p])
	}
	g.objects = append(g.objects, o)
}

// restore returns which changes the state at a time has.
func (g *modelGrid) restore(t *testing.T, index []space.SnapshotInfo, to int64) (has [modelPartitions][]bool) {
	var last [modelPartitions]space.Seq
	for p := range has {
		for _, c := range g.log[p] {
			has[p] = append(has[p], c.Seq <= index[p].Position.Seq || slices.Contains(index[p].Included, c.Seq))
		}
	}
	cut := newCutter(index, to, func(p space.PartitionID, c *space.Change, _ int64) {
		if has[p][c.Seq-1] || c.Seq <= last[p] {
			t.Fatalf("change %d of partition %d comes twice or out of order", c.Seq, p)
		}
		has[p][c.Seq-1], last[p] = true, c.Seq
	})
	for _, o := range g.objects {
		if err := cut.object(&o.head, o.sections); err != nil {
			t.Fatal(err)
		}
		if o.head.Mark.At.UnixNano() >= to {
			break
		}
	}
	if err := cut.finish(); err != nil {
		t.Fatal(err)
	}
	for p, fork := range forksOf(cut, index) {
		for i, in := range has[p] {
			if seq := space.Seq(i + 1); fork.has(seq) != in || in && seq > fork.Seq && fork.Position().History == fork.History {
				t.Fatalf("change %d of partition %d is restored: %v, and the fork is %+v", seq, p, in, fork)
			}
		}
	}
	return has
}

// At every time, and whatever the clocks' skew, a restore has all or nothing of each transaction and of each
// command, and a prefix of the changes of each key. It has what happened well before the time, and of what
// began well after it nothing.
func TestCutAtEveryTime(t *testing.T) {
	for seed := range uint64(8) {
		g := &modelGrid{rand: rand.New(rand.NewPCG(seed, 0)), now: 100}
		for p := range g.skew {
			g.skew[p] = g.rand.Int64N(2*modelSkew+1) - modelSkew
		}
		run := func(steps int) {
			for range steps {
				g.step()
			}
		}
		run(20)
		index, _ := g.cut()
		first := g.now
		for range 4 {
			run(1 + g.rand.IntN(60))
			g.mark()
		}
		last := g.objects[len(g.objects)-1].head.Mark.At.UnixNano()
		g.cut() // so that the log has all parts to compare with
		for to := first; to <= last; to++ {
			if problem := g.judge(g.restore(t, index, to), to); problem != "" {
				t.Fatalf("seed %d, time %d: %s", seed, to, problem)
			}
		}
	}
}

func (g *modelGrid) judge(has [modelPartitions][]bool, to int64) string {
	whole, begun := map[space.TxnID]bool{}, map[space.TxnID]space.Time{}
	for p := range g.log {
		var lacks [modelKeys]bool
		for i, c := range g.log[p] {
			in := has[p][i]
			other, seen := whole[c.Txn]
			switch {
			case c.Txn != space.TxnID{} && seen && other != in:
				return "half a transaction"
			case c.More > 0 && has[p][i+1] != in:
				return "half a command"
			case in && lacks[c.Key[0]]:
				return "a change without an earlier one of its key"
			case !in && int64(c.At) < to-modelSkew:
				return "an early change is missing"
			case in && c.Txn == space.TxnID{} && int64(c.At) > to+modelSkew:
				return "a late command is there"
			}
			whole[c.Txn], lacks[c.Key[0]] = in, !in
			if first, ok := begun[c.Txn]; !ok || c.At < first {
				begun[c.Txn] = c.At
			}
		}
	}
	for txn, at := range begun {
		if txn != (space.TxnID{}) && whole[txn] && int64(at) > to+modelSkew {
			return "a late transaction is there"
		}
	}
	return ""
}
