package processingunit_test

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"strconv"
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

func loginByHeader(r *http.Request) (string, error) {
	if r.Header.Get("Login-Fails") != "" {
		return "", errors.New("the provider is down")
	}
	return r.Header.Get("User"), nil
}

// newDevice returns a browser without cookies in which a user is logged in.
func newDevice(user string) *visitor {
	v := newVisitor(0)
	v.header.Set("User", user)
	return v
}

func roomStatus(t *testing.T, g *grid.Grid) room.Status { return must(room.List(t.Context(), g))[0] }

// askAtOnce sends the first requests of a user's devices to all instances at the same moment, and counts the answers.
func askAtOnce(instances []*processingunit.Unit, user string) map[string]int {
	answers := make([]string, 7*len(instances))
	var asking sync.WaitGroup
	for i := range answers {
		asking.Go(func() { answers[i] = newDevice(user).ask(instances[i%len(instances)], "GET /").String() })
	}
	asking.Wait()
	counts := map[string]int{}
	for _, a := range answers {
		counts[a]++
	}
	return counts
}

// All devices of a login share one place and one purchase, and leave no unused numbers in the queue.
func TestRoomGivesALoginOnePlace(t *testing.T) {
	groupstest.RunBoth(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		instances, g := deployBoxOffice(t, c, processingunit.RoomOptions{Login: loginByHeader, Stay: time.Minute}), c.Dial()
		setRoom(t, g, room.Change{Paused: new(true)})
		for i, user := range []string{"ann", "bob"} {
			if got, want := askAtOnce(instances, user), map[string]int{fmt.Sprint("429 paused ", i+1): 7 * len(instances)}; !maps.Equal(got, want) {
				t.Fatalf("%s: %v, want %v", user, got, want)
			}
		}
		c.Kill(c.Leader("box/sale/progress"))
		workers := instances[3:]
		newDevice("ann").expect(t, workers[0], "GET /", "429 paused 1")
		newDevice("cat").expect(t, workers[1], "GET /", "429 paused 3")

		setRoom(t, g, room.Change{Paused: new(false)})
		time.Sleep(time.Second)
		setRoom(t, g, room.Change{Paused: new(true)})
		phone, laptop := newDevice("ann"), newDevice("ann")
		phone.expect(t, workers[0], "GET /", admitted)
		laptop.expect(t, workers[1], "GET /", admitted)
		phone.expect(t, workers[0], "POST /buy", admitted)
		laptop.expect(t, workers[1], "POST /buy", "422 ticket-spent 0")

		// After the purchase, both queue for one further place. So does a login whose stay has ended.
		for i, v := range []*visitor{phone, laptop} {
			v.header.Set(room.Header, "new")
			v.expect(t, workers[i], "GET /", "429 paused 1")
		}
		newDevice("ann").expect(t, workers[0], "GET /", "429 paused 1")
		newDevice("bob").expect(t, workers[0], "GET /", admitted)
		for range 7 {
			time.Sleep(10 * time.Second)
			phone.expect(t, workers[0], "GET /", "429 paused 1")
		}
		if got := askAtOnce(workers, "bob"); len(got) != 1 || got["429 paused 2"] == 0 {
			t.Errorf("after the stay: %v", got)
		}
	})
}

// A login has one place also if its requests arrive before the instances know that there is a queue.
func TestRoomGivesALoginOnePlaceAsTheQueueForms(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		instances := deployBoxOffice(t, c, processingunit.RoomOptions{Login: loginByHeader, PerMinute: 1})
		for _, u := range instances { // each has seen that one visitor would be admitted at once
			if _, err := buyAtBox.Call(t.Context(), u.Grid(), purchase{Show: "gala"}); !errors.Is(err, processingunit.ErrTicketInvalid) {
				t.Fatal(err)
			}
		}
		got := askAtOnce(instances, "ann")
		if delete(got, admitted); len(got) != 1 {
			t.Errorf("the places are %v", got)
		}
	})
}

// awaitTurn asks as often as the room says, and returns how long it took to be admitted.
func (v *visitor) awaitTurn(t *testing.T, u *processingunit.Unit, request string) time.Duration {
	t.Helper()
	for began := time.Now(); time.Since(began) < time.Hour; {
		a := v.ask(u, request)
		if a.Replaced != "" {
			t.Fatalf("after %v, the visitor has lost the place: %v", time.Since(began), a)
		} else if a.String() == admitted {
			return time.Since(began)
		}
		time.Sleep(time.Duration(must(strconv.Atoi(a.response.Header().Get("Retry-After")))) * time.Second)
	}
	t.Fatal("the visitor is never admitted")
	return 0
}

// Those who have left before their turn hold a place for less than a minute, and queue again if they return. One who has
// come in keeps the place, also with the ticket from the queue, and Active is never exceeded.
func TestRoomLetsUncollectedAdmissionsLapse(t *testing.T) {
	groupstest.RunBoth(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		instances, g := deployBoxOffice(t, c, processingunit.RoomOptions{Active: 2, Stay: time.Hour}), c.Dial()
		setRoom(t, g, room.Change{Paused: new(true)})
		var queue []*visitor
		for i := range 5 {
			queue = append(queue, newVisitor(i))
			queue[i].expect(t, instances[i], "GET /", fmt.Sprint("429 paused ", i+1))
		}
		ann, gone, eve, fay := queue[0], queue[1], queue[3], queue[4]
		annBefore := newVisitor(0)
		annBefore.cookies = maps.Clone(ann.cookies)
		setRoom(t, g, room.Change{Paused: new(false)})
		ann.awaitTurn(t, instances[3], "GET /")
		if took := eve.awaitTurn(t, instances[4], "GET /"); took < 90*time.Second || took > 2*time.Minute {
			t.Errorf("behind two who have left, the wait was %v", took)
		}
		gone.expect(t, instances[0], "GET /", "429 waiting 2 expired")
		annBefore.expect(t, instances[1], "GET /", admitted)
		for range 15 {
			time.Sleep(5 * time.Second)
			fay.expect(t, instances[2], "GET /", "429 waiting 1")
		}
		ann.expect(t, instances[2], "POST /buy", admitted)
		if took := fay.awaitTurn(t, instances[2], "GET /"); took > 2*time.Second {
			t.Errorf("after a sale, the wait was %v", took)
		}
	})
}

// A visitor keeps the turn while the grid or the login is down, for however long.
func TestRoomKeepsTheTurnOverAnOutage(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		instances, g := deployBoxOffice(t, c, processingunit.RoomOptions{Active: 2, Stay: time.Hour, Login: loginByHeader}), c.Dial()
		u, ann, bob, eve := instances[1], newDevice("ann"), newDevice("bob"), newDevice("eve")
		setRoom(t, g, room.Change{Paused: new(true)})
		for i, v := range []*visitor{ann, bob, eve} {
			v.expect(t, u, "GET /", fmt.Sprint("429 paused ", i+1))
		}
		setRoom(t, g, room.Change{Paused: new(false)})
		wait := func() {
			for range 16 {
				time.Sleep(5 * time.Second)
				eve.expect(t, u, "GET /", "429 waiting 1")
			}
		}
		c.Isolate(0)
		wait()
		ann.expect(t, u, "GET /", admitted)
		c.Heal()
		bob.header.Set("Login-Fails", "1")
		bob.expect(t, u, "GET /", "503 unavailable 0")
		wait()
		bob.header.Del("Login-Fails")
		bob.expect(t, instances[2], "GET /", admitted)
	})
}

// The operator sees the refusals of an address, and a higher limit takes effect at once on all instances.
func TestRoomChangesPerAddress(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		instances, g := deployBoxOffice(t, c, processingunit.RoomOptions{PerAddress: 3}), c.Dial()
		var refused int64
		for _, step := range []struct {
			change room.Change
			limit  int64
		}{{room.Change{Paused: new(true)}, 3}, {room.Change{PerAddress: new(int64(8))}, 8}, {room.Change{Defaults: true}, 3}} {
			setRoom(t, g, step.change)
			for i, u := range instances {
				var places int64
				for range 10 {
					if newVisitor(7).ask(u, "GET /").Refusal == "waiting" {
						places++
					}
				}
				if refused += 10 - places; places != step.limit {
					t.Errorf("instance %d has given %d places, want %d", i, places, step.limit)
				}
			}
			time.Sleep(time.Second)
			if s := roomStatus(t, g); s.PerAddress != step.limit || s.Refused != refused || s.RefusedAddress != "198.51.0.7" {
				t.Errorf("after %d refusals: %+v", refused, s)
			}
		}
	})
}

// The printed rules are enough for a worker to keep the places of logins, and to let admissions lapse.
func TestRoomLimitsInASecuredGrid(t *testing.T) {
	runSecured(t, 1, func(t *testing.T, _ *gridtest.Cluster, login func(user, rules string) *grid.Grid) {
		u := newBoxOffice(processingunit.RoomOptions{Active: 2, Login: loginByHeader})
		must(0, u.DeployWorkers(t.Context(), login("worker", strings.Join(must(u.WorkerRules()), " "))))
		operator := login("operator", "operate")
		newDevice("ann").expect(t, u, "GET /", admitted)
		setRoom(t, operator, room.Change{Paused: new(true), PerAddress: new(int64(1))})
		for i, user := range []string{"bob", "bob", "eve", "eve", "fay"} {
			newDevice(user).expect(t, u, "GET /", fmt.Sprint("429 paused ", i/2+1))
		}
		setRoom(t, operator, room.Change{Paused: new(false)})
		if took := newDevice("eve").awaitTurn(t, u, "GET /"); took > time.Minute { // on a device that is new
			t.Errorf("behind one who has left, the wait was %v", took)
		}
		newDevice("bob").expect(t, u, "GET /", "429 waiting 2")
	})
}
