package resp

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/encoding/hyperloglog"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
	"github.com/spacegrid/spacegrid/internal/proof/sweeptest"
)

// bulkOf sends a command whose reply is a string, and returns that.
func (p *peer) bulkOf(t *testing.T, args ...string) string {
	t.Helper()
	reply, err := p.call(args...)
	accesstest.Must(t, err)
	text, err := strconv.Unquote(reply)
	if err != nil {
		t.Fatalf("%q: %s", args, reply)
	}
	return text
}

// onOneGroupAndSeveral runs a test on three members with one raft group, and with three.
func onOneGroupAndSeveral(t *testing.T, test func(*testing.T, *gridtest.Cluster)) {
	for _, groups := range []int{1, 3} {
		t.Run(fmt.Sprint("groups=", groups), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				_, slow := slowLinks()
				test(t, gridtest.New(t, 3, slow, func(c *grid.Config) { c.Partitions, c.Groups = 6, groups }))
			})
		})
	}
}

// Counts are those of Redis from no elements to many, in both encodings. Each side goes on with the values of the other.
func TestHyperLogLogAgainstRedis(t *testing.T) {
	_, member := startCommands(t, CommandsConfig{})
	c := dialTwins(t, startRedis(t), member, "2")
	for seed := range sweeptest.Count(*redisSeeds / 4) {
		s := stream{Rand: rand.New(rand.NewPCG(seed, 0))}
		c.compare([]string{"FLUSHALL"}, []string{"PFADD", "a"}, []string{"GET", "a"}, []string{"EXPIRE", "a", "1000"})
		for size := 1; size < 40_000; size += 1 + size/2 {
			key := s.of("a", "b")
			add := []string{"PFADD", key}
			for range size {
				add = append(add, strings.Repeat("x", s.IntN(20))+strconv.Itoa(s.IntN(4*size)))
			}
			c.compare(add, add[:3], []string{"PFCOUNT", key}, []string{"PFCOUNT", "a", "b", "absent"}, []string{"PFMERGE", "c", key}, []string{"PFCOUNT", "c"})
			if s.IntN(3) == 0 {
				theirs, ours := c.theirs.bulkOf(t, "GET", key), c.ours.bulkOf(t, "GET", key)
				c.theirs.expectPrefix(t, "+OK", "SET", key, ours, "KEEPTTL")
				c.ours.expectPrefix(t, "+OK", "SET", key, theirs, "KEEPTTL")
				c.compare([]string{"PFCOUNT", key})
			}
		}
		c.compare([]string{"PFMERGE", "a", "b"}, []string{"TTL", "a"}, []string{"GETRANGE", "a", "16", "-1"})
	}
	empty := string(hyperloglog.Empty())
	for _, set := range [][]string{
		{"RPUSH", "k", "x"}, {"HSET", "k", "f", "x"}, {"SET", "k", ""}, {"SET", "k", "HYLL"}, {"SET", "k", "hyll" + empty[4:]},
		{"SET", "k", "HYLL\x00" + empty[5:]}, {"SET", "k", "HYLL\x02" + empty[5:]}, {"SET", "k", empty[:16] + "\x00"},
	} {
		c.compare([]string{"DEL", "k"}, set, []string{"PFCOUNT", "k"}, []string{"PFCOUNT", "a", "k"}, []string{"PFADD", "k", "x"},
			[]string{"PFMERGE", "k", "a"}, []string{"PFMERGE", "a", "k"})
	}
	c.compare([]string{"PFADD", "w", "x"}, []string{"WATCH", "w"}, []string{"PFADD", "w", "x"}, []string{"MULTI"}, []string{"PING"}, []string{"EXEC"})
}

// No element is lost when clients of all members add to one key at once: directly, by merges, in MULTI and in scripts.
func TestHyperLogLogUnderContention(t *testing.T) {
	onOneGroupAndSeveral(t, func(t *testing.T, c *gridtest.Cluster) {
		const clients, rounds = 8, 15
		var wg sync.WaitGroup
		all := []string{"PFADD", "serial"}
		for n := range clients {
			p, own := connectTo(t, CommandsConfig{Grid: c.Member(n % 3)}), fmt.Sprint("own", n)
			for i := range rounds {
				all = append(all, fmt.Sprint(n, "-", i))
			}
			wg.Go(func() {
				for i := range rounds {
					switch element := fmt.Sprint(n, "-", i); n % 4 {
					case 0:
						p.expect("PFADD hot "+element, `[01]`)
					case 1:
						p.expect("PFADD "+own+" "+element+";PFMERGE hot "+own, `1;\+OK`)
					case 2:
						p.expect("MULTI;PFADD hot "+element+";INCR "+own+";EXEC", `.*;\[[01] \d+\]`)
					default:
						p.expect(`EVAL "return redis.call('pfadd',KEYS[1],ARGV[1])" 1 hot `+element, `[01]`)
					}
				}
			})
		}
		wg.Wait()
		p := dialInMemory(t, c.Member(0))
		p.expectPrefix(t, "1", all...)
		if got, want := p.bulkOf(t, "GET", "hot"), p.bulkOf(t, "GET", "serial"); got != want {
			t.Errorf("the registers are\n%q, want\n%q", got, want)
		}
	})
}

// A replicated database takes HyperLogLogs and long doubles. An eventual one takes only the latter, and says so.
func TestHyperLogLogsAndFloatsByMode(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		p := connectTo(t, CommandsConfig{Grid: c.Member(0)})
		const sum = "INCRBYFLOAT f 0.1;INCRBYFLOAT f 0.2;WAIT 0 0;GET f"
		p.ask("SPACE.CREATE db1 MODE replicated;SPACE.CREATE db2 MODE eventual;SPACE.CREATE db3 FIELD n int FIELD x float FIELD s string")
		p.expect("SELECT 1;PFADD h a b;PFCOUNT h;"+sum, `\+OK;1;2;"0.1";"0.3";\d;"0.3"`)
		p.expect("SELECT 2;PFADD h a b;PFCOUNT h;"+sum, `\+OK;-ERR .*does not support HyperLogLogs .*;0;"0.1";"0.3";\d;"0.3"`)
		p.expect("SELECT 3;HINCRBYFLOAT h n 2.0;HINCRBYFLOAT h x 0.1;HINCRBYFLOAT h x 0.2;HINCRBYFLOAT h s 0.1;HINCRBYFLOAT h s 0.2",
			`\+OK;"2";"0.1";"0.3";"0.1";"0.3"`)
	}, smallGrid)
}
