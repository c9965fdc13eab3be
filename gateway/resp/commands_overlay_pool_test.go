package resp

import (
	"testing"

	"github.com/spacegrid/spacegrid/grid/gridtest"
)

// A transaction sees nothing of what an earlier one has left in its overlay. The pool may drop an overlay at any
// time, so each case is repeated.
func TestAnOverlayForgetsEarlierTransactions(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		p := portOf(t, c.Member(0))()
		script := func(body string) string { return `EVAL "` + body + `" 2 k other` }
		for _, x := range []struct{ earlier, between, later, want string }{
			{"redis.call('set','k','old')", "DEL k", "return redis.call('exists','k')", "0"},
			{"redis.call('set','k',7)", "DEL k", "return redis.call('incr','k')", "1"},
			{"redis.call('set','k',7)", "SET k 20", "return redis.call('incr','k')", "21"},
			{"redis.call('set','k',7,'ex',100)", "PERSIST k", "return redis.call('ttl','k')", "-1"},
			{"redis.call('set','k',7,'ex',100)", "DEL k", "redis.call('set','k',1) return redis.call('ttl','k')", "-1"},
			{"redis.call('rpush','k',1,2)", "DEL k", "return redis.call('hset','k','f',1)", "1"},
			{"redis.call('hset','k','f',1)", "DEL k", "return redis.call('rpush','k',1)", "1"},
		} {
			for range 5 {
				p.ask("DEL k")
				p.expect(script(x.earlier+" return 1"), "1")
				p.expect(x.between, "[^-]*")
				p.expect(script(x.later), x.want)
			}
		}
	})
}
