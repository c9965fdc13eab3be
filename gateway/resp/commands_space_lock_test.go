package resp

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

// Locks, elections and rate limits at the port are those of the Go API, and a client that
// disconnects leaves the queue.
func TestLocksAndRateLimits(t *testing.T) {
	g := openGrid(t)
	_, address := startCommands(t, CommandsConfig{Grid: g})
	ann, bob, observer := dialPeer(t, address), dialPeer(t, address), dialPeer(t, address)
	expect := func(p *peer, line, want string) []string {
		got, err := p.call(strings.Fields(line)...)
		found := regexp.MustCompile("^(?:" + want + ")$").FindStringSubmatch(got)
		if err != nil || found == nil {
			t.Errorf("%s: got %s, %v, want %s", line, got, err, want)
			return []string{"", ""}
		}
		return found
	}
	awaitTickets := func(want int) {
		for deadline := time.Now().Add(time.Minute); ; time.Sleep(time.Millisecond) {
			n, err := g.Count(t.Context(), access.LockSpace, nil)
			if int(n) == want {
				return
			}
			if time.Now().After(deadline) {
				t.Fatalf("%d tickets, %v, want %d", n, err, want)
			}
		}
	}
	const granted = `\["id" "(\w+)" "token" \d+\]`
	id := expect(ann, "SPACE.LOCK a VALUE ann LEASE 60000", granted)[1]
	expect(bob, "SPACE.LOCK a", `nil`)
	expect(bob, "SPACE.LOCK a WAIT 5", `nil`)
	expect(bob, "SPACE.LEADER a KNOWN ann WAIT 5", `"ann"`)
	if _, err := g.TryLock(t.Context(), "a", grid.LockOptions{}); err != grid.ErrLockHeld {
		t.Errorf("TryLock in Go: %v", err)
	}

	quitter := dialPeer(t, address)
	quitter.send("SPACE.LOCK", "a", "WAIT", "600000")
	awaitTickets(2)
	quitter.Close()
	awaitTickets(1)

	done := make(chan []string)
	go func() { done <- expect(bob, "SPACE.LOCK a WAIT 60000 VALUE bob", granted) }()
	go func() { done <- expect(observer, "SPACE.LEADER a KNOWN ann WAIT 60000", `"bob"`) }()
	awaitTickets(2)
	expect(ann, "SPACE.RENEW a "+id, `\+OK`)
	expect(ann, "SPACE.UNLOCK a "+id, `\+OK`)
	<-done
	<-done
	for _, step := range [][2]string{
		{"SPACE.RENEW a " + id, `-FENCED The lock .*`},
		{"SPACE.UNLOCK a 7", `-ERR .*not its token.*`},
		{"SPACE.LOCK a WAIT", `-ERR syntax error .*usage.*`},
		{"SPACE.LOCK a LEASE -1", `-ERR value is not an integer.*`},
		{"SPACE.LEADER s", `nil`},
		{"SPACE.LOCK s PERMITS 2 VALUE x", granted},
		{"SPACE.LOCK s PERMITS 2", granted},
		{"SPACE.LOCK s PERMITS 2", `nil`},
		{"SPACE.HOLDERS s", `\["x" "127\.0\.0\.1:\d+"\]`},
		{"SPACE.ALLOW k 1 3600000 BURST 3 TOKENS 2", `\["allowed" 1 "remaining" 1 "retry_after" 0 "reset_after" 7200000\]`},
		{"SPACE.ALLOW k 1 3600000 BURST 3 TOKENS 2", `\["allowed" 0 "remaining" 1 "retry_after" 3\d{6} .*`},
		{"SPACE.ALLOW k 0 1000", `-ERR .*must be positive.*`},
		{"EVAL return(redis.call('SPACE.LOCK','e')) 0", `-ERR .*`},
		{"MULTI", `\+OK`},
		{"SPACE.LOCK m", `-ERR .*`},
	} {
		expect(ann, step[0], step[1])
	}
}
