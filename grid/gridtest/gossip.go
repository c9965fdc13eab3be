package gridtest

import (
	"bytes"
	"runtime"
	"strings"
	"time"
)

const (
	// gossipLinger is longer than the timeouts of the probes and state exchanges that memberlist leaves running
	// at its shutdown.
	gossipLinger = 5 * time.Second
	// stackDumpBytes is the room for the stacks of all goroutines.
	stackDumpBytes = 4 << 20
)

// awaitGossip waits until the gossip of closed members has no goroutines left, so that neither synctest nor a
// leak detector finds one. Virtual time costs nothing, so in a bubble it sleeps through their timeouts. On the
// real clock it polls, because memberlist offers no way to wait for them.
func awaitGossip() {
	if inBubble() {
		time.Sleep(gossipLinger)
		return
	}
	dump := make([]byte, stackDumpBytes)
	deadline := time.Now().Add(gossipLinger)
	for gossipPending(dump) && time.Now().Before(deadline) {
		time.Sleep(pollTime)
	}
}

// inBubble reports whether the caller runs in a synctest bubble, where times have no monotonic reading.
func inBubble() bool { return !strings.Contains(time.Now().String(), " m=") }

// gossipPending reports whether a goroutine of this process may be in a probe or a state exchange. Those of
// running clusters count too, but are brief. It overwrites dump.
func gossipPending(dump []byte) bool {
	n := runtime.Stack(dump, true)
	if n == len(dump) {
		return true // the dump is truncated
	}
	for _, method := range []string{"probeNode", "pushPullNode", "handleConn", "handleIndirectPing"} {
		if bytes.Contains(dump[:n], []byte("memberlist.(*Memberlist)."+method)) {
			return true
		}
	}
	return false
}
