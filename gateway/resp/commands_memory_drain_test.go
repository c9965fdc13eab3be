package resp

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/spacegrid/spacegrid/grid/gridtest"
)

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
