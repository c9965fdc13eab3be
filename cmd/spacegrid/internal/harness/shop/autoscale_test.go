//go:build proof && linux

package shop

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/shopspring/decimal"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/examples/shop/webshop"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/autoscale"
	"github.com/spacegrid/spacegrid/internal/admin/manage"
	"github.com/spacegrid/spacegrid/internal/admin/unitstore"
	"github.com/spacegrid/spacegrid/internal/proof/binarytest"
	"github.com/spacegrid/spacegrid/internal/proof/postgrestest"
	"github.com/spacegrid/spacegrid/writer/postgres/pgtest"
)

var light = flag.Bool("autoscale.light", false, "scale with half the calls, each twice as long")

const (
	// steadyP99 is the limit on latency once the instances have caught up with the peak.
	steadyP99 = 250 * time.Millisecond
	// catchUp is the time that they have for it.
	catchUp = 30 * time.Second
)

// Load starts workers, which answer calls, and its end stops them without a failed call. Receipts, grid
// and stores agree, and so does a scatter. Nothing here depends on the speed of the machine.
func TestWorkersFollowTheLoad(t *testing.T) {
	s := newStage(t, setup{program: binarytest.Path(t), items: 1000, most: 5, downAfter: time.Second})
	l := s.startLoad(260) // just above what three instances carry
	s.await("a worker answers", func(context.Context) error {
		for _, p := range s.processes() {
			if p.has("--worker") && slices.ContainsFunc(l.ended(), func(c call) bool { return c.page.PID == p.pid }) {
				return nil
			}
		}
		return errors.New("none has")
	})
	ebb := l.setRate(quietRate)
	s.awaitProcesses(members, members)
	l.stop()
	total, err := s.command(t.Context(), "call", unitName, "revenue", "{}").Output()
	must(t, err)
	parts, err := s.command(t.Context(), "call", unitName, "revenue", "{}", "--each").Output()
	must(t, err)
	if p := s.finish(l); !strings.Contains(string(total), fmt.Sprintf(`"orders":%d}`, p.Orders)) || strings.Count(string(parts), `{"partition":`) != s.grid.Partitions() {
		t.Errorf("for %d orders, spacegrid call gives %s and\n%s", p.Orders, total, parts)
	}
	wantNoFailure(t, "on the way down", dueBetween(l.ended(), ebb, time.Now()))
}

// The acceptance runs, each with a new grid. Their limits on time hold on a quiet machine.
func TestAutoscale(t *testing.T) {
	if !*long {
		t.Skip("it takes minutes: make autoscale")
	}
	base := setup{program: binarytest.Path(t), items: 100_000, most: 20, downAfter: 15 * time.Second}
	for _, run := range []struct {
		name string
		run  func(*testing.T, setup)
	}{
		{"scale", scaleUpAndDown}, {"baseline", withoutScaling}, {"kills", kills}, {"updates", updates},
		{"runaway", noRunaway}, {"scatter", scatterUnderFaults}, {"restart", rollingRestart},
		{"sale", saleByMethod}, {"hot", hotItem},
	} {
		t.Run(run.name, func(t *testing.T) { run.run(t, base) })
	}
}

// scaleUpAndDown is 3 → 20 → 3, with PostgreSQL behind the grid.
func scaleUpAndDown(t *testing.T, base setup) {
	db := postgrestest.Start(t)
	t.Cleanup(func() { must(t, db.Close()) })
	base.env = []string{"DSN=" + db.DSN("postgres")}
	low, high := quietRate, peakRate
	if *light {
		low, high, base.args = lightQuietRate, lightPeakRate, []string{lightPartner}
	}
	s := newStage(t, base)
	config, err := os.ReadFile("../../../../../examples/shop/postgres.yaml")
	must(t, err)
	must(t, s.grid.AddSink(t.Context(), grid.SinkDefinition{Name: "db", Kind: "postgres", Spaces: []string{"orders"}, Config: string(config)}))

	l := s.startLoad(low)
	time.Sleep(5 * time.Second)
	if n, _ := s.highest(); n != members {
		t.Errorf("the quiet load has %d instances", n)
	}
	peak := l.setRate(high)
	s.awaitProcesses(20, 20)
	within(t, "twenty_after", time.Since(peak), 15*time.Second)
	time.Sleep(max(10*time.Second, time.Until(peak.Add(catchUp+10*time.Second))))
	within(t, "slowest_start", s.slowestStart(l.ended()), 3*time.Second)

	half := l.setRate(high / 2)
	s.awaitProcesses(10, 12)
	time.Sleep(8 * time.Second) // longer than between two steps down
	n := len(s.processes())
	if figure(t, "instances_at_half", n); n < 10 || n > 12 {
		t.Errorf("half the load has %d instances, want 10 to 12", n)
	}
	ebb := l.setRate(low)
	s.awaitProcesses(members, members)
	figure(t, "three_after_ms", time.Since(ebb).Milliseconds())

	p := s.finish(l)
	within(t, "p99", p99(dueBetween(l.ended(), peak.Add(catchUp), half)), steadyP99)
	within(t, "p99_down", p99(dueBetween(l.ended(), half, time.Now())), steadyP99)
	wantNoFailure(t, "on the way down", dueBetween(l.ended(), half, time.Now()))
	figure(t, "calls", len(l.ended()))
	figure(t, "failed_calls", p.Failed+p.Unclear)
	if rows := ordersIn(t, db); !maps.Equal(rows, p.grid.orders) {
		t.Errorf("PostgreSQL differs from the grid: %d orders and %d", len(rows), p.Orders)
	}
}

func ordersIn(t *testing.T, db *pgtest.Server) map[webshop.Order]bool {
	conn, err := db.Connect(t.Context(), "postgres")
	must(t, err)
	defer conn.Close(t.Context())
	rows, err := conn.Query(t.Context(), "select item, number, buyer, total::text from orders")
	must(t, err)
	orders := map[webshop.Order]bool{}
	for rows.Next() {
		var o webshop.Order
		must(t, rows.Scan(&o.Item, &o.Number, &o.Buyer, &o.Total))
		orders[o] = true
	}
	must(t, rows.Err())
	return orders
}

// withoutScaling shows that three instances miss the limit. Their queue only grows, so a few seconds of the
// peak are enough.
func withoutScaling(t *testing.T, base setup) {
	base.most = members
	s := newStage(t, base)
	l := s.startLoad(peakRate)
	time.Sleep(3 * time.Second)
	s.finish(l)
	slow := p99(l.ended())
	figure(t, "p99_without_scaling_ms", slow.Milliseconds())
	if n, _ := s.highest(); slow < steadyP99 || n != members {
		t.Errorf("%d instances have a p99 of %v", n, slow)
	}
}

// kills kills five workers, a member and the provisioner at the peak.
func kills(t *testing.T, base setup) {
	s := newStage(t, base)
	l := s.startLoad(peakRate)
	s.awaitProcesses(20, 20)
	time.Sleep(5 * time.Second)
	s.kill(true, 5)
	time.Sleep(time.Second) // an eventual write may be lost if both of its first two holders die at once
	s.kill(false, 1)
	must(t, s.stopProvisioner(syscall.SIGKILL))
	time.Sleep(2 * time.Second)
	must(t, s.startProvisioner())
	s.awaitProcesses(20, 20)
	s.await("the new provisioner has every process", func(ctx context.Context) error {
		status, err := unitstore.Status(ctx, s.grid, unitName)
		if err != nil || status.PID != s.provisioner.PID() {
			return errors.Join(errors.New("it has not taken over"), err)
		}
		running := s.processes()
		for _, p := range running {
			if !slices.ContainsFunc(status.Processes, func(q autoscale.Process) bool { return q.PID == p.pid && q.Name == p.name() }) {
				return fmt.Errorf("it lacks %s, process %d", p.name(), p.pid)
			}
		}
		if len(running) != len(status.Processes) {
			return fmt.Errorf("it lists %d of %d", len(status.Processes), len(running))
		}
		return nil
	})
	time.Sleep(3 * time.Second)
	p := s.finish(l)
	figure(t, "unclear_after_kills", p.Unclear)
	if n, _ := s.highest(); n > 20 {
		t.Errorf("there were %d processes at once", n)
	}
}

// updates replaces all instances by a good version, and then tries one that panics.
func updates(t *testing.T, base setup) {
	s := newStage(t, base)
	l := s.startLoad(peakRate / 4)
	s.awaitProcesses(5, 20)
	time.Sleep(5 * time.Second)
	begun := time.Now()
	must(t, s.update("--release=2"))
	figure(t, "update_ms", time.Since(begun).Milliseconds())
	s.wantAllWith("--release=2")
	time.Sleep(time.Second)

	bad := time.Now()
	if err := s.update("--panics"); err == nil {
		t.Error("the version that panics was accepted")
	}
	s.await("the version that panics is gone", func(context.Context) error {
		if slices.ContainsFunc(s.processes(), func(p process) bool { return p.has("--panics") }) {
			return errors.New("it runs")
		}
		return nil
	})
	within(t, "rollback", time.Since(bad), 30*time.Second)
	s.wantAllWith("--release=2")
	if _, n := s.highest(); n != 1 {
		t.Errorf("the version that panics had %d instances", n)
	}
	s.finish(l)
	wantNoFailure(t, "in the good update", dueBetween(l.ended(), begun, bad))
	if !slices.ContainsFunc(l.ended(), func(c call) bool { return errors.Is(c.err, &grid.HandlerError{Code: "panic"}) }) {
		t.Error("no call has met a panic")
	}
}

// noRunaway has a partner that serves 100 calls a second in all, whatever the number of instances.
func noRunaway(t *testing.T, base setup) {
	turns := time.NewTicker(time.Second / 100)
	partner := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		select {
		case <-turns.C:
			cost, _ := webshop.FlatRate(r.Context(), 0)
			fmt.Fprint(w, cost)
		case <-r.Context().Done():
		}
	}))
	t.Cleanup(partner.Close)
	base.args = []string{"--partner", partner.URL}
	s := newStage(t, base)
	l := s.startLoad(90)
	time.Sleep(4 * time.Second)
	l.setRate(130)
	s.await("the alarm", func(ctx context.Context) error {
		status, err := unitstore.Status(ctx, s.grid, unitName)
		if !slices.ContainsFunc(status.Alarms, func(a autoscale.Alarm) bool {
			return a.Name == autoscale.AlarmIneffective && strings.Contains(a.Says, "more instances do not help")
		}) {
			return errors.Join(fmt.Errorf("the alarms are %v", status.Alarms), err)
		}
		return nil
	})
	time.Sleep(10 * time.Second)
	most, _ := s.highest()
	if figure(t, "most_with_slow_partner", most); most >= s.most || len(s.processes()) >= most {
		t.Errorf("there were %d instances, and %d are left", most, len(s.processes()))
	}
	s.finish(l)
}

// scatterUnderFaults sums fixed orders and raises all prices, while members die and partitions move.
func scatterUnderFaults(t *testing.T, base setup) {
	base.items, base.most, base.groups = 10_000, members, 3
	s := newStage(t, base)
	l := startLoad(t.Context(), s.items, 150, 1, s.visit)
	time.Sleep(3 * time.Second)
	wantNoFailure(t, "before the faults", l.stop())
	var want webshop.Sum
	for _, c := range l.ended() {
		want.Orders, want.Total = want.Orders+1, want.Total.Add(decimal.RequireFromString(c.page.Total))
	}

	var callers sync.WaitGroup
	calling, stop := context.WithCancel(t.Context())
	defer callers.Wait()
	defer stop()
	ctx, cancel := context.WithTimeout(t.Context(), 3*patience)
	defer cancel()
	var sums, raises, cutShort int
	callers.Go(func() {
		for ; cli.Sleep(calling, 5*time.Millisecond); sums++ {
			if sum, err := webshop.Revenue.Call(ctx, s.grid, webshop.Threshold{}); err != nil || sum.Orders != want.Orders || !sum.Total.Equal(want.Total) {
				t.Errorf("the sum is %+v, %v; want %+v", sum, err, want)
				return
			}
		}
	})
	callers.Go(func() {
		for ; cli.Sleep(calling, 200*time.Millisecond); raises++ {
			n, err := 0, grid.ErrUnavailable
			for limit := 20 * time.Millisecond; ctx.Err() == nil && (errors.Is(err, grid.ErrIndeterminate) || errors.Is(err, grid.ErrUnavailable)); limit *= 2 {
				attempt, cancel := context.WithTimeout(ctx, limit)
				n, err = webshop.Reprice.CallOnce(attempt, s.grid, strconv.Itoa(raises), webshop.Surcharge{Amount: decimal.New(1, -2)})
				if cancel(); errors.Is(err, grid.ErrPartial) {
					cutShort++
				}
			}
			if err != nil || n != s.items {
				t.Errorf("%d prices were raised: %v", n, err)
				return
			}
		}
	})
	for round := range 3 {
		for p := 2 * round; p < 2*round+2; p++ {
			state := s.grid.Router().State()
			to := int(state.Table[p])%len(state.Groups) + 1
			s.await("a partition moves", func(ctx context.Context) error {
				if err := errors.Join(manage.Move(ctx, s.grid, strconv.Itoa(p), to), s.grid.Router().Agree(ctx)); int(s.grid.Router().State().Table[p]) != to {
					return errors.Join(errors.New("it has not"), err)
				}
				return nil
			})
		}
		for _, p := range s.processes() { // each leads some groups
			if p.name() == fmt.Sprint("m", round+1) {
				must(t, syscall.Kill(p.pid, syscall.SIGKILL))
			}
		}
		time.Sleep(2 * time.Second)
		s.awaitProcesses(members, members)
	}
	stop()
	callers.Wait()
	figure(t, "exact_sums", sums)
	figure(t, "scatters_completed_by_id", cutShort)
	catalogue, err := grid.OpenSpace[webshop.Item](ctx, s.grid, "catalogue")
	must(t, err)
	right := 0
	for item, err := range catalogue.Query(ctx, nil) {
		if must(t, err); item.Price.Equal(itemOf(item.ID).Price.Add(decimal.New(int64(raises), -2))) {
			right++
		}
	}
	if right != s.items || sums == 0 || cutShort == 0 {
		t.Errorf("%d of %d prices have risen by %d; %d sums, %d scatters cut short", right, s.items, raises, sums, cutShort)
	}
	s.finish(l)
}

// rollingRestart restarts every process under a client of the unit's own routes that never retries.
func rollingRestart(t *testing.T, base setup) {
	base.items, base.memberArgs = 10_000, []string{"--drain-delay", "1s"}
	s := newStage(t, base)
	l := startLoad(t.Context(), s.items, peakRate/5, 1, newBalancer(t, s.portBase+appOffset).order)
	defer l.stop()
	s.awaitProcesses(4, 20)
	must(t, s.update("--release=2"))
	s.wantAllWith("--release=2")
	p := s.finish(l)
	figure(t, "requests_in_restart", len(l.ended()))
	figure(t, "failed_in_restart", p.Failed+p.Unclear)
	wantNoFailure(t, "in the restart", l.ended())
}

// balancer is a load balancer in front of the members: it polls /readyz, and sends each request to one that
// was ready.
type balancer struct {
	client *http.Client
	urls   [members]string
	ready  [members]atomic.Bool
	turn   atomic.Uint64
}

func newBalancer(t *testing.T, firstPort int) *balancer {
	b := &balancer{client: &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 256}}}
	var polling sync.WaitGroup
	t.Cleanup(polling.Wait)
	for i := range members {
		b.urls[i] = fmt.Sprint("http://127.0.0.1:", firstPort+i)
		poll := func() {
			_, err := b.do(t.Context(), http.MethodGet, b.urls[i]+"/readyz")
			b.ready[i].Store(err == nil)
		}
		poll()
		polling.Go(func() {
			for cli.Sleep(t.Context(), 100*time.Millisecond) {
				poll()
			}
		})
	}
	return b
}

// order uses POST, which net/http does not retry by itself.
func (b *balancer) order(ctx context.Context, v webshop.Visit) (page webshop.Page, err error) {
	first := b.turn.Add(1)
	for n := range uint64(members) {
		if i := (first + n) % members; b.ready[i].Load() {
			body, err := b.do(ctx, http.MethodPost, fmt.Sprintf("%s/items/%d/orders/%s", b.urls[i], v.Item, v.Buyer))
			if err == nil {
				err = json.Unmarshal(body, &page)
			}
			return page, err
		}
	}
	return page, errors.New("no member is ready")
}

func (b *balancer) do(ctx context.Context, method, url string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, method, url, http.NoBody)
	if err != nil {
		return nil, err
	}
	response, err := b.client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", response.Status, body)
	}
	return body, err
}
