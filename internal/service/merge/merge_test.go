package merge_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/order"
	"github.com/spacegrid/spacegrid/internal/service/merge"
)

// write is a change of a test. A key in upper case is of a space that the sink does not get. Without a stamp, at is its time.
type write struct {
	key                      string
	txn, stamp, prepared, at uint64
}

func stamp(count uint64) order.Stamp {
	if count == 0 {
		return order.Stamp{}
	}
	return order.Stamp{Term: 1, Count: count}
}

// changelog is a partition of a test.
type changelog struct {
	writes   []write
	prepared uint64
	room     int // changes that one round may offer; 0 is any number
}

func (l *changelog) offer(t *testing.T, p int, c *merge.Cursor) merge.Offer {
	t.Helper()
	log := merge.Log{
		Wants: func(c *space.Change) (bool, error) { return c.Key[0] >= 'a', nil },
		Read: func(dst []space.Change, after space.Seq, _ int) ([]space.Change, error) {
			for i, w := range l.writes[after:] {
				c := space.Change{Seq: after + space.Seq(i) + 1, Op: space.Written, Space: 1, Key: []byte(w.key), At: space.Time(w.at), Txn: space.TxnID{Number: w.txn}}
				if w.stamp != 0 {
					c.Extra = (&order.Mark{Stamp: stamp(w.stamp), Prepared: stamp(w.prepared)}).AppendField(nil)
				}
				dst = append(dst, c)
			}
			return dst, nil
		},
	}
	room := c.Room
	if l.room > 0 {
		room = min(room, l.room*65)
	}
	offer, _, err := log.Offer(&merge.End{Partition: space.PartitionID(p), Last: space.Seq(len(l.writes)), Prepared: stamp(l.prepared)}, c.After, room)
	text, failed := json.Marshal(offer)
	var sent merge.Offer
	if err != nil || failed != nil || json.Unmarshal(text, &sent) != nil {
		t.Fatal(err, failed)
	}
	return sent
}

// round returns the keys of a batch by transaction, and the watermarks after it.
func round(t *testing.T, m *merge.Merger, logs []changelog, now uint64) string {
	t.Helper()
	reply := &merge.Reply{Stamp: stamp(now)}
	for p, c := range m.Cursors() {
		reply.Offers = append(reply.Offers, logs[p].offer(t, p, &c))
	}
	m.Add(reply)
	txns := make([]string, 16)
	for _, s := range m.Release(100) {
		for _, c := range s.Changes {
			mark, _ := order.MarkOf(c.Extra)
			txns[mark.Stamp.Count] += string(c.Key)
		}
	}
	var watermarks []space.Seq
	for _, c := range m.Cursors() {
		watermarks = append(watermarks, c.Watermark)
	}
	return fmt.Sprint(strings.Join(slices.DeleteFunc(txns, func(s string) bool { return s == "" }), " "), watermarks)
}

// Each round releases whole transactions in the order of their stamps, and none that another could still precede.
func TestRounds(t *testing.T) {
	for name, c := range map[string]struct {
		logs []changelog
		now  uint64
		want []string
	}{
		"partitions interleave, below the round's stamp": {
			[]changelog{{writes: []write{{key: "a", stamp: 1}, {key: "c", stamp: 3}}}, {writes: []write{{key: "b", stamp: 2}, {key: "d", stamp: 9}}}},
			5, []string{"a b c[2 1]"},
		},
		"a prepared transaction holds back its home's part and all after it": {
			[]changelog{{writes: []write{{key: "a", stamp: 1}, {key: "b", txn: 1, stamp: 3}, {key: "c", stamp: 4}}}, {prepared: 2}},
			9, []string{"a[1 0]"},
		},
		"a finish goes with its home, ahead of the watermark": {
			[]changelog{{writes: []write{{key: "a", txn: 1, stamp: 2}}}, {writes: []write{{key: "x", stamp: 7, prepared: 1}, {key: "b", txn: 1, stamp: 8, prepared: 1}}}},
			5, []string{"ab[1 0]"},
		},
		"a home that the sink does not get still gives its stamp": {
			[]changelog{{writes: []write{{key: "A", txn: 1, stamp: 2}, {key: "c", stamp: 3}}}, {writes: []write{{key: "b", txn: 1, stamp: 4}}}},
			9, []string{"b c[2 1]"},
		},
		"a changelog that is read in part bounds the batch by what is resolved": {
			[]changelog{
				{writes: []write{{key: "a", txn: 1, stamp: 2}}},
				{room: 1, writes: []write{{key: "x", stamp: 3, prepared: 1}, {key: "b", txn: 1, stamp: 4, prepared: 1}, {key: "y", stamp: 5}, {key: "z", stamp: 6}}},
			},
			9, []string{"[0 0]", "[0 0]", "ab x[1 2]", "y z[1 4]"},
		},
		"changes without stamps come first, by time, and keep the order of each key": {
			[]changelog{{writes: []write{{key: "a", at: 30}, {key: "a", txn: 1, at: 40}, {key: "d", stamp: 1}}}, {writes: []write{{key: "c", at: 10}, {key: "b", txn: 1, at: 20}}}},
			9, []string{"c a ab d[3 2]"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			var m merge.Merger
			m.Sync(make([]merge.Standing, len(c.logs)))
			for i, want := range c.want {
				if got := round(t, &m, c.logs, c.now); got != want {
					t.Fatalf("round %d releases %s, want %s", i+1, got, want)
				}
			}
		})
	}
}

// A reply is void unless it has each partition once.
func TestMissing(t *testing.T) {
	var m merge.Merger
	m.Sync(make([]merge.Standing, 2))
	for want, offers := range map[string][]merge.Offer{
		"0 false": {{Partition: 1}, {}}, "1 true": {{}}, "0 true": {{}, {}, {Partition: 1}},
	} {
		if p, missing := m.Missing(&merge.Reply{Offers: offers}); fmt.Sprint(p, missing) != want {
			t.Errorf("%+v: partition %d, %t; want %s", offers, p, missing, want)
		}
	}
}

// The changes of a command are one transaction, also in a log that has left out those of other spaces.
func TestCommandWithGaps(t *testing.T) {
	changes := []space.Change{{Seq: 3, More: 1, Key: []byte("a")}, {Seq: 7, Key: []byte("b")}, {Seq: 12, Key: []byte("c")}}
	log := merge.Log{
		Wants: func(*space.Change) (bool, error) { return true, nil },
		Read: func(_ []space.Change, after space.Seq, _ int) ([]space.Change, error) {
			return slices.DeleteFunc(slices.Clone(changes), func(c space.Change) bool { return c.Seq <= after }), nil
		},
	}
	o, _, err := log.Offer(&merge.End{Last: 10}, 0, 1000)
	if err != nil || !o.Complete || o.Through != 10 || len(o.Changes) != 2 || o.Changes[0].More != 4 {
		t.Errorf("the offer is %+v, %v", o, err)
	}
}
