package resp

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid/gridtest"
)

// farRoundTrip is the virtual time of a round trip between a port and the members in these tests.
const farRoundTrip = 20 * time.Millisecond

// runFarFromTheGrid runs a test with a port that has no replica, so that each of its reads takes a round trip.
func runFarFromTheGrid(t *testing.T, test func(t *testing.T, connect func() *portClient)) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		connect := portOf(t, c.Dial())
		connect().ask(repeated(30, "INCR warm#"))
		c.Slow(0, farRoundTrip/2)
		test(t, connect)
	}, smallGrid)
}

// A MULTI on an overlay reads its keys in one round, in one partition and in several.
func TestMultiReadsInOneRound(t *testing.T) {
	runFarFromTheGrid(t, func(t *testing.T, connect func() *portClient) {
		p := connect()
		for _, command := range []string{"INCRBY a# 1", "LPUSH b# x", "GETSET {c}# 1"} {
			began := time.Now()
			p.expect("MULTI;"+repeated(20, command)+";EXEC", `[^-]*\]`)
			if rounds := time.Since(began) / farRoundTrip; rounds < 2 || rounds > 5 {
				t.Errorf("%s: %d round trips", command, rounds)
			}
		}
	})
}

// Scripts in the queue of a hot key do not each take a round trip for their other keys.
func TestQueuedScriptsReadColdKeysTogether(t *testing.T) {
	runFarFromTheGrid(t, func(t *testing.T, connect func() *portClient) {
		const callers, rounds = 48, 4
		var wg sync.WaitGroup
		began := time.Now()
		for caller := range callers {
			p := connect()
			wg.Go(func() {
				for round := range rounds {
					p.expect(fmt.Sprintf(`EVAL "return redis.call('incrby', KEYS[2], redis.call('incr', KEYS[1]))" 2 stock order%d.%d`, caller, round), `\d+`)
				}
			})
		}
		wg.Wait()
		if trips := time.Since(began) / farRoundTrip; trips > callers*rounds/2 {
			t.Errorf("%d scripts have taken %d round trips", callers*rounds, trips)
		}
		connect().expect("GET stock", fmt.Sprintf(`"%d"`, callers*rounds))
	})
}
