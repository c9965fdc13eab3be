package concert

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/proof/memorytest"
	"github.com/spacegrid/spacegrid/internal/status/meter"
	"github.com/spacegrid/spacegrid/processingunit"
)

const (
	// costRuns is the number of holds that a cost is the average of. The grid's own work adds less than costNoise to that.
	costRuns, costNoise = 100, 0.2
	costSeats           = 12 * costRuns
)

// boxOffice sells one seat after another, each to a new customer.
type boxOffice struct {
	t     *testing.T
	units []*processingunit.Unit
	sold  int
}

func openBoxOffice(t *testing.T, c *gridtest.Cluster) *boxOffice {
	b := &boxOffice{t: t}
	c.Deploy(func() *processingunit.Unit {
		b.units = append(b.units, variant{}.unit())
		return b.units[len(b.units)-1]
	})
	// Without a database, the space lacks the index of the table's unique constraint.
	_, err := c.Member(0).AlterSpace(t.Context(), "customers", grid.Alteration{AddIndexes: []space.Index{{Name: "email", Fields: []string{"email"}}}})
	b.must(err)
	seats, err := grid.OpenSpace[Seat](t.Context(), c.Member(0), "seats")
	b.must(err)
	for i := range int32(costSeats) {
		_, err = seats.Write(t.Context(), Seat{Section: "stalls", Number: i + 1})
		b.must(err)
	}
	return b
}

func (b *boxOffice) must(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

// hold sends holds to the route of a member, each with a request id.
func (b *boxOffice) hold(member *grid.Grid, times int) {
	u := b.units[slices.IndexFunc(b.units, func(u *processingunit.Unit) bool { return u.Grid() == member })]
	for range times {
		b.sold++
		n := strconv.Itoa(b.sold)
		r, err := http.NewRequestWithContext(b.t.Context(), http.MethodPost, "/holds", strings.NewReader(`{"section":"stalls","number":`+n+`}`))
		b.must(err)
		r.Header = http.Header{"From": {n + "@example.com"}, "Idempotency-Key": {n}, "Content-Type": {"application/json"}}
		w := httptest.NewRecorder()
		if u.ServeHTTP(w, r); w.Code != http.StatusOK {
			b.t.Fatalf("status %d: %s", w.Code, w.Body)
		}
	}
}

func (b *boxOffice) logEntries(g *grid.Grid) uint64 {
	var status struct {
		Groups []struct {
			Last uint64 `json:"last"`
		} `json:"groups"`
	}
	text, err := g.Node().Inspect(b.t.Context(), "status")
	b.must(err)
	b.must(json.Unmarshal(text, &status))
	return status.Groups[len(status.Groups)-1].Last
}

// countedConn adds up the bytes in both directions.
type countedConn struct {
	net.Conn
	bytes *atomic.Int64
}

func (c countedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.bytes.Add(int64(n))
	return n, err
}

func (c countedConn) Write(p []byte) (int, error) {
	c.bytes.Add(int64(len(p)))
	return c.Conn.Write(p)
}

// A hold takes one log entry, and one request if it enters at a follower. Its command does not grow with the partitions.
func TestRequestsOfAHold(t *testing.T) {
	const roundTrip, mostBytes = 2 * time.Millisecond, 2700
	for _, partitions := range []int{64, 256} {
		t.Run(fmt.Sprint(partitions, " partitions"), func(t *testing.T) {
			links, bytes := wire.NewNetwork(), new(atomic.Int64)
			gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
				b, leader := openBoxOffice(t, c), c.Leader("any")
				for member, want := range map[int]float64{leader: 1, (leader + 1) % 3: 2} {
					b.hold(c.Member(member), 5*costRuns) // for handshakes and blocks of ids
					began, entriesBefore, bytesBefore := time.Now(), b.logEntries(c.Member(leader)), bytes.Load()
					b.hold(c.Member(member), costRuns)
					trips := float64(time.Since(began)) / float64(costRuns*roundTrip)
					sent := (bytes.Load() - bytesBefore) / costRuns
					entries := float64(b.logEntries(c.Member(leader))-entriesBefore) / costRuns
					if math.Abs(trips-want) > costNoise || math.Abs(entries-1) > costNoise || sent > mostBytes {
						t.Errorf("%.2f round trips, %.2f log entries and %d bytes between members, want %v, 1 and at most %d", trips, entries, sent, want, mostBytes)
					}
				}
			}, gridtest.WithConfig(func(c *grid.Config) {
				c.Partitions = partitions
				c.Tune = func(n *cluster.NodeConfig) {
					dial := links.Dialer(string(n.Name))
					n.Network.Listen = links.Listen
					n.Network.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
						conn, err := dial(ctx, addr)
						if err != nil {
							return nil, err
						}
						return countedConn{conn, bytes}, nil
					}
					for _, other := range []string{"m1", "m2", "m3"} {
						links.Delay(string(n.Name), other, roundTrip/2)
					}
				}
			}))
		})
	}
}

// The member port counts each operation of a client's command, so this test runs the method as a client's transaction.
func TestOperationsOfAHold(t *testing.T) {
	const want = 12 // five writes, and the checks of what the method has read
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		b, client, s, ctx := openBoxOffice(t, c), c.Dial(), variant{}.sale(), t.Context()
		b.hold(c.Member(0), costRuns)
		b.must(s.unit.DeployWorkers(ctx, client))
		operations := func() (n uint64) {
			for key, reading := range c.Member(0).Node().Monitor().Requests.Read() {
				if key.Door == meter.Member && (key.Op == "write" || key.Op == "transaction" || key.Op == "jobs") {
					n += reading.Results[meter.OK]
				}
			}
			return n
		}
		before := operations()
		b.must(client.Transact(ctx, func(tx *grid.Tx) error {
			_, err := s.hold(ctx, tx, hold{Section: "stalls", Number: costSeats, Email: "ann@example.com"})
			return err
		}))
		if n := operations() - before; n != want {
			t.Errorf("%d operations, want %d", n, want)
		}
	}, gridtest.WithConfig(func(c *grid.Config) { c.Partitions = 64 }))
}

// The allocations include those of the test's request and response. The race detector empties pools, and so gets twice as much.
func TestAllocationsOfAHold(t *testing.T) {
	if !memorytest.Alone(t) {
		return
	}
	most := 350.0
	if testing.Short() {
		most *= 2
	}
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		b := openBoxOffice(t, c)
		b.hold(c.Member(0), 5*costRuns)
		if n := memorytest.Allocations(most, costRuns, func() { b.hold(c.Member(0), 1) }); n > most {
			t.Errorf("%v allocations, want at most %v", n, most)
		}
	}, gridtest.WithConfig(func(c *grid.Config) { c.Partitions = 64 }))
}
