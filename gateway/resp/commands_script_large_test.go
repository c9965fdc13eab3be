package resp

import (
	"fmt"
	"testing"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
)

// The scripts have the shape of BullMQ's: a job is a hash, and its removal deletes five more keys that are usually absent.
const (
	addJobs = `EVAL "for id = 1, ARGV[1] do redis.call('hset', KEYS[1] .. id, 'data', string.rep('x', 500)) ` +
		`redis.call('lpush', KEYS[1], id) end" 1 `
	checkJobs = `EVAL "local n = 0 for _, id in ipairs(redis.call('lrange', KEYS[1], 0, -1)) do ` +
		`n = n + redis.call('exists', KEYS[1] .. id) end return n" 1 `
	drainJobs = `EVAL "for _, id in ipairs(redis.call('lrange', KEYS[1], 0, -1)) do local k = KEYS[1] .. id ` +
		`redis.call('del', k, k .. ':logs', k .. ':dependencies', k .. ':processed', k .. ':failed', k .. ':unsuccessful') end ` +
		`return redis.call('del', KEYS[1])" 1 `
)

// One script reads or removes 10,000 jobs, in one partition and in several.
func TestAScriptDrainsALargeQueue(t *testing.T) {
	for _, x := range []struct {
		queue  string
		config func(*grid.Config)
	}{{"bull:q:", smallGrid}, {"bull:{q}:", smallGrid}, {"together:", togetherGrid}} {
		t.Run(x.queue, func(t *testing.T) {
			gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
				const jobs = 10_000
				p := portOf(t, c.Member(0))()
				p.expect(fmt.Sprint(addJobs, x.queue, " ", jobs), "nil")
				p.expect(checkJobs+x.queue, "10000")
				p.expect(drainJobs+x.queue, "1")
				p.expect("DBSIZE", "0")
			}, x.config)
		})
	}
}
