package rpc

import (
	"bytes"
	"context"
	"errors"
	"testing"

	"github.com/spacegrid/spacegrid/grid/internal/control"
)

// echo answers batched calls with their bodies, and does not enqueue empty ones.
type echo struct{ Service }

func (echo) Usher(_ context.Context, _ control.GroupID, call *Invocation, answer func(Outcome)) bool {
	if len(call.Body) > 0 {
		answer(Outcome{Reply: call.Body})
	}
	return len(call.Body) > 0
}

// Each call of a batch gets its own outcome, in stream items of limited size.
func TestAPartyIsAnsweredInPieces(t *testing.T) {
	var p Party
	body := func(i int) []byte { return bytes.Repeat([]byte{byte(i)}, i%4*1000) }
	for i := range MaxParty {
		p.Add(1, &Invocation{Body: body(i)})
	}
	answered, left := make([]bool, MaxParty), MaxParty
	err := (&Server{Service: echo{}}).Stream(t.Context(), CallParty, p.body, func(item []byte) error {
		if len(item) > 2*maxItemBytes {
			t.Errorf("an item of %d bytes", len(item))
		}
		places, outs, err := parseAnswers(item, answered)
		for i, at := range places {
			if left--; !bytes.Equal(outs[i].Reply, body(at)) || errors.Is(outs[i].Err, ErrNoLine) != (at%4 == 0) {
				t.Errorf("call %d: %d bytes, %v", at, len(outs[i].Reply), outs[i].Err)
			}
		}
		return err
	})
	if err != nil || left != 0 {
		t.Errorf("%d calls are not answered: %v", left, err)
	}
}

// A malformed batch or stream item is rejected as a whole.
func TestMalformedParties(t *testing.T) {
	var p Party
	for range MaxParty + 1 {
		p.Add(1, &Invocation{})
	}
	for name, body := range map[string][]byte{"too many calls": p.body, "cut short": p.body[:50], "an empty call": {0}} {
		if _, _, err := parseCallBatch(body); err == nil {
			t.Errorf("%s: no error", name)
		}
	}
	outs := []Outcome{{}, {}}
	for name, item := range map[string][]byte{
		"answered twice": appendAnswers(nil, []int{1, 1}, outs), "no such call": appendAnswers(nil, []int{0, 2}, outs),
		"an outcome too many": appendAnswers(nil, []int{0}, outs), "empty": nil,
	} {
		if _, _, err := parseAnswers(item, make([]bool, 2)); err == nil {
			t.Errorf("%s: no error", name)
		}
	}
}
