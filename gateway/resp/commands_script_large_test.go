package resp

import (
	"fmt"
	"regexp"
	"strconv"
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

// The values that a script only tests or deletes do not count as its own memory, but have a limit of their own.
func TestAScriptDeletesLargeValues(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		const (
			size  = 1 << 20
			most  = scriptValueBytes / size
			clean = `EVAL "local n = 0 for i = 1, ARGV[1] do n = n + redis.call('del', i) end return n" 0 `
		)
		p, keys := portOf(t, c.Member(0))(), most+1
		if testing.Short() {
			keys = scriptBytes/size + 1
		}
		for i := 1; i <= keys; i++ {
			p.expect(fmt.Sprint("SETRANGE ", i, " ", size-1, " x"), strconv.Itoa(size))
		}
		if keys > most {
			p.expect(fmt.Sprint(clean, most+1), "-ERR "+regexp.QuoteMeta(errScriptValues.Error()))
		}
		p.expect(fmt.Sprint(clean, scriptBytes/size+1), strconv.Itoa(scriptBytes/size+1))
	}, smallGrid)
}
