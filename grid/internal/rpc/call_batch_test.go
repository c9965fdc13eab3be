package rpc

import (
	"bytes"
	"context"
	"errors"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/callroute"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// echo answers batched calls with their bodies, and does not enqueue empty ones.
type echo struct{ Service }

func (echo) Usher(_ context.Context, _ control.GroupID, call *Invocation, answer func(Outcome)) bool {
	if len(call.Body) > 0 {
		answer(Outcome{Reply: call.Body})
	}
	return len(call.Body) > 0
}

func (echo) LengthOf(*Invocation) callroute.Report { return callroute.Report(callroute.Short) }

// Invoke answers a call that was not enqueued with the time that it has.
func (echo) Invoke(ctx context.Context, _ control.GroupID, _ Invocation) ([]byte, error) {
	end, _ := ctx.Deadline()
	return []byte(time.Until(end).Round(time.Hour).String()), nil
}

// Each call of a batch gets its own outcome, in stream items of limited size.
func TestAPartyIsAnsweredInPieces(t *testing.T) {
	var p Party
	body := func(i int) []byte { return bytes.Repeat([]byte{byte(i)}, i%4*1000) }
	for i := range MaxParty {
		p.Add(1, &Invocation{Body: body(i)}, time.Hour)
	}
	received, left := answerBuffer{answered: make([]bool, MaxParty)}, MaxParty
	err := (&Server{Service: echo{}}).Stream(t.Context(), CallShared, p.body, func(item []byte) error {
		if len(item) > 2*maxItemBytes {
			t.Errorf("an item of %d bytes", len(item))
		}
		answers, err := received.parse(item)
		for _, a := range answers {
			want := body(a.Place)
			if left--; len(want) == 0 {
				want = []byte("1h0m0s")
			}
			if !bytes.Equal(a.Reply, want) || a.Err != nil || a.Length != callroute.Report(callroute.Short) {
				t.Errorf("call %d: %d bytes, length %d, %v", a.Place, len(a.Reply), a.Length, a.Err)
			}
		}
		return err
	})
	if err != nil || left != 0 {
		t.Errorf("%d calls are not answered: %v", left, err)
	}
}

// A client of 0.7.0 sends no timeouts, expects no lengths, and resends a call that was not enqueued.
func TestAPartyOfAReleasedClient(t *testing.T) {
	request := wire.AppendBytes(nil, appendInvocation(nil, 1, &Invocation{Body: []byte("a")}))
	request = wire.AppendBytes(request, appendInvocation(nil, 1, &Invocation{}))
	outs := make([]Outcome, 2)
	err := (&Server{Service: echo{}}).Stream(t.Context(), CallParty, request, func(item []byte) error {
		rest, ok := bytes.CutPrefix(item, []byte{2, 0, 1})
		if !ok {
			t.Fatalf("the item is %v", item)
		}
		return parseOutcomes(rest, outs)
	})
	if err != nil || string(outs[0].Reply) != "a" || !errors.Is(outs[1].Err, ErrNoLine) {
		t.Errorf("the outcomes are %+v, %v", outs, err)
	}
}

// A malformed batch or stream item is rejected as a whole.
func TestMalformedParties(t *testing.T) {
	var p Party
	for range MaxParty + 1 {
		p.Add(1, &Invocation{}, 0)
	}
	for name, body := range map[string][]byte{"too many calls": p.body, "cut short": p.body[:50], "an empty call": {0, 0}} {
		if _, err := parseCallBatch(body, true, time.Now()); err == nil {
			t.Errorf("%s: no error", name)
		}
	}
	for name, item := range map[string][]byte{
		"answered twice":      appendAnswers(nil, []Answer{{Place: 1}, {Place: 1}}, true),
		"no such call":        appendAnswers(nil, []Answer{{Place: 0}, {Place: 2}}, true),
		"an outcome too many": appendOutcomes([]byte{1, 0, 0}, []Outcome{{}, {}}), "empty": nil,
	} {
		if _, err := (&answerBuffer{answered: make([]bool, 2)}).parse(item); err == nil {
			t.Errorf("%s: no error", name)
		}
	}
}
