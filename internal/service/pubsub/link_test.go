package pubsub

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

var errTestNetwork = errors.New("the network has failed")

// pair returns two members. call carries the requests from the first to the second.
func pair(t testing.TB, call func(deliver func() ([]byte, error)) ([]byte, error)) (from, to *Bus) {
	env := Env{
		Ready: func(context.Context) error { return nil }, Members: func() []string { return []string{"to"} },
		Unavailable: errors.New("unavailable"), Indeterminate: errors.New("indeterminate"), Closed: errors.New("closed"),
	}
	to = New(Config{Env: env, Self: "to", Refresh: env.Ready, CloseLinks: func() {}})
	from = New(Config{
		Env: env, Self: "from", AwaitAlive: func(context.Context, string) {}, CloseLinks: func() {},
		Call: func(ctx context.Context, _ string, request []byte) ([]byte, error) {
			return call(func() ([]byte, error) { return to.AnswerMember(ctx, request) })
		},
	})
	t.Cleanup(from.Close)
	t.Cleanup(to.Close)
	return from, to
}

// read returns the payloads in an inbox, and the error that has ended it.
func read(in *Inbox) (text string, err error) {
	for {
		var got []Delivery
		if got, err = in.take(nil, 0); len(got) == 0 {
			return text, err
		}
		text += string(got[0].Payload)
	}
}

// Whether a request or only its answer is lost, a subscriber either gets every message in order or is
// ended. A lost request that arrives late is not delivered. Afterwards the link has no goroutine.
func TestLostBatches(t *testing.T) {
	for _, test := range []struct {
		name     string
		arrives  bool
		channels int // that are published while the link is down
		want     string
		end      error
	}{
		{"answer", true, 0, "12", nil},
		{"request", false, 0, "", ErrMissed},
		{"other channels", true, maxMissed - 1, "12", nil},
		{"too many channels", true, maxMissed + 1, "1", ErrMissed},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var late func() ([]byte, error)
				from, to := pair(t, func(deliver func() ([]byte, error)) ([]byte, error) {
					if late != nil {
						return deliver()
					}
					if late = deliver; test.arrives {
						_, _ = deliver()
					}
					return nil, errTestNetwork
				})
				news := Topic{Channel, "news"}
				in, _ := to.Subscribe(t.Context(), []Topic{news})
				_, _ = from.Publish(t.Context(), &Message{To: news, Payload: []byte("1")})
				for i := range test.channels {
					from.Send(&Message{To: Topic{Channel, fmt.Sprint(i)}})
				}
				time.Sleep(time.Second)
				_, _ = from.Publish(t.Context(), &Message{To: news, Payload: []byte("2")})
				if _, err := late(); !errors.Is(err, errStaleBatch) {
					t.Errorf("the late batch: %v", err)
				}
				if got, err := read(in); got != test.want || !errors.Is(err, test.end) {
					t.Errorf("got %q, %v; want %q, %v", got, err, test.want, test.end)
				}
				from.running.Wait()
			})
		})
	}
}

// Messages beyond the limit of a link's queue are not held, and count as missed.
func TestFullLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		open := make(chan struct{})
		from, to := pair(t, func(deliver func() ([]byte, error)) ([]byte, error) {
			<-open
			return deliver()
		})
		in, _ := to.Subscribe(t.Context(), []Topic{{Channel, "last"}})
		payload := make([]byte, MaxPayloadBytes)
		for range maxLinkBytes/MaxPayloadBytes + 1 {
			from.Send(&Message{Payload: payload})
		}
		if n, err := from.Publish(t.Context(), &Message{To: Topic{Channel, "last"}, Payload: payload}); n != 0 || err != nil {
			t.Errorf("%d receivers, %v", n, err)
		}
		close(open)
		from.running.Wait()
		if _, err := read(in); !errors.Is(err, ErrMissed) {
			t.Errorf("the subscriber: %v", err)
		}
	})
}

// No request of a member or a client, and no item of a stream, causes a panic.
func FuzzRequests(f *testing.F) {
	m := &Message{To: Topic{Shard, "a"}, Payload: []byte("b")}
	f.Add((&batch{from: "m", id: batchID{1, 2}, messages: []*Message{m}, missed: missedSet{map[Topic]uint64{{}: 1}, 1}}).append([]byte{opRelay}))
	f.Add(appendTopics([]byte{opList}, []Topic{{Pattern, "*[a-"}}))
	f.Add(appendTopic(appendMessage(nil, m), m.To))
	f.Fuzz(func(t *testing.T, request []byte) {
		from, to := pair(t, func(deliver func() ([]byte, error)) ([]byte, error) { return deliver() })
		in, _ := to.Subscribe(t.Context(), []Topic{{Pattern, "*"}})
		_, _ = to.AnswerMember(t.Context(), request)
		_, _ = from.Call(t.Context(), request)
		_ = in.receiveItem(request)
		if err := to.Stream(t.Context(), request, func([]byte) error { return errTestNetwork }); err == nil {
			t.Error("a stream has ended without an error")
		}
	})
}
