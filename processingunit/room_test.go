package processingunit_test

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/admin/room"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
	"github.com/spacegrid/spacegrid/processingunit"
)

type purchase struct {
	Show   string `grid:"show,key"`
	Ticket string `grid:"ticket"`
	Last   bool   `grid:"last"`
	Return bool   `grid:"return"`
}

var buyAtBox = processingunit.Method[purchase, bool]{Unit: "box", Name: "buy"}

// newBoxOffice returns a unit whose routes /, /buy and /last are behind a room. /last closes it.
func newBoxOffice(o processingunit.RoomOptions) *processingunit.Unit {
	u := processingunit.New("box")
	sale := processingunit.WaitingRoom(u, "sale", o)
	buyAtBox.Handle(u, func(_ context.Context, tx *grid.Tx, p purchase) (bool, error) {
		if p.Return {
			return true, sale.Open(tx)
		}
		if err := sale.Spend(tx, p.Ticket); err != nil || !p.Last {
			return true, err
		}
		return true, sale.Close(tx, "Sold <out>.")
	})
	u.HTTP("GET /", http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.SetCookie(w, &http.Cookie{Name: "own", Value: "1"})
	}))
	u.HTTP("POST /{what}", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, err := buyAtBox.Call(r.Context(), u.Grid(), purchase{Show: "gala", Ticket: sale.Ticket(r), Last: r.PathValue("what") == "last"})
		if refusal, refused := errors.AsType[*grid.HandlerError](err); refused {
			w.WriteHeader(http.StatusUnprocessableEntity)
			fmt.Fprintf(w, `{"refusal":%q}`, refusal.Code)
		} else if err != nil {
			w.WriteHeader(http.StatusInternalServerError)
			fmt.Fprint(w, err)
		}
	}))
	return u
}

// deployBoxOffice returns the instances of the members, and then those of two workers.
func deployBoxOffice(t *testing.T, c *gridtest.Cluster, o processingunit.RoomOptions) (instances []*processingunit.Unit) {
	t.Helper()
	c.Deploy(func() *processingunit.Unit {
		instances = append(instances, newBoxOffice(o))
		return instances[len(instances)-1]
	})
	for range 2 {
		instances = append(instances, newBoxOffice(o))
		must(0, instances[len(instances)-1].DeployWorkers(t.Context(), c.Dial()))
	}
	return instances
}

// visitor is a browser with its cookies.
type visitor struct {
	address string
	header  http.Header
	cookies map[string]*http.Cookie
}

type roomAnswer struct {
	Refusal     string `json:"refusal"`
	State       string `json:"state"`
	Replaced    string `json:"replaced"`
	Ticket      string `json:"ticket"`
	Position    int64  `json:"position"`
	WaitSeconds int64  `json:"wait_seconds"`

	response *httptest.ResponseRecorder
}

func (a *roomAnswer) String() string {
	return strings.TrimSpace(fmt.Sprint(a.response.Code, " ", cmp.Or(a.State, a.Refusal), " ", a.Position, " ", a.Replaced))
}

func newVisitor(n int) *visitor {
	return &visitor{fmt.Sprintf("198.51.%d.%d:1", n/256, n%256), http.Header{}, map[string]*http.Cookie{}}
}

func (v *visitor) ask(u *processingunit.Unit, request string) *roomAnswer {
	method, path, _ := strings.Cut(request, " ")
	r, a := httptest.NewRequestWithContext(context.Background(), method, path, http.NoBody), &roomAnswer{response: httptest.NewRecorder()}
	r.RemoteAddr, r.Header = v.address, v.header.Clone()
	for _, c := range v.cookies {
		r.AddCookie(c)
	}
	u.ServeHTTP(a.response, r)
	for _, line := range a.response.Header()["Set-Cookie"] {
		c := must(http.ParseSetCookie(line))
		v.cookies[c.Name] = c
	}
	_ = json.Unmarshal(a.response.Body.Bytes(), a) // a page leaves it empty
	return a
}

func (v *visitor) expect(t *testing.T, u *processingunit.Unit, request, want string) *roomAnswer {
	t.Helper()
	a := v.ask(u, request)
	if a.String() != want {
		t.Fatalf("%s: %v, want %s\n%s", request, a, want, a.response.Body)
	}
	return a
}

const admitted = "200  0"

func setRoom(t *testing.T, g *grid.Grid, c room.Change) {
	t.Helper()
	must(room.Set(t.Context(), g, "box", "sale", &c))
	time.Sleep(time.Second)
}

// Without a queue a visitor notices nothing. With one, visitors are admitted in the order of their arrival, on any instance,
// and keep their places when the leader dies and when a new instance starts.
func TestRoomKeepsTheOrder(t *testing.T) {
	groupstest.RunBoth(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		instances, g := deployBoxOffice(t, c, processingunit.RoomOptions{}), c.Dial()
		for i, u := range instances {
			v := newVisitor(i)
			if v.expect(t, u, "GET /", admitted); len(v.cookies) != 2 {
				t.Errorf("cookies: %v", v.cookies)
			}
			v.expect(t, u, "POST /buy", admitted)
		}
		setRoom(t, g, room.Change{Paused: new(true), PerMinute: new(int64(30))})
		var queue []*visitor
		for i := range 10 {
			queue = append(queue, newVisitor(i))
			queue[i].expect(t, instances[i%len(instances)], "GET /", fmt.Sprint("429 paused ", i+1))
		}
		c.Kill(c.Leader("box/sale/progress"))
		workers := append(instances[3:], newBoxOffice(processingunit.RoomOptions{}))
		must(0, workers[2].DeployWorkers(t.Context(), c.Dial()))
		for i, v := range queue {
			v.expect(t, workers[i%3], "GET /", fmt.Sprint("429 paused ", i+1))
		}
		setRoom(t, g, room.Change{Paused: new(false)})
		last, began := queue[9].ask(workers[0], "GET /"), time.Now()
		for turn := 0; turn < len(queue); time.Sleep(300 * time.Millisecond) {
			u, admittedUpTo := workers[turn%3], turn
			for i := len(queue) - 1; i >= turn; i-- {
				if queue[i].ask(u, "GET /").String() == admitted {
					admittedUpTo = max(admittedUpTo, i+1)
				} else if admittedUpTo > turn {
					t.Fatalf("visitor %d has overtaken visitor %d", admittedUpTo-1, i)
				}
			}
			for ; turn < admittedUpTo; turn++ {
				queue[turn].expect(t, workers[(turn+1)%3], "POST /buy", admitted) // this instance may not have read the room yet
			}
		}
		if took, told := time.Since(began), time.Duration(last.WaitSeconds)*time.Second; took < 14*time.Second || (took-told).Abs() > 4*time.Second {
			t.Errorf("the last visitor was told %v, and has waited %v", told, took)
		}
	})
}

// Those who come before the start are shuffled, once, although the clocks differ. Later ones queue behind them.
func TestRoomShufflesTheEarly(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		const early = 200
		instances := deployBoxOffice(t, c, processingunit.RoomOptions{Opens: time.Now().Add(time.Hour)})
		setRoom(t, c.Dial(), room.Change{Paused: new(true)})
		var crowd []*visitor
		for i := range early {
			crowd = append(crowd, newVisitor(i))
			crowd[i].expect(t, instances[i%3], "GET /", "429 before-start 0")
		}
		c.Advance(time.Hour) // the workers' clocks stay behind
		newVisitor(early).expect(t, instances[0], "GET /", fmt.Sprint("429 paused ", early+1))
		positions := func() (all []int64) {
			time.Sleep(3 * time.Second)
			for i, v := range crowd {
				all = append(all, v.ask(instances[i%3], "GET /").Position)
			}
			return all
		}
		first := positions()
		sorted := slices.Compact(slices.Sorted(slices.Values(first)))
		if slices.IsSorted(first) || len(sorted) != early || sorted[0] != 1 || sorted[early-1] != early || !slices.Equal(first, positions()) {
			t.Errorf("positions: %v", first)
		}
	})
}

// A ticket buys once, for its own login and its own time. Any other gets a place at the end, and is told why.
func TestRoomChecksTickets(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		instances := deployBoxOffice(t, c, processingunit.RoomOptions{Stay: time.Minute, Login: func(r *http.Request) (string, error) {
			switch r.Header.Get("User") {
			case "banned":
				return "", processingunit.Refusal("banned")
			case "unforeseen":
				panic("a bug")
			}
			return r.Header.Get("User"), nil
		}})
		u, g := instances[1], c.Dial()
		as := func(user, ticket string) *visitor {
			v := newVisitor(0)
			v.header = http.Header{"User": {user}, room.Header: {ticket}}
			return v
		}
		ann := as("ann", "")
		ticket := ann.expect(t, u, "GET /", admitted).response.Header().Get(room.Header)
		as("banned", ticket).expect(t, u, "GET /", "401 banned 0")
		as("unforeseen", ticket).expect(t, u, "GET /", "503 unavailable 0")

		var buying sync.WaitGroup
		answers := make([]string, 6)
		for i := range answers {
			buying.Go(func() { answers[i] = as("ann", ticket).ask(instances[i%3], "POST /buy").String() })
		}
		buying.Wait()
		if slices.Sort(answers); answers[0] != admitted || answers[1] != "422 ticket-spent 0" || answers[5] != answers[1] {
			t.Errorf("one ticket, used six times: %q", answers)
		}

		setRoom(t, g, room.Change{Paused: new(true)})
		ann.expect(t, u, "GET /", admitted)
		as("bob", ticket).expect(t, u, "GET /", "429 paused 1 other-login")
		waiting := as("eve", "B"+ticket[1:]).expect(t, u, "GET /", "429 paused 2 invalid").Ticket
		for _, bad := range []string{waiting, "", "B" + ticket[1:]} {
			if _, err := buyAtBox.Call(t.Context(), g, purchase{Show: "gala", Ticket: bad}); !errors.Is(err, processingunit.ErrTicketInvalid) {
				t.Errorf("ticket %q: %v", bad, err)
			}
		}
		for range 1000 { // ann shares hers
			as("ann", ticket).ask(u, "GET /")
		}
		as("ann", ticket).expect(t, u, "GET /", "429 ticket-overused 0")

		ann.header.Set(room.Header, "new")
		ann.expect(t, u, "GET /", "429 paused 3")
		ann.expect(t, u, "GET /", "429 paused 3")
		ann.header = http.Header{} // she logs out, and in again
		ann.expect(t, u, "GET /", "429 paused 4")
		ann.header.Set("User", "ann")
		ann.expect(t, u, "GET /", "429 paused 3")

		time.Sleep(70 * time.Second)
		as("ann", ticket).expect(t, u, "GET /", "429 paused 3 expired") // her login has that place
		if err := room.Remove(t.Context(), g, "box", "sale", false); !errors.Is(err, grid.ErrUnmet) {
			t.Errorf("removing a room with a queue: %v", err)
		}
		must(0, room.Remove(t.Context(), g, "box", "sale", true))
		time.Sleep(time.Second)
		as("ann", ticket).expect(t, u, "POST /buy", admitted) // as the first of a new room
	})
}

// A client that drops its cookie gets a limited number of places, or of lookups of its login's, but is not limited while there is no queue.
func TestRoomLimitsPlaces(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		u := deployBoxOffice(t, c, processingunit.RoomOptions{PerAddress: 7, Login: func(r *http.Request) (string, error) { return r.Header.Get("User"), nil }})[1]
		for range 20 {
			newVisitor(0).expect(t, u, "GET /", admitted)
		}
		setRoom(t, c.Dial(), room.Change{Paused: new(true)})
		counts := map[string]int{}
		for i := range 2000 {
			v, user := newVisitor(0), []string{"", "ann"}[i%2]
			v.header.Set("User", user)
			counts[user+" "+v.ask(u, "GET /").Refusal]++
		}
		if want := map[string]int{" waiting": 7, " too-many-tickets": 993, "ann waiting": 120, "ann too-many-tickets": 880}; !maps.Equal(counts, want) {
			t.Errorf("%v, want %v", counts, want)
		}
		newVisitor(1).expect(t, u, "GET /", "429 paused 9")
	})
}

// A sale frees an active place. The last one closes the room for all who are not yet admitted, and they keep their places.
func TestRoomClosesWhenSoldOut(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		u, g := deployBoxOffice(t, c, processingunit.RoomOptions{Active: 1})[1], c.Dial()
		ann, bob, eve := newVisitor(0), newVisitor(1), newVisitor(2)
		ann.expect(t, u, "GET /", admitted)
		bob.expect(t, u, "GET /", "429 waiting 1")
		eve.expect(t, u, "GET /", "429 waiting 2")
		ann.expect(t, u, "POST /buy", admitted)
		time.Sleep(time.Second)
		bob.expect(t, u, "POST /last", admitted)
		time.Sleep(time.Second)
		bob.expect(t, u, "GET /", admitted)
		eve.expect(t, u, "GET /", "410 closed 1")
		late := newVisitor(3)
		late.header.Set("Accept", "text/html")
		if a := late.expect(t, u, "GET /", "410  0").response; !strings.Contains(a.Body.String(), "Sold &lt;out&gt;.") || a.Header().Get("Refresh") == "" {
			t.Errorf("%v\n%s", a.Header(), a.Body)
		}
		if rooms := must(room.List(t.Context(), g)); len(rooms) != 1 || rooms[0].State != room.Closed || rooms[0].Waiting != 1 || rooms[0].Admitted != 2 {
			t.Errorf("%+v", rooms)
		}
		if _, err := room.Set(t.Context(), g, "box", "sale", &room.Change{Active: new(int64(-1))}); !errors.Is(err, grid.ErrInvalid) {
			t.Errorf("a negative limit: %v", err)
		}
		setRoom(t, g, room.Change{Closed: new(true), Message: "Cancelled."})
		must(buyAtBox.Call(t.Context(), g, purchase{Show: "gala", Return: true}))
		time.Sleep(time.Second)
		eve.expect(t, u, "GET /", "410 closed 1") // a seat that returns does not undo the operator's close
		setRoom(t, g, room.Change{Closed: new(false)})
		eve.expect(t, u, "GET /", admitted)
	})
}

// A client that has lost its ticket with the response gets the first answer when it repeats the request. And a member that
// serves no visitors knows when a ticket has expired, also after the stay was shortened.
func TestRoomTicketsInCalls(t *testing.T) {
	groupstest.RunBoth(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		ctx, u, g := t.Context(), deployBoxOffice(t, c, processingunit.RoomOptions{})[3], c.Dial()
		ticket := func() string {
			return newVisitor(0).expect(t, u, "GET /", admitted).response.Header().Get(room.Header)
		}
		first, second := ticket(), ticket()
		must(buyAtBox.CallOnce(ctx, g, "order", purchase{Show: "gala", Ticket: first}))
		must(buyAtBox.CallOnce(ctx, g, "order", purchase{Show: "gala", Ticket: second}))
		wantError(t, errorOf(buyAtBox.CallOnce(ctx, g, "order", purchase{Show: "gala", Ticket: second, Last: true})), processingunit.Refusal("id-reused"))
		must(buyAtBox.Call(ctx, g, purchase{Show: "gala", Ticket: second})) // the repeat has not spent it

		setRoom(t, g, room.Change{StaySeconds: new(2.0)})
		late := ticket()
		time.Sleep(3500 * time.Millisecond)
		wantError(t, errorOf(buyAtBox.Call(ctx, g, purchase{Show: "gala", Ticket: late})), processingunit.ErrTicketInvalid)
	})
}

// Those who wait need nothing of the members: a worker that is cut off tells them their places at once.
func TestRoomAnswersWithoutTheGrid(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		u, ann, bob := deployBoxOffice(t, c, processingunit.RoomOptions{})[1], newVisitor(0), newVisitor(1)
		setRoom(t, c.Dial(), room.Change{Paused: new(true)})
		ann.expect(t, u, "GET /", "429 paused 1")
		c.Isolate(0)
		bob.expect(t, u, "GET /", "503 unavailable 0")
		began := time.Now()
		if ann.expect(t, u, "GET /", "429 paused 1"); time.Since(began) > 0 {
			t.Errorf("the answer took %v", time.Since(began))
		}
		c.Heal()
		c.Await("the room gives places again", func() bool { return bob.ask(u, "GET /").Position > 1 })
		ann.expect(t, u, "GET /", "429 paused 1")
	})
}

// The printed rules are enough for a worker that is the first to have the room. An operator changes it, but cannot sign tickets.
func TestRoomInASecuredGrid(t *testing.T) {
	runSecured(t, 1, func(t *testing.T, c *gridtest.Cluster, login func(user, rules string) *grid.Grid) {
		ctx, o := t.Context(), processingunit.RoomOptions{Active: 1}
		u, ann, bob := newBoxOffice(o), newVisitor(0), newVisitor(1)
		must(0, u.DeployWorkers(ctx, login("worker", strings.Join(must(u.WorkerRules()), " "))))
		c.Deploy(func() *processingunit.Unit { return newBoxOffice(o) })
		ann.expect(t, u, "GET /", admitted)
		bob.expect(t, u, "GET /", "429 waiting 1")
		ann.expect(t, u, "POST /buy", admitted)
		time.Sleep(time.Second)
		bob.expect(t, u, "GET /", admitted)

		operator, monitor := login("operator", "operate"), login("monitor", "monitor")
		setRoom(t, operator, room.Change{Paused: new(true)})
		if rooms := must(room.List(ctx, monitor)); len(rooms) != 1 || rooms[0].State != room.Paused {
			t.Errorf("%+v", rooms)
		}
		wantError(t, errorOf(room.Set(ctx, monitor, "box", "sale", &room.Change{Paused: new(false)})), grid.ErrDenied)
		if own, others := visibleKeys(ctx, c.Member(0), "spacegrid.tickets.box.sale"), visibleKeys(ctx, operator, "spacegrid.tickets.box.sale"); !slices.Contains(own, "secret") || len(others) > 0 {
			t.Errorf("a member sees %q, and an operator %q", own, others)
		}
	})
}

// A misspelt pattern would leave a route unguarded, so it fails the deployment.
func TestRoomNeedsItsRoutes(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		err := newBoxOffice(processingunit.RoomOptions{Routes: []string{"POST /buy"}}).DeployWorkers(t.Context(), c.Dial())
		if err == nil || !strings.Contains(err.Error(), `"POST /buy"`) {
			t.Errorf("deployed with %v", err)
		}
		u := deployBoxOffice(t, c, processingunit.RoomOptions{Routes: []string{"POST /{what}"}, Opens: time.Now().Add(time.Hour)})[0]
		newVisitor(0).expect(t, u, "GET /", admitted)
		newVisitor(0).expect(t, u, "POST /buy", "429 before-start 0")
	})
}
