package integration_test

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/entry/structop"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
)

func onDefault(t *testing.T, g *grid.Grid, key string, req structure.Request) space.Op {
	t.Helper()
	def, err := g.Describe(t.Context(), grid.DefaultSpace)
	if err != nil {
		t.Error(err)
	}
	op := structop.Op([]byte(key), req)
	op.Space = def.ID
	return op
}

// runRequests runs requests for one key in a batch.
func runRequests(t *testing.T, g *grid.Grid, key string, requests ...structure.Request) (results []structure.Result) {
	t.Helper()
	b := g.NewBatch()
	for _, req := range requests {
		b.Do(onDefault(t, g, key, req))
	}
	err := g.Run(t.Context(), b)
	for i, req := range requests {
		outcome, failed := b.Result(i)
		r, damaged := structop.Result(req, &outcome)
		results, err = append(results, r), errors.Join(err, failed, damaged)
	}
	if err != nil {
		t.Error(err)
	}
	return results
}

func inTx(tx *grid.Tx, key string, req structure.Request) (structure.Result, error) {
	r, err := tx.Do(grid.DefaultSpace, structop.Op([]byte(key), req))
	if err != nil {
		return structure.Result{}, err
	}
	return structop.Result(req, &r)
}

// moveItem moves the first item of a list to the end of another, and logs that in a stream.
func moveItem(tx *grid.Tx, from, to string) error {
	popped, err := inTx(tx, from, &structure.Pop{Kind: structure.List})
	if err != nil || len(popped.Elements) == 0 {
		return err
	}
	item := popped.Elements[0].Value
	for _, req := range []structure.Request{&structure.Push{Values: [][]byte{nil}}, &structure.SetAt{Index: -1, Value: item}} {
		if _, err := inTx(tx, to, req); err != nil {
			return err
		}
	}
	_, err = inTx(tx, from+"log", &structure.Append{ID: structure.StreamID{Ms: 1}, Value: item})
	return err
}

type itemMover struct{}

func (itemMover) Serve(_ context.Context, tx *grid.Txn, _ []byte) ([]byte, error) {
	return nil, moveItem(tx.Tx, "{a}", "{a}b")
}

// Contended transactions move items between lists of several partitions, from members, remote clients and a handler.
// Every item is moved once, in order, although a leader is killed.
func TestTransactionsMoveEveryItemOnce(t *testing.T) {
	const callers, each = 9, 12
	groupstest.RunBoth(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		t.Helper()
		remote, victim := c.Dial(), c.Leader("{a}")
		member := c.Member((victim + 1) % 3)
		for i := range 3 {
			if err := c.Member(i).Handle("u", "move", itemMover{}); err != nil {
				t.Fatal(err)
			}
		}
		var items [][]byte
		for i := range callers * each {
			items = append(items, []byte(strconv.Itoa(1000+i)))
		}
		runRequests(t, remote, "{a}", &structure.Push{Values: items})
		for round := range 2 {
			var wg sync.WaitGroup
			for i := range callers {
				wg.Go(func() {
					for range each / 2 {
						var err error
						if g := []*grid.Grid{member, remote, nil}[i%3]; g != nil {
							err = g.Transact(t.Context(), func(tx *grid.Tx) error { return moveItem(tx, "{a}", "elsewhere") })
						} else {
							_, err = remote.Call(t.Context(), "u", "move", []byte("{a}"), nil)
						}
						if err != nil {
							t.Error(err)
						}
					}
				})
			}
			if round == 1 {
				c.Kill(victim)
			}
			wg.Wait()
		}
		values := func(kind structure.Kind, key string) (all [][]byte) {
			for _, x := range runRequests(t, remote, key, &structure.Read{Kind: kind, Span: structure.Everything()})[0].Elements {
				all = append(all, x.Value)
			}
			if !slices.IsSortedFunc(all, bytes.Compare) {
				t.Errorf("%s is out of order: %s", key, all)
			}
			return all
		}
		moved := slices.Concat(values(structure.List, "{a}b"), values(structure.List, "elsewhere"))
		slices.SortFunc(moved, bytes.Compare)
		if logged := values(structure.Stream, "{a}log"); !slices.EqualFunc(moved, items, bytes.Equal) || len(logged) != len(items) {
			t.Errorf("%d items are logged, and these are moved: %s", len(logged), moved)
		}
	})
}

// A read of several pages has the elements of its place in the batch, whatever the batch does before and after it.
func TestLongReadsKeepTheirPlaceInABatch(t *testing.T) {
	const n = 5
	for _, members := range []int{1, 3} {
		gridtest.Run(t, members, func(t *testing.T, c *gridtest.Cluster) {
			t.Helper()
			push, pop := &structure.Push{Values: [][]byte{make([]byte, 1<<20)}}, &structure.RemoveRange{Kind: structure.List}
			read := &structure.Read{Kind: structure.List, Span: structure.Everything()}
			runRequests(t, c.Member(0), "l", slices.Repeat([]structure.Request{push}, n)...)
			for _, g := range []*grid.Grid{c.Member(0), c.Dial()} {
				var lengths []int
				for _, r := range runRequests(t, g, "l", read, pop, read, push) {
					lengths = append(lengths, len(r.Elements))
				}
				if want := []int{n, 0, n - 1, 0}; !slices.Equal(lengths, want) {
					t.Errorf("on %d members the results have %v elements, want %v", members, lengths, want)
				}
			}
		})
	}
}

// Waiters get every element without delay, also from the leader after a failover.
func TestWaitersAreWoken(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		t.Helper()
		g := c.Dial()
		waiters, got := structop.Waiters{Poll: g.Router().PollStructure}, make(chan time.Time)
		for range 4 {
			go func() {
				err := waiters.Wait(t.Context(), onDefault(t, g, "", &structure.Groups{}).Space, [][]byte{[]byte("l")}, func() (bool, error) {
					return len(runRequests(t, g, "l", &structure.Pop{Kind: structure.List})[0].Elements) > 0, nil
				})
				if got <- time.Now(); err != nil {
					t.Error(err)
				}
			}()
		}
		for round := range 2 {
			time.Sleep(5300 * time.Millisecond)
			runRequests(t, g, "l", &structure.Push{Values: make([][]byte, 2)})
			for pushed, i := time.Now(), 0; i < 2; i++ {
				if late := (<-got).Sub(pushed); late > 50*time.Millisecond {
					t.Errorf("in round %d an element waits for %v of simulated time", round, late)
				}
			}
			if round == 0 {
				c.Kill(c.Leader("l"))
			}
		}
	})
}
