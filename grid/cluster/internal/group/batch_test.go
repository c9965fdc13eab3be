package group

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/order"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

const hostedInBatches = 3

func hostAtNewestLevel(t *testing.T) *FSM {
	var hosted []*space.Partition
	for id := range space.PartitionID(hostedInBatches) {
		p := space.New(id, space.History{1})
		p.Apply(0, new(space.LevelCommand(space.NewestLevel)))
		p.Apply(0, new(space.DefineCommand(&space.Definition{ID: 1, Name: "s"})))
		hosted = append(hosted, p)
	}
	return quietHost(t, hosted...)
}

// drawnCall returns the commit of a call that inserts a leased entry into two partitions, of which the group may lack one.
func drawnCall(draw *rand.Rand, sequence uint64) rpc.Submission {
	home := space.PartitionID(draw.IntN(hostedInBatches + 1))
	other := (home + 1 + space.PartitionID(draw.IntN(hostedInBatches))) % (hostedInBatches + 1)
	key := fmt.Append(nil, "call-", draw.IntN(200))
	absent := space.Op{Code: space.OpCheck, Space: 1, Key: key}
	write := space.Op{Code: space.OpWrite, Space: 1, Key: key, Value: fmt.Append(nil, sequence), Lease: 5 * time.Second}
	c := space.Command{
		History: space.History{1}, Session: 7, Sequence: sequence, Acked: 1, Deadline: space.Time(time.Hour),
		Ops: []space.Op{
			{Code: space.OpPrepare, Flags: space.FlagCommit | space.FlagSettled, Txn: space.TxnID{Session: 9, Number: sequence}},
			absent, write, absent, write, {Code: space.OpRespond, Value: key},
		},
		Parts: []space.Part{{Partition: other, Start: 3}},
	}
	return rpc.Submission{Partition: home, Command: c.Append(nil)}
}

// A batch leaves the replies, entries, clocks and changes that its commands would leave one by one, whether they commit,
// conflict, repeat an identity or belong to another group.
func TestABatchEqualsItsCommands(t *testing.T) {
	draw := rand.New(rand.NewPCG(5, 6))
	l := &Leadership{Started: time.Now()}
	l.Bases.Store(&map[space.PartitionID]space.Time{0: 10, 1: space.Time(time.Second), 2: space.Time(time.Minute)})
	together, apart := hostAtNewestLevel(t), hostAtNewestLevel(t)
	var calls []rpc.Submission
	outcomes := map[string]int{}
	for entry := range 40 {
		subs := make([]rpc.Submission, minBatchItems+draw.IntN(100))
		for i := range subs {
			switch n, plain := draw.IntN(10), drawnCommand(draw); {
			case n == 0 && space.DecodeCommand(new(space.Command), plain) == nil: // a corrupt one would halt the group
				subs[i] = rpc.Submission{Partition: space.PartitionID(draw.IntN(hostedInBatches + 1)), Command: plain}
			case n == 1 && len(calls) > 0:
				subs[i] = calls[draw.IntN(len(calls))]
			default:
				subs[i] = drawnCall(draw, uint64(len(calls)+1))
				calls = append(calls, subs[i])
			}
		}

		now := l.Started.Add(time.Duration(entry) * time.Second)
		stamp := func(i int) order.Stamp { return order.Stamp{Term: 1, Count: uint64(1000*entry + i + 1)} }
		var single [][]byte
		for i := range subs {
			single = append(single, l.appendStamped(nil, &subs[i], now, stamp(i)))
		}
		replies := wire.NewParser(together.Apply(0, [][]byte{l.appendBatch(nil, subs, now, stamp)})[0])
		for i, want := range apart.Apply(0, single) {
			if got := replies.Bytes(replies.Len()); !bytes.Equal(got, want) {
				t.Fatalf("entry %d: command %d of %d has another reply in a batch", entry, i, len(subs))
			}
			outcomes[fmt.Sprint(len(want) == 0, len(want) > 0 && space.Aborted(want))]++
		}
		if !slices.Equal(together.touched, apart.touched) || replies.End() != nil {
			t.Fatalf("entry %d: touched %v instead of %v, and %d bytes of the reply are left", entry, together.touched, apart.touched, replies.Len())
		}
	}

	if sample := together.SampledCommits(); sample != apart.SampledCommits() || sample.Total() == 0 {
		t.Errorf("the sample of commits is %+v instead of %+v", sample, apart.SampledCommits())
	}
	if len(outcomes) != 3 {
		t.Errorf("not all of commits, aborts and missing partitions were drawn: %v", outcomes)
	}
	for id := range space.PartitionID(hostedInBatches) {
		var ours, theirs bytes.Buffer
		if together.Partition(id).Image().Export(&ours) != nil || apart.Partition(id).Image().Export(&theirs) != nil || !bytes.Equal(ours.Bytes(), theirs.Bytes()) {
			t.Errorf("partition %d differs", id)
		}
	}
}

func TestWhatMakesABatch(t *testing.T) {
	small, large := rpc.Submission{Command: []byte("x")}, rpc.Submission{Command: make([]byte, maxBatchBytes)}
	many := slices.Repeat([]rpc.Submission{small}, minBatchItems)
	for name, c := range map[string]struct {
		subs  []rpc.Submission
		level space.Level
		want  int
	}{
		"enough":             {many, levelBatches, minBatchItems},
		"too few":            {many[1:], levelBatches, 1},
		"an earlier level":   {many, levelBatches - 1, 1},
		"too many":           {slices.Repeat(many, maxBatchItems), levelBatches, maxBatchItems},
		"before a large one": {append(slices.Clip(many), large, small), levelBatches, minBatchItems},
		"a large one":        {append([]rpc.Submission{large}, many...), levelBatches, 1},
		"before a move":      {append(slices.Clip(many), rpc.Submission{Partition: Itself}, small), levelBatches, minBatchItems},
	} {
		if got := batchLength(c.subs, c.level); got != c.want {
			t.Errorf("%s: %d commands go together, want %d", name, got, c.want)
		}
	}
}
