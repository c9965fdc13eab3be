package remote

import (
	"context"
	"errors"
	"testing"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// A writer takes the handshakes of version 0.1.0, and a member speaks to one of that version as
// it understands: a handshake that is refused is repeated in the older form, and what it could
// not read is left out.
func TestMembersAndWritersOfTwoReleases(t *testing.T) {
	greeting := Greeting{Cluster: "c", Member: "m1", Sink: "archive", Partitions: 64}
	for v := uint64(oldestVersion); v <= version; v++ {
		if got, err := parseGreeting(encodeGreeting(v, &greeting)); err != nil || got != greeting {
			t.Errorf("version %d: %+v, %v", v, got, err)
		}
	}
	extra := []byte{7, 1, 9}
	def := space.Definition{ID: 1, Name: "s", Extra: extra}
	changes := []space.Change{
		{Seq: 1, Op: space.Defined, Space: 1, Value: space.AppendDefinition(nil, &def)},
		{Seq: 2, Op: space.Written, Space: 1, Order: 1, Key: []byte("k"), Value: []byte("v"), Extra: extra},
	}
	batch := &datapump.Batch{Sections: []datapump.Section{{
		Partition: 3, History: space.History{1}, Through: 2, Changes: changes,
		Dead: []datapump.DeadLetter{{Seq: 2, Space: 1, Key: []byte("k"), Change: changes[1].Append(nil), Reason: "no"}},
	}}}
	for newest, keeps := range map[uint64]bool{oldestVersion: false, version: true} {
		greeted := 0
		handle := func(_ context.Context, kind uint8, body []byte) ([]byte, error) {
			switch kind {
			case callHandshake:
				greeted++
				if v := wire.NewParser(body).Uvarint(); v > newest {
					return nil, toWire(errors.New("the member speaks another version"))
				}
			case callApply:
				got, err := parseBatch(body)
				if err != nil {
					return nil, err
				}
				s := &got.Sections[0]
				dead, _, err := space.DecodeChange(s.Dead[0].Change)
				if err != nil {
					return nil, err
				}
				defined, err := space.DecodeDefinition(s.Changes[0].Value)
				if err != nil {
					return nil, err
				}
				for what, b := range map[string][]byte{"a change": s.Changes[1].Extra, "a letter": dead.Extra, "a definition": defined.Extra} {
					if (b != nil) != keeps {
						t.Errorf("a writer of version %d gets %s with %v", newest, what, b)
					}
				}
			}
			return nil, nil
		}
		n := wire.NewNetwork()
		l, err := n.Listen("writer:1")
		if err != nil {
			t.Fatal(err)
		}
		mux := wire.NewMux(l, wire.MuxConfig{})
		mux.Handle(wire.PurposeSink, wire.NewServer(wire.ServerConfig{Handle: handle}).Serve)
		s, err := Open(Config{Addr: "writer:1", Greeting: greeting, Dial: n.Dialer("m1")})
		if err != nil {
			t.Fatal(err)
		}
		if err := s.Apply(t.Context(), batch); err != nil {
			t.Error(err)
		}
		if want := int(version - newest + 1); greeted != want {
			t.Errorf("a writer of version %d was greeted %d times, not %d", newest, greeted, want)
		}
		if err := errors.Join(s.Close(), mux.Close()); err != nil {
			t.Error(err)
		}
	}
}
