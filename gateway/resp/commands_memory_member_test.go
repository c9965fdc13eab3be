package resp

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/gridtest"
)

// A cache whose limit exceeds what its members can hold keeps everything while they have room, and evicts once their
// memory is high. If its policy may evict nothing, it refuses no write for that.
func TestCacheEvictsBeforeItsMemberIsFull(t *testing.T) {
	const maxMemory, keys = 3 * cacheLimit, 3 * cacheKeys / 2
	for _, c := range []struct {
		policy          string
		members, groups int
		evicts          bool
	}{{"allkeys-lru", 1, 1, true}, {"allkeys-random", 3, 3, true}, {"volatile-lru", 1, 1, false}} {
		percent := new(atomic.Int64)
		gridtest.Run(t, c.members, func(t *testing.T, members *gridtest.Cluster) {
			p := portOf(t, members.Member(0))()
			p.expect("CONFIG SET maxmemory 100mb maxmemory-policy "+c.policy, `\+OK`)
			p.store("a", 0, keys, "")
			time.Sleep(time.Second)
			p.expect("DBSIZE", fmt.Sprint(keys))
			percent.Store(71)
			time.Sleep(time.Second)
			percent.Store(50)
			p.store("b", 0, keys, "")
			time.Sleep(time.Second)
			if used := p.infoNumber("used_memory_dataset"); (used <= maxMemory/3) != c.evicts || used < maxMemory/4 {
				t.Errorf("%v: the cache has %d bytes, and a member %d", c, used, maxMemory)
			}
		}, withGroups(c.groups), func(c *grid.Config) {
			c.Tune = func(n *cluster.NodeConfig) { // grid.Config takes no limit that small
				n.MaxMemory, n.NeededMemory = maxMemory, func() int64 { return maxMemory / 100 * percent.Load() }
			}
		})
	}
}

// takeJob pops a job, and writes a lock that is larger.
const takeJob = `EVAL "local job = redis.call('lpop', KEYS[1]) redis.call('set', KEYS[2], ARGV[1]) return job" 2 `

// At maxmemory, a script that pops a job and writes a lock runs as in Redis, but not without bounds.
func TestWorkersDrainAFullQueue(t *testing.T) {
	play := func(p *portClient, tag string, settle func()) {
		p.ask(repeated(100, "RPUSH {q}jobs #"))
		p.expect("CONFIG SET maxmemory 2mb maxmemory-policy noeviction", `\+OK`)
		for i := 0; !strings.HasPrefix(p.ask(fmt.Sprint("SET k", i, " ", cacheValue)), "-OOM"); i++ {
			settle()
		}
		for i := range 8 {
			p.expect(fmt.Sprint(takeJob, "{q}jobs ", tag, "lock", i, " ", cacheValue), fmt.Sprintf(`"%d"`, i))
		}
	}
	play(&portClient{dialPeer(t, startRedis(t)), t, map[*Spec]bool{}}, "", func() {})
	for members, tag := range map[int]string{1: "", 3: "{q}"} {
		gridtest.Run(t, members, func(t *testing.T, c *gridtest.Cluster) {
			p := portOf(t, c.Member(0))()
			play(p, tag, synctest.Wait)
			p.expect("MULTI;RPUSH {q}jobs "+cacheValue+";LTRIM {q}jobs 0 999;EXEC", ".*;-OOM.*")
			p.each(takeJob+"{q}jobs {q}more%d "+cacheValue, 0, 90, "")
			if used := p.infoNumber("used_memory_dataset"); used > 2*cacheLimit*115/100 {
				t.Errorf("the databases have %d bytes", used)
			}
		}, withGroups(members))
	}
}

// A MULTI with too many commands is refused with its limit.
func TestQueueLimitIsNamed(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		p := portOf(t, c.Member(0))()
		p.ask("MULTI")
		p.each("ECHO %d", 0, 16384, "")
		p.expect("PING;EXEC", "-ERR the transaction is too large: MULTI takes at most 16384 commands.*;-EXECABORT.*")
	})
}
