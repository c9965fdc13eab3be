package main

import (
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/processingunit"
)

// Each command of room changes what it names and nothing else, or says what is wrong.
func TestRoomCommands(t *testing.T) {
	t.Parallel()
	g, err := grid.Open(t.Context(), grid.Config{Partitions: 4, Listen: "127.0.0.1:0", Gossip: "127.0.0.1:0"})
	if err != nil {
		t.Fatal(err)
	}
	defer g.Close()
	u := processingunit.New("shop")
	processingunit.WaitingRoom(u, "sale", processingunit.RoomOptions{PerMinute: 60})
	if err := u.Deploy(t.Context(), g); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		args string
		code int
		want string
	}{
		{"list", 0, "program"},
		{"list", 0, "REFUSED"},
		{"set shop sale --active 5 --stay 90s -o json", 0, `"per_minute":60,"active":5,"stay_seconds":90,"overridden":true`},
		{"set shop sale --per-minute 0 -o json", 0, `"per_minute":0,"active":5`},
		{"set shop sale --per-address 900 -o json", 0, `"per_address":900,"refused":0`},
		{"set shop sale --opens 1h", 0, "before-start"},
		{"set shop sale --defaults -o json", 0, `"per_minute":60,"active":0,"stay_seconds":600,"overridden":false,"per_address":300`},
		{"pause shop sale", 0, "paused"},
		{"close shop sale --message Cancelled. -o json", 0, `"state":"closed","paused":true,"message":"Cancelled."`},
		{"open shop sale -o json", 0, `"state":"open","paused":false,"waiting"`},
		{"set shop sale", 2, "give --per-minute"},
		{"set shop sale --opens tomorrow", 2, "such as 15m"},
		{"pause shop sales", 3, "no waiting room"},
		{"remove shop sale", 0, "is removed"},
		{"list -o json", 0, "[]"},
	} {
		var out strings.Builder
		code := run(t.Context(), append([]string{"--addr", g.Node().Addr(), "room"}, strings.Fields(c.args)...), nil, &out, &out)
		if code != c.code || !strings.Contains(out.String(), c.want) {
			t.Errorf("room %s: status %d: %s\nwant %d and %s", c.args, code, &out, c.code, c.want)
		}
	}
}
