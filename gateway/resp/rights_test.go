package resp

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
)

// closedDoor serves a secured grid on loopback and returns a function that opens a connection. A
// connection sends a line of commands separated by ; and returns their raw replies.
func closedDoor(t *testing.T) (*grid.Grid, func() func(string) string) {
	return securedPort(t, grid.Config{})
}

// securedPort is closedDoor with further settings.
func securedPort(t *testing.T, config grid.Config) (*grid.Grid, func() func(string) string) {
	g, _ := accesstest.Open(t, config)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	accesstest.Must(t, err)
	s := New(Config{Handler: NewCommands(CommandsConfig{Grid: g}), AuthTimeout: time.Hour})
	go s.Serve(l)
	t.Cleanup(func() { s.Close() })
	return g, func() func(string) string {
		nc, err := net.Dial("tcp", l.Addr().String())
		accesstest.Must(t, err)
		t.Cleanup(func() { nc.Close() })
		in := bufio.NewReader(nc)
		return func(line string) string {
			fmt.Fprint(nc, strings.ReplaceAll(line, ";", "\r\n"), "\r\n")
			var replies strings.Builder
			for left := strings.Count(line, ";") + 1; left > 0; left-- {
				head, err := in.ReadString('\n')
				accesstest.Must(t, err)
				replies.WriteString(head)
				switch n, _ := strconv.Atoi(strings.TrimSpace(head[1:])); {
				case head[0] == '*':
					left += max(n, 0)
				case head[0] == '$' && n >= 0:
					io.CopyN(&replies, in, int64(n)+2)
				}
			}
			return replies.String()
		}
	}
}

// sampleOf returns a command that reaches its data, with a key wherever one goes.
func sampleOf(spec *Spec, key string) string {
	if line := structureSample(spec, key); line != "" {
		return line
	}
	args := strings.Split(spec.Name, "|")
	switch verb, ours := strings.CutPrefix(spec.Name, "space."); {
	case verb == "call":
		args = append(args, accesstest.Unit)
	case ours && spec.Keys == spaceKey:
		args = append(args, accesstest.Space, "KEY", key)
		args = append(args, map[string][]string{"write": {"FIELDS", "n", "1"}, "change": {"SET", "n", "1"}}[verb]...)
	case ours && verb != "list":
		args = append(args, accesstest.Space)
	}
	for len(args) < max(spec.Arity, -spec.Arity) {
		args = append(args, "1")
	}
	if spec.Keys.First > 0 && spec.Keys.First < len(args) {
		args[spec.Keys.First] = key
	}
	if spec.Keys == twoKeys {
		args[2] = key + "2"
	}
	return strings.Join(args, " ")
}

// undoSubscription returns the command that ends the subscriber mode after a sample, if it may begin it.
func undoSubscription(spec *Spec) string {
	if prefix, ok := strings.CutSuffix(spec.Name, "subscribe"); ok && len(prefix) <= 1 {
		return ";" + prefix + "unsubscribe"
	}
	return ""
}

// Every command has a row, and every kind of user gets the answer that the row says.
func TestSweepOfCommands(t *testing.T) {
	// Without an address, each SENTINEL command would wait for a master until its timeout.
	g, connect := securedPort(t, grid.Config{RESP: "127.0.0.1:7379"})
	h, tally := NewCommands(CommandsConfig{Grid: g}), accesstest.Tally(t)
	for spec, a := range h.actions {
		if a.need.right == 0 || spec.Flags&Write != 0 && a.need.right < access.Take {
			t.Errorf("%s has no row in commandNeeds, or one for readers", spec.Name)
		}
	}
	for _, role := range accesstest.Roles() {
		send := connect()
		role.Enter(t, g, func(token string) { send("AUTH " + token) })
		for spec, a := range h.actions {
			if a.need.right == access.Anyone {
				continue // they change the user: see TestLoginAndACL
			}
			want := role.May(a.need.right, role.OnAll)
			switch on := a.need.on; {
			case spec.Name == "monitor": // lines follow its reply: see TestSweepOfMonitors
				continue
			case spec.Name == "move": // whether it needs its other database depends on the key
				continue
			case on == onKeys, on == onCopy, on == onStore, on == onSpace && spec.Keys == spaceKey:
				want = role.May(a.need.right, role.OnKey)
			case on == onSomeKeys, on == onSpace:
				want = role.May(a.need.right, role.OnSome)
			case on == onDatabases, on == onLock, on == onRate:
				want = role.Name == "admin"
			case spec.Name == "space.describe":
				want = role.OnSome > 0 || role.May(access.Monitor, 0)
			}
			line := sampleOf(spec, accesstest.Key)
			reply := send(line + ";DISCARD;SELECT 0;UNWATCH" + undoSubscription(spec))
			tally(&role, line+": "+reply, want, !strings.HasPrefix(reply, "-NOPERM") && !strings.HasPrefix(reply, "-NOAUTH"))
		}
	}
}

// Users are made, refused and cut off as clients of Redis expect it.
func TestLoginAndACL(t *testing.T) {
	g, connect := closedDoor(t)
	root, ann := connect(), connect()
	for _, step := range []struct {
		send       func(string) string
		line, want string
	}{
		{root, "GET a;HELLO 2;AUTH default x", `^-NOAUTH.*-NOAUTH.*-WRONGPASS`},
		{root, "AUTH " + accesstest.Add(t, g, "root", "admin") + ";ACL WHOAMI;SET b 1", `root`},
		{root, "ACL SETUSER ann on >long-enough ~a* %R~r* +@all write:db1:b*;ACL LIST", `user ann on write:db1:b\* write:default:a\* read:default:r\*`},
		{root, "ACL SETUSER x ~a?* +@all;ACL SETUSER x ~* +@write;ACL SETUSER x ~* +@all -flushdb;ACL SETUSER x nopass", `^(-ERR[^\n]*\n){4}$`},
		{root, "ACL DRYRUN ann SET a 1;ACL DRYRUN ann SET r 1;ACL GETUSER ann", `^\+OK.*no rule.*~a\* %R~r\*`},
		{ann, "HELLO 2 AUTH ann long-enough", `spacegrid`},
		{ann, "SET a 1;SET b 2;GET a;MSET a 2 b 2;RENAME a b;COPY a b REPLACE;GET a", `^\+OK..-NOPERM[^\n]*.\$1..1..(-NOPERM[^\n]*.){3}\$1..1`},
		{ann, "KEYS *;INFO keyspace", `^\*1..\$1..a..\$0`},
		{ann, "MULTI;SET a 3;SET b 3;EXEC", `QUEUED..-NOPERM.*-EXECABORT`},
		{ann, "MULTI;AUTH a b;EXEC", `part of MULTI.*-EXECABORT`},
		{ann, "SELECT 1;SET b 1;SET a 1;SELECT 0", `^\+OK..\+OK..-NOPERM`},
		{ann, "MULTI;SET a 4;SET aa 4", `QUEUED..\+QUEUED`},
		{root, "ACL SETUSER ann resetkeys ~a* +@read", `OK`},
		{ann, "EXEC;GET a", `^-NOPERM.*\$1..1`},
		{root, "ACL LOG 1", `object.*set.*ann`},
		{root, "ACL DELUSER ann x;ACL SETUSER ann on >long-enough admin", `^:1..\+OK`},
		{ann, "GET a", `^-NOAUTH the login has ended`},
		{root, "GET b;RESET;GET b", `^\$1..1..\+RESET..-NOAUTH`},
	} {
		if got := step.send(step.line); !regexp.MustCompile("(?s)" + step.want).MatchString(got) {
			t.Errorf("%s: %q, want %s", step.line, got, step.want)
		}
	}
}

// In Redis a second password is valid beside the first, so it must not replace the first here.
func TestSecondPasswordNeedsResetpass(t *testing.T) {
	g, connect := closedDoor(t)
	root, ann := connect(), connect()
	root("AUTH " + accesstest.Add(t, g, "root", "admin"))
	for _, step := range [][3]string{
		{"on >password1 ~* +@all", "+OK", "password1"},
		{"off >password2", "resetpass", "password1"},
		{">password1", "+OK", "password1"},
		{"resetpass >password2", "+OK", "password2"},
	} {
		if got := root("ACL SETUSER ann " + step[0]); !strings.Contains(got, step[1]) {
			t.Errorf("%s: %q, want %s", step[0], got, step[1])
		}
		if got := ann("AUTH ann " + step[2]); !strings.HasPrefix(got, "+OK") {
			t.Errorf("after %s, a login with %s: %q", step[0], step[2], got)
		}
	}
}

// Whatever a restricted user sends, the replies do not depend on what is hidden from it.
func TestTwoWorldsOfCommands(t *testing.T) {
	// These depend on the clock or on chance.
	unsteady := regexp.MustCompile(`ttl|expire|setex|rand|idle|spop|xinfo|xpending|^move`)
	run := func(world int) (replies []string) {
		g, connect := closedDoor(t)
		accesstest.Hide(t, g, world)
		send := connect()
		send("AUTH " + accesstest.Add(t, g, "u", "write:default:mine:*"))
		lines := []string{
			"KEYS *", "SCAN 0 COUNT 2", "SCAN 0 MATCH theirs*", "INFO keyspace memory stats", "SPACE.DESCRIBE secret1", "SPACE.QUERY secret1",
			`SPACE.QUERY default WHERE "n = 1" LIMIT 2`, `SPACE.READ default WHERE "n > 2"`, "COPY @ mine:0", "RENAME mine:0 @",
			"WATCH @;MULTI;SET mine:1 1;GET @;EXEC", "HSET @ n 1", "EXISTS mine:1 @",
		}
		for spec, a := range NewCommands(CommandsConfig{Grid: g}).actions {
			if (a.need.right.IsLevel() || spec.Group == Spaces) && !unsteady.MatchString(spec.Name) {
				lines = append(lines, sampleOf(spec, "@"))
			}
		}
		slices.Sort(lines)
		draw := rand.New(rand.NewPCG(1, 1))
		for range 2000 {
			key := []string{"mine:%d", "theirs:{%d}0"}[draw.IntN(2)]
			line := strings.ReplaceAll(lines[draw.IntN(len(lines))], "@", fmt.Sprintf(key, draw.IntN(8)))
			replies = append(replies, line+": "+send(line))
		}
		return replies
	}
	one, other := run(1), run(2)
	for i := range one {
		if one[i] != other[i] {
			t.Fatalf("%q in one world, %q in the other", one[i], other[i])
		}
	}
	t.Logf("worlds %d", len(one))
}

// No modifiers of ACL SETUSER make a rule that does not read back.
func FuzzParseSetUser(f *testing.F) {
	f.Add([]byte("on >password ~a* %R~b:* +@all take:jobs"))
	f.Fuzz(func(t *testing.T, line []byte) {
		q, _ := parseSetUser(bytes.Fields(line), "default")
		for _, r := range q.Grant {
			if again, err := access.ParseRules(r.String()); err != nil || again[0] != r {
				t.Fatalf("%v reads as %v: %v", r, again, err)
			}
		}
	})
}
