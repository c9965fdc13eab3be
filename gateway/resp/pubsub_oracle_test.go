package resp

import (
	"bufio"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
)

// readFrame reads one reply or push, and returns its bytes.
func readFrame(t *testing.T, from *bufio.Reader) string {
	t.Helper()
	frame, err := from.ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	n, _ := strconv.Atoi(strings.TrimSpace(frame[1:]))
	switch frame[0] {
	case '$', '=':
		body := make([]byte, max(n, -2)+2)
		if n >= 0 {
			if _, err := io.ReadFull(from, body); err != nil {
				t.Fatal(err)
			}
			frame += string(body)
		}
	case '%':
		n *= 2
		fallthrough
	case '*', '~', '>':
		for range n {
			frame += readFrame(t, from)
		}
	}
	return frame
}

// framesSoFar returns all that the server has sent up to its reply to a new PING.
func framesSoFar(t *testing.T, p *peer) (frames []string) {
	t.Helper()
	send(t, p, "PING marker\r\n")
	for {
		frame := readFrame(t, p.r)
		if strings.HasSuffix(frame, "\r\nmarker\r\n") {
			return frames
		}
		frames = append(frames, frame)
	}
}

// pushesLast sorts pushes behind replies. Redis itself has changed their order between releases.
func pushesLast(frames []string) []string {
	rank := func(frame string) int { return strings.Count(frame[:1], ">") }
	return slices.SortedStableFunc(slices.Values(frames), func(a, b string) int { return rank(a) - rank(b) })
}

// Redis and a grid send the same bytes to three connections, in both protocols. A line of a script names a
// connection and gives it a pipeline, whose commands are separated by ";". @b stands for the id of b.
func TestPushesAgainstRedis(t *testing.T) {
	redis := startRedis(t)
	_, member := startCommands(t, CommandsConfig{})
	for _, script := range []string{"channels", "events", "events_structures"} {
		runPushScript(t, script, redis, []string{member, member, member}, func() {})
	}
	members, settle := startSettling(t)
	runPushScript(t, "tracking", redis, members, settle)
}

// runPushScript connects a, b and c to the members, and calls settle after each line.
func runPushScript(t *testing.T, script, redis string, members []string, settle func()) {
	for _, protocol := range []string{"2", "3"} {
		t.Run(script+protocol, func(t *testing.T) {
			var clients []twins
			for _, member := range members {
				clients = append(clients, dialTwins(t, redis, member, protocol))
			}
			comparePushes(t, filepath.Join("testdata", "pushes", script+".txt"), clients, settle)
		})
	}
}

// startSettling returns a member of one partition, and a function that waits until its feed has passed on
// all changes. Otherwise a change may invalidate a key that was read after it, which is harmless.
func startSettling(t *testing.T) (members []string, settle func()) {
	g, err := grid.Open(t.Context(), grid.Config{Partitions: 1})
	accesstest.Must(t, err)
	t.Cleanup(func() { accesstest.Must(t, g.Close()) })
	h, address := startCommands(t, CommandsConfig{Grid: g})
	p := dialPeer(t, address)
	p.typed(t, "HELLO 3")
	p.typed(t, "CLIENT TRACKING ON")
	return []string{address, address, address}, func() {
		p.SetDeadline(time.Now().Add(time.Minute))
		p.typed(t, "GET settled")
		accesstest.Must(t, h.grid.Transact(t.Context(), func(tx *grid.Tx) error {
			return tx.Write(grid.DefaultSpace, grid.Entry{Key: []byte("settled")})
		}))
		readFrame(t, p.r)
	}
}

func comparePushes(t *testing.T, path string, clients []twins, settle func()) {
	script, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	theirID, ourID := clients[1].theirs.typed(t, "CLIENT ID"), clients[1].ours.typed(t, "CLIENT ID")
	for line := range strings.Lines(string(script) + "a RESET\nb RESET\nc RESET;CONFIG SET notify-keyspace-events \"\";FLUSHALL\n") {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		actor, pipeline := clients[line[0]-'a'], strings.ReplaceAll(line[2:], ";", "\r\n")+"\r\n"
		send(t, actor.theirs, strings.ReplaceAll(pipeline, "@b", theirID))
		send(t, actor.ours, strings.ReplaceAll(pipeline, "@b", ourID))
		want := map[*peer][]string{actor.theirs: framesSoFar(t, actor.theirs)}
		for i, c := range clients {
			frames := append(want[c.theirs], framesSoFar(t, c.theirs)...)
			var got []string
			for range frames {
				got = append(got, readFrame(t, c.ours.r))
			}
			if got = append(got, framesSoFar(t, c.ours)...); !slices.Equal(pushesLast(got), pushesLast(frames)) {
				t.Errorf("%s: %c gets\n%q, and from Redis\n%q", line, 'a'+i, got, frames)
			}
		}
		settle()
	}
}
