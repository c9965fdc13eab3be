package resp

import (
	"context"
	"errors"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/proof/memorytest"
	"github.com/spacegrid/spacegrid/processingunit"
)

// requestKind is a request, and the most that it may cost with three members, one group and no contention.
type requestKind struct {
	name string
	send func(*costClient)
	// The round trips between members, if the request enters at the leader and at a follower.
	atLeader, atFollower float64
	entries              float64 // of the log
	allocations          float64 // in a grid of one member, including those of the test's client
}

// costClient is the ways into a grid through one member.
type costClient struct {
	t    *testing.T
	g    *grid.Grid
	port *portClient
}

func (c *costClient) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// sell reads and writes the stock, and writes an order in another partition or the same.
func sell(tx *grid.Tx, order string) error {
	if _, err := tx.Read("default", []byte("stock")); err != nil && !errors.Is(err, grid.ErrNotFound) {
		return err
	}
	return errors.Join(tx.Write("default", grid.Entry{Key: []byte("stock"), Value: []byte("1")}), tx.Write("default", grid.Entry{Key: []byte(order), Value: []byte("1")}))
}

type saleRequest struct {
	Item  string `grid:"item,routing"`
	Order string `grid:"order"`
}

var (
	sellInOne  = processingunit.Method[saleRequest, bool]{Unit: "shop", Name: "one"}
	sellAcross = processingunit.Method[saleRequest, bool]{Unit: "shop", Name: "across"}
)

func shopUnit() *processingunit.Unit {
	u := processingunit.New("shop")
	serve := func(_ context.Context, tx *grid.Tx, r saleRequest) (bool, error) { return true, sell(tx, r.Order) }
	sellInOne.Handle(u, serve)
	sellAcross.HandleAcross(u, serve)
	return u
}

// windowScript counts calls in a fixed window, and jobScript passes a job through a queue, as common libraries do.
const (
	windowScript = `EVAL "redis.call('set', KEYS[1], 0, 'EX', 3600, 'NX') return {redis.call('incrby', KEYS[1], 1), redis.call('pttl', KEYS[1])}" 1 `
	jobScript    = `EVAL "local call = redis.call ` +
		`local function note(event) return call('xadd', KEYS[2], 'MAXLEN', 100, '*', 'event', event) end ` +
		`local function store(fields) call('hset', KEYS[3], unpack(fields)) note('added') end ` +
		`store{'name', 'report', 'attempts', 0} call('lpush', KEYS[1], KEYS[3]) ` +
		`return call('hgetall', call('rpop', KEYS[1]))" 3 wait events `
)

func requestKinds() []requestKind {
	redis := func(line string) func(*costClient) {
		return func(c *costClient) {
			if replies := c.port.ask(line); strings.Contains(replies, "-") {
				c.t.Fatalf("%s: %s", line, replies)
			}
		}
	}
	transact := func(order string) func(*costClient) {
		return func(c *costClient) {
			c.must(c.g.Transact(c.t.Context(), func(tx *grid.Tx) error { return sell(tx, order) }))
		}
	}
	call := func(m processingunit.Method[saleRequest, bool], order string) func(*costClient) {
		return func(c *costClient) {
			_, err := m.Call(c.t.Context(), c.g, saleRequest{Item: "stock", Order: order})
			c.must(err)
		}
	}
	const script = `EVAL "return redis.call('set', KEYS[2], redis.call('incr', KEYS[1]))" 2 stock `
	return []requestKind{
		{"SET", redis("SET stock 1"), 1, 2, 1, 16},
		{"GET", redis("GET stock"), 1, 1, 0, 15},
		{"MULTI in one partition", redis("MULTI;INCR stock;SET {stock}order 1;EXEC"), 1, 2, 1, 125},
		{"MULTI in two", redis("MULTI;INCR stock;SET order 1;EXEC"), 1, 2, 1, 160},
		{"MULTI with a command of several steps", redis("MULTI;RPUSH {stock}list 1;COPY stock {stock}copy REPLACE;EXEC"), 1, 2, 1, 200},
		{"a script in one partition", redis(script + "{stock}order"), 1, 2, 1, 165},
		{"a script in two", redis(script + "order"), 1, 2, 1, 165},
		{"a pipeline of 16 rate limiters", redis(repeated(16, windowScript+"window#")), 1, 2, 1, 1450},
		{"a pipeline of 16 jobs", redis(repeated(16, jobScript+"job#")), 1, 2, 1, 4500},
		{"a pipeline of 16 scripts", redis(repeated(16, script+"order#")), 1, 2, 1, 1320},
		{"Transact in one partition", transact("{stock}order"), 1, 2, 1, 97},
		{"Transact in two", transact("order"), 1, 2, 1, 105},
		{"a handler in one partition", call(sellInOne, "{stock}order"), 1, 2, 1, 100},
		{"a handler in two", call(sellAcross, "order"), 1, 2, 1, 110},
	}
}

// costRuns is the number of requests that a cost is the average of. The grid's own work adds less than costNoise to that.
const costRuns, costNoise = 40, 0.2

// Every kind of write takes one log entry, and one request if it enters at a follower. That includes a transaction which
// reads what its predecessor has written.
func TestRoundTripsAndLogEntries(t *testing.T) {
	const roundTrip = 2 * time.Millisecond
	_, slow := slowLinks()
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		c.Deploy(shopUnit)
		leader := c.Leader("stock")
		for _, member := range []int{leader, (leader + 1) % 3} {
			client := &costClient{t, c.Member(member), portOf(t, c.Member(member))()}
			for _, kind := range requestKinds() {
				kind.send(client) // for handshakes and caches
				began, before := time.Now(), logEntries(t, c.Member(leader))
				for range costRuns {
					kind.send(client)
				}
				trips, want := float64(time.Since(began))/float64(costRuns*roundTrip), kind.atFollower
				entries := float64(logEntries(t, c.Member(leader))-before) / costRuns
				if member == leader {
					want = kind.atLeader
				}
				if math.Abs(trips-want) > costNoise || math.Abs(entries-kind.entries) > costNoise {
					t.Errorf("%s: %.2f round trips and %.2f log entries, want %v and %v", kind.name, trips, entries, want, kind.entries)
				}
			}
		}
	}, slow)
}

// Across groups, the round trips of a transaction do not grow with its keys, nor those of a pipeline with its scripts.
// Each of the three raft rounds takes at most two, and the reads at most two more.
func TestRoundTripsAcrossGroups(t *testing.T) {
	const roundTrip, members, most = 2 * time.Millisecond, 5, 8
	_, slow := slowLinks()
	gridtest.Run(t, members, func(t *testing.T, c *gridtest.Cluster) {
		for member := range members {
			p := portOf(t, c.Member(member))()
			for _, line := range []string{
				`EVAL "return redis.call('set', KEYS[2], redis.call('incr', KEYS[1]))" 2 stock order`,
				"MULTI;" + repeated(20, "INCRBY n# 1") + ";EXEC",
				repeated(20, `EVAL "return redis.call('incr', KEYS[1])" 1 {t#}`),
			} {
				p.expect(line, `[^-]*`) // for handshakes and caches
				began := time.Now()
				p.expect(line, `[^-]*`)
				if trips := time.Since(began) / roundTrip; trips > most {
					t.Errorf("%.40s: %d round trips at member %d, want at most %d", line, trips, member, most)
				}
			}
		}
	}, slow, func(c *grid.Config) { c.Partitions, c.Groups = 16, members })
}

// No kind of request allocates more than its budget. The race detector empties pools, and so gets twice as much.
func TestAllocations(t *testing.T) {
	if !memorytest.Alone(t) {
		return
	}
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		c.Deploy(shopUnit)
		client := &costClient{t, c.Member(0), portOf(t, c.Member(0))()}
		for _, kind := range requestKinds() {
			if testing.Short() {
				kind.allocations *= 2
			}
			n := memorytest.Allocations(kind.allocations, costRuns, func() { kind.send(client) })
			if t.Logf("%s: %v", kind.name, n); n > kind.allocations {
				t.Errorf("%s: %v allocations, want at most %v", kind.name, n, kind.allocations)
			}
		}
	})
}
