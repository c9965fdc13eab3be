//go:build proof

package crowd

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/room"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/proof/programtest"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

var proxied = flag.Int("crowd.proxied", 0, "how many visitors come through two proxies; 0 skips that test")

const (
	// perAddress is far below the number of visitors, and of forged addresses.
	perAddress = 20
	forgeries  = 400
	// inFlight limits the requests of all browsers together.
	inFlight = 128
)

// browser keeps cookies, and connects from an address of its own.
type browser struct {
	client http.Client
	slots  chan struct{}
	header http.Header
	// number is that of its place, and seat the one that it has bought.
	number int64
	seat   int
}

func newBrowser(source net.IP, slots chan struct{}) *browser {
	jar, _ := cookiejar.New(nil) // it never fails
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: source}}
	return &browser{client: http.Client{Jar: jar, Transport: &http.Transport{DialContext: dialer.DialContext, DisableKeepAlives: true}}, slots: slots}
}

// reply is a response, with the fields of its JSON if it has any.
type reply struct {
	Refusal string `json:"refusal"`
	Seat    int    `json:"seat"`

	status int
	header http.Header
}

func (r *reply) ticket() string { return r.header.Get(room.Header) }

// send makes a GET, or a POST if there is a key.
func (b *browser) send(ctx context.Context, url, key, body string) (r reply, _ error) {
	b.slots <- struct{}{}
	defer func() { <-b.slots }()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+url, strings.NewReader(body))
	if err != nil {
		return r, err
	}
	if b.header != nil {
		request.Header = b.header.Clone()
	}
	if key != "" {
		request.Method = http.MethodPost
		request.Header.Set("Idempotency-Key", key)
	}
	response, err := b.client.Do(request)
	if err != nil {
		return r, err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if r.status, r.header = response.StatusCode, response.Header; err == nil && strings.Contains(r.header.Get("Content-Type"), "json") {
		err = json.Unmarshal(text, &r)
	}
	return r, err
}

// join takes a place in the queue of a paused room.
func (b *browser) join(ctx context.Context, edge string) error {
	r, err := b.send(ctx, edge+"/seats", "", "")
	if err != nil || r.Refusal != "waiting" {
		return fmt.Errorf("joining: %+v, %w", r, err)
	}
	b.number = numberOf(r.ticket())
	return nil
}

// buy waits as told, buys a seat, and tries to buy another with the same ticket.
func (b *browser) buy(ctx context.Context, edge string, id int) error {
	for {
		r, err := b.send(ctx, edge+"/seats", "", "")
		if err != nil || r.ticket() == "" || numberOf(r.ticket()) != b.number {
			return fmt.Errorf("waiting with number %d: %+v, %w", b.number, r, err)
		} else if r.status == http.StatusOK {
			break
		}
		seconds, _ := strconv.Atoi(r.header.Get("Retry-After")) // without it, the visitor asks at once
		backoff.Pause(ctx, time.Duration(seconds)*time.Second)
	}
	order := fmt.Sprintf(`{"show":"gala","buyer":%d}`, id)
	first, err := b.send(ctx, edge+"/buy", fmt.Sprintf("first-%020d", id), order)
	if b.seat = first.Seat; err != nil || first.status != http.StatusOK {
		return fmt.Errorf("buying: %+v, %w", first, err)
	}
	if second, err := b.send(ctx, edge+"/buy", fmt.Sprintf("second-%020d", id), order); err != nil || second.Refusal != "ticket-spent" {
		return fmt.Errorf("buying again: %+v, %w", second, err)
	}
	return nil
}

// forge asks for a place under many addresses, without cookies, and returns how many it has got.
func forge(ctx context.Context, edge string, slots chan struct{}) (places int, _ error) {
	b := newBrowser(net.IPv4(127, 8, 0, 1), slots)
	b.client.Jar = nil
	for i := range forgeries {
		claimed := fmt.Sprintf("198.51.%d.%d", i/256, i%256)
		b.header = http.Header{"X-Forwarded-For": {[]string{claimed, claimed + ", " + edgeSource}[i%2]}, "Forwarded": {"for=" + claimed}}
		switch r, err := b.send(ctx, edge+"/seats", "", ""); {
		case r.Refusal == "waiting":
			places++
		case err != nil || r.Refusal != "too-many-tickets":
			return places, fmt.Errorf("forging: %+v, %w", r, err)
		}
	}
	return places, nil
}

// forAll runs f for all browsers at once, and ends the test with the first error.
func forAll(t *testing.T, browsers []*browser, f func(ctx context.Context, id int, b *browser) error) {
	t.Helper()
	bounded, cancel := context.WithTimeout(t.Context(), 2*patience)
	defer cancel()
	ctx, fail := context.WithCancelCause(bounded)
	defer fail(nil)
	var running sync.WaitGroup
	for id, b := range browsers {
		running.Go(func() {
			if err := f(ctx, id, b); err != nil {
				fail(fmt.Errorf("visitor %d: %w", id, err))
			}
		})
	}
	running.Wait()
	check(t, context.Cause(ctx))
}

// Visitors with addresses of their own come through a CDN and a load balancer, both with caches, to a page that asks to be cached.
// Each gets one place and buys once. A client that forges its address gets the places of one address.
func TestBehindProxies(t *testing.T) {
	if *proxied == 0 {
		t.Skip("it takes -crowd.proxied")
	}
	programtest.Need(t, "haproxy", "nginx")
	t.Setenv(proxiesVariable, edgeSource+" "+balancerSource)
	ctx, s, slots := t.Context(), startSite(t), make(chan struct{}, inFlight)
	shows, err := grid.OpenSpace[show](ctx, s.g, "shows")
	check(t, err)
	_, err = shows.Write(ctx, show{"gala", 2 * *proxied})
	check(t, err)
	_, err = room.Set(ctx, s.g, "shop", "sale", &room.Change{Paused: new(true), PerAddress: new(int64(perAddress))})
	check(t, err)
	p, browsers := startProxies(t, s), make([]*browser, *proxied)
	for i := range browsers {
		browsers[i] = newBrowser(net.IPv4(127, 10+byte(i>>15), byte(i>>7), 1+byte(i&127)), slots)
	}

	var forged int
	began := time.Now()
	forAll(t, browsers, func(ctx context.Context, id int, b *browser) (err error) {
		if id == len(browsers)/2 {
			if forged, err = forge(ctx, p.edge, slots); err != nil {
				return err
			}
		}
		return b.join(ctx, p.edge)
	})
	joined, numbers := time.Since(began), map[int64]bool{}
	for _, b := range browsers {
		numbers[b.number] = true
	}
	if limit := workers * (perAddress + int(joined*perAddress/time.Hour)); len(numbers) != len(browsers) || forged < perAddress || forged > limit {
		t.Fatalf("%d visitors have %d places, and the forger %d of at most %d", len(browsers), len(numbers), forged, limit)
	}
	check(t, lab.Poll(ctx, time.Minute, "the room has counted all", func(ctx context.Context) error {
		rooms, err := room.List(ctx, s.g)
		if err == nil && (rooms[0].Waiting != int64(len(browsers)+forged) || rooms[0].Refused != int64(forgeries-forged) || rooms[0].RefusedAddress != "127.8.0.1") {
			err = fmt.Errorf("%+v", rooms[0])
		}
		return err
	}))

	_, err = room.Set(ctx, s.g, "shop", "sale", &room.Change{Paused: new(false)})
	check(t, err)
	forAll(t, browsers, func(ctx context.Context, id int, b *browser) error { return b.buy(ctx, p.edge, id) })
	checkOneSeatEach(t, s.g, browsers)
	checkCaches(t, p, browsers[0], newBrowser(net.IPv4(127, 8, 0, 2), slots))
	check(t, json.NewEncoder(os.Stdout).Encode(map[string]any{
		"visitors": len(browsers), "places": len(numbers), "forged_addresses": forgeries, "forger_places": forged,
		"all_placed_after_ms": joined.Milliseconds(), "all_bought_after_ms": time.Since(began).Milliseconds(), "ok": !t.Failed(),
	}))
}

func checkOneSeatEach(t *testing.T, g *grid.Grid, browsers []*browser) {
	sales, err := grid.OpenSpace[sale](t.Context(), g, "sales")
	check(t, err)
	shows, err := grid.OpenSpace[show](t.Context(), g, "shows")
	check(t, err)
	gala, err := shows.Read(t.Context(), "gala")
	check(t, err)
	taken := map[int]bool{}
	for s, err := range sales.Query(t.Context(), nil) {
		if check(t, err); s.Seat == browsers[s.Buyer].seat {
			taken[s.Seat] = true
		}
	}
	if sold := 2*len(browsers) - gala.Left; len(taken) != len(browsers) || sold != len(browsers) {
		t.Errorf("%d visitors have bought %d seats, and were told of %d different ones", len(browsers), sold, len(taken))
	}
}

// checkCaches shows that both caches work: each stores the page that an admitted visitor reloads, and serves it without a ticket.
func checkCaches(t *testing.T, p proxies, admitted, stranger *browser) {
	for header, addr := range map[string]string{"Edge-Cache": p.edge, "Balancer-Cache": p.balancer} {
		url := addr + "/seats?" + header
		_, err := admitted.send(t.Context(), url, "", "")
		check(t, err)
		r, err := stranger.send(t.Context(), url, "", "")
		if check(t, err); r.header.Get(header) != "HIT" || r.ticket() != "" || r.header.Get("Set-Cookie") != "" {
			t.Errorf("%s: %+v", header, r)
		}
	}
}
