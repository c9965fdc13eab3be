package resp

import (
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/spacegrid/spacegrid/gateway/internal/functions"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
)

// libraryWith returns the source of a library with one function of the same name.
func libraryWith(name, body string) string {
	return fmt.Sprintf("#!lua name=%s\nredis.register_function('%[1]s', function(keys, args) %s end)", name, body)
}

// Each command of testdata/functions.txt gives the same reply as in Redis, in both protocols and by both routes. Each side
// restores the dump of the other.
func TestFunctionsAndTheirScriptsAgainstRedis(t *testing.T) {
	lines, err := os.ReadFile("testdata/functions.txt")
	accesstest.Must(t, err)
	redis := startRedis(t)
	inPort, onLeader := startBothRoutes(t)
	for i, protocol := range []string{"2", "3", "2", "3"} {
		c := dialTwins(t, redis, []string{inPort, onLeader}[i/2], protocol)
		c.differ("FLUSHALL")
		for line := range strings.SplitSeq(string(lines), "\n") {
			switch body, isBody := strings.CutPrefix(line, "="); {
			case isBody:
				c.differ("FUNCTION", "LOAD", "REPLACE", libraryWith("f", body))
				c.differ("FCALL", "f", "2", "k", "l", "x")
			case line != "" && line[0] != '#':
				c.differ(strings.Split(strings.ReplaceAll(line, "¶", "\n"), "|")...)
			}
		}
		c.differ("FUNCTION", "LOAD", libraryWith("long", "return '"+strings.Repeat("compressed ", 50)+"'"))
		theirs, ours := c.theirs.bulkOf(t, "FUNCTION", "DUMP"), c.ours.bulkOf(t, "FUNCTION", "DUMP")
		for policy, want := range map[string]string{"APPEND": "-ERR Library ", "REPLACE": "+OK", "FLUSH": "+OK"} {
			c.differ("FUNCTION", "LOAD", libraryWith("extra", "return 1"))
			c.differ("FUNCTION", "DELETE", "long")
			c.theirs.expectPrefix(t, want, "FUNCTION", "RESTORE", ours, policy)
			c.ours.expectPrefix(t, want, "FUNCTION", "RESTORE", theirs, policy)
			c.differ("FCALL", "long", "0")
			c.differ("FCALL", "extra", "0")
		}
	}
}

// The new commands have the arity, key positions and flags for reads and writes that they have in Redis.
func TestGeoHyperLogLogAndFunctionRowsAreThoseOfRedis(t *testing.T) {
	_, ours := startCommands(t, CommandsConfig{})
	c := dialTwins(t, startRedis(t), ours, "2")
	for _, set := range []commandSet{geoCommands(), hyperLogLogCommands(), functionCommands()} {
		for name := range set.actions {
			var rows [2]string
			for i, p := range []*peer{c.theirs, c.ours} {
				send(t, p, "COMMAND INFO "+name+"\r\n")
				row := readReply(t, p.r).elements[0].elements
				rows[i] = fmt.Sprint(row[:2], row[3:6], regexp.MustCompile(`write|readonly|denyoom|movablekeys`).FindAllString(row[2].String(), -1))
			}
			if rows[0] != rows[1] {
				t.Errorf("got %s, Redis has %s", rows[1], rows[0])
			}
		}
	}
}

// Once a change of a library is acknowledged, every member calls the new function: alone, in MULTI, in a pipeline and
// on a leader. Of two libraries that claim one function at once, one is refused.
func TestReplacedLibraryIsSeenAtEveryMember(t *testing.T) {
	onOneGroupAndSeveral(t, func(t *testing.T, c *gridtest.Cluster) {
		var ports []*portClient
		for n := range 3 {
			ports = append(ports, connectTo(t, CommandsConfig{Grid: c.Member(n)}))
		}
		for version := range 6 {
			v := strconv.Itoa(version)
			ports[version%3].expectPrefix(t, `"f"`, "FUNCTION", "LOAD", "REPLACE", libraryWith("f", "redis.call('incr', 'calls') return "+v))
			for _, p := range ports {
				p.expect("FCALL f 1 calls", v)
				p.expect("FCALL f 0;FCALL f 0;MULTI;FCALL f 0;EXEC", v+";"+v+`;.*\[`+v+`\]`)
			}
		}
		ports[0].expect("GET calls;FUNCTION DELETE f", `"72";\+OK`)
		var wg sync.WaitGroup
		for n, p := range ports {
			p.expect("FCALL f 1 calls", `-ERR Function not found`)
			wg.Go(func() {
				p.expectPrefix(t, "", "FUNCTION", "LOAD", strings.Replace(libraryWith("g", ""), "name=g", fmt.Sprint("name=l", n), 1))
			})
		}
		wg.Wait()
		ports[1].expect("FUNCTION STATS", `.*"libraries_count" 1 "functions_count" 1.*`)
		ports[2].expect("FUNCTION FLUSH;SPACE.COUNT "+access.FunctionSpace, `\+OK;0`)
	})
}

// Libraries survive a restart.
func TestLibrariesAreDurable(t *testing.T) {
	dir := t.TempDir()
	for _, step := range [][]string{{`"f"`, "FUNCTION", "LOAD", libraryWith("f", "return 7")}, {"7", "FCALL", "f", "0"}} {
		g, err := grid.Open(t.Context(), grid.Config{Name: "m1", Partitions: 4, Dir: dir, Logger: quiet()})
		accesstest.Must(t, err)
		accesstest.Must(t, g.Ready(t.Context()))
		_, address := startCommands(t, CommandsConfig{Grid: g})
		dialPeer(t, address).expectPrefix(t, step[0], step[1:]...)
		accesstest.Must(t, g.Close())
	}
}

// A library beyond a limit is refused and changes nothing, and neither does a load in a transaction that fails.
func TestLimitsOfLibraries(t *testing.T) {
	h, address := startCommands(t, CommandsConfig{})
	p := dialPeer(t, address)
	register := func(n int) string {
		return fmt.Sprintf("\nfor i = 1, %d do redis.register_function{function_name=('f'):rep(120)..i, description=('d'):rep(512), callback=type} end", n)
	}
	p.expectPrefix(t, `"f"`, "FUNCTION", "LOAD", libraryWith("f", "local n = 0 return n + 1"))
	for source, want := range map[string]string{
		libraryWith("f", strings.Repeat(" ", maxScriptBytes)):          "a library has at most 256 KiB",
		libraryWith(strings.Repeat("f", 129), ""):                      "the name of a library or a function has at most 128 bytes",
		"#!lua name=f\nwhile true do end":                              "the top level of a library may take",
		"#!lua name=f\nlocal s = ('x'):rep(5e6)":                       "the top level of a library may take",
		"#!lua name=g" + register(functions.MaxFunctions):              "all libraries together have at most 1024 functions",
		"#!lua name=f" + register(functions.MaxFunctions+1):            "Error registering functions: ERR a library has at most 1024",
		"#!lua name=f" + strings.Replace(register(1), "512", "513", 1): "Error registering functions: ERR the description",
	} {
		p.expectPrefix(t, "-ERR "+want, "FUNCTION", "LOAD", "REPLACE", source)
	}
	reply, err := p.transaction([]string{"FUNCTION", "FLUSH"}, []string{"EVAL", "string.rep('x', 2^30)", "0"})
	if err != nil || !strings.HasPrefix(reply, "-ERR the script allocated") {
		t.Error(reply, err)
	}
	p.check(t, "1", "FCALL", "f", "0")
	p.expectPrefix(t, "-NOSCRIPT", "EVALSHA", libraryMark+digestOf([]byte(libraryWith("f", "local n = 0 return n + 1"))), "0")
	p.expectPrefix(t, `"f"`, "FUNCTION", "LOAD", "REPLACE", "#!lua name=f"+register(functions.MaxFunctions))
	p.check(t, "+OK", "FUNCTION", "FLUSH")
	for i := range functions.MaxSourceBytes/maxScriptBytes + 1 {
		source, want := libraryWith(fmt.Sprint("l", i), ""), `"l`
		if i*maxScriptBytes == functions.MaxSourceBytes {
			want = "-ERR all libraries together"
		}
		p.expectPrefix(t, want, "FUNCTION", "LOAD", source+strings.Repeat(" ", maxScriptBytes-len(source)))
	}
	payload := p.bulkOf(t, "FUNCTION", "DUMP")
	p.check(t, "+OK", "FUNCTION", "FLUSH")
	p.check(t, "+OK", "FUNCTION", "RESTORE", payload)
	accesstest.Must(t, h.grid.Transact(t.Context(), func(tx *grid.Tx) error {
		return tx.Write(access.FunctionSpace, grid.Entry{Key: []byte(catalogKey), Value: []byte("x")})
	}))
	p.expectPrefix(t, "-ERR the entries of the space spacegrid.functions are damaged", "FUNCTION", "LIST")
}

// An operator loads libraries without a right on any database. A function has the rights of its caller, by either route.
func TestSweepOfFunctions(t *testing.T) {
	for _, together := range []bool{false, true} {
		g, connect := securedPort(t, grid.Config{Together: together})
		operator, ann, worker := connect(), connect(), connect()
		worker("AUTH " + accesstest.Add(t, g, "worker", "own:spacegrid.* own:*"))
		operator("AUTH " + accesstest.Add(t, g, "operator", "operate"))
		ann("AUTH " + accesstest.Add(t, g, "ann", "write:default:a*"))
		load := "FUNCTION LOAD REPLACE " + strconv.Quote(libraryWith("f", "return redis.call('incr', keys[1])"))
		for _, step := range []struct {
			send       func(string) string
			line, want string
		}{
			{operator, load + ";FCALL f 1 a", `^\$1..f..-NOPERM`},
			{ann, "FCALL f 1 a", `^:1`},
			{ann, "FCALL f 1 b", `^-NOPERM`},
			{ann, load + ";FUNCTION DUMP;SPACE.WRITE " + access.FunctionSpace + " KEY function:f VALUE x", `^(-NOPERM[^\n]*\n){3}$`},
			{worker, "SPACE.WRITE " + access.FunctionSpace + " KEY function:f VALUE x", `^-NOPERM[^\n]*operate`},
			{ann, "FCALL f 1 a", `^:2`},
			{operator, "MULTI;FUNCTION DELETE f;EXEC", `\*1..\+OK`},
			{ann, "FCALL f 1 a", `^-ERR Function not found`},
		} {
			if got := step.send(step.line); !regexp.MustCompile("(?s)" + step.want).MatchString(got) {
				t.Errorf("%s: %q, want %s", step.line, got, step.want)
			}
		}
		if g.Host().PortCounts().Leader.Load() == 0 {
			t.Error("no function has run on the leader")
		}
	}
}

// No source causes a panic, and a library that is accepted has only valid names.
func FuzzCompileLibrary(f *testing.F) {
	f.Add([]byte(libraryWith("f", "return 1")))
	f.Add([]byte("#!lua NAME='a'\nredis.register_function{function_name=1, callback=type, flags={'no-writes'}}"))
	f.Fuzz(func(t *testing.T, source []byte) {
		if s, err := new(scriptCache).compileLibrary(source); err == nil && !(functions.ValidName(s.library.Name) && functions.ValidName(s.library.Functions[0].Name)) {
			t.Errorf("%+v", s.library)
		}
	})
}
