package redistest

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"time"
)

// pipelineCommands is how many commands are sent at once.
const pipelineCommands = 1000

// numbers are at the edges of each encoding of integers. The last ones only look like integers.
var numbers = []any{
	0, 1, -1, 12, 13, 127, 128, -128, -129, 4095, 4096, -4096, -4097, 32767, 32768, -32768, -32769, 8388607, 8388608, -8388608, -8388609,
	2147483647, 2147483648, -2147483648, -2147483649, "9223372036854775807", "-9223372036854775808", "9223372036854775808", "007", "-0", "+1",
}

// texts returns strings at the edges of each encoding of lengths, which do not compress, and some others.
func texts() []any {
	all := []any{"", "é", "\xff\x00\xfe", strings.Repeat("compressible ", 500)}
	random := rand.NewChaCha8([32]byte{})
	for _, n := range []int{63, 64, 125, 126, 4095, 4096, 16377, 16379, 16383, 16384, 70_000} {
		b := make([]byte, n)
		_, _ = random.Read(b) // it cannot fail
		all = append(all, string(b))
	}
	return all
}

// FillEncodings adds keys to the selected database that a server keeps in each of its encodings, and returns them. The
// largest have n elements.
func (c *Conn) FillEncodings(n int) []string {
	items := append(texts(), numbers...)
	for i, item := range items {
		c.Queue("SET", fmt.Sprint("string:", i), item)
		c.Queue("RPUSH", "list", item)
		c.Queue("SADD", "set", item)
		c.Queue("HSET", "hash", i, item)
		c.Queue("ZADD", "zset", float64(i)/3, item)
		c.Queue("XADD", "stream", "*", "item", item, item, i)
	}
	for i, number := range numbers {
		c.Queue("HSET", "hash:packed", number, number)
		c.Queue("ZADD", "zset:packed", number, i)
		c.Queue("SADD", "set:packed", number)
	}
	for i := range n {
		c.Queue("RPUSH", "list:large", fmt.Sprint("item", i))
		c.Queue("SADD", "set:large", i)
		c.Queue("HSET", "hash:large", fmt.Sprint("field", i), i)
		c.Queue("ZADD", "zset:large", -i, i)
		c.Queue("XADD", "stream:large", fmt.Sprintf("%d-%d", 1+i/7*100_000, i%7), "n", i)
	}
	for line := range strings.Lines(encodingCommands) {
		c.queueLine(line)
	}
	c.Queue("SET", "\x00binary\xff", strings.Repeat("v", 1<<20), "PXAT", farExpiry(1))
	c.Queue("HSET", "hash:binary", "\xff", "\xfe", strings.Repeat("n", 1024), "")
	c.Queue("PEXPIREAT", "list:large", farExpiry(2))
	c.Queue("PEXPIREAT", "hash:packed", farExpiry(3))
	c.Queue("PEXPIREAT", "stream:emptied", farExpiry(4))
	c.Flush()
	return stringsOf(c.Do("KEYS", "*"))
}

const encodingCommands = `SET 12345 a-key-that-is-a-number
SADD intset:16 1 -32768 32767
SADD intset:32 1 -2147483648 2147483647
SADD intset:64 1 -9223372036854775808 9223372036854775807
ZADD zset:packed inf top -inf bottom 1e-300 tiny 0.1 tenth
ZADD zset inf top -inf bottom
XADD stream:order 1-1 z 1 a 2 z 3
XADD stream:order 1-2 a 2 z 1 z 3
XADD stream:order 18446744073709551615-18446744073709551615 last 1
XADD stream:emptied 5-5 a 1
XDEL stream:emptied 5-5
XGROUP CREATE stream:new g $ MKSTREAM
XGROUP CREATE stream:large workers 0
XGROUP CREATE stream:large late $
XGROUP CREATE stream:large b 1-3 ENTRIESREAD 4
XGROUP CREATECONSUMER stream:large workers idle
XREADGROUP GROUP workers ann COUNT 3 STREAMS stream:large >
XREADGROUP GROUP workers bob COUNT 150 STREAMS stream:large >
XREADGROUP GROUP b ann COUNT 2 STREAMS stream:large >
XCLAIM stream:large workers bob 0 1-0 RETRYCOUNT 300
XACK stream:large workers 1-1
XDEL stream:large 1-2 1-5`

// FillKeys adds n small keys of all types to databases 0, 1 and 15. A third expire, and the streams have a group with
// pending entries. It leaves database 0 selected.
func (c *Conn) FillKeys(n int) {
	for i := range n {
		if i%pipelineCommands == 0 {
			c.Flush()
		}
		if i%100 == 0 {
			c.Queue("SELECT", []int{0, 1, 0, 15}[i/100%4])
		}
		key := fmt.Sprint("key:", i)
		for line := range strings.Lines(keyCommands[i%len(keyCommands)]) {
			c.queueLine(strings.NewReplacer("@", key, "#", key[len("key:"):]).Replace(line))
		}
		if i%3 == 0 {
			c.Queue("PEXPIREAT", key, farExpiry(i%1000))
		}
	}
	c.Queue("SELECT", 0)
	c.Flush()
}

// keyCommands make the key @, whose number is #. Their count is no multiple of three, so that all types expire.
var keyCommands = [...]string{
	"SET @ value-of-#", "HSET @ name user-# visits # city Zürich", "RPUSH @ a b # a", "SADD @ 1 2 #", "SADD @ red green tag-#",
	"ZADD @ 1.5 a # b -3 c",
	`XADD @ 1-1 job # try 1
XADD @ 2-1 try 2 job #
XADD @ 3-1 job # try 3
XGROUP CREATE @ workers 0
XREADGROUP GROUP workers worker-# COUNT 2 STREAMS @ >`,
}

func (c *Conn) queueLine(line string) {
	var args []any
	for word := range strings.FieldsSeq(line) {
		args = append(args, word)
	}
	c.Queue(args...)
}

// farExpiry returns a time that no test reaches. Those of different steps are further apart than expirySkew.
func farExpiry(step int) int64 {
	return time.Now().Add(time.Duration(100+step) * time.Hour).UnixMilli()
}
