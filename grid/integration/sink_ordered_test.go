package integration_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	marks "github.com/spacegrid/spacegrid/internal/encoding/order"
)

// orderedLog is an ordered sink that lists the keys of each transaction.
type orderedLog struct {
	mu        sync.Mutex
	standings map[space.PartitionID]datapump.PartitionStanding
	seen      map[datapump.LetterID]bool
	txns      [][]string
}

func (l *orderedLog) Fence(_ context.Context, f datapump.Fence) (datapump.Standing, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.standings[f.Partition]
	s.History = f.History
	l.standings[f.Partition] = s
	return s.Standing, nil
}

func (l *orderedLog) Standings(context.Context) (map[space.PartitionID]datapump.PartitionStanding, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.standings), nil
}

func (l *orderedLog) Apply(_ context.Context, b *datapump.Batch) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	type write struct {
		marks.Mark
		key string
	}
	var writes []write
	for _, s := range b.Sections {
		for _, c := range s.Changes {
			if id := (datapump.LetterID{Partition: s.Partition, Seq: c.Seq}); !l.seen[id] && len(c.Key) > 0 && c.Op != space.Claimed {
				mark, _ := marks.MarkOf(c.Extra)
				l.seen[id], writes = true, append(writes, write{mark, string(c.Key)})
			}
		}
		standing := l.standings[s.Partition]
		standing.Seq = max(standing.Seq, s.Through)
		l.standings[s.Partition] = standing
	}
	slices.SortFunc(writes, func(a, b write) int {
		return cmp.Or(a.Stamp.Compare(b.Stamp), cmp.Compare(a.Place.Write, b.Place.Write))
	})
	for i, w := range writes {
		if i == 0 || w.Stamp != writes[i-1].Stamp {
			l.txns = append(l.txns, nil)
		}
		l.txns[len(l.txns)-1] = append(l.txns[len(l.txns)-1], w.key)
	}
	return nil
}

// writeInTurn commits one transaction of a writer: three new keys in one order, and every other time a key that all contend for.
func writeInTurn(ctx context.Context, g *grid.Grid, writer, n int) error {
	return g.Transact(ctx, func(tx *grid.Tx) (err error) {
		if n%2 == 0 {
			_, _ = tx.Read("ordered", []byte("hot"))
			err = tx.Write("ordered", grid.Entry{Key: []byte("hot"), Value: []byte(strconv.Itoa(n))})
		}
		for part := range 3 - 2*(n%3/2) {
			err = errors.Join(err, tx.Write("ordered", grid.Entry{Key: fmt.Appendf(nil, "%d/%d/%d", writer, n, part), Value: []byte("v")}))
		}
		return err
	})
}

// An ordered sink gets each transaction whole and by itself, with its writes in their order, and after those that were acknowledged
// before it began. That holds with one group and with several, in shared commits, and while members are killed.
func TestOrderedSinkGetsTransactionsInOrder(t *testing.T) {
	const writers, txns = 4, 30
	for _, groups := range []int{1, 3} {
		log := &orderedLog{standings: map[space.PartitionID]datapump.PartitionStanding{}, seen: map[datapump.LetterID]bool{}}
		kind := grid.SinkKind{
			Ordered: func(string) bool { return true },
			Open:    func(context.Context, grid.SinkSettings) (datapump.Sink, error) { return log, nil },
		}
		gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
			defer cancel()
			g := c.Dial()
			_, err := g.CreateSpace(ctx, space.Definition{Name: "ordered"})
			if err = errors.Join(err, g.AddSink(ctx, grid.SinkDefinition{Name: "log", Kind: "log", Spaces: []string{"ordered"}, Required: true})); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second) // every leader hears of the sink
			c.Slow(1, 3*time.Millisecond)
			var wg sync.WaitGroup
			for writer := range writers {
				wg.Go(func() {
					for n := range txns {
						if err := writeInTurn(ctx, g, writer, n); err != nil {
							t.Error(err)
						}
					}
				})
			}
			for member := range 3 {
				time.Sleep(50 * time.Millisecond)
				c.Kill(member)
				c.Start(member)
				c.Ready()
			}
			wg.Wait()
			if err := g.FlushSink(ctx, "log"); err != nil {
				t.Fatal(err)
			}
		}, gridtest.WithConfig(func(c *grid.Config) { c.Groups, c.Sinks = groups, map[string]grid.SinkKind{"log": kind} }))
		next := make([]int, writers)
		for _, keys := range log.txns {
			writer, _ := strconv.Atoi(keys[len(keys)-1][:1])
			n, want := next[writer], []string{"hot"}
			for part := range 3 - 2*(n%3/2) {
				want = append(want, fmt.Sprintf("%d/%d/%d", writer, n, part))
			}
			if next[writer]++; !slices.Equal(keys, want[n%2:]) {
				t.Fatalf("%d groups: the sink got %q where %q was due", groups, keys, want[n%2:])
			}
		}
		if len(log.txns) != writers*txns {
			t.Errorf("%d groups: the sink got %d transactions of %d", groups, len(log.txns), writers*txns)
		}
	}
}
