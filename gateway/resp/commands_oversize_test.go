package resp

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

// numbered returns a command with the numbers below n as its last arguments, each repeated some times.
func numbered(head string, n, times int) []string {
	args := strings.Fields(head)
	for i := range n * times {
		args = append(args, strconv.Itoa(i/times))
	}
	return args
}

// One command adds 100,000 elements. One that is beyond the limits of a transaction adds none.
func TestLargeAdditions(t *testing.T) {
	const n = 100_000
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		p := portOf(t, c.Member(0))()
		p.expect("SADD s 5;ZADD z 9 5;HSET h 5 old;RPUSH l first;SET text x", `1;1;1;1;\+OK`)
		p.check(t, "99999", numbered("SADD s", n, 1)...)
		p.check(t, "100000", numbered("ZADD z CH", n, 2)...)
		p.check(t, "99999", numbered("HSET h", n, 2)...)
		p.check(t, "100001", numbered("LPUSH l", n, 1)...)
		p.check(t, "0", numbered("RPUSHX none", n, 1)...)
		p.check(t, "-"+textWrongType, numbered("SADD text", n, 1)...)
		p.expect("SCARD s;ZSCORE z 5;HLEN h;HGET h 5;LRANGE l 0 1;LINDEX l -1", `100000;"5";100000;"5";\["99999" "99998"\];"first"`)
		if reply, _ := p.call(numbered("RPUSH huge", structure.MaxEditsTogether+n, 1)...); !strings.HasPrefix(reply, "-ERR") {
			t.Errorf("a command beyond the limits: %s", reply)
		}
		p.check(t, "5000", numbered("HSET small", 5000, 2)...)
		p.check(t, "5000", numbered("HDEL small", 6000, 1)...)
		p.expect("EXISTS huge none small", "0")
	}, smallGrid)
}

// A read of a key that cannot exist finds nothing, also in a transaction or script. A write of one is refused whole.
func TestImpossibleKeys(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		p := portOf(t, c.Member(0))()
		p.expect("SET a 1;SADD s m", `\+OK;1`)
		for _, key := range []string{`""`, strings.Repeat("k", space.MaxKeyBytes+1)} {
			for line, want := range map[string]string{
				"GET K;STRLEN K;TTL K;TYPE K;EXISTS K":                `nil;0;-2;\+none;0`,
				"MGET a K a;EXISTS K a":                               `\["1" nil "1"\];1`,
				"HGET K f;HGETALL K;LRANGE K 0 -1;ZSCORE K m;SCARD K": `nil;\[\];\[\];nil;0`,
				"SUNION s K;XRANGE K - +":                             `\["m"\];\[\]`,
				"MULTI;GET K;GET a;EXEC":                              `.*;\[nil "1"\]`,
				"MULTI;GET K;SET b 2;EXEC":                            `.*;\[nil \+OK\]`,
				`EVAL "return redis.call('exists',KEYS[1])" 1 K`:      "0",
				"SET K v;SMOVE s K m;SCARD s":                         "-ERR a key .*;-ERR a key .*;1",
			} {
				p.expect(strings.ReplaceAll(line, " K", " "+key), want)
			}
		}
	}, smallGrid)
}

// A field may have an empty or long name where a hash may become a map. Where queries rely on the fields, it is refused.
func TestUnusualFieldNames(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		p := portOf(t, c.Member(0))()
		for _, name := range []string{`""`, strings.Repeat("f", space.MaxKeyBytes+1)} {
			p.expect(fmt.Sprintf("HSET h a 1;HSET h %[1]s x b 2;HSETNX h %[1]s y;HGET h %[1]s;HLEN h;HINCRBY h a 1", name), `1;2;0;"x";3;2`)
			p.expect(fmt.Sprintf("HVALS h;HDEL h %s a b c;EXISTS h", name), `\[("x" "2" "2"|"2" "2" "x")\];3;0`)
		}
		p.expect(`SPACE.ALTER default INDEX i a;HSET h a 1 "" x;EXISTS h`, ".*;-ERR the name of a field .*;0")
	}, smallGrid)
}
