package room

import (
	"cmp"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"
)

// A shuffle gives every position of its range to one visitor, and each visitor about the same chance of each.
func TestShuffleIsAFairPermutation(t *testing.T) {
	for _, size := range []int64{1, 2, 3, 5, 16, 17, 1000} {
		s, seen := shuffle{From: 7, To: 7 + size, Seed: size}, map[int64]bool{}
		for n := range size + 10 {
			got := s.apply(n)
			if inside := n >= s.From && n < s.To; seen[got] || !inside && got != n {
				t.Fatalf("size %d: %d goes to %d", size, n, got)
			}
			seen[got] = true
		}
	}
	const size, draws = 5, 20_000
	var counts [size][size]int
	seeds := rand.New(rand.NewPCG(1, 2))
	for range draws {
		s := shuffle{To: size, Seed: seeds.Int64()}
		for n := range int64(size) {
			counts[n][s.apply(n)]++
		}
	}
	for n, row := range counts {
		if slices.Min(row[:]) < draws/size*9/10 || slices.Max(row[:]) > draws/size*11/10 {
			t.Errorf("visitor %d gets the positions %v times", n, row)
		}
	}
}

// simulation steps a room on a clock of its own.
type simulation struct {
	progress
	in stepInput
}

func newSimulation(l Limits, visitors int64) *simulation {
	s := &simulation{progress{front: newFront()}, stepInput{limits: l, phase: Open, seed: 1}}
	s.Drawn = visitors
	return s
}

func (s *simulation) run(d time.Duration) {
	for range d / tick {
		s.in.clock += tick
		if next := step(s.progress, &s.in); s.matters(&next) {
			s.progress = next
		}
	}
}

// The operator's limits hold, whatever the load allows.
func TestLimitsHold(t *testing.T) {
	for _, perMinute := range []int64{1, 6, 90, 3000} {
		s := newSimulation(Limits{PerMinute: perMinute, Stay: time.Hour}, 1e6)
		s.run(10*time.Minute + tick)
		if s.Serving < 10*perMinute || s.Serving > 10*perMinute+perMinute/30+1 || s.LimitedBy != "per-minute" {
			t.Errorf("%d a minute: %d admitted in ten minutes, limited by %q", perMinute, s.Serving, s.LimitedBy)
		}
	}
	s := newSimulation(Limits{Active: 10, Stay: time.Minute}, 1000)
	s.run(59 * time.Second)
	first := s.Serving
	s.in.spent = 4
	s.run(time.Second)
	second := s.Serving
	s.in.spent = 0 // they expire with the others
	s.run(5 * time.Second)
	if first != 10 || second != 14 || s.Expired != 10 || s.Serving != 20 {
		t.Errorf("admitted %d, %d after four sales, and %d when %d had expired", first, second, s.Serving, s.Expired)
	}
}

// A cold start sets the clock back, and neither stops the room nor expires anyone.
func TestClockMayBeginAgain(t *testing.T) {
	s := newSimulation(Limits{PerMinute: 60, Stay: time.Minute}, 100)
	s.in.clock = 100 * time.Hour
	s.run(30 * time.Second)
	s.in.clock = 0
	s.run(20 * time.Second)
	if s.Serving < 49 || s.Serving > 52 || s.Expired != 0 {
		t.Errorf("%d admitted, %d expired", s.Serving, s.Expired)
	}
}

// Admission finds the capacity of a grid that it does not know, although visitors buy only some time after their turn.
// And nobody is told to stay away beyond the turn.
func TestRateFollowsTheLoad(t *testing.T) {
	for _, c := range []struct {
		capacity float64 // sales a second
		think    time.Duration
	}{{20, 0}, {500, 0}, {5000, 0}, {500, 5 * time.Second}, {2000, 20 * time.Second}} {
		const settled, end = 5 * time.Minute, 15 * time.Minute
		s := newSimulation(Limits{Stay: time.Hour}, 1e9)
		var serving []int64 // by tick
		var bought int64
		var queue, longest, sold float64
		told, due := int64(1000), time.Duration(0)
		for elapsed := time.Duration(0); elapsed < end; elapsed += tick {
			s.run(tick)
			serving = append(serving, s.Serving)
			if at := len(serving) - 1 - int(c.think/tick); at >= 0 {
				s.Writes += max(serving[at]-max(bought, s.Rate.From), 0)
				queue, bought = queue+float64(serving[at]-bought), serving[at]
			}
			done := min(queue, c.capacity*tick.Seconds())
			if queue -= done; queue/c.capacity > queueDelay.Seconds() {
				s.Congested++
			}
			if longest = max(longest, queue/c.capacity); elapsed > settled {
				sold += done
			}
			if told < s.Serving && elapsed < due-minRetry {
				t.Fatalf("%+v: position %d had its turn at %v, and was told to return at %v", c, told, elapsed, due)
			}
			if elapsed >= due {
				told = max(told, s.Serving+1000)
				_, retry := (&snapshot{progress: s.progress}).place(told, time.Time{}, 0)
				due = elapsed + retry
			}
		}
		// A call has ten seconds.
		if share := sold / c.capacity / (end - settled).Seconds(); share < 0.5 || longest > 10 {
			t.Errorf("%+v: %.2f of the capacity is used, and the longest wait in the grid is %.1f s", c, share, longest)
		}
	}
}

// No change of a ticket goes unnoticed.
func TestTicketCannotBeChanged(t *testing.T) {
	key, want := secret("0123456789abcdef0123456789abcdef"), ticket{room: 5, admitted: true, number: 77, user: 9}
	text := key.sign(&want)
	if got, ok := key.verify(text); !ok || got != want {
		t.Fatalf("%+v, %v", got, ok)
	}
	if _, ok := secret("another").verify(text); ok {
		t.Error("another room takes it")
	}
	for i := range text {
		for _, c := range "AB_-=\n" {
			if changed := text[:i] + string(c) + text[i+1:]; changed != text {
				if _, ok := key.verify(changed); ok {
					t.Errorf("%q passes for %q", changed, text)
				}
			}
		}
	}
}

func FuzzTicket(f *testing.F) {
	key := secret("key")
	f.Add(key.sign(&ticket{number: 1}))
	f.Fuzz(func(t *testing.T, text string) {
		if got, ok := key.verify(text); ok && key.sign(&got) != text {
			t.Errorf("%q passes for %+v", text, got)
		}
	})
}

// A limiter's memory is bounded, and other clients do not make it forget one that goes on asking.
func TestLimiterIsBounded(t *testing.T) {
	l, allowed := newLimiter[int](3, 1000*time.Hour), 0
	for client := range 3 * maxClients {
		if l.take(client+1) > 0 {
			t.Fatalf("the first request of client %d is refused", client)
		}
		if client%1000 == 0 && l.take(0) == 0 {
			allowed++
		}
	}
	if held := len(l.young) + len(l.older); allowed != 3 || held > 2*maxClients {
		t.Errorf("%d requests allowed, %d clients held", allowed, held)
	}
}

// Only a proxy on a private address can name the client.
func TestClientAddress(t *testing.T) {
	for _, c := range [][3]string{
		{"203.0.113.5:1", "", "203.0.113.5"},
		{"203.0.113.5:1", "198.51.100.1", "203.0.113.5"},
		{"10.0.0.1:1", "192.0.2.9, 198.51.100.1, 10.0.0.2", "198.51.100.1"},
		{"127.0.0.1:1", "192.0.2.9|198.51.100.1:443", "198.51.100.1"},
		{"10.0.0.1:1", "unknown", "10.0.0.1"},
		{"[2001:db8:0:1:2:3:4:5]:1", "", "2001:db8:0:1::"},
		{"[::ffff:203.0.113.5]:1", "", "203.0.113.5"},
	} {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", http.NoBody)
		r.RemoteAddr, r.Header["X-Forwarded-For"] = c[0], strings.Split(c[1], "|")
		if got, _ := new(Proxies).clientAddress(r); netip.AddrFrom16(got).Unmap().String() != c[2] {
			t.Errorf("%v: %s", c, netip.AddrFrom16(got))
		}
	}
}

func TestOnlyNamedProxiesAreBelieved(t *testing.T) {
	cdn := []string{"10.0.0.1", "203.0.113.0/24"}
	for _, c := range []struct {
		trusted                   []string
		header, peer, value, want string
	}{
		{cdn, "", "10.0.0.1:1", "192.0.2.9, 198.51.100.1, 203.0.113.5", "198.51.100.1"},
		{cdn, "", "10.0.0.2:1", "198.51.100.1", "10.0.0.2"},
		{cdn, "", "10.0.0.1:1", "198.51.100.1, 10.0.0.7", "10.0.0.7"},
		{[]string{}, "", "10.0.0.1:1", "198.51.100.1", "10.0.0.1"},
		{cdn, "forwarded", "10.0.0.1:1", `for=192.0.2.9, proto=https;For="[2001:db8::1]", for="203.0.113.5:80";by=x`, "2001:db8::"},
		{cdn, "forwarded", "10.0.0.1:1", "for=_hidden", "10.0.0.1"},
		{cdn, "CF-Connecting-IP", "203.0.113.5:1", "198.51.100.1", "198.51.100.1"},
	} {
		proxies, err := ParseProxies(c.trusted, c.header)
		r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", http.NoBody)
		r.RemoteAddr, r.Header[defaultAddressHeader] = c.peer, []string{"192.0.2.66"}
		r.Header.Set(cmp.Or(c.header, defaultAddressHeader), c.value)
		if got, _ := proxies.clientAddress(r); err != nil || netip.AddrFrom16(got).Unmap().String() != c.want {
			t.Errorf("%v: %s, %v", c, netip.AddrFrom16(got), err)
		}
	}
	if _, err := ParseProxies([]string{"proxy.example"}, ""); err == nil {
		t.Error("a host name is accepted")
	}
}

// A second start shuffles some of the first one's visitors again. No ticket changes its position when the first range expires.
func TestPositionsOutlastAnEarlierShuffle(t *testing.T) {
	s := newSimulation(Limits{PerMinute: 180, Stay: 4 * time.Second}, 0)
	start := func(visitors int64) {
		s.in.early, s.in.phase = true, BeforeStart
		s.run(tick)
		s.Drawn += visitors
		s.in.early, s.in.phase = false, Open
		s.run(tick)
	}
	start(20)
	for s.Serving < 7 {
		s.run(tick)
	}
	start(50)
	if len(s.Shuffles) != 2 {
		t.Fatalf("shuffles: %v", s.Shuffles)
	}
	for first := s.progress; s.Expired < s.Drawn; s.run(tick) {
		for number := range s.Drawn {
			if was, is := first.position(number), s.position(number); was != is && max(was, is) >= s.Expired {
				t.Fatalf("number %d has moved from %d to %d, when %d had expired", number, was, is, s.Expired)
			}
		}
	}
	if len(s.Shuffles) != 0 {
		t.Errorf("shuffles at the end: %v", s.Shuffles)
	}
}

// While nobody buys, the estimate is that of whole stays, whether or not the load was the limit at first.
func TestEstimateFollowsTheActiveLimit(t *testing.T) {
	for _, active := range []int64{2, 1000} {
		limits := Limits{Active: active, Stay: 10 * time.Minute}
		s := newSimulation(limits, 10*active)
		s.run(15 * time.Second)
		place, _ := (&snapshot{settings: settings{Declared: limits}, progress: s.progress}).place(6*active, time.Time{}, 0)
		if place.Wait < 50*time.Minute || place.Wait > 61*time.Minute {
			t.Errorf("with %d active, a turn in an hour is said to come in %v", active, place.Wait)
		}
	}
}
