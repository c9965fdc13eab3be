package resp

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/rdb"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
	"github.com/spacegrid/spacegrid/internal/proof/redistest"
	"github.com/spacegrid/spacegrid/internal/proof/sweeptest"
)

// A server's MIGRATE brings keys of every encoding into three members, and their payloads restore the same keys in a server.
func TestMigrateAgainstRedis(t *testing.T) {
	t.Parallel()
	redistest.Each(t, func(t *testing.T, program string) {
		from, back := redistest.Start(t, program, ""), redistest.Start(t, program, "")
		members := startThree(t)
		host, port, _ := strings.Cut(members[0], ":")
		keys := from.FillEncodings(5000)
		migrate := []any{"MIGRATE", host, port, "", 3, 600_000, "COPY", "KEYS"}
		for _, key := range keys {
			migrate = append(migrate, key)
		}
		from.Do(migrate...)
		ours := redistest.Dial(t, members[1])
		ours.Do("SELECT", 3)
		redistest.CompareKeys(from.Conn, ours, keys...)
		if reply := fmt.Sprint(from.Try(migrate...)); !strings.Contains(reply, "BUSYKEY") {
			t.Errorf("a second MIGRATE without REPLACE: %s", reply)
		}
		for _, key := range keys {
			back.Do("RESTORE", key, max(ours.Do("PEXPIRETIME", key).(int64), 0), ours.Do("DUMP", key), "ABSTTL")
		}
		redistest.Compare(from.Conn, back.Conn)
	})
}

// copyByDump copies a key within a script.
const copyByDump = `local p = redis.call('DUMP', KEYS[1]) return p and redis.call('RESTORE', KEYS[2], 0, p, 'REPLACE')`

// RESTORE answers as Redis does and leaves the same keys, with any options and payloads, alone, in pipelines, in
// transactions and in scripts.
func TestRestoreAgainstRedis(t *testing.T) {
	t.Parallel()
	redis := startRedis(t)
	theirs := redistest.Dial(t, redis)
	theirs.FillKeys(7)
	var payloads []string
	for i := range 7 {
		payloads = append(payloads, theirs.Do("DUMP", fmt.Sprint("key:", i)).(string))
	}
	text, list := payloads[0], payloads[2]
	payloads = append(payloads, text, text, "", text[:len(text)-1], list[:len(list)-1]+"?", string(payloadWith(t, structure.Set, 0, nil)))
	_, one := startCommands(t, CommandsConfig{})
	for _, member := range []string{one, startThree(t)[0]} {
		for seed := range sweeptest.Count(*redisSeeds / 3) {
			s, c, ours := stream{Rand: rand.New(rand.NewPCG(seed, 0)), apart: seed%2 == 1}, dialTwins(t, redis, member, "2"), redistest.Dial(t, member)
			c.compare([]string{"FLUSHALL"})
			for range 60 {
				var commands [][]string
				for range 1 + s.IntN(4) {
					commands = append(commands, s.dumpCommand(payloads))
				}
				if s.IntN(3) == 0 {
					commands = append(append([][]string{{"MULTI"}}, commands...), []string{"EXEC"})
				}
				c.compare(commands...)
				redistest.CompareKeys(theirs, ours, s.keys()...)
			}
		}
	}
}

func (s stream) dumpCommand(payloads []string) []string {
	switch s.IntN(8) {
	case 0:
		return []string{"EVAL", copyByDump, "2", s.key(), s.key()}
	case 1:
		return []string{s.of("DEL", "TYPE"), s.key()}
	case 2:
		return []string{"DUMP", "absent"}
	}
	options := s.of("0", "0", "900000000", "4000000000000 ABSTTL", "1 ABSTTL", "0 ABSTTL", "-1", "x") + " " +
		s.of("", "REPLACE", "replace") + " " +
		s.of("", "", "", "", "", "", "IDLETIME 5", "FREQ 255", s.of("IDLETIME -1", "FREQ 256", "FREQ -1", "FREQ x", "FREQ", "FREQ 1 IDLETIME 1", "BAD"))
	words := strings.Fields(options)
	return append([]string{s.of("RESTORE", "RESTORE", "RESTORE-ASKING"), s.key(), words[0], s.of(payloads...)}, words[1:]...)
}

// payloadWith returns the payload of a value with n elements, which may exceed the limits of a grid.
func payloadWith(t *testing.T, kind structure.Kind, n int, element func(i int) structure.Element) []byte {
	w := rdb.NewPayloadWriter(kind, structure.Root{StreamState: structure.StreamState{Len: n}})
	for i := range n {
		w.Add(element(i))
	}
	payload, err := w.Finish()
	accesstest.Must(t, err)
	return payload
}

// restore sends a RESTORE, and checks the beginning of its reply.
func (p *portClient) restore(key string, payload []byte, want string, options ...string) {
	p.t.Helper()
	got, err := p.call(append([]string{"RESTORE", key, "0", string(payload)}, options...)...)
	if accesstest.Must(p.t, err); !strings.HasPrefix(got, want) {
		p.t.Errorf("RESTORE %s: %s, want %s", key, got, want)
	}
}

// A payload beyond a limit is refused with the reason, and the key keeps its value. One at the limit is restored.
func TestRestoreIsAllOrNothing(t *testing.T) {
	items := func(n, size int) []byte {
		return payloadWith(t, structure.List, n, func(int) structure.Element { return structure.Element{Value: make([]byte, size)} })
	}
	fields := func(names ...string) []byte {
		return payloadWith(t, structure.Map, len(names), func(i int) structure.Element {
			return structure.Element{ID: []byte(names[i]), Value: rdb.AppendField(nil, nil)}
		})
	}
	const notWhole, tooLarge = "-ERR the key cannot be restored whole: ", "-ERR RESTORE writes at most"
	refused := [][2]string{
		{string(items(1, space.MaxValueBytes+1)), notWhole + "it has a value of 1048577 bytes"},
		{string(fields("a", "a")), "-" + textBadFormat},
	}
	eachLayout(t, func(_ *testing.T, ports []func() *portClient, _ *grid.Grid) {
		p := ports[len(ports)-1]()
		p.expect("SADD k old", "1")
		for _, test := range refused {
			p.restore("k", []byte(test[0]), test[1], "REPLACE")
			p.expect("SMEMBERS k", `\["old"\]`)
		}
		p.restore("k", items(3, space.MaxValueBytes), "+OK", "REPLACE")
		if p.expect("LLEN k", "3"); len(ports) > 1 {
			return
		}
		p.restore("k", items(7, space.MaxValueBytes), "+OK", "REPLACE")
		p.restore("k", items(structure.MaxEditsTogether+1, 0), tooLarge, "REPLACE")
		p.expect("LLEN k", "7")
		p.restore("k", items(structure.MaxEditsTogether, 0), "+OK", "REPLACE")
		p.expect("LLEN k", fmt.Sprint(structure.MaxEditsTogether))
	})
}

// A hash with an empty or a long name moves from Redis to a member, from there to another key, and back to Redis.
func TestDumpsOfUnusualFieldNames(t *testing.T) {
	_, member := startCommands(t, CommandsConfig{})
	theirs, ours := redis.NewClient(&redis.Options{Addr: startRedis(t)}), redis.NewClient(&redis.Options{Addr: member})
	defer theirs.Close()
	defer ours.Close()
	ctx := t.Context()
	for _, name := range []string{"", strings.Repeat("n", space.MaxKeyBytes+1)} {
		want, from := map[string]string{name: "1", "a": "2"}, theirs
		accesstest.Must(t, theirs.HSet(ctx, "h", want).Err())
		for _, to := range []*redis.Client{ours, ours, theirs} {
			accesstest.Must(t, to.RestoreReplace(ctx, "h", 0, from.Dump(ctx, "h").Val()).Err())
			if got := to.HGetAll(ctx, "h").Val(); !maps.Equal(got, want) || to.HGet(ctx, "h", name).Val() != "1" {
				t.Errorf("the hash is %.20q, want %.20q", got, want)
			}
			from = to
		}
		accesstest.Must(t, theirs.Del(ctx, "h").Err())
	}
}

// DUMP refuses a structure whose payload would exceed its limit, and names the way to export it.
func TestDumpLimit(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) { // in virtual time, a slow machine meets no timeout
		p, item := connectTo(t, CommandsConfig{Grid: c.Member(0)}), strings.Repeat("x", 1<<20)
		for i := range maxDumpBytes >> 20 {
			if reply, err := p.call("RPUSH", "k", item); reply != fmt.Sprint(i+1) {
				t.Fatalf("item %d: %s, %v", i, reply, err)
			}
		}
		if reply, _ := p.call("DUMP", "k"); !strings.Contains(reply, "spacegrid export") {
			t.Errorf("got %.200q", reply)
		}
		p.expect("LTRIM k 0 4", `\+OK`) // more than is built without measuring it
		want := payloadWith(t, structure.List, 5, func(int) structure.Element { return structure.Element{Value: []byte(item)} })
		if reply, _ := p.call("DUMP", "k"); !strings.Contains(reply, strconv.Quote(string(want))) {
			t.Errorf("got %d bytes, %.200q", len(reply), reply)
		}
	})
}

// A restored hash is an entry of fields that queries see, its key expires on time, and subscribers get the event of RESTORE.
func TestRestoredKeysAreOrdinary(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		listener, p := connectTo(t, CommandsConfig{Grid: c.Member(0)}), connectTo(t, CommandsConfig{Grid: c.Member(0)})
		p.expect("HSET h row 1;SET s 1;RPUSH l 1;CONFIG SET notify-keyspace-events KA", `1;\+OK;1;\+OK`)
		listener.ask("PSUBSCRIBE __keyspace@0__:*")
		synctest.Wait()
		p.expect(`EVAL "for _, k in ipairs{'h','s','l'} do redis.call('RESTORE', k..2, 5000, redis.call('DUMP', k)) end" 0`, "nil")
		if got, want := listener.keyspaceEvents(), "[h2:[restore] l2:[restore] s2:[restore]]"; got != want {
			t.Errorf("the events are %s, want %s", got, want)
		}
		p.expect(`SPACE.COUNT default WHERE "row = '1'";EXISTS h2 s2 l2`, "2;3")
		time.Sleep(5 * time.Second)
		p.expect("EXISTS h2 s2 l2", "0")
	}, smallGrid)
}

// The right to read a key is enough for DUMP, and the right to write it for RESTORE, of any type.
func TestRightsOfDumpAndRestore(t *testing.T) {
	g, connect := closedDoor(t)
	reader, writer := connect(), connect()
	reader("AUTH " + accesstest.Add(t, g, "ann", "read:default:mine:*"))
	writer("AUTH " + accesstest.Add(t, g, "bob", "write:default:mine:*"))
	writer("SADD mine:set a;SET mine:text a")
	for _, key := range []string{"mine:set", "mine:text"} {
		_, payload, _ := strings.Cut(strings.TrimSuffix(reader("DUMP "+key), "\r\n"), "\r\n")
		var quoted strings.Builder
		for _, b := range []byte(payload) {
			fmt.Fprintf(&quoted, `\x%02x`, b)
		}
		restore := func(key string) string { return "RESTORE " + key + ` 0 "` + quoted.String() + `" REPLACE` }
		if got := writer(restore("mine:copy")); got != "+OK\r\n" {
			t.Errorf("a copy of %s: %s", key, got)
		}
		for _, got := range []string{reader(restore("mine:copy")), writer(restore("theirs")), reader("DUMP theirs")} {
			if !strings.HasPrefix(got, "-NOPERM") {
				t.Errorf("a copy of %s without the right: %s", key, got)
			}
		}
	}
}
