package processingunit_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/admin/room"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
	"github.com/spacegrid/spacegrid/processingunit"
)

var buyTyped = processingunit.Method[purchase, int64]{Unit: "box", Name: "buy"}

const typedStay = 20 * time.Second

// newTypedBoxOffice returns a unit that sells at a typed route, and has a page that asks to be cached. Its method counts its runs.
func newTypedBoxOffice(runs *atomic.Int64) *processingunit.Unit {
	u := processingunit.New("box")
	sale, sold := processingunit.WaitingRoom(u, "sale", processingunit.RoomOptions{Stay: typedStay}), processingunit.Space[counter](u, "sold")
	buyTyped.Handle(u, func(_ context.Context, tx *grid.Tx, p purchase) (int64, error) {
		runs.Add(1)
		if err := sale.Spend(tx, p.Ticket); err != nil {
			return 0, err
		}
		if p.Return {
			return 0, processingunit.Refusal("no-returns")
		}
		n, err := sold.In(tx).Change(p.Show, grid.Add("n", 1), grid.OrCreate())
		if err == nil && p.Last {
			err = sale.Close(tx, "Sold out.")
		}
		return int64(n.N), err
	})
	buyTyped.Route(u, "POST /buy", func(r *http.Request, p *purchase) (string, error) {
		p.Ticket = sale.Ticket(r)
		return "", nil
	})
	u.HTTP("GET /{how}", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", "public, max-age=60")
		w.Header().Set("CDN-Cache-Control", "max-age=60")
		if r.PathValue("how") == "body" {
			fmt.Fprint(w, "seats")
		}
	}))
	return u
}

// postPurchase returns the status and the body of the answer, and its ticket.
func postPurchase(t *testing.T, u *processingunit.Unit, key, ticket, body string) (answer, newTicket string) {
	r, w := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/buy", strings.NewReader(body)), httptest.NewRecorder()
	r.Header.Set("Idempotency-Key", key+"-is-a-long-and-random-key")
	if ticket != "" {
		r.Header.Set(room.Header, ticket)
	}
	u.ServeHTTP(w, r)
	return strings.TrimSpace(fmt.Sprint(w.Code, " ", w.Body)), w.Header().Get(room.Header)
}

// repeatInEveryState checks that a purchase and a refusal are repeated, with their tickets, with none and with a new place, and that no other request runs.
func repeatInEveryState(t *testing.T, g *grid.Grid, runs *atomic.Int64, instances []*processingunit.Unit) {
	const sale, giveBack = `{"show":"gala"}`, `{"show":"gala","return":true}`
	bought, ticket := postPurchase(t, instances[0], "ann", "", sale)
	refused, _ := postPurchase(t, instances[0], "bob", "", giveBack)
	if bought != "200 1" || !strings.Contains(refused, "no-returns") {
		t.Fatalf("the first answers are %s and %s", bought, refused)
	}
	runs.Store(0)
	var place string
	for i, change := range []room.Change{
		{Paused: new(true)},
		{Paused: new(false), Opens: new(g.Wall().Add(time.Hour))},
		{Closed: new(true)},
	} {
		setRoom(t, g, change)
		if i == 0 { // as after a reload without the cookie
			place = newVisitor(1).ask(instances[0], "GET /body").Ticket
		}
		for _, u := range instances {
			for _, ticket := range []string{"", ticket, place} {
				if got, _ := postPurchase(t, u, "ann", ticket, sale); got != bought {
					t.Errorf("state %d: the repeat gets %s", i, got)
				}
			}
			if got, _ := postPurchase(t, u, "bob", "", giveBack); got != refused {
				t.Errorf("state %d: the repeat of a refusal gets %s", i, got)
			}
			if got, _ := postPurchase(t, u, "ann", "", giveBack); !strings.Contains(got, "id-reused") {
				t.Errorf("state %d: another request with the key gets %s", i, got)
			}
			if got, _ := postPurchase(t, u, "cat", "", sale); !strings.Contains(got, `"effect":"unknown","state"`) {
				t.Errorf("state %d: a new request gets %s", i, got)
			}
		}
		for range typedStay / time.Second { // until the ticket has expired
			newVisitor(0).ask(instances[0], "GET /body")
			time.Sleep(time.Second)
		}
	}
	if runs.Load() != 0 {
		t.Errorf("the method has run %d times", runs.Load())
	}

	// A request that was looked up in vain has left no record, and keeps its body if it is admitted at once.
	setRoom(t, g, room.Change{Closed: new(false), Opens: new(g.Wall()), Active: new(int64(1000))})
	time.Sleep(5 * time.Second)
	got, ticket := postPurchase(t, instances[0], "cat", "", sale)
	for tries := 0; strings.HasPrefix(got, "429") && tries < 10; tries++ {
		time.Sleep(time.Second)
		got, _ = postPurchase(t, instances[0], "cat", ticket, sale)
	}
	if next, _ := postPurchase(t, instances[0], "dan", "", sale); got != "200 2" || next != "200 3" {
		t.Errorf("the next buyers get %s and %s", got, next)
	}
}

// A buyer who has lost the response gets it again, however the room holds others up.
func TestRoomRepeatsTheFirstAnswer(t *testing.T) {
	groupstest.RunBoth(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		var runs atomic.Int64
		var instances []*processingunit.Unit
		add := func() *processingunit.Unit {
			instances = append(instances, newTypedBoxOffice(&runs))
			return instances[len(instances)-1]
		}
		c.Deploy(add)
		must(0, add().DeployWorkers(t.Context(), c.Dial()))
		repeatInEveryState(t, c.Dial(), &runs, instances)
	})
}

// A repeat that was looked up in vain while its first attempt had not committed still gets that answer.
func TestRoomRepeatsALateAnswer(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		const sale = `{"show":"gala"}`
		u, g := newTypedBoxOffice(new(atomic.Int64)), c.Dial()
		c.Deploy(func() *processingunit.Unit { return u })
		admission := newVisitor(0).ask(u, "GET /body").response.Header().Get(room.Header)
		setRoom(t, g, room.Change{Paused: new(true)})
		_, place := postPurchase(t, u, "ann", "", sale)
		for range 10 {
			if got, _ := postPurchase(t, u, "ann", place, sale); !strings.HasPrefix(got, "429") {
				t.Fatalf("before the purchase: %s", got)
			}
		}
		for _, ticket := range []string{admission, place} {
			if got, _ := postPurchase(t, u, "ann", ticket, sale); got != "200 1" {
				t.Fatalf("got %s", got)
			}
		}

		// A flood takes the spare lookups, but not those of a closed room.
		setRoom(t, g, room.Change{Closed: new(true)})
		for i := range 1000 {
			postPurchase(t, u, fmt.Sprint(i), "", sale)
		}
		if got, _ := postPurchase(t, u, "ann", place, sale); got != "200 1" {
			t.Errorf("in the closed room: %s", got)
		}
	})
}

// The response that brings a ticket cannot be cached, and later ones are the handler's business.
func TestRoomKeepsTicketsOutOfCaches(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		var u *processingunit.Unit
		c.Deploy(func() *processingunit.Unit {
			u = newTypedBoxOffice(new(atomic.Int64))
			return u
		})
		for i, request := range []string{"GET /body", "GET /nothing"} {
			v := newVisitor(i)
			for _, want := range []string{"private, no-store;", "public, max-age=60;max-age=60"} {
				h := v.expect(t, u, request, admitted).response.Result().Header
				if got := h.Get("Cache-Control") + ";" + h.Get("CDN-Cache-Control"); got != want {
					t.Errorf("%s: %s, want %s", request, got, want)
				}
			}
		}
	})
}

// A frame gets a cookie that browsers keep across sites, under a name of its own, and its admission goes into the same one.
func TestRoomInAFrame(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		u, g, v := deployBoxOffice(t, c, processingunit.RoomOptions{})[0], c.Dial(), newVisitor(0)
		setRoom(t, g, room.Change{Paused: new(true)})
		v.header = http.Header{"Sec-Fetch-Site": {"cross-site"}, "Sec-Fetch-Dest": {"iframe"}, "X-Forwarded-Proto": {"https"}}
		v.expect(t, u, "GET /", "429 paused 1")
		v.header = http.Header{"Sec-Fetch-Site": {"same-origin"}, "Sec-Fetch-Dest": {"empty"}, "X-Forwarded-Proto": {"https"}}
		v.expect(t, u, "GET /", "429 paused 1")
		setRoom(t, g, room.Change{Paused: new(false)})
		v.expect(t, u, "POST /buy", admitted)
		cookie := v.cookies["spacegrid.box.sale.embedded"]
		if len(v.cookies) != 1 || cookie == nil || !cookie.Partitioned || !cookie.Secure || cookie.SameSite != http.SameSiteNoneMode {
			t.Errorf("cookies: %v", v.cookies)
		}
	})
}

// The printed rules are enough for the lookups of a worker.
func TestRoomRepeatsInASecuredGrid(t *testing.T) {
	runSecured(t, 1, func(t *testing.T, c *gridtest.Cluster, login func(user, rules string) *grid.Grid) {
		var runs atomic.Int64
		c.Deploy(func() *processingunit.Unit { return newTypedBoxOffice(&runs) })
		u := newTypedBoxOffice(&runs)
		must(0, u.DeployWorkers(t.Context(), login("worker", strings.Join(must(u.WorkerRules()), " "))))
		repeatInEveryState(t, login("operator", "operate"), &runs, []*processingunit.Unit{u})
	})
}

// The response to a purchase is lost, and then the room gets into each of its states. The repeat gets the order at every instance,
// whatever ticket it carries, before and after the stay has ended, and although its address gets only one place.
func TestRoomRepeatsALostPurchase(t *testing.T) {
	const sale = `{"show":"gala"}`
	for name, change := range map[string]*room.Change{
		"open":         {},
		"rate reached": {PerMinute: new(int64(1))},
		"full":         {Active: new(int64(1))},
		"paused":       {Paused: new(true)},
		"before start": {Opens: new(time.Now().AddDate(100, 0, 0))},
		"closed":       {Closed: new(true)},
		"sold out":     nil,
		"removed":      nil,
	} {
		t.Run(name, func(t *testing.T) {
			gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
				var runs atomic.Int64
				member, worker, g := newTypedBoxOffice(&runs), newTypedBoxOffice(&runs), c.Dial()
				c.Deploy(func() *processingunit.Unit { return member })
				must(0, worker.DeployWorkers(t.Context(), c.Dial()))
				request := sale
				if name == "sold out" {
					request = `{"show":"gala","last":true}`
				}
				bought, ticket := postPurchase(t, worker, "ann", "", request)
				setRoom(t, g, room.Change{PerAddress: new(int64(1))})
				if name == "removed" {
					must(0, room.Remove(t.Context(), g, "box", "sale", true))
				} else if change != nil {
					setRoom(t, g, *change)
				}
				var place string
				for i := range 3 { // these fill the room
					place = newVisitor(i).ask(worker, "GET /body").response.Header().Get(room.Header)
				}
				for _, when := range []string{"at once", "after the stay"} {
					for _, u := range []*processingunit.Unit{member, worker} {
						for kind, ticket := range map[string]string{"no": "", "its": ticket, "a new": "new", "a damaged": "B" + ticket[1:], "a later": place} {
							if got, _ := postPurchase(t, u, "ann", ticket, request); got != bought || bought != "200 1" {
								t.Errorf("%s, with %s ticket: %s, want %s", when, kind, got, bought)
							}
						}
					}
					time.Sleep(typedStay + 2*time.Second)
				}
				if runs.Load() != 1 {
					t.Errorf("the method has run %d times", runs.Load())
				}
			})
		})
	}
}
