package integration_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
	"github.com/spacegrid/spacegrid/internal/service/pubsub"
)

func subscribe(t *testing.T, g *grid.Grid, channels ...string) *grid.Subscription {
	t.Helper()
	sub, err := g.Subscribe(t.Context(), grid.SubscribeOptions{Channels: channels})
	accesstest.Must(t, err)
	t.Cleanup(sub.Close)
	return sub
}

func publish(t *testing.T, g *grid.Grid, channel, payload string, receivers int) {
	t.Helper()
	if n, err := g.Publish(t.Context(), channel, []byte(payload)); n != receivers || err != nil {
		t.Fatalf("publishing %.20q: %d receivers, %v; want %d", payload, n, err, receivers)
	}
}

// next returns the next message or error, which is DeadlineExceeded if none comes for ten seconds.
func next(t *testing.T, sub *grid.Subscription) (m grid.Message, err error) {
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	for m, err = range sub.Messages(ctx) {
		break
	}
	return m, err
}

// expectMessages reads the payloads, and then the error unless it is nil.
func expectMessages(t *testing.T, sub *grid.Subscription, end error, payloads ...string) {
	t.Helper()
	for _, want := range payloads {
		if m, err := next(t, sub); string(m.Payload) != want || err != nil {
			t.Fatalf("got %.20q, %v; want %.20q", m.Payload, err, want)
		}
	}
	if end == nil {
		return
	}
	if m, err := next(t, sub); !errors.Is(err, end) {
		t.Fatalf("got %.20q, %v; want %v", m.Payload, err, end)
	}
}

// Every subscriber, on a member or dialled, gets each message once and in its publisher's order, also
// when a publisher changes members with every message and others publish at the same time.
func TestMessagesArriveOnceAndInOrder(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		handles := []*grid.Grid{c.Member(0), c.Member(1), c.Member(2), c.Dial()}
		var subs []*grid.Subscription
		for _, g := range handles {
			sub, err := g.Subscribe(t.Context(), grid.SubscribeOptions{Patterns: []string{"from.?"}})
			accesstest.Must(t, err)
			subs = append(subs, sub)
		}
		const publishers, each = 4, 25
		var wg sync.WaitGroup
		for p := range publishers {
			wg.Go(func() {
				for i := range each {
					if n, err := handles[(p+i)%len(handles)].Publish(t.Context(), fmt.Sprint("from.", p), []byte(strconv.Itoa(i))); n != len(subs) || err != nil {
						t.Errorf("%d receivers, %v", n, err)
					}
				}
			})
		}
		wg.Wait()
		for _, sub := range subs {
			seen := map[string]int{}
			for range publishers * each {
				m, err := next(t, sub)
				if err != nil || m.Pattern != "from.?" || string(m.Payload) != strconv.Itoa(seen[m.Channel]) {
					t.Fatalf("%+v, %v after %v", m, err, seen)
				}
				seen[m.Channel]++
			}
			sub.Close()
			expectMessages(t, sub, grid.ErrClosed)
		}
		time.Sleep(time.Millisecond)
		publish(t, handles[0], "from.0", "x", 0)
	})
}

// A member that does not answer delays a publisher once, by a second. When it is back, the subscribers of
// the channels that it has missed are ended before they get a later message, and the others go on.
func TestSilentMemberIsSkippedAndTold(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		near, missing, quiet := subscribe(t, c.Member(1), "a", "b"), subscribe(t, c.Member(2), "b"), subscribe(t, c.Member(2), "quiet")
		publish(t, c.Member(0), "b", "1", 2)
		c.Isolate(2)
		began := time.Now()
		publish(t, c.Member(0), "a", "2", 1)
		publish(t, c.Member(0), "b", "3", 1)
		if took := time.Since(began); took > time.Second { // of simulated time
			t.Errorf("two messages took %v", took)
		}
		time.Sleep(15 * time.Second) // until gossip has given the member up
		c.Heal()
		c.Ready()
		expectMessages(t, missing, grid.ErrMissedMessages, "1")
		time.Sleep(time.Second)
		publish(t, c.Member(0), "quiet", "4", 1)
		publish(t, c.Member(0), "b", "5", 1)
		expectMessages(t, quiet, nil, "4")
		expectMessages(t, near, nil, "1", "2", "3", "5")
	})
}

// The death of a member ends only the subscriptions that it served. Dialled handles go on at another
// member, and the member takes part again after its restart.
func TestKilledMember(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		client := c.Dial()
		dialled, victim := subscribe(t, client, "dialled"), 0
		for c.Member(victim).Host().PubSub().(*pubsub.Bus).Stats().Subscriptions == 0 {
			victim++
		}
		other := c.Member((victim + 1) % 3)
		survivor := subscribe(t, other, "news")
		idle := c.Member((victim + 2) % 3) // its connection to the victim is not used until the restart
		publish(t, idle, "nobody", "0", 0)
		publish(t, c.Member(victim), "news", "1", 1)
		c.Kill(victim)
		expectMessages(t, dialled, grid.ErrMissedMessages)
		dialled = subscribe(t, client, "news")
		publish(t, other, "news", "2", 2)
		c.Start(victim)
		c.Ready()
		restarted := subscribe(t, c.Member(victim), "news")
		publish(t, idle, "news", "3", 3)
		publish(t, client, "news", "4", 3)
		expectMessages(t, survivor, nil, "1", "2", "3", "4")
		expectMessages(t, dialled, nil, "2", "3", "4")
		expectMessages(t, restarted, nil, "3", "4")
	})
}

// Names, payloads, queues and the subscriptions of a dialled handle are bounded, and a refusal has no effect.
func TestLimits(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		g, client, ctx := c.Member(0), c.Dial(), t.Context()
		large, long := strings.Repeat("x", pubsub.MaxPayloadBytes), strings.Repeat("x", pubsub.MaxNameBytes+1)
		patterns := make([]string, 4097)
		for i := range patterns {
			patterns[i] = fmt.Sprint(i, "*")
		}
		for _, g := range []*grid.Grid{g, client} {
			_, payload := g.Publish(ctx, "a", []byte(large+"x"))
			_, name := g.Publish(ctx, long, nil)
			_, topic := g.Subscribe(ctx, grid.SubscribeOptions{Channels: []string{"a", long}})
			_, many := g.Subscribe(ctx, grid.SubscribeOptions{Channels: []string{"a"}, Patterns: patterns})
			for i, err := range []error{payload, name, topic, many} {
				if !errors.Is(err, grid.ErrTooLarge) {
					t.Errorf("limit %d: %v", i, err)
				}
			}
		}
		unread := subscribe(t, g, "a")
		for range 7 {
			publish(t, g, "a", large, 1)
		}
		publish(t, g, "a", large, 0)
		expectMessages(t, unread, grid.ErrMissedMessages, large, large, large, large, large, large, large)
		for range 256 {
			subscribe(t, client, "b")
		}
		if _, err := client.Subscribe(ctx, grid.SubscribeOptions{Channels: []string{"b"}}); !errors.Is(err, grid.ErrTooLarge) {
			t.Errorf("one subscription too many: %v", err)
		}
	})
}

// counter adds one to an entry, publishes the sum, and refuses if the request says so.
type counter struct{ across bool }

func (h counter) Bounds() hosting.Bounds {
	return hosting.Bounds{Across: h.across, Remember: time.Hour}
}

func (counter) Serve(_ context.Context, tx *grid.Txn, request []byte) ([]byte, error) {
	return nil, count(tx.Tx, string(request))
}

func count(tx *grid.Tx, request string) error {
	e, err := tx.Read(grid.DefaultSpace, []byte("n"))
	if err != nil && !errors.Is(err, grid.ErrNotFound) {
		return err
	}
	n, _ := strconv.Atoi(string(e.Value))
	sum := []byte(strconv.Itoa(n + 1))
	if err := errors.Join(tx.Publish("sums", sum), tx.Write(grid.DefaultSpace, grid.Entry{Key: []byte("n"), Value: sum})); err != nil || request != "refuse" {
		return err
	}
	return &grid.HandlerError{Code: "refused", Message: "as asked"}
}

// A transaction or handler publishes once for each commit: not for runs that lose a conflict, not for a
// refusal, and not for a repeated call.
func TestPublishAfterCommit(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		for i := range 3 {
			accesstest.Must(t, errors.Join(c.Member(i).Handle("u", "local", counter{}), c.Member(i).Handle("u", "across", counter{across: true})))
		}
		client, sub, ctx := c.Dial(), subscribe(t, c.Member(1), "sums"), t.Context()
		transact := func(g *grid.Grid) func(string, string) error {
			return func(_, request string) error {
				return g.Transact(ctx, func(tx *grid.Tx) error { return count(tx, request) })
			}
		}
		call := func(handler string) func(string, string) error {
			return func(id, request string) error {
				_, err := client.CallOnce(ctx, id, "u", handler, []byte("n"), []byte(request))
				_, again := client.CallOnce(ctx, id, "u", handler, []byte("n"), []byte(request))
				return errors.Join(err, again)
			}
		}
		ways := []func(id, request string) error{transact(c.Member(0)), transact(client), call("local"), call("across")}
		const each = 6
		var wg sync.WaitGroup
		for i := range each * len(ways) {
			wg.Go(func() {
				way := ways[i%len(ways)]
				if refused, err := way(fmt.Sprint("r", i), "refuse"), way(strconv.Itoa(i), "add"); refused == nil || err != nil {
					t.Errorf("way %d: %v, %v", i%len(ways), refused, err)
				}
			})
		}
		wg.Wait()
		seen := map[string]bool{}
		for range each * len(ways) {
			m, err := next(t, sub)
			if n, _ := strconv.Atoi(string(m.Payload)); err != nil || seen[string(m.Payload)] || n > each*len(ways) {
				t.Fatalf("%q, %v after %v", m.Payload, err, seen)
			}
			seen[string(m.Payload)] = true
		}
		expectMessages(t, sub, context.DeadlineExceeded)
	}, groupstest.PerMember)
}

// A call whose reply is lost runs its handler again at the next leader. That run does not commit, and
// publishes nothing.
func TestRetriedCallPublishesOnce(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		for i := range 3 {
			accesstest.Must(t, c.Member(i).Handle("u", "local", counter{}))
		}
		leader, client := c.Leader("n"), c.Dial()
		sub := subscribe(t, c.Member((leader+1)%3), "sums")
		call := func() {
			if _, err := client.Call(t.Context(), "u", "local", []byte("n"), nil); err != nil {
				t.Error(err)
			}
		}
		call()
		c.Slow(leader, 50*time.Millisecond)
		var wg sync.WaitGroup
		wg.Go(call)
		expectMessages(t, sub, nil, "1", "2")
		c.Isolate(leader)
		c.Kill(leader)
		wg.Wait()
		expectMessages(t, sub, context.DeadlineExceeded)
	})
}

// A user needs a rule for each channel, and for the whole prefix of a pattern. A revocation ends the subscription.
func TestRights(t *testing.T) {
	g, ca := accesstest.Open(t, grid.Config{Listen: "127.0.0.1:0", Gossip: "127.0.0.1:0"})
	login := grid.Login{CAFile: ca, Token: accesstest.Add(t, g, "ann", "subscribe:news:* subscribe:one publish:news:local write:*")}
	ann, err := grid.DialWith(t.Context(), login.Dial, g.Node().Addr())
	accesstest.Must(t, err)
	defer ann.Close()
	for name, allowed := range map[string][2]bool{ // as a channel, as a pattern
		"news:1": {true, true}, "news:*": {true, true}, "news*": {}, "*": {}, "one": {true, false}, "one*": {}, `news\:?`: {false, true},
	} {
		for i, o := range []grid.SubscribeOptions{{Channels: []string{name}}, {Patterns: []string{name}}} {
			if _, err := ann.Subscribe(t.Context(), o); allowed[i] != (err == nil) || err != nil && !errors.Is(err, grid.ErrDenied) {
				t.Errorf("%+v: %v", o, err)
			}
		}
	}
	if _, err := ann.Publish(t.Context(), "news:world", nil); !errors.Is(err, grid.ErrDenied) {
		t.Errorf("publishing without a rule: %v", err)
	}
	news, one := subscribe(t, ann, "news:local"), subscribe(t, ann, "one")
	publish(t, ann, "news:local", "1", 2)
	accesstest.Revoke(t, g, "ann", "subscribe:news:*")
	publish(t, g, "news:local", "2", 0)
	publish(t, g, "one", "3", 2)
	expectMessages(t, news, grid.ErrDenied, "1")
	expectMessages(t, one, nil, "3")
}
