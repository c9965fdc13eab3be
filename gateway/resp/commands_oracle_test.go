package resp

import (
	"bufio"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/programtest"
	"github.com/spacegrid/spacegrid/internal/proof/sweeptest"
	"github.com/spacegrid/spacegrid/internal/sys/process"
)

// startRedis runs a Redis server until the end of the test and returns its
// address. Without one installed the test is skipped.
func startRedis(t testing.TB) string {
	t.Helper()
	program := programtest.Find(t, "redis-server")
	address := freeAddresses(t, 1)[0]
	_, port, _ := net.SplitHostPort(address)
	command := exec.Command(program, "--port", port, "--bind", "127.0.0.1", "--save", "", "--appendonly", "no", "--dir", t.TempDir())
	server, err := process.StartCommand("redis-server", t.TempDir()+"/log", command)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(server.Kill)
	for range 200 {
		if c, err := net.Dial("tcp", address); err == nil {
			c.Close()
			return address
		}
		time.Sleep(10 * time.Millisecond)
	}
	t.Fatal("redis-server does not answer")
	return ""
}

// stream makes random commands over a few keys, so that they meet.
type stream struct {
	*rand.Rand
	apart bool // the keys are in several partitions
}

func (s stream) of(words ...string) string { return words[s.IntN(len(words))] }

func (s stream) keys() []string {
	if s.apart {
		return []string{"t0", "t1", "t2", "t3", "t4", "t5"}
	}
	return []string{"{t}0", "{t}1", "{t}2", "{t}3", "{t}4", "{t}5"}
}

func (s stream) key() string { return s.of(s.keys()...) }

func (s stream) field() string { return "f" + strconv.Itoa(s.IntN(4)) }

func (s stream) value() string {
	return s.of("1", "-5", "42", "abc", "3.5", "hello world", "\xff\x00\xfe", "9223372036854775807", "007", " 1", "0.25", "é")
}

func (s stream) number() string {
	return s.of("0", "1", "-1", "3", "10", "-7", "9223372036854775807", "-9223372036854775808", "x", "", "1.5", "01")
}

func (s stream) index() string { return strconv.Itoa(s.IntN(14) - 7) }

func (s stream) fraction() string { return s.of("0.5", "-0.25", "2", "1e2", "x", "1.125") }

// seconds are so far in the future that no key expires while the test runs.
func (s stream) seconds() string { return s.of("1000", "5000", "100000", "x") }

// command returns one command of those that both servers have.
func (s stream) command() []string {
	switch s.IntN(44) {
	case 0, 1, 2:
		return []string{"SET", s.key(), s.value()}
	case 3, 4, 5:
		return []string{"GET", s.key()}
	case 6:
		return []string{"SET", s.key(), s.value(), s.of("NX", "XX", "GET", "KEEPTTL", "BAD", "nx")}
	case 7:
		return []string{"SET", s.key(), s.value(), s.of("EX", "PX"), s.of("100000000", "0", "-1", "x"), s.of("GET", "XX", "NX")}
	case 8:
		return []string{s.of("INCR", "DECR"), s.key()}
	case 9:
		return []string{s.of("INCRBY", "DECRBY"), s.key(), s.number()}
	case 10:
		return s.floats()
	case 11:
		return []string{"APPEND", s.key(), s.value()}
	case 12:
		return []string{"STRLEN", s.key()}
	case 13:
		return []string{"GETRANGE", s.key(), s.index(), s.index()}
	case 14:
		return []string{"SETRANGE", s.key(), s.of("0", "2", "9", "-1", "x"), s.of("", "zz", "q")}
	case 15:
		return []string{"GETSET", s.key(), s.value()}
	case 16:
		return []string{"GETDEL", s.key()}
	case 17:
		return []string{"GETEX", s.key(), s.of("PERSIST", "BAD")}
	case 18:
		return []string{"GETEX", s.key(), "EX", s.seconds()}
	case 19:
		return []string{"MGET", s.key(), s.key(), s.key()}
	case 20:
		return []string{"MSET", s.key(), s.value(), s.key(), s.value()}
	case 21:
		return []string{"MSETNX", s.key(), s.value(), s.key(), s.value()}
	case 22:
		return []string{s.of("DEL", "UNLINK", "EXISTS", "TOUCH"), s.key(), s.key()}
	case 23:
		return []string{"TYPE", s.key()}
	case 24:
		return []string{s.of("RENAME", "RENAMENX", "COPY"), s.key(), s.key()}
	case 25:
		return []string{"COPY", s.key(), s.key(), s.of("REPLACE", "BAD")}
	case 26:
		return []string{"EXPIRE", s.key(), s.seconds()}
	case 27:
		return []string{"EXPIRE", s.key(), strconv.Itoa(1000 + s.IntN(1_000_000)), s.of("NX", "XX", "GT", "LT", "BAD")}
	case 28:
		return []string{s.of("TTL", "PERSIST"), s.key()}
	case 29:
		return []string{"EXPIREAT", s.key(), s.of("4000000000", "1", "x")}
	case 30:
		return []string{"EXPIRETIME", s.key()}
	case 31:
		return []string{"SETNX", s.key(), s.value()}
	case 32:
		return []string{"SETEX", s.key(), s.seconds(), s.value()}
	}
	return s.hash()
}

// floats works on keys of its own, with sums that are exact on any architecture. See TestFloatsAgainstRedis for others.
func (s stream) floats() []string {
	key := s.of("{t}x", "{t}y")
	switch s.IntN(6) {
	case 0:
		return []string{"INCRBYFLOAT", s.key(), "x"}
	case 1:
		return []string{"GET", key}
	case 2:
		return []string{"SET", key, s.of("3", "-0.5", "10.0")}
	}
	return []string{"INCRBYFLOAT", key, s.fraction()}
}

func (s stream) hash() []string {
	switch s.IntN(12) {
	case 0, 1:
		return []string{"HSET", s.key(), s.field(), s.value(), s.field(), s.value()}
	case 2:
		return []string{"HGET", s.key(), s.field()}
	case 3:
		return []string{"HMGET", s.key(), s.field(), s.field()}
	case 4:
		return []string{s.of("HGETALL", "HKEYS", "HVALS", "HLEN"), s.key()}
	case 5:
		return []string{"HDEL", s.key(), s.field(), s.field(), s.field()}
	case 6:
		return []string{s.of("HEXISTS", "HSTRLEN"), s.key(), s.field()}
	case 7:
		return []string{"HSETNX", s.key(), s.field(), s.value()}
	case 8:
		return []string{"HINCRBY", s.key(), s.field(), s.number()}
	case 9:
		return []string{"HINCRBYFLOAT", s.key(), s.of("float", "other"), s.fraction()}
	case 10:
		return []string{"HMSET", s.key(), s.field(), s.value()}
	}
	return []string{"HSCAN", s.key(), "0", "MATCH", s.of("*", "f[12]", "x")}
}

// rare returns a command that is seldom sent, or seldom right.
func (s stream) rare() []string {
	switch s.IntN(12) {
	case 0:
		return []string{"SELECT", s.of("0", "0", "1", "16", "x")}
	case 1:
		return []string{"COPY", s.key(), s.key(), "DB", s.of("0", "1", "16"), "REPLACE"}
	case 2:
		return []string{"SET", s.key(), s.value(), s.of("EXAT", "PXAT"), s.of("1", "0", "x"), s.of("GET", "XX", "NX")}
	case 3:
		return []string{"GETEX", s.key(), "EXAT", s.of("4000000000", "1", "0")}
	case 4:
		return []string{s.of("PEXPIRE", "EXPIRE"), s.key(), s.of("0", "-1", "900000000"), s.of("NX", "XX")}
	case 5:
		return []string{"PEXPIREAT", s.key(), s.of("4000000000000", "1", "-1")}
	case 6:
		return []string{"PSETEX", s.key(), s.of("9000000", "0"), s.value()}
	case 7:
		return []string{s.of("PING", "ECHO"), s.value()}
	case 8:
		return []string{s.of("NOPE", "GET", "MSET", "MSETNX"), s.key(), "1", s.key()}
	case 9:
		return []string{"SET", s.key(), s.value(), "KEEPTTL", s.of("GET", "XX", "NX")}
	case 10:
		return []string{"SET", s.key(), s.value(), "EXAT", "4000000000"}
	}
	return []string{"UNWATCH"}
}

// commands returns up to eight commands.
func (s stream) commands() [][]string {
	list := make([][]string, s.IntN(9))
	for i := range list {
		if list[i] = s.command(); s.IntN(8) == 0 {
			list[i] = s.rare()
		}
	}
	return list
}

// transaction returns MULTI, commands, and an end.
func (s stream) transaction() [][]string {
	list := append([][]string{{"MULTI"}}, s.commands()...)
	return append(list, []string{s.of("EXEC", "EXEC", "EXEC", "EXEC", "EXEC", "DISCARD")})
}

// reply is a reply with its types: a first line, and a string or elements behind it.
type reply struct {
	text     string
	elements []reply
}

func (r reply) String() string {
	if r.elements == nil {
		return strconv.Quote(r.text)
	}
	return fmt.Sprint(r.text, r.elements)
}

func readReply(t *testing.T, from *bufio.Reader) reply {
	line, err := from.ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	r := reply{text: strings.TrimSuffix(line, "\r\n")}
	n, _ := strconv.Atoi(r.text[1:])
	switch {
	case line[0] == '$' && n >= 0:
		b := make([]byte, n+2)
		if _, err := io.ReadFull(from, b); err != nil {
			t.Fatal(err)
		}
		r.text += " " + string(b[:n])
	case line[0] == '%':
		n *= 2
		fallthrough
	case line[0] == '*', line[0] == '~':
		for range n {
			r.elements = append(r.elements, readReply(t, from))
		}
	}
	return r
}

// sorted returns a reply as text, with its elements sorted in groups of n.
func (r reply) sorted(n int) string {
	var groups []string
	for group := range slices.Chunk(r.elements, n) {
		groups = append(groups, fmt.Sprint(group))
	}
	slices.Sort(groups)
	return fmt.Sprint(r.text, groups)
}

// skewSeconds is by how much two expiries may differ: the servers get a command one after
// the other, on a machine that may be busy.
const skewSeconds = 5

// sameReply compares byte for byte, but for the order of keys and fields, and skewSeconds.
func sameReply(name string, a, b reply) bool {
	if slices.Contains(unordered, name) {
		return a.sorted(1) == b.sorted(1)
	}
	switch name {
	case "EVAL":
		if a.text[0] == '%' { // a Lua table has no order
			return a.sorted(2) == b.sorted(2)
		}
	case "XINFO", "XPENDING":
		a, b = withoutTimes(name, a), withoutTimes(name, b)
	case "SSCAN":
		return a.text == b.text && slices.EqualFunc(a.elements, b.elements, func(a, b reply) bool { return a.sorted(1) == b.sorted(1) })
	case "HGETALL":
		return a.sorted(2) == b.sorted(2)
	case "HSCAN", "ZSCAN":
		return a.text == b.text && slices.EqualFunc(a.elements, b.elements, func(a, b reply) bool { return a.sorted(2) == b.sorted(2) })
	case "TTL", "EXPIRETIME":
		x, _ := strconv.Atoi(strings.TrimPrefix(a.text, ":"))
		y, _ := strconv.Atoi(strings.TrimPrefix(b.text, ":"))
		if x > 0 && y > 0 {
			return max(x-y, y-x) <= skewSeconds
		}
	}
	return a.String() == b.String()
}

// noNumber reports whether a reply says that a key or a field holds nothing to add to.
func noNumber(r reply) bool {
	return slices.Contains([]string{textWrongType, textHashInteger, textHashFloat}, r.text[1:])
}

// twins are one client, connected to Redis and to a member.
type twins struct {
	t            *testing.T
	theirs, ours *peer
}

func dialTwins(t *testing.T, redis, member, protocol string) twins {
	c := twins{t, dialPeer(t, redis), dialPeer(t, member)}
	c.theirs.typed(t, "HELLO "+protocol)
	c.ours.typed(t, "HELLO "+protocol)
	return c
}

// compare sends commands to both as one pipeline.
func (c twins) compare(commands ...[]string) {
	var pipeline strings.Builder
	for _, command := range commands {
		fmt.Fprintf(&pipeline, "*%d\r\n", len(command))
		for _, arg := range command {
			fmt.Fprintf(&pipeline, "$%d\r\n%s\r\n", len(arg), arg)
		}
	}
	for _, p := range []*peer{c.theirs, c.ours} {
		p.SetDeadline(time.Now().Add(time.Minute))
		send(c.t, p, pipeline.String())
	}
	check := func(command []string, want, got reply) {
		// Which error it is depends on what the key holds after the pipeline: see differences.
		if strings.HasPrefix(command[0], "HINCRBY") && len(commands) > 1 && noNumber(want) && noNumber(got) {
			return
		}
		if !sameReply(command[0], want, got) {
			c.t.Fatalf("%q: got %v, Redis answers %v\nin %q", command, got, want, commands)
		}
	}
	for at, command := range commands {
		want, got := readReply(c.t, c.theirs.r), readReply(c.t, c.ours.r)
		if command[0] != "EXEC" || want.text != got.text {
			check(command, want, got)
			continue
		}
		for i := range want.elements {
			check(commands[at-len(want.elements)+i], want.elements[i], got.elements[i])
		}
	}
}

var redisSeeds = flag.Uint64("redis.seeds", 12, "how many streams of random commands are compared with redis-server; a third as many on three members")

// A Redis server and a grid of one member or three answer the same to the same random
// commands: alone, in pipelines and in transactions, over one partition or any, in both
// protocols, and with another client at another member. See differences for the rest.
func TestAgainstRedis(t *testing.T) {
	redis := startRedis(t)
	_, one := startCommands(t, CommandsConfig{})
	for _, members := range [][]string{{one}, startThree(t)} {
		for seed := range sweeptest.Count(*redisSeeds / uint64(len(members))) {
			t.Run(fmt.Sprintf("members=%d/seed=%d", len(members), seed), func(t *testing.T) {
				s := stream{Rand: rand.New(rand.NewPCG(seed, uint64(len(members)))), apart: seed%2 == 1}
				protocol := []string{"2", "3"}[seed/2%2]
				c := dialTwins(t, redis, members[int(seed)%len(members)], protocol)
				other := dialTwins(t, redis, members[int(seed+1)%len(members)], protocol)
				c.compare([]string{"FLUSHALL"})
				for range 250 / len(members) {
					switch s.IntN(10) {
					case 0:
						c.compare([]string{"WATCH", s.key(), s.key()})
						other.compare([]string{"SET", s.key(), s.value()})
						fallthrough
					case 1, 2:
						c.compare(s.transaction()...)
					case 3: // they share a commit
						c.compare(slices.Concat(s.transaction(), s.commands(), s.transaction(), s.transaction())...)
					case 4:
						// Redis counts a key that has expired until a client accesses it.
						other.compare(append([]string{"EXISTS"}, s.keys()...), []string{"KEYS", s.of("*", "*[0-2]")}, []string{"DBSIZE"})
					case 5:
						key := s.key()
						other.compare([]string{"GET", key}, []string{"HGETALL", key}, []string{"TTL", key})
					case 6:
						other.compare(s.command())
					default:
						c.compare(s.commands()...)
					}
				}
			})
		}
	}
}
