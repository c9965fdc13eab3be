package rpc

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// Each outcome that does not fit into the frame is marked as cut, and the response fits.
func TestOutcomesAreBounded(t *testing.T) {
	long := bytes.Repeat([]byte("x"), MaxRequestBytes)
	outs := []Outcome{{Reply: long}, {Reply: []byte("a")}, {Err: errors.New(string(long))}, {Err: ErrOverloaded}}
	for range 24 {
		outs = append(outs, Outcome{Reply: long[:1<<20]})
	}
	for len(outs) < MaxSubmissions {
		outs = append(outs, Outcome{Reply: []byte("b")})
	}
	b := appendOutcomes(nil, outs)
	if len(b)+64 > MaxRequestBytes {
		t.Fatalf("%d bytes", len(b))
	}
	got := make([]Outcome, len(outs))
	if err := parseOutcomes(b, got); err != nil {
		t.Fatal(err)
	}
	for i, cut := range map[int]bool{0: true, 1: false, 2: true, 3: false, 4: false, 27: true} {
		if errors.Is(got[i].Err, ErrCut) != cut {
			t.Errorf("outcome %d: %d bytes, %v", i, len(got[i].Reply), got[i].Err)
		}
	}
}

// If a member executed a request but could not answer, the caller sees an unknown outcome, never a
// failure.
func TestAnUnknownErrorLeavesTheOutcomeOpen(t *testing.T) {
	for _, code := range []uint16{0, 10, 999} {
		err := FromWire(&wire.Error{Code: code, Message: "frame above the limit"})
		if !errors.Is(err, ErrIndeterminate) || !strings.Contains(err.Error(), "frame above the limit") {
			t.Errorf("code %d: %v", code, err)
		}
	}
}
