package resp

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
)

const (
	testMaxMemory = 1000 << 20
	// settle is enough virtual time for a member to measure, confirm and tell the others.
	settle = 3 * time.Second
)

// limitMemory gives the members a limit. The named one needs as many percent of it as the result says, and the others nothing.
func limitMemory(member cluster.MemberID, groups int) (*atomic.Int64, gridtest.Option) {
	percent := new(atomic.Int64)
	return percent, func(c *grid.Config) {
		c.MaxMemory, c.Groups = testMaxMemory, groups
		c.Tune = func(n *cluster.NodeConfig) {
			n.NeededMemory = func() int64 {
				if n.Name != member {
					return 0
				}
				return testMaxMemory / 100 * percent.Load()
			}
		}
	}
}

// Whichever voter is near its memory limit, every kind of write that grows the data is refused at once and without
// effect. Everything else goes on, also beside a refused write in one pipeline, and writes resume by themselves.
func TestMemberNearItsMemoryLimit(t *testing.T) {
	for _, c := range []struct {
		short           cluster.MemberID
		members, groups int
	}{{"m1", 1, 1}, {"m1", 3, 1}, {"m2", 3, 1}, {"m3", 3, 3}} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			percent, option := limitMemory(c.short, c.groups)
			gridtest.Run(t, c.members, func(t *testing.T, members *gridtest.Cluster) {
				p, g := portOf(t, members.Member(0))(), members.Dial()
				oom := fmt.Sprintf(`-OOM member %s is near its memory limit \(nothing was changed; [^;]*`, c.short)
				p.expect("SPACE.CREATE db1 SHAPE any MODE eventual;SELECT 1;SET e 1;SELECT 0", `.*;\+OK;\+OK;\+OK`)
				p.expect("MSET {a}1 one {a}2 two n 10 job x;HSET h f 1 g 2;RPUSH {q}l a b c d e;ZADD z 1 a 2 b", `\+OK;2;5;2`)
				p.expect("XADD s 1-1 f v;XADD s 2-1 f v;XADD s 3-1 f v;XGROUP CREATE s g 0", `.*;\+OK`)
				percent.Store(79)
				time.Sleep(settle)
				p.expect("SET below 1", `\+OK`)
				percent.Store(80)
				time.Sleep(settle)

				began := time.Now()
				for _, grows := range []string{
					"SET k v", "SET {a}1 longer", "APPEND {a}1 x", "INCR k", "HSET h k v", "RPUSH {q}l f", "SADD k v", "XADD s 4-1 f v",
					`EVAL "return redis.call('set', KEYS[1], 1)" 1 k`, `EVAL "redis.call('del', 'n') return redis.call('mset', 'k', 1234, 'l', 5678)" 0`,
				} {
					p.expect(grows, oom)
				}
				p.expect("MULTI;DEL {a}2;SET {a}3 much-longer;EXEC", `.*;`+oom)
				p.expect("SELECT 1;SET k 1;DEL e;SELECT 0", `\+OK;`+oom+`;1;\+OK`)
				err := g.Transact(t.Context(), func(tx *grid.Tx) error {
					return tx.Write(grid.DefaultSpace, grid.Entry{Key: []byte("k"), Kind: grid.Bytes, Value: []byte("v")})
				})
				if !errors.Is(err, space.ErrFull) || errors.Is(err, grid.ErrIndeterminate) {
					t.Errorf("a transaction: %v", err)
				}
				if waited := time.Since(began); waited >= time.Second { // virtual time
					t.Errorf("the refusals have waited for %v", waited)
				}
				p.expect("EXISTS k l {a}3;MGET {a}1 {a}2 n", `0;\["one" "two" "10"\]`)

				p.expect("SET {a}3 longer;DEL {a}2;GET {a}1;SET {a}4 longer", oom+`;1;"one";`+oom)
				p.expect("SET {a}1 uno;INCR n;EXPIRE n 100;HDEL h f;ZREM z a", `\+OK;11;1;1;1`)
				p.expect("LPOP {q}l;LTRIM {q}l 0 2;LMOVE {q}l {q}m LEFT LEFT", `"a";\+OK;"b"`)
				p.expect("XREADGROUP GROUP g c COUNT 1 STREAMS s >;XACK s g 1-1;XTRIM s MAXLEN 2;XADD s MAXLEN 2 4-1 f v", `.*"1-1".*;1;1;"4-1"`)
				p.expect(`EVAL "redis.call('hdel', 'h', 'g') return redis.call('del', 'below')" 0`, "1")
				p.expect(takeJob+"{q}m {q}lock long-enough-to-grow-the-data", `"b"`)
				claim, err := g.Claim(t.Context(), grid.DefaultSpace, "job", grid.ClaimOptions{})
				accesstest.Must(t, err)
				accesstest.Must(t, claim.Ack(t.Context()))

				percent.Store(87)
				time.Sleep(settle)
				p.expect("SET {a}1 one;DEL {a}1", oom+";1")
				percent.Store(78)
				time.Sleep(10 * time.Second) // longer than one notice lasts
				p.expect("SET k v", oom)
				percent.Store(76)
				time.Sleep(time.Second)
				p.expect("SET k v;CONFIG SET maxmemory 0;CONFIG GET maxmemory", fmt.Sprintf(`\+OK;\+OK;.*"%d".`, testMaxMemory))
			}, option)
		})
	}
}

// A member that dies while it is short of memory stops blocking writes.
func TestDeadMemberRefusesNothing(t *testing.T) {
	percent, option := limitMemory("m3", 1)
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		p := portOf(t, c.Member(0))()
		percent.Store(80)
		time.Sleep(settle)
		p.expect("SET k v", "-OOM member m3 .*")
		c.Kill(2)
		time.Sleep(10 * time.Second)
		p.expect("SET k v", `\+OK`)
	}, option)
}

// A script waits for memory that others hold. It fails without effect if none comes, and a small one never waits.
func TestScriptsShareOneBudget(t *testing.T) {
	_, option := limitMemory("m1", 1)
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		connect := portOf(t, c.Member(0))
		p, other := connect(), connect()
		pool := c.Member(0).Node().Monitor().Limits.Scripts
		all, overdraft := pool.Reserve(), pool.Reserve()
		if !all.TryGrow(testMaxMemory/32) || !overdraft.TryGrow(1) {
			t.Fatal("the pool is smaller than documented")
		}
		const large = `redis.call('incr',KEYS[1])return#string.rep('x',1e6)`
		p.expect(`EVAL "`+large+`" 1 runs;GET runs`, `-OOM the member has no memory left for scripts.*;nil`)
		finished := p.block("EVAL " + large + " 1 runs")
		other.expect(`EVAL "return #string.rep('x', 1000)" 0;GET runs`, "1000;nil")
		overdraft.Release()
		finished("1000000")
		other.expect(`EVAL "`+large+`" 1 runs;GET runs`, `1000000;"2"`) // the first has released what it took
	}, option)
}

// smallDisk is a file system in memory that reports as much free space as a test says.
type smallDisk struct {
	vfs.FS
	free atomic.Uint64
}

func (d *smallDisk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{AvailBytes: d.free.Load(), TotalBytes: 2 << 30}, nil
}

// openOnDisk opens a member in virtual time whose data directory is on disk.
func openOnDisk(t *testing.T, disk vfs.FS) *grid.Grid {
	t.Helper()
	g, err := grid.Open(t.Context(), grid.Config{Name: "m1", Dir: "data", Partitions: 16, Tune: func(n *cluster.NodeConfig) { n.Logs.FS, n.Snapshots.FS = disk, disk }})
	accesstest.Must(t, err)
	t.Cleanup(func() { accesstest.Must(t, g.Close()) })
	return g
}

// A member refuses growth when its disk reaches the reserve, and deletes still reach its store. It starts on a disk
// without any free space by releasing its ballast.
func TestMemberWithAFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const oom = `-OOM the disk of member m1 is nearly full .*`
		disk := &smallDisk{FS: vfs.NewMem()}
		hasBallast := func() bool { _, err := disk.Stat("data/ballast"); return err == nil }
		disk.free.Store(1 << 30)
		g := openOnDisk(t, disk)
		p := portOf(t, g)()
		p.expect("MSET a 1 b 2 c 3", `\+OK`)
		disk.free.Store(500 << 20)
		time.Sleep(settle)
		p.expect("SET k v", oom)
		p.expect("DEL a;GET b", `1;"2"`)
		accesstest.Must(t, g.Close()) // it fails unless the store has taken the delete
		if !hasBallast() {
			t.Error("there is no ballast")
		}

		disk.free.Store(100 << 20)
		p = portOf(t, openOnDisk(t, disk))()
		if hasBallast() {
			t.Error("the ballast was not released")
		}
		p.expect("SET k v", oom)
		p.expect("DEL b;MGET a b c", `1;\[nil nil "3"\]`)
		disk.free.Store(1 << 30)
		time.Sleep(settle)
		if p.expect("SET k v", `\+OK`); !hasBallast() {
			t.Error("the ballast has not come back")
		}
	})
}

// One list or stream can use the limit of its whole space. Then what grows the space is refused at once, and all else works.
func TestSpaceAtItsMemoryLimit(t *testing.T) {
	const limit, element = 2 << 20, 10_000
	value := strings.Repeat("v", element)
	for _, c := range []struct{ grow, others, want string }{
		{"RPUSH l " + value, "LMOVE l m LEFT LEFT;LTRIM l 1 -1", `"v+";\+OK`},
		{"XADD s * f " + value, "XADD s MAXLEN 150 * f " + value + ";XTRIM s MAXLEN 149", `"\d+-\d+";1`},
		{"SET {k}%d " + value + " EX 9999", "SET {k}0 " + value + " EX 99;PERSIST {k}1", `\+OK;1`},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := portOf(t, openOnDisk(t, vfs.NewMem()))()
			p.expect(fmt.Sprint("SPACE.CREATE db1 SHAPE any MEMORYLIMIT ", limit, ";SELECT 1"), `.*;\+OK`)
			grow := func(i int) string { return p.ask(strings.Replace(c.grow, "%d", fmt.Sprint(i), 1)) }
			n := 0
			for n < 2*limit/element && !strings.HasPrefix(grow(n), "-OOM") {
				n++
			}
			if n*element < limit*3/4 || n*element > limit {
				t.Errorf("%.10s: refused at %d of %d bytes", c.grow, n*element, limit)
			}
			began := time.Now()
			if reply := grow(n); !strings.HasPrefix(reply, "-OOM") || time.Since(began) >= 100*time.Millisecond { // virtual time
				t.Errorf("%.10s: %.200s after %v", c.grow, reply, time.Since(began))
			}
			p.expect("SET elsewhere 1", "-OOM .*")
			p.expect(c.others, c.want)
			p.expect("FLUSHDB;DBSIZE;SET elsewhere 1", `\+OK;0;\+OK`)
		})
	}
}

// Entries that can be evicted make room for a list in their space, and FLUSHDB removes them from the archive too.
func TestEvictionMakesRoomForAList(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit, element = 4 << 20, 10_000
		value := strings.Repeat("v", element)
		p := portOf(t, openOnDisk(t, vfs.NewMem()))()
		p.expect(fmt.Sprint("SPACE.CREATE db1 SHAPE any MEMORYLIMIT ", limit, ";SELECT 1"), `.*;\+OK`)
		for i := range limit / element {
			p.expect(fmt.Sprintf("SET k%d %s", i, value), `\+OK`)
		}
		for range limit / element / 2 {
			p.expect("RPUSH l "+value, `\d+`)
		}
		p.expect("STRLEN k0;FLUSHDB;EXISTS k0 k1 l;DBSIZE", fmt.Sprint(element, `;\+OK;0;0`))
	})
}

// A member that has no memory for two states catches up from a snapshot, and serves what it has missed.
func TestSnapshotOnAMemberWithoutSpareMemory(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		leader := c.Leader("k")
		away := (leader + 1) % 3
		p, value := portOf(t, c.Member(leader))(), strings.Repeat("v", 50_000)
		p.expect("SET k first", `\+OK`)
		c.Isolate(away)
		for range 120 {
			p.expect("SET large "+value, `\+OK`)
		}
		p.expect("SET k last", `\+OK`)
		time.Sleep(15 * time.Second) // an idle group drops its log
		c.Heal()
		c.Ready()
		c.Kill(leader)
		portOf(t, c.Member(away))().expect("GET k;STRLEN large;DEL k", `"last";50000;1`)
	}, func(c *grid.Config) {
		c.MaxMemory = testMaxMemory
		c.Tune = func(n *cluster.NodeConfig) { n.NeededMemory = func() int64 { return testMaxMemory/100*80 - 1 } }
	})
}
