package remote

import (
	"context"
	"errors"
	"testing"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/datapump/sinktest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

func connectTo(t *testing.T, n *wire.Network) *Sink {
	t.Helper()
	s, err := Open(Config{Addr: "writer:1", Greeting: Greeting{Member: "m1"}, Dial: n.Dialer("m1")})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return s
}

// A writer that cannot read structures is sent none, and no space that is Together: the partition waits, with an
// error that says why.
func TestAnOldWriterIsSentNoStructure(t *testing.T) {
	n := wire.NewNetwork()
	l, err := n.Listen("writer:1")
	if err != nil {
		t.Fatal(err)
	}
	mux := wire.NewMux(l, wire.MuxConfig{})
	defer mux.Close()
	mux.Handle(wire.PurposeSink, wire.NewServer(wire.ServerConfig{Handle: func(_ context.Context, kind uint8, body []byte) ([]byte, error) {
		if kind != callHandshake {
			t.Errorf("the writer got request %d", kind)
		} else if greetingVersion(body) >= elementsVersion {
			return nil, toWire(errors.New("the member speaks another version"))
		}
		return nil, nil
	}}).Serve)
	for _, c := range []space.Change{
		{Seq: 1, Op: space.Removed, Kind: space.KindList, Space: 1, Key: []byte("k")},
		{Seq: 1, Op: space.Defined, Space: 1, Value: space.AppendDefinition(nil, &space.Definition{ID: 1, Name: "s", Together: true})},
	} {
		err = connectTo(t, n).Apply(t.Context(), &datapump.Batch{Sections: []datapump.Section{{Partition: 3, Through: 1, Changes: []space.Change{c}}}})
		if about, ok := errors.AsType[*datapump.PartitionError](err); !ok || about.Partition != 3 || !errors.Is(err, errOldWriter) {
			t.Errorf("Apply: %v", err)
		}
	}
}

// The pump learns whether the sink at the far end takes elements.
func TestTheFarSinkDecidesOnElements(t *testing.T) {
	for takes, far := range map[bool]FullSink{true: sinktest.NewMemory(), false: struct{ FullSink }{sinktest.NewMemory()}} {
		n := wire.NewNetwork()
		l, err := n.Listen("writer:1")
		if err != nil {
			t.Fatal(err)
		}
		server, err := Serve(l, ServerConfig{Sink: func(Greeting) (FullSink, error) { return far, nil }})
		if err != nil {
			t.Fatal(err)
		}
		s := connectTo(t, n)
		if _, err := s.Fence(t.Context(), datapump.Fence{History: space.History{1}}); err != nil || s.TakesElements() != takes {
			t.Errorf("Fence: %v; TakesElements is %t, want %t", err, s.TakesElements(), takes)
		}
		server.Close()
	}
}
