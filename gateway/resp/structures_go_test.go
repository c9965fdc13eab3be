package resp

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
)

// A Go client and a Redis client of three members see the same structures, whichever has written them,
// and a push of either wakes the other.
func TestGoSharesStructuresWithRedisClients(t *testing.T) {
	t.Parallel()
	c := gridtest.New(t, 3, gridtest.WithConfig(func(c *grid.Config) { c.Partitions, c.Groups = 2, 1 }))
	_, address := startCommands(t, CommandsConfig{Grid: c.Member(1)})
	ctx, g, p := t.Context(), c.Dial(), dialPeer(t, address)
	redis := func(line, want string) {
		t.Helper()
		if got, err := p.call(strings.Fields(line)...); err != nil || got != want {
			t.Errorf("%s: got %s, %v, want %s", line, got, err, want)
		}
	}
	// inGo compares the results of a call, with its error.
	inGo := func(results ...any) func(string) {
		return func(want string) {
			t.Helper()
			if got := strings.TrimSuffix(fmt.Sprintln(results...), " <nil>\n"); got != want {
				t.Errorf("in Go: got %s, want %s", got, want)
			}
		}
	}

	list, popped := grid.ListOf[int](g, grid.DefaultSpace, "list"), make(chan func(string))
	go func() { popped <- inGo(list.Pop(ctx)) }()
	redis("RPUSH list 5", "1")
	(<-popped)("5")
	sent := p.send("BLPOP", "list", "60")
	inGo(list.Push(ctx, -7))("1")
	inGo(showReply(p.r))(`["list" "-7"]`)

	set := grid.SetOf[[]byte](g, grid.DefaultSpace, "set")
	inGo(set.Add(ctx, []byte("a")))("1")
	redis("SADD set a b", "1")
	inGo(set.Contains(ctx, []byte("b")))("true")

	sorted := grid.SortedOf[string](g, grid.DefaultSpace, "sorted")
	redis("ZADD sorted 1 ann 2 bob", "2")
	inGo(sorted.Add(ctx, "ann", 1.5))("2.5")
	redis("ZRANGE sorted 0 -1 WITHSCORES", `["bob" "2" "ann" "2.5"]`)

	counts := grid.MapOf[int](g, grid.DefaultSpace, "map")
	redis("HSET map a 1", "1")
	inGo(counts.Get(ctx, "a"))("1")
	inGo(counts.Put(ctx, "b", 2))("true")
	redis("HINCRBY map b 3", "5")
	redis("HMGET map a b", `["1" "5"]`)
	inGo(counts.Get(ctx, "b"))("5")

	type order struct {
		Item string `grid:"item"`
		N    int    `grid:"n"`
	}
	orders := grid.StreamOf[order](g, grid.DefaultSpace, "orders")
	redis("XADD orders 1-1 item tea n 2", `"1-1"`)
	id, err := orders.Append(ctx, order{"cake", 3})
	if err := errors.Join(sent, err, orders.CreateGroup(ctx, "g", grid.StreamID{})); err != nil {
		t.Fatal(err)
	}
	for e, err := range orders.Consume(ctx, "g", "go", grid.ConsumeOptions{}) {
		inGo(e, err)("{1-1 {tea 2}}")
		break
	}
	redis("XREADGROUP GROUP g redis STREAMS orders >", fmt.Sprintf(`[["orders" [["%v" ["n" "3" "item" "cake"]]]]]`, id))
	redis("XACK orders g 1-1", "1")
	inGo(orders.Ack(ctx, "g", id, grid.StreamID{Ms: 1, Seq: 1}))("1")
}
