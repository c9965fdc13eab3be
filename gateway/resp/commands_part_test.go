package resp

import (
	"bufio"
	"strconv"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// A command on several keys that reaches some of them only does not say that it had no
// effect; one that reaches none does.
func TestACommandThatReachesAPartOfItsKeys(t *testing.T) {
	gridtest.Run(t, 2, func(t *testing.T, c *gridtest.Cluster) {
		p := dialInMemory(t, c.Member(0))
		keys := map[int]string{} // by the member that has them
		for i := 0; len(keys) < 2; i++ {
			keys[c.Leader(strconv.Itoa(i))] = strconv.Itoa(i)
		}
		near, far := keys[0], keys[1]
		p.check(t, "+OK", "MSET", near, "old", far, "old")
		c.Isolate(1)
		p.check(t, "-"+textIndeterminate, "MSET", near, "new", far, "new")
		p.check(t, "-"+textIndeterminate, "MSET", far, "newer", near, "newer")
		p.check(t, `"newer"`, "GET", near)
		p.check(t, "-"+textIndeterminate, "DEL", far, near)
		p.check(t, "nil", "GET", near)
		p.check(t, "-"+textUnavailable, "FLUSHDB")
		p.check(t, "+OK", "SET", near, "last")
		p.check(t, "-"+textIndeterminate, "FLUSHDB")
		p.check(t, "nil", "GET", near)
		p.check(t, "-"+textUnavailable, "MSET", far, "newest")
	}, gridtest.WithConfig(func(c *grid.Config) { c.Copies, c.Groups = 1, 2 }))
}

// dialInMemory returns a client of an in-memory server, which needs no TCP port and so works in a
// synctest bubble.
func dialInMemory(t *testing.T, g *grid.Grid) *peer {
	t.Helper()
	return dialConfigured(t, CommandsConfig{Grid: g})
}

// dialConfigured is dialInMemory with further settings.
func dialConfigured(t *testing.T, config CommandsConfig) *peer {
	t.Helper()
	network := wire.NewNetwork()
	listener, err := network.Listen("door:1")
	if err != nil {
		t.Fatal(err)
	}
	config.Logger = quiet()
	if node := config.Grid.Node(); node != nil {
		config.Self = string(node.Name())
	}
	serve(t, Config{Handler: NewCommands(config)}, listener)
	c, err := network.Dialer("client")(t.Context(), "door:1")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return &peer{Conn: c, r: bufio.NewReader(c)}
}

// What can be seen to be wrong with one key or value is refused before any other of the
// same command is touched.
func TestABadKeyAmongOthersChangesNothing(t *testing.T) {
	_, address := startCommands(t, CommandsConfig{})
	p := dialPeer(t, address)
	p.check(t, "+OK", "SET", "a", "old")
	for _, command := range [][]string{
		{"MSET", "a", "new", "", "new"},
		{"MSET", "a", "new", "b", strings.Repeat("x", space.MaxValueBytes+1)},
		{"DEL", "a", ""},
	} {
		if got, err := p.call(command...); err != nil || !strings.HasPrefix(got, "-ERR") {
			t.Errorf("%.20q: %s, %v", command, got, err)
		}
		p.check(t, `"old"`, "GET", "a")
	}
}

func (p *peer) check(t *testing.T, want string, command ...string) {
	t.Helper()
	if got, err := p.call(command...); err != nil || got != want {
		t.Errorf("%q: %q, %v, want %q", command, got, err, want)
	}
}
