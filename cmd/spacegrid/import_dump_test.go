package main

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/transfer"
	"github.com/spacegrid/spacegrid/internal/encoding/rdb"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/proof/redistest"
	"github.com/spacegrid/spacegrid/internal/sys/process"
)

// ends runs a command line, checks its exit status and that each pattern matches its output, and returns that.
func (x *trip) ends(status int, stdin string, args []string, patterns ...string) string {
	x.t.Helper()
	var out bytes.Buffer
	if got := run(x.t.Context(), append([]string{"--addr", x.peer}, args...), strings.NewReader(stdin), &out, &out); got != status {
		x.t.Fatalf("%q ends with %d, want %d: %s", args, got, status, &out)
	}
	for _, pattern := range patterns {
		if !regexp.MustCompile(pattern).Match(out.Bytes()) {
			x.t.Errorf("%q does not say %q: %s", args, pattern, &out)
		}
	}
	return out.String()
}

func (x *trip) port() *redistest.Conn { return redistest.Dial(x.t, x.redis.Options().Addr) }

// A dump arrives equal, replaces keys of any type, and can be imported twice. An export loads into the server and into a grid.
func TestDumpInAndOut(t *testing.T) {
	t.Parallel()
	redistest.Each(t, func(t *testing.T, program string) {
		from, x := redistest.Start(t, program, ""), newTrip(t)
		from.FillEncodings(20_000)
		from.FillKeys(400)
		ours := x.port()
		ours.Do("RPUSH", "list", "old")
		ours.Do("SET", "set", "old", "EX", 1000)
		ours.Do("SADD", "string:1", "old")
		for range 2 {
			x.ends(0, "", []string{"import", from.Save()})
			redistest.Compare(from.Conn, ours)
		}
		file := filepath.Join(t.TempDir(), "out.rdb")
		x.ends(0, "", []string{"export", file})
		redistest.Compare(from.Conn, redistest.Start(t, program, file).Conn)

		x.ends(0, "", []string{"export", file + ".gz"})
		compressed, err := os.ReadFile(file + ".gz")
		x.must(err)
		ours.Do("FLUSHALL")
		x.ends(0, string(compressed), []string{"import", "-", "--format=rdb"})
		redistest.Compare(from.Conn, ours)

		ours.Do("XADD", "odd", "*", "f", strings.Repeat("x", rdb.RedisOnlyBytes))
		x.ends(0, "", []string{"export", file}, `warning: the stream "odd" of database 0 .* Valkey 9 does not`)
	})
}

// A dry run and an import name each key that would not arrive whole, and end with status 1. Such a key keeps its value in
// the grid, also if the reason comes late in it. A dry run writes nothing.
func TestDumpWithKeysThatAreLeftOut(t *testing.T) {
	t.Parallel()
	redistest.Each(t, func(t *testing.T, program string) {
		from, x := redistest.Start(t, program, "", "--databases", "17", "--enable-debug-command", "yes"), newTrip(t)
		most := strings.Repeat("x", 1<<20)
		from.Do("DEBUG", "SET-ACTIVE-EXPIRE", 0)
		from.Do("SET", "expired", 1, "PX", 1)
		from.Do("MSET", "good", 1, "large", most+"x", "", 1, strings.Repeat("k", 1025), 1)
		from.Do("RPUSH", "late", most, most, most, most+"x")
		from.Do("FUNCTION", "LOAD", "#!lua name=shop\nredis.register_function('f', function() return 1 end)--"+most[:300_000])
		named := []string{
			`left out: key "large" of database 0: it has a value of 1048577 bytes`, `key "late" of database 0: it has a value`,
			`key "" of database 0: a key has 1 to 1024 bytes, not 0`, `key "k{80}"… of database 0: .* not 1025`,
			`key "far" of database 16: there are only`,
			`function library "#!lua name=shop": .*at most 256 KiB`, `1 keys had already expired`, `[56] keys and 1 function libraries`,
		}
		if program == redistest.Valkey {
			from.Do("HSETEX", "session", "EX", 10_000, "FIELDS", 1, "token", 1)
			named = append(named, `key "session" of database 0: its field "token" has an expiry`)
		}
		for _, key := range [][2]any{{2, "other"}, {16, "far"}} {
			from.Do("SELECT", key[0])
			from.Do("SET", key[1], 1)
		}
		ours, file := x.port(), from.Save()
		ours.Do("SET", "late", "old")
		x.ends(1, "", []string{"import", file, "--dry-run"}, append(named, "2 keys would be written")...)
		if spaces := x.ends(0, "", []string{"spaces"}); ours.Do("DBSIZE") != int64(1) || strings.Contains(spaces, "db2") {
			t.Errorf("the dry run has written: %s", spaces)
		}
		x.ends(1, "", []string{"import", file, "-o", "json"}, append(named, "2 keys were written", `"keys": ?2`)...)
		if ours.Do("DBSIZE") != int64(2) || ours.Do("GET", "late") != "old" || ours.Do("GET", "good") != "1" {
			t.Errorf("the keys are %q", ours.Do("KEYS", "*"))
		}
	})
}

// An import loads the libraries of functions and replaces those of the same names, and an export has them. A dry run loads
// none, and a library whose function belongs to another one is named.
func TestLibrariesInDumps(t *testing.T) {
	t.Parallel()
	library := func(name, function, result string) string {
		return "#!lua name=" + name + "\nredis.register_function('" + function + "', function() return '" + result + "' end)"
	}
	from, x := redistest.Start(t, redistest.Redis, ""), newTrip(t)
	from.Do("FUNCTION", "LOAD", library("shop", "buy", "bought"))
	from.Do("FUNCTION", "LOAD", library("bank", "pay", "paid"))
	ours, in, out := x.port(), from.Save(), filepath.Join(t.TempDir(), "out.rdb")
	x.ends(0, "", []string{"import", in, "--dry-run", "-o", "json"}, `"libraries": ?2`)
	ours.Do("FUNCTION", "LOAD", library("shop", "buy", "old")) // which fails if the dry run has loaded it
	ours.Do("FUNCTION", "LOAD", library("other", "pay", "other"))
	x.ends(1, "", []string{"import", in}, `left out: the function library "#!lua name=bank": .*Function pay already exists`)
	ours.Do("FUNCTION", "DELETE", "other")
	x.ends(0, "", []string{"import", in, "-o", "json"}, `"libraries": ?2`)
	x.ends(0, "", []string{"export", out})
	for _, c := range []*redistest.Conn{ours, redistest.Start(t, redistest.Redis, out).Conn} {
		if buy, pay := c.Do("FCALL", "buy", 0), c.Do("FCALL", "pay", 0); buy != "bought" || pay != "paid" {
			t.Errorf("the functions return %q and %q", buy, pay)
		}
	}
}

// A damaged dump writes nothing, however late the damage is, and the error says so. Mistakes of usage name the right form.
func TestDumpsThatAreRefused(t *testing.T) {
	t.Parallel()
	from, x := redistest.Start(t, redistest.Redis, ""), newTrip(t)
	from.FillKeys(3 * transfer.ImportBatch)
	file := from.Save()
	b, err := os.ReadFile(file)
	x.must(err)
	dump := string(b)
	for input, want := range map[string]string{
		dump[:len(dump)-20]:                          "cut short",
		strings.Replace(dump, "value-", "valve-", 1): "checksum is wrong",
		"REDIS0099" + dump[9:]:                       "the header is REDIS0099",
		"id,name\n":                                  "not a dump",
	} {
		x.ends(1, input, []string{"import", "-", "--format=rdb"}, want+".*; nothing is written")
	}
	x.ends(2, "", []string{"import", "default", file}, "leave out the space")
	x.ends(2, "", []string{"import", file, "--key=id"}, "--key does not apply")
	x.ends(2, "", []string{"import", "boats", "boats.csv", "--dry-run"}, "only to a dump")
	x.ends(2, "", []string{"export", "default", "out.rdb", "--format=rdb"}, "leave out the space")
	if n := x.port().Do("DBSIZE"); n != int64(0) {
		t.Errorf("%d keys are written", n)
	}

	// The name of a space keeps its meaning.
	x.ends(0, `{"id":1}`, []string{"import", "named.rdb", "-", "--format=jsonl", "--key=id"})
	x.ends(0, "", []string{"export", "named.rdb"}, `\{"id":1\}`)
}

// In a secured grid, an import needs the rights to write and to create the databases, and an export the right to read them.
func TestDumpInASecuredGrid(t *testing.T) {
	t.Parallel()
	from, x, dir := redistest.Start(t, redistest.Redis, ""), &trip{t: t}, t.TempDir()
	from.FillKeys(400)
	addrs, err := lab.FreePorts(t.Context(), portsPerMember)
	x.must(err)
	x.peer = addrs[2]
	data, log := filepath.Join(dir, "data"), filepath.Join(dir, "log")
	member, err := process.Start("member", log, nil, "spacegrid", "serve", "--secure", "--partitions=4", "--dir", data,
		"--resp", addrs[0], "--http", addrs[1], "--listen", x.peer, "--gossip", addrs[3])
	x.must(err)
	t.Cleanup(member.Kill)
	admin := func(args ...string) ([]byte, error) {
		var out, said bytes.Buffer
		if run(t.Context(), append(args, "--admin", data), strings.NewReader(""), &out, &said) != 0 {
			return nil, errors.New(said.String())
		}
		return out.Bytes(), nil
	}
	x.must(lab.Poll(t.Context(), scriptPatience, "the member answers", func(context.Context) error {
		_, err := admin("query", "default", "--allow-scan")
		return err
	}))
	as := func(user string, rules ...string) func(args ...string) []string {
		_, err := admin(append([]string{"user", "add", user}, rules...)...)
		x.must(err)
		token, err := admin("token", "add", user)
		x.must(errors.Join(err, os.WriteFile(filepath.Join(dir, user), token, 0o600)))
		return func(args ...string) []string {
			return append(args, "--ca", filepath.Join(data, "certs", "ca.crt"), "--token-file", filepath.Join(dir, user))
		}
	}
	owner, reader, stranger := as("ann", "write:default", "own:db*"), as("bob", "read:default", "read:db*"), as("eve", "read:default")
	in, out := from.Save(), filepath.Join(dir, "out.rdb")
	x.ends(4, "", reader("import", in), `create space "db1".*no key is written`)
	x.ends(0, "", owner("import", in))
	x.ends(4, "", reader("import", in), `key "key:\d+" of database 0: .*stopped after 0 keys`)
	x.ends(4, "", stranger("export", out), "may not read all of db1")
	x.ends(4, "", as("joe", "read:default:key:1*", "read:db*")("export", out), "may not read all of default")
	_, err = admin("export", out)
	x.must(err)
	x.ends(0, "", reader("export", out), "no function libraries, because bob lacks")
	redistest.Compare(from.Conn, redistest.Start(t, redistest.Redis, out).Conn)

	from.Do("FUNCTION", "LOAD", "#!lua name=shop\nredis.register_function('f', function() return 1 end)")
	in = from.Save()
	x.ends(1, "", owner("import", in), `left out: the function library "#!lua name=shop"`)
	_, err = admin("import", in)
	x.must(err)
	x.ends(1, "", owner("import", in), `left out: the function library "#!lua name=shop"`)
	x.ends(0, "", reader("export", out), "no function libraries, because bob lacks")
}
