package resp

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/sweeptest"
)

// showValues is Lua that defines show, which returns its arguments as text with their types. The keys of
// tables are sorted.
const showValues = `local function text(v) ` +
	`if type(v)~='table' then return type(v)..':'..(type(v)=='function' and '' or tostring(v)) end ` +
	`local r={} for k,x in pairs(v) do r[#r+1]=text(k)..'='..text(x) end table.sort(r) return '{'..table.concat(r,',')..'}' end ` +
	`local function show(...) local r={} for i=1,select('#',...) do r[i]=text((select(i,...))) end return r end `

// differ sends a command to both servers, and reports a difference without ending the test.
func (c twins) differ(command ...string) {
	c.t.Helper()
	for _, p := range []*peer{c.theirs, c.ours} {
		p.SetDeadline(time.Now().Add(time.Minute))
		if err := p.send(command...); err != nil {
			c.t.Fatal(err)
		}
	}
	if want, got := readReply(c.t, c.theirs.r), readReply(c.t, c.ours.r); want.String() != got.String() {
		c.t.Errorf("%s\n  got %v\nRedis %v", strings.ReplaceAll(fmt.Sprintf("%q", command), showValues, ""), got, want)
	}
}

// Each script of testdata/scripts.txt gives the same reply as in Redis and leaves the same data, in both
// protocols and by both routes. So do the other commands about scripts.
func TestScriptsAgainstRedis(t *testing.T) {
	inPort, onLeader := startBothRoutes(t)
	t.Run("port", func(t *testing.T) { compareScripts(t, inPort) })
	t.Run("leader", func(t *testing.T) { compareScripts(t, onLeader) })
}

func compareScripts(t *testing.T, member string) {
	scripts, err := os.ReadFile("testdata/scripts.txt")
	if err != nil {
		t.Fatal(err)
	}
	redis := startRedis(t)
	for _, protocol := range []string{"2", "3"} {
		c := dialTwins(t, redis, member, protocol)
		for source := range strings.SplitSeq(string(scripts), "\n") {
			usesRedis := strings.Contains(source, "redis.")
			if source == "" || strings.HasPrefix(source, "# ") || protocol == "3" && !usesRedis && !strings.HasPrefix(source, "return") {
				continue
			}
			if list, ok := strings.CutPrefix(source, "="); ok {
				source = showValues + "return show(" + list + "\n)"
			}
			c.differ("EVAL", strings.ReplaceAll(source, "¶", "\n"), "3", "a", "b", "c", "x", "10")
			if usesRedis {
				c.differ("MGET", "a", "b", "c")
				c.differ("DEL", "a", "b", "c", "undeclared")
			}
		}
		one, write := digestOf([]byte("return 1")), "return redis.call('set','a',1)"
		for _, command := range [][]string{
			{"SCRIPT", "FLUSH"}, {"EVALSHA", one, "0"}, {"EVALSHA", "short", "0"}, {"SCRIPT", "EXISTS", one, "x"},
			{"SCRIPT", "LOAD", "return 1"}, {"SCRIPT", "LOAD", "return return"}, {"SCRIPT", "EXISTS", one, "x"},
			{"EVALSHA", strings.ToUpper(one), "0"}, {"EVALSHA_RO", one, "0"}, {"SCRIPT", "FLUSH", "SOON"},
			{"SCRIPT", "FLUSH", "ASYNC"}, {"EVALSHA", one, "0"}, {"EVAL", "return 1", "0"}, {"EVALSHA", one, "0"},
			{"SCRIPT", "EXISTS", one}, {"SCRIPT", "KILL"}, {"SCRIPT", "NOPE"}, {"EVAL", "return 1"},
			{"EVAL", "return 1", "x"}, {"EVAL", "return 1", "-1"}, {"EVAL", "return 1", "2", "a"},
			{"EVAL_RO", write, "0"}, {"EVAL_RO", "#!lua\nreturn 1", "0"}, {"EVAL_RO", "return redis.call('get','a')", "0"},
			{"COMMAND", "GETKEYS", "EVAL", "x", "2", "a", "b", "c"}, {"COMMAND", "GETKEYS", "EVAL", "x", "0"},
			{"MULTI"}, {"SCRIPT", "LOAD", write}, {"EVALSHA", digestOf([]byte(write)), "0"}, {"EVAL", "error('e')", "0"},
			{"EVAL", "return redis.call('select',1)", "0"}, {"INCR", "a"}, {"DBSIZE"}, {"KEYS", "*"}, {"EXEC"},
			{"MULTI"}, {"SET", "a", "1"}, {"DBSIZE"}, {"DEL", "a"}, {"DBSIZE"}, {"KEYS", "*"}, {"EXEC"},
		} {
			c.differ(command...)
		}
	}
}

// luaStream draws Lua source and inputs of its libraries.
type luaStream struct{ stream }

// join concatenates up to most drawn pieces.
func (s luaStream) join(most int, pieces ...string) (text string) {
	for range s.IntN(most + 1) {
		text += s.of(pieces...)
	}
	return text
}

func (s luaStream) numeral() string {
	return s.of("1", "2", "3", "7", "(-1)", "(-5)", "0.5", "1e15", "255", "65536", "2^31", "(-2^40)", "0.1", "1234.5678", "1e-7")
}

func (s luaStream) expression(depth int) string {
	if depth == 0 {
		return s.of(s.numeral(), s.numeral(), "a", "b", "c", "a", "b", "#t", "t[1]", "t.x", "'12'", s.of("'s'", "nil", "true", "3"))
	}
	x, y := s.expression(depth-1), s.expression(s.IntN(depth))
	switch s.IntN(9) {
	case 0:
		return "(" + x + s.of(" < ", " <= ", " == ", " ~= ", " > ") + y + " and " + s.expression(0) + " or " + s.expression(0) + ")"
	case 1:
		return s.of("f", "math.max", "bit.bxor", "select") + "(" + s.of("1", "2") + "," + x + "," + y + ")"
	case 2:
		return s.of("math.floor", "tonumber", "math.abs", "f", "") + "(" + x + ")"
	}
	return x + s.of(" + ", " - ", " * ", " + ", " - ", " and ", " or ", " .. ") + y
}

func (s luaStream) block(depth int) (text string) {
	for range 1 + s.IntN(3) {
		e, v := s.expression(s.IntN(3)), s.of("a", "b", "c")
		switch s.IntN(4 + min(depth, 1)*5) {
		case 0:
			text += v + " = " + e
		case 1:
			text += "local " + v + " = " + e
		case 2:
			text += s.of("a, b", "t.x, c", "t[1], t.x") + " = " + s.of("b, ", "c, ") + e
		case 3:
			text += "table.insert(t, (" + e + ") or 1)"
		case 4:
			text += "if " + e + " then " + s.block(depth-1) + "else " + s.block(depth-1) + "end"
		case 5:
			text += "for " + v + " = 1, 3 do " + s.block(depth-1) + s.of("", "", "break ") + "end"
		case 6:
			text += "later[#later+1] = function() " + v + " = " + e + " return a, b, c end"
		case 7:
			text += "out[#out+1] = show(pcall(function(...) " + s.block(depth-1) + "return " + e + ", ... end, " + v + "))"
		default:
			text += "repeat " + s.block(depth-1) + "until a == a"
		}
		text += ";\n"
	}
	return text
}

func (s luaStream) literal(depth int) string {
	if depth == 0 {
		return s.of(s.numeral(), "true", "'a/\\n\\200'", "{}", "('x'):rep(300)", "cjson.null")
	}
	if s.IntN(3) == 0 {
		return "{[" + s.of("'k'", "2", "20", "0") + "]=" + s.literal(depth-1) + "}"
	}
	return "{" + s.literal(depth-1) + "," + s.literal(s.IntN(depth)) + "}"
}

// script returns a drawn script and its arguments.
func (s luaStream) script() []string {
	call := func(expression string, args ...string) []string {
		return append([]string{showValues + "return show(" + expression + ")", "0"}, args...)
	}
	switch s.IntN(10) {
	case 0, 1:
		pattern := s.join(5, "a", "b", ".", "%d", "%A", "[ab]", "[^a-c]", "[%s1-]", "*", "+", "-", "?", "(", ")", "(a*)", "()", "^", "$", "%b()", "%f[%w]", "%1", "%", "[")
		return call(s.of("ARGV[1]:find(ARGV[2],"+s.index()+")", "ARGV[1]:match(ARGV[2])", "ARGV[1]:gsub(ARGV[2],'<%1>')", "ARGV[1]:gmatch(ARGV[2])()"),
			s.join(8, "a", "b", "ab", "1", " ", "(", ")", "-"), pattern)
	case 2:
		format := "%" + s.join(2, "-", "+", " ", "0", "#") + s.of("", "1", "12") + s.of("", ".0", ".3", ".17") + s.of("d", "x", "X", "o", "e", "f", "g", "G", "s")
		return call("ARGV[1]:format("+s.numeral()+")", format)
	case 3:
		return call("cjson.decode(ARGV[1])", s.join(7, "[", "]", "[1,", "{", "}", `{"k":`, `"s"`, ",", ":", "1", "-", "0.5", "e3", " ", "true", "null", `"`, `\`, `\u00e9`, `\ud83d`, "x"))
	case 4:
		return call("cmsgpack.unpack(ARGV[1])", s.join(7, "\x00", "\x01", "\x02", "\x7f", "\xff", "\x91", "\x92", "\x81\x01", "\xa1", "\xc0", "\xc3", "\xc4", "\xcc", "\xcd", "\xd1", "\xd2", "\xd9", "\xdc\x00"))
	case 5:
		v := s.literal(s.IntN(4))
		return call("cmsgpack.pack(" + v + "), cmsgpack.unpack(cmsgpack.pack(" + v + ")), pcall(cjson.encode," + v + ")")
	case 6:
		packed := "struct.pack(ARGV[1]," + s.numeral() + "," + s.numeral() + "," + s.numeral() + ")"
		return call(packed+", struct.unpack(ARGV[1],"+packed+")", s.join(3, ">", "<", "!", "!2", "b", "B", "h", "H", "i", "I3", "l", "f", "d", "x", "s", "c1"))
	}
	return []string{showValues + "local a, b, c, t, out, later = 1, 2, 3, {4, x=5}, {}, {} local function f(x, ...) return x, ... end\n" +
		"local result = show(pcall(function() " + s.block(3) + "end))\n" +
		"for _, g in ipairs(later) do out[#out+1] = show(pcall(g)) end return {result, out, show(a, b, c, t)}", "0"}
}

// commandScript returns a script that calls drawn commands. Those whose replies are compared loosely are
// left out.
func (s luaStream) commandScript() []string {
	source, args := "local r = {} ", []string{}
	for range 1 + s.IntN(5) {
		command := s.command()
		if slices.Contains(strings.Fields("KEYS SCAN TIME HKEYS HVALS HGETALL HSCAN TTL PTTL EXPIRETIME PEXPIRETIME"), command[0]) {
			continue
		}
		source += fmt.Sprintf("r[#r+1] = redis.%s(unpack(ARGV,%d,%d)) ", s.of("pcall", "pcall", "call"), len(args)+1, len(args)+len(command))
		args = append(args, command...)
	}
	keys := s.keys()[:s.IntN(4)]
	return append(append([]string{source + "return r", strconv.Itoa(len(keys))}, keys...), args...)
}

// Drawn programs, inputs of the libraries and scripts of commands give the same replies as in Redis, by either route.
func TestDrawnScriptsAgainstRedis(t *testing.T) {
	redis := startRedis(t)
	inPort, onLeader := startBothRoutes(t)
	for seed := range sweeptest.Count(*redisSeeds) {
		s := luaStream{stream{Rand: rand.New(rand.NewPCG(seed, 0)), apart: seed%2 == 1}}
		c := dialTwins(t, redis, []string{inPort, onLeader}[(seed+seed/2+seed/4)%2], []string{"2", "3"}[seed/2%2])
		c.differ("FLUSHALL")
		for range 30 {
			c.differ(append([]string{"EVAL"}, s.script()...)...)
		}
		for range 15 {
			c.differ(append([]string{"EVAL"}, s.commandScript()...)...)
		}
		c.theirs.Close()
		c.ours.Close()
	}
}
