package surge

import (
	"bufio"
	"context"
	"errors"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/pacer"
)

const ms = time.Millisecond

// A schedule has rate times duration requests, in whole milliseconds within the duration.
func TestScheduleBatchesByMillisecond(t *testing.T) {
	for _, rate := range []float64{0.5, 200, 2500, 60_000} {
		s := schedule{rate, 2 * time.Second}
		if s.requests() != int(2*rate) {
			t.Errorf("rate %g: %d requests", rate, s.requests())
		}
		for i := range s.requests() {
			exact := time.Duration(float64(i) * float64(time.Second) / rate)
			if due := s.due(i); due%ms != 0 || due > exact || due <= exact-ms || due >= s.duration {
				t.Fatalf("rate %g: request %d is due at %s", rate, i, due)
			}
		}
	}
}

// slowCaller answers after a fixed time, and closes at the deadline.
type slowCaller struct {
	latency time.Duration
	open    bool
}

func (c *slowCaller) ping(context.Context, time.Time) reply {
	c.open = true
	return reply{outcome: succeeded}
}

func (c *slowCaller) connected() bool { return c.open }
func (c *slowCaller) close()          { c.open = false }

func (c *slowCaller) call(_ context.Context, _ int, deadline time.Time) reply {
	c.open = c.latency < time.Until(deadline)
	time.Sleep(min(c.latency, time.Until(deadline)))
	if !c.open {
		return reply{outcome: timedOut}
	}
	return reply{outcome: succeeded}
}

// An open loop keeps its rate however slow the replies are, until the pool has no connection left.
func TestOpenLoopKeepsItsRateWithinThePool(t *testing.T) {
	for _, x := range []struct {
		latency                      time.Duration
		reconnect                    bool
		succeeded, timedOut, notSent int
	}{
		{latency: 50 * ms, succeeded: 1000},
		{latency: time.Hour, timedOut: 200, notSent: 800},
		{latency: time.Hour, reconnect: true, timedOut: 1000},
	} {
		synctest.Test(t, func(t *testing.T) {
			g := newGenerator(func(int) caller { return &slowCaller{latency: x.latency} })
			p, err := g.openPool(t.Context(), 200, 200, x.reconnect)
			if err != nil {
				t.Fatal(err)
			}
			samples, err := g.openLoop(t.Context(), p, schedule{1000, time.Second}, 100*ms, pacer.Runtime{})
			got := tally(samples, 0, time.Second, 100*ms)
			if err != nil || got.Succeeded != x.succeeded || got.TimedOut != x.timedOut || got.NotSent != x.notSent || got.LagP99 != 0 {
				t.Errorf("%+v: got %+v, %v", x, got, err)
			}
			if _, err := g.openLoop(t.Context(), p, schedule{maxRequests + 1, time.Second}, ms, pacer.Runtime{}); err == nil {
				t.Error("too many requests were accepted")
			}
		})
	}
}

// A tally leaves out the warm-up, counts late replies as timeouts, and does not count unsent requests as offered.
func TestTallyCountsEachRequestOnce(t *testing.T) {
	at := func(o outcome, text string, due, latency int) sample {
		return sample{reply: reply{o, text}, due: time.Duration(due) * ms, latency: time.Duration(latency) * ms}
	}
	got := tally([]sample{
		at(succeeded, "", 99, 1), at(succeeded, "", 100, 10), at(succeeded, "", 600, 20), at(succeeded, "", 700, 30), at(succeeded, "", 1100, 1),
		at(succeeded, "", 200, 501), at(refused, "", 200, 501), at(timedOut, "", 200, 500), at(refused, "", 200, 2),
		at(failed, "second", 400, 1), at(failed, "first", 300, 1), at(notSent, "", 200, 0),
	}, 100*ms, time.Second, 500*ms)
	want := Tally{
		Offered: 9, Goodput: 3, Succeeded: 3, Refused: 1, TimedOut: 3, Failed: 2, NotSent: 1, FirstError: "first",
		SuccessP50: 20, SuccessP99: 30, RefusalP99: 2, Timeline: []float64{2, 4},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v\nwant %+v", got, want)
	}
}

// The control lets only its limit of requests through, and counts the others as refused.
func TestControlRefusesBeyondItsLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGenerator(func(int) caller { return &slowCaller{latency: 100*ms - time.Microsecond} }).limited(10)
		p, err := g.openPool(t.Context(), 50, 50, false)
		if err != nil {
			t.Fatal(err)
		}
		defer p.close()
		samples, err := g.openLoop(t.Context(), p, schedule{1000, time.Second}, time.Second, pacer.Runtime{})
		if got := tally(samples, 0, time.Second, time.Second); err != nil || got.Succeeded != 100 || got.Refused != 900 {
			t.Errorf("%+v, %v", got, err)
		}
	})
}

// The check fails for a lost or incomplete order, and for an order of a refused sale, also if the reply was late.
func TestCheckOrdersFindsLostAndRefusedSales(t *testing.T) {
	for _, x := range []struct {
		outcome                outcome
		latency                time.Duration
		stored, unacknowledged int
		wrong                  bool
	}{
		{outcome: succeeded, stored: 2},
		{outcome: succeeded, stored: 1, wrong: true},
		{outcome: succeeded, wrong: true},
		{outcome: succeeded, latency: time.Hour, wrong: true},
		{outcome: succeeded, latency: time.Hour, stored: 2, unacknowledged: 1},
		{outcome: refused},
		{outcome: refused, stored: 1, wrong: true},
		{outcome: refused, latency: time.Hour, stored: 2, wrong: true},
		{outcome: notSent, stored: 2, wrong: true},
		{outcome: timedOut},
		{outcome: timedOut, stored: 2, unacknowledged: 1},
		{outcome: failed, stored: 1, unacknowledged: 1},
	} {
		samples := []sample{{reply: reply{outcome: x.outcome}, id: 7, latency: x.latency}}
		if n, err := checkOrders(samples, map[int]int{7: x.stored}, 2, time.Second); n != x.unacknowledged || (err != nil) != x.wrong {
			t.Errorf("%+v: got %d, %v", x, n, err)
		}
	}
}

// Elections, failed probes and a late recovery are problems. A missed goal is not.
func TestProblemsLeaveOutGoals(t *testing.T) {
	s := &Surge{Factor: 3, Goal: 0.8, Normal: true}
	r := Report{Sales: []*Sales{{Via: viaRedis, Surges: []*Surge{s}}}}
	if problems := r.Problems(); len(problems) != 0 || !strings.Contains(r.Text(false), "0.8 missed") {
		t.Errorf("problems %q in\n%s", problems, r.Text(false))
	}
	s.Normal, s.Health = false, Health{TermsBefore: 2, TermsAfter: 3, FailedProbes: 1}
	if text := r.Text(false); strings.Count(text, "FAILED") != 3 {
		t.Errorf("want three problems in\n%s", text)
	}
}

var replies = []struct {
	text string
	want reply
}{
	{"+OK\r\n", reply{outcome: succeeded}},
	{"$-1\r\n", reply{outcome: succeeded}},
	{"*2\r\n$3\r\na\r\n\r\n*1\r\n:1\r\n", reply{outcome: succeeded}},
	{"-TRYAGAIN overloaded\r\n", reply{outcome: refused}},
	{"-ERR no\r\n", reply{failed, "ERR no"}},
	{"HTTP/1.1 204 No Content\r\n\r\n", reply{outcome: succeeded}},
	{"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\n{}\r\n0\r\n\r\n", reply{outcome: succeeded}},
	{"HTTP/1.1 503 Unavailable\r\nRetry-After: 1\r\ncontent-length: 2\r\n\r\n{}", reply{outcome: refused}},
	{"HTTP/1.1 503 Unavailable\r\nConnection: close\r\nContent-Length: 2\r\n\r\n{}", reply{failed, "503 {}"}},
	{"HTTP/1.1 207 Multi-Status\r\nContent-Length: 2\r\n\r\n{}", reply{failed, "207 {}"}},
}

// A reader classifies a reply and consumes exactly its bytes.
func TestReadersClassifyReplies(t *testing.T) {
	for _, x := range replies {
		read := readRESP
		if strings.HasPrefix(x.text, "HTTP") {
			read = readHTTP
		}
		in := bufio.NewReader(strings.NewReader(x.text + "next"))
		got, err := read(in)
		if last := strings.Contains(x.text, "close"); got != x.want || in.Buffered() != len("next") || (err != nil) != last || errors.Is(err, errLastReply) != last {
			t.Errorf("%q: got %+v, %v, with %d bytes left", x.text, got, err, in.Buffered())
		}
	}
}

// No input makes a reader panic, or return neither an outcome nor an error.
func FuzzReaders(f *testing.F) {
	for _, x := range replies {
		f.Add(x.text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		for _, p := range []protocol{respProtocol, httpProtocol} {
			if r, err := p.read(bufio.NewReader(strings.NewReader(text))); err == nil && r.outcome == notSent {
				t.Errorf("%q has no outcome", text)
			}
		}
	})
}
