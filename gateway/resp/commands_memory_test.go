package resp

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
)

const (
	// A cache of cacheLimit bytes holds a little under cacheKeys values of cacheValueBytes.
	cacheLimit      = 1 << 20
	cacheValueBytes = 4000
	cacheKeys       = 190
)

var cacheValue = strings.Repeat("v", cacheValueBytes)

func withGroups(groups int) gridtest.Option {
	return func(c *grid.Config) { c.Partitions, c.Groups = 8, groups }
}

// each pipelines a command for the numbers from first to end, in batches of ten, and returns how many replies are want.
func (p *portClient) each(format string, first, end int, want string) (n int) {
	p.t.Helper()
	for ; first < end; first += 10 {
		var commands []string
		for i := first; i < min(first+10, end); i++ {
			commands = append(commands, fmt.Sprintf(format, i))
		}
		for reply := range strings.SplitSeq(p.ask(strings.Join(commands, ";")), ";") {
			if reply == want {
				n++
			}
		}
	}
	return n
}

// store writes the values with a prefix and the numbers from first to end, and fails the test if any is refused.
func (p *portClient) store(prefix string, first, end int, options string) {
	p.t.Helper()
	if n := p.each("SET "+prefix+"%d "+cacheValue+options, first, end, "+OK"); n != end-first {
		p.t.Fatalf("%d of %d writes have succeeded", n, end-first)
	}
}

// infoNumber returns a number of INFO.
func (p *portClient) infoNumber(name string) int {
	p.t.Helper()
	found := regexp.MustCompile(`n` + name + `:(\d+)`).FindStringSubmatch(p.ask("INFO"))
	if found == nil {
		p.t.Fatalf("INFO lacks %s", name)
	}
	n, _ := strconv.Atoi(found[1])
	return n
}

// A cache takes ten times its limit without an error, and keeps the keys that are read at any member. Every member
// counts the evictions, and publishes their events.
func TestCacheKeepsWhatIsRead(t *testing.T) {
	for _, c := range []struct {
		policy          string
		members, groups int
	}{{"allkeys-lru", 1, 1}, {"allkeys-lru", 3, 1}, {"allkeys-lfu", 3, 3}, {"volatile-lru", 3, 3}} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			gridtest.Run(t, c.members, func(t *testing.T, members *gridtest.Cluster) {
				const hot, round, written = 30, 50, 10 * cacheKeys
				follower := members.Member((members.Leader("hot0") + 1) % c.members)
				connect := portOf(t, follower)
				writer, reader, listener := portOf(t, members.Member(0))(), connect(), connect()
				writer.expect("CONFIG SET maxmemory 1mb maxmemory-policy "+c.policy+" notify-keyspace-events Ee", `\+OK`)
				reader.expect("CONFIG GET maxmemory maxmemory-policy", `\["maxmemory" "1048576" "maxmemory-policy" "`+c.policy+`"\]`)
				listener.ask("SUBSCRIBE __keyevent@0__:evicted")
				writer.store("hot", 0, hot, " EX 9999")
				events := 0
				for i := 0; i < written; i += round {
					if n := reader.each("STRLEN hot%d", 0, hot, strconv.Itoa(cacheValueBytes)); n != hot {
						t.Fatalf("after %d writes, %d of %d hot keys are left", i, n, hot)
					}
					events += len(listener.pushes())
					writer.store("cold", i, i+round, " EX 9999")
					if used := writer.infoNumber("used_memory_dataset"); used > cacheLimit+10*2*cacheValueBytes {
						t.Fatalf("%d bytes are used", used)
					}
				}
				events += len(listener.pushes())
				left, _ := strconv.Atoi(reader.ask("DBSIZE"))
				if evicted := reader.infoNumber("evicted_keys"); left > cacheKeys || left < cacheKeys*3/4 || evicted != hot+written-left || events != evicted {
					t.Errorf("%d keys are left, %d are counted as evicted, and there were %d events", left, evicted, events)
				}
			}, withGroups(c.groups))
		})
	}
}

// A new leader knows which keys were used before it led, and goes on evicting.
func TestCacheSurvivesItsLeader(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		leader := c.Leader("k")
		first, second := portOf(t, c.Member(leader))(), portOf(t, c.Member((leader+1)%3))()
		first.expect("CONFIG SET maxmemory 1mb maxmemory-policy allkeys-lru", `\+OK`)
		first.store("k", 0, 150, "")
		time.Sleep(time.Second)
		first.each("EXISTS k%d", 0, 30, "1")
		time.Sleep(time.Second)
		c.Kill(leader)
		time.Sleep(10 * time.Second)
		second.store("k", 150, 250, "")
		if read, unread := second.each("EXISTS k%d", 0, 30, "1"), second.each("EXISTS k%d", 30, 60, "1"); read != 30 || unread > 20 {
			t.Errorf("%d keys that were read are left, and %d of as many others", read, unread)
		}
	}, withGroups(1))
}

// Where nothing may be evicted, a write that adds data is refused at once, and everything else works.
func TestFullCacheRefusesAtOnce(t *testing.T) {
	for _, policy := range []string{"noeviction", "volatile-lru", "volatile-random", "volatile-ttl"} {
		gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
			p := portOf(t, c.Member(1))()
			p.expect("CONFIG SET maxmemory 1mb;CONFIG SET maxmemory-policy "+policy, `\+OK;\+OK`)
			time.Sleep(time.Second)
			began := time.Now()
			const batch = 10 // may pass the limit, since it is admitted before it is applied
			stored := 0
			for i := 0; i < 2*cacheKeys; i += batch {
				// A leader measures its replicas of the other groups too, and a replica outside the quorum can lag by any amount.
				synctest.Wait()
				stored += p.each("SET k%d "+cacheValue, i, i+batch, "+OK")
			}
			if waited := time.Since(began); stored < cacheKeys*9/10 || stored > cacheKeys+batch || waited > time.Second { // virtual time
				t.Errorf("%s: %d writes have succeeded in %v", policy, stored, waited)
			}
			p.expect("SET new 1", `-OOM the data of the Redis databases has reached maxmemory.*nothing was changed.*`)
			p.expect("SET k0 "+cacheValue+";DBSIZE", fmt.Sprint(`\+OK;`, stored))
			p.expect("CONFIG SET maxmemory-policy allkeys-random;SET new 1", `\+OK;\+OK`)
		}, withGroups(3))
	}
}

// The databases share maxmemory, also one that is created later, and the keys that expire first go first from any of them.
// Keys without an expiry stay, and so do other spaces.
func TestDatabasesShareMaxMemory(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		p := portOf(t, c.Member(0))()
		p.expect("CONFIG SET maxmemory 1mb maxmemory-policy volatile-ttl", `\+OK`)
		p.store("stays", 0, 40, "")
		p.store("late", 0, 40, " EX 9000")
		p.expect("RPUSH list "+cacheValue+";EXPIRE list 50", "1;1")
		p.store("soon", 0, 80, " EX 100")
		p.expect("SELECT 5;CONFIG GET maxmemory", `\+OK;\["maxmemory" "1048576"\]`)
		p.store("other", 0, 80, " EX 5000")
		time.Sleep(time.Second)
		p.expect("DBSIZE;SPACE.DESCRIBE db5;SELECT 0;EXISTS list", `80;.*"evict" "volatile-ttl" "sharedlimit" 1\];\+OK;0`)
		if stays, late, soon := p.each("EXISTS stays%d", 0, 40, "1"), p.each("EXISTS late%d", 0, 40, "1"), p.each("EXISTS soon%d", 0, 80, "1"); stays+late != 80 || soon > 30 {
			t.Errorf("%d, %d and %d keys are left", stays, late, soon)
		}
		p.expect("SPACE.CREATE db12 MODE eventual", `[^-].*`) // it has no limit, and does not stand in the way
		p.expect("CONFIG SET maxmemory 0;CONFIG GET maxmemory", `\+OK;\["maxmemory" "0"\]`)
		p.store("more", 0, 2*cacheKeys, " EX 10")
		time.Sleep(time.Second)
		p.expect("EXISTS more0 more1", "2")
		for _, wrong := range []string{"maxmemory 1", "maxmemory -5mb", "maxmemory 9tb", "maxmemory 99999999999gb", "maxmemory-policy archive", "maxmemory 1mb hertz 1"} {
			p.expect("CONFIG SET "+wrong+";CONFIG GET maxmemory", `-ERR .*;\["maxmemory" "0"\]`)
		}
	}, withGroups(1))
}

// A space that has archived entries becomes a cache, and what it has evicted stays deleted after a restart.
func TestArchiveBecomesACache(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		g := openOnDisk(t, disk)
		p := portOf(t, g)()
		p.expect("SPACE.ALTER default MEMORYLIMIT 1048576", `\[.*`)
		p.store("k", 0, 3*cacheKeys, "")
		p.expect("CONFIG SET maxmemory 0;DBSIZE;CONFIG SET maxmemory 2mb", fmt.Sprint(`\+OK;`, 3*cacheKeys, `;-ERR .*of its own.*`))
		p.expect("SPACE.ALTER default EVICT allkeys-lru", `.*"evict" "allkeys-lru" "sharedlimit" 0\]`)
		time.Sleep(time.Minute)
		left := p.ask("DBSIZE")
		if n, _ := strconv.Atoi(left); n > cacheKeys || n < cacheKeys*3/4 {
			t.Errorf("%s keys are left", left)
		}
		accesstest.Must(t, g.Close())
		p = portOf(t, openOnDisk(t, disk))()
		p.expect("DBSIZE", left)
		p.store("again", 0, 2*cacheKeys, "")
	})
}

// OBJECT reports the use of a key at any member, also one without a replica. Neither it nor a connection with NO-TOUCH
// counts as a use, except by TOUCH.
func TestUseOfAKey(t *testing.T) {
	gridtest.Run(t, 4, func(t *testing.T, c *gridtest.Cluster) {
		var ports []*portClient
		for i := range 4 {
			ports = append(ports, portOf(t, c.Member(i))())
		}
		ports[0].expect("SET k v;OBJECT FREQ k;OBJECT IDLETIME k", `\+OK;-ERR An LFU .*;0`)
		ports[0].expect("CONFIG SET maxmemory-policy allkeys-lfu;SET k v;OBJECT FREQ none", `\+OK;\+OK;nil`)
		time.Sleep(7500 * time.Millisecond)
		for _, p := range ports {
			p.expect("CLIENT NO-TOUCH ON;GET k;MGET k k;CLIENT NO-TOUCH OFF", `\+OK;"v";\["v" "v"\];\+OK`)
			p.expect("OBJECT FREQ k;OBJECT ENCODING k;OBJECT IDLETIME k", `5;"raw";7`)
		}
		time.Sleep(time.Second)
		for i, p := range ports {
			next := ports[(i+1)%len(ports)]
			next.expect("OBJECT IDLETIME k", "[2-8]")
			p.expect("CLIENT NO-TOUCH ON;TOUCH k", `\+OK;1`)
			time.Sleep(500 * time.Millisecond)
			next.expect("OBJECT IDLETIME k;OBJECT FREQ k", "0;[6-9]")
			time.Sleep(2 * time.Second)
		}
	}, withGroups(2))
}

// A policy deletes keys, so setting one takes the ownership of the databases beside the right to operate.
func TestRightsOfMaxMemory(t *testing.T) {
	g, connect := securedPort(t, grid.Config{})
	for user, want := range map[string]string{"operate": `^\+OK..-NOPERM`, "admin": `^\+OK..\+OK`} {
		ask := connect()
		ask("AUTH " + accesstest.Add(t, g, "user-"+user, user))
		if got := ask("CONFIG SET hz 5;CONFIG SET maxmemory-policy allkeys-lru"); !regexp.MustCompile("(?s)" + want).MatchString(got) {
			t.Errorf("%s: %q", user, got)
		}
	}
}
