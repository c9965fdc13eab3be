//go:build proof

package crowd

import (
	"cmp"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"net/http"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/room"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

var (
	visitors = flag.Int("crowd.visitors", 1500, "how many visitors come")
	seats    = flag.Int("crowd.seats", 400, "how many seats are sold")
	arrive   = flag.Duration("crowd.arrive", 2*time.Second, "the time within which all visitors come")
	groups   = flag.Int("crowd.groups", 0, "raft groups; 0 leaves that to the grid")
)

const (
	workers  = 3
	patience = 5 * time.Minute
)

// site is the shop's processes.
type site struct {
	lab      *lab.Lab
	workers  []*lab.Process
	balancer *balancer
	g        *grid.Grid
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Nobody loses a place or overtakes, no admitted buyer is refused, and each seat is sold once, although a worker and the
// leader are killed while the crowd arrives. The test prints its figures as a line of JSON, and does not judge them.
func TestCrowd(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	defer debug.SetGCPercent(debug.SetGCPercent(400)) // each collection scans the stacks of all visitors
	s := startSite(t)
	shows, err := grid.OpenSpace[show](ctx, s.g, "shows")
	check(t, err)
	_, err = shows.Write(ctx, show{"gala", *seats})
	check(t, err)
	led, err := s.lab.Leaders(ctx)
	check(t, err)

	crowd, soldOut, began := make([]*visitor, *visitors), make(chan struct{}), time.Now()
	var visiting sync.WaitGroup
	defer visiting.Wait()
	defer cancel()
	for i := range crowd {
		crowd[i] = &visitor{id: i}
		<-time.After(time.Until(began.Add(*arrive * time.Duration(i) / time.Duration(len(crowd)))))
		visiting.Go(func() { crowd[i].visit(ctx, s.balancer, soldOut) })
		switch i {
		case len(crowd) / 3:
			visiting.Go(func() {
				s.workers[0].Kill()
				s.balancer.workers[0].down.Store(true)
			})
		case len(crowd) * 2 / 3:
			visiting.Go(s.lab.Busiest(led).Kill)
		}
	}
	check(t, lab.Poll(ctx, patience, "all is sold, and the room is closed", func(ctx context.Context) error {
		rooms, err := room.List(ctx, s.g)
		if err == nil && rooms[0].State != room.Closed {
			err = fmt.Errorf("%+v", rooms[0])
		}
		return err
	}))
	figures := map[string]any{"visitors": *visitors, "seats": *seats, "sold_out_after_ms": time.Since(began).Milliseconds()}
	close(soldOut)
	visiting.Wait()
	check(t, ctx.Err())

	figures["requests"] = s.balancer.requests.Load()
	placed := slices.DeleteFunc(slices.Clone(crowd), func(v *visitor) bool { return v.ticket == "" })
	slices.SortFunc(placed, func(a, b *visitor) int { return cmp.Compare(a.number, b.number) })
	s.collectTurns(t, placed)
	checkSales(t, s.g, crowd)
	checkOrder(t, placed)
	maps.Copy(figures, describe(placed, began))
	maps.Copy(figures, s.membersWork(t, placed))
	figures["ok"] = !t.Failed()
	check(t, json.NewEncoder(os.Stdout).Encode(figures))
}

func startSite(t *testing.T) *site {
	ctx := t.Context()
	l, err := lab.Open(ctx, lab.Config{Folder: t.TempDir(), Command: []string{asShop}, Members: 3, Groups: *groups, DiskBytes: -1})
	check(t, err)
	s := &site{lab: l}
	t.Cleanup(func() {
		for _, p := range s.workers {
			if p.Kill(); t.Failed() {
				t.Logf("%s: %s", p.Name(), p.Tail())
			}
		}
		check(t, l.End())
	})
	check(t, l.StartAll())
	check(t, l.AwaitReady(ctx))
	check(t, l.AwaitWhole(ctx))
	members := []string{l.Member(0).Addr(), l.Member(1).Addr(), l.Member(2).Addr()}
	addrs, err := lab.FreePorts(ctx, workers)
	check(t, err)
	for i, addr := range addrs {
		p, err := l.Start(fmt.Sprint("worker", i), l.Binary(), asShop, "--worker", "--addr", strings.Join(members, ","), "--app", addr)
		check(t, err)
		s.workers = append(s.workers, p)
	}
	for _, addr := range addrs {
		check(t, lab.Poll(ctx, patience, "a worker is ready", func(ctx context.Context) error { return ready(ctx, addr) }))
	}
	s.balancer = newBalancer(addrs)
	s.g, err = grid.Dial(ctx, members...)
	check(t, err)
	t.Cleanup(func() { s.g.Close() })
	return s
}

func ready(ctx context.Context, addr string) error {
	r, _ := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+"/readyz", http.NoBody)
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	if response.Body.Close(); response.StatusCode != http.StatusOK {
		return fmt.Errorf("status %d", response.StatusCode)
	}
	return nil
}

// collectTurns lets those ask again who left before their worker knew of the last step. All before an admitted visitor must get in.
func (s *site) collectTurns(t *testing.T, placed []*visitor) {
	anyAdmitted := false
	for _, v := range slices.Backward(placed) {
		if anyAdmitted = anyAdmitted || v.admitted.status != 0; !anyAdmitted {
			continue
		}
		check(t, lab.Poll(t.Context(), time.Minute, "a visitor before an admitted one is admitted", func(ctx context.Context) error {
			if v.admitted.status == 0 {
				v.visit(ctx, s.balancer, nil)
			}
			if v.admitted.status == 0 {
				return fmt.Errorf("number %d still waits", v.number)
			}
			return nil
		}))
	}
}

// checkSales compares what the buyers were told with the grid.
func checkSales(t *testing.T, g *grid.Grid, crowd []*visitor) {
	told, faults := map[int]int{}, map[string]int{}
	for _, v := range crowd {
		if v.bought.status == http.StatusOK {
			told[v.id] = v.bought.Seat
		}
		for what, n := range v.faults {
			faults[what] += n
		}
	}
	sales, err := grid.OpenSpace[sale](t.Context(), g, "sales")
	check(t, err)
	stored, taken := map[int]int{}, map[int]bool{}
	for s, err := range sales.Query(t.Context(), nil) {
		check(t, err)
		stored[s.Buyer], taken[s.Seat] = s.Seat, true
	}
	if len(faults) > 0 || !maps.Equal(told, stored) || len(stored) != *seats || len(taken) != *seats {
		t.Errorf("%d buyers were told of a seat, and %d have one of %d different seats; faults: %v", len(told), len(stored), len(taken), faults)
	}
}

// checkOrder takes the visitors by their numbers. Going from the last, it keeps the earliest moment at which one behind
// had a place, and at which each worker had admitted one.
func checkOrder(t *testing.T, placed []*visitor) {
	never := time.Now().Add(time.Hour)
	placedBehind, admittedBehind := never, slices.Repeat([]time.Time{never}, workers)
	for i, v := range slices.Backward(placed) {
		switch {
		case i > 0 && placed[i-1].number == v.number:
			t.Fatalf("two visitors have the number %d", v.number)
		case v.placed.sent.After(placedBehind):
			t.Fatalf("number %d came after a visitor with a higher one had been answered", v.number)
		case slices.ContainsFunc(v.waits, func(a answer) bool { return a.sent.After(admittedBehind[a.worker]) }):
			t.Fatalf("number %d was told to wait by a worker that had admitted a higher one", v.number)
		}
		if v.placed.received.Before(placedBehind) {
			placedBehind = v.placed.received
		}
		if a := &v.admitted; a.status != 0 && a.received.Before(admittedBehind[a.worker]) {
			admittedBehind[a.worker] = a.received
		}
	}
}

// describe returns when the last visitor had a place, and how long visitors came in after the first of those behind them.
func describe(placed []*visitor, began time.Time) map[string]any {
	var lastPlaced, slowestSale time.Duration
	var late []time.Duration
	behind := time.Now()
	for _, v := range slices.Backward(placed) {
		if lastPlaced = max(lastPlaced, v.placed.received.Sub(began)); v.admitted.status == 0 {
			continue
		}
		late, slowestSale = append(late, max(v.admitted.received.Sub(behind), 0)), max(slowestSale, v.bought.received.Sub(v.bought.sent))
		if v.admitted.received.Before(behind) {
			behind = v.admitted.received
		}
	}
	slices.Sort(late)
	return map[string]any{
		"placed": len(placed), "all_placed_after_ms": lastPlaced.Milliseconds(), "admitted": len(late), "slowest_sale_ms": slowestSale.Milliseconds(),
		"came_in_late_p50_ms": late[len(late)/2].Milliseconds(), "came_in_late_p99_ms": late[len(late)*99/100].Milliseconds(),
	}
}

// membersWork measures the members' processor time while one visitor waits, and while all do and ask without a pause.
func (s *site) membersWork(t *testing.T, placed []*visitor) map[string]any {
	used := func() (sum time.Duration) {
		for _, m := range s.lab.All() {
			if m.Running() {
				d, err := m.ProcessorTime()
				check(t, err)
				sum += d
			}
		}
		return sum
	}
	figures, window := map[string]any{}, *arrive/2
	for name, askers := range map[string]int{"one": 1, "all": 64} {
		before, requests, end := used(), s.balancer.requests.Load(), time.Now().Add(window)
		var asking sync.WaitGroup
		for first := range askers {
			asking.Go(func() {
				for i := first; time.Now().Before(end); i += askers {
					if s.balancer.ask(t.Context(), placed[len(placed)-1-i%(len(placed)/2)], ""); askers == 1 {
						backoff.Pause(t.Context(), retryPause)
					}
				}
			})
		}
		asking.Wait()
		figures["members_ms_per_s_"+name] = int((used() - before).Seconds() * 1000 / window.Seconds())
		figures["requests_per_s_"+name] = int(float64(s.balancer.requests.Load()-requests) / window.Seconds())
	}
	return figures
}
