package resp

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
)

// fill sends a command with further arguments: those of a format, for each number from first up to end.
func (p *portClient) fill(command, format string, first, end int) string {
	args := strings.Fields(command)
	for i := first; i < end; i++ {
		args = append(args, strings.Fields(strings.ReplaceAll(format, "#", strconv.Itoa(i)))...)
	}
	reply, err := p.call(args...)
	accesstest.Must(p.t, err)
	return reply
}

// scanAll returns how often a full scan returns each member m..., and the number of its steps.
func (p *portClient) scanAll(command string) (seen map[string]int, steps int) {
	seen = map[string]int{}
	for cursor := "0"; steps == 0 || cursor != "0"; steps++ {
		reply := p.ask(command + " " + cursor + " COUNT 100")
		cursor = strings.Split(reply, `"`)[1]
		for _, member := range regexp.MustCompile(`"m\d+"`).FindAllString(reply, -1) {
			seen[member]++
		}
	}
	return seen, steps
}

// A hash becomes a map beyond 512 fields only where no query can lose it, and every command goes on working.
func TestHashesOutgrowTheirEntry(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		p := portOf(t, c.Member(0))()
		p.ask("SPACE.CREATE db2;SPACE.CREATE db3;SPACE.CREATE db4 INDEX i m1")
		for _, name := range []string{"db3", "db4"} {
			_, err := c.Member(0).AlterSpace(t.Context(), name, grid.Alteration{LargeHashes: new(true)})
			accesstest.Must(t, err)
		}
		for db, encoding := range []string{"hashtable", "hashtable", "listpack", "hashtable", "listpack"} {
			p.ask(fmt.Sprint("SELECT ", db))
			p.fill("HSET h", "m# #", 0, 512)
			p.expect("OBJECT ENCODING h;EXPIRE h 100;HSET h m512 1;OBJECT ENCODING h;TYPE h;TTL h", `"listpack";1;1;"`+encoding+`";\+hash;100`)
			p.expect("MULTI;HGET h m7;HLEN h;HGET other f;GET a;EXEC", `.*\["7" 513 nil nil\]`)
			p.expect("HINCRBY h m7 3;HSET h m8 x;HINCRBY h m8 1;HRANDFIELD h -2 WITHVALUES", `10;0;-ERR hash value is not an integer;\[("m\d+" "\w+" ?){2}\]`)
			if seen, steps := p.scanAll("HSCAN h"); len(seen) != 513 || steps > 1 != (encoding == "hashtable") {
				t.Errorf("database %d: %d fields in %d steps", db, len(seen), steps)
			}
		}
		// A connection that has met no map yet keeps the order of its pipeline too.
		portOf(t, c.Member(0))().expect("HGET h m9;HSET h m9 x;HGET h m9", `"9";0;"x"`)
		portOf(t, c.Member(0))().expect("HGETALL h;DEL h;HGETALL h", `\[("m\d+" "\w+" ?){513}\];1;\[\]`)
		// Where it would have been refused, it becomes a map too.
		for i := range 2 {
			p.fill("HSET h", "m# "+strings.Repeat("x", 600_000), i, i+1)
		}
		p.expect("OBJECT ENCODING h;HSTRLEN h m1", `"hashtable";600000`)
		_, err := c.Member(0).CreateSpace(t.Context(), space.Definition{Name: grid.DefaultSpace})
		accesstest.Must(t, err) // the flag is no conflict
	}, smallGrid)
}

// Commands work across their chunks and pages, and are refused without effect beyond their limits.
func TestLargeStructures(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		p := portOf(t, c.Member(0))()
		p.fill("SADD s", "m#", 0, copyElements+4)
		p.expect("EXPIRE s 100;COPY s t;RENAME t u;TTL u;SINTERCARD 2 s u;EXISTS t;MOVE u 1;SCAN 0 TYPE set", `1;1;\+OK;100;4100;0;1;\["0" \["s"\]\]`)
		p.expect("MEMORY USAGE s;OBJECT ENCODING s;SRANDMEMBER s -3", `5\d{4};"hashtable";\[("m\d+" ?){3}\]`)
		if seen, steps := p.scanAll("SSCAN s"); len(seen) != 4100 || steps < 40 {
			t.Errorf("%d members in %d steps", len(seen), steps)
		}
		if one, other := p.ask("SPOP s 5"), p.ask("SPOP s 5"); one == other || p.ask("SCARD s") != "4090" {
			t.Errorf("popped %s and %s", one, other)
		}

		large := strings.Repeat("x", structure.MaxElementBytes)
		if reply := p.fill("RPUSH l a", large+"x", 0, 1) + p.fill("RPUSH l", large, 0, 8); strings.Count(reply, "nothing was changed") != 2 {
			t.Errorf("beyond the limits: %s", reply)
		}
		p.fill("RPUSH l", large, 0, 3)
		for _, line := range []string{"LRANGE l 0 -1", "RPUSHX l a;LRANGE l 0 -1", "MULTI;LRANGE l 0 -1;LSET l 0 a;EXEC"} {
			if n := strings.Count(p.ask(line), large); n != 3 {
				t.Errorf("%s has %d large items", line, n)
			}
		}

		p.expect("SORT l BY nosort"+strings.Repeat(" GET #", 300), `-ERR SORT returns at most .*`)
		p.expect("SORT s BY nosort"+strings.Repeat(" GET #", 5000), `-ERR SORT returns at most .*`)

		p.ask("SPACE.CREATE db2 MODE replicated;SELECT 2;SET s kept;SELECT 0")
		p.expect("COPY s s DB 2 REPLACE;SELECT 2;GET s;LLEN l;BLPOP l 0;RPUSH l a", `-ERR .*cannot hold.*;\+OK;"kept";0;(-ERR .*cannot hold.*){2}`)
	}, smallGrid)
}

// refuseStructures checks that a port whose selected database cannot hold structures refuses every write of one.
func (p *portClient) refuseStructures(refusal string) {
	for _, spec := range slices.Concat(structureCommands(), geoCommands().specs, hyperLogLogCommands().specs) {
		for _, s := range append(spec.Subcommands, spec) {
			if s.Keys == noKeys {
				continue
			}
			// A key that is absent gives a read, or a write that depends on one, nothing to do.
			want := refusal + `|nil|0|\[\]|\["0" \[\]\]|\[nil\]|\[0\]|-1|""|-ERR no such key|-NOGROUP .*`
			if s.Flags&(DenyOOM|blocking) != 0 && s.Flags&(MovableKeys) == 0 && (s.Keys == firstKey || s.Flags&blocking != 0) {
				want = refusal
			}
			p.expect(sampleOf(&s, "absent"), want)
		}
	}
}

// structureSamples are valid arguments for the commands on structures that take more than numbers. @ is a key.
var structureSamples = map[string]string{
	"@ @2 0.001":                       "blpop brpop brpoplpush bzpopmin bzpopmax",
	"@ @2 LEFT LEFT":                   "lmove",
	"@ @2 LEFT LEFT 0.001":             "blmove",
	"@ @2":                             "sdiffstore sinterstore sunionstore pfmerge",
	"@ 1 @2":                           "zdiffstore zinterstore zunionstore",
	"1 @":                              "sintercard zdiff zinter zintercard zunion",
	"1 @ LEFT":                         "lmpop",
	"0.001 1 @ LEFT":                   "blmpop",
	"1 @ MIN":                          "zmpop",
	"0.001 1 @ MIN":                    "bzmpop",
	"@ - +":                            "zlexcount zrangebylex zremrangebylex zrevrangebylex",
	"@ BEFORE 1 1":                     "linsert",
	"@ MAXLEN 1":                       "xtrim",
	"STREAMS @ 0":                      "xread",
	"GROUP g c STREAMS @ >":            "xreadgroup",
	"NOT @ @2":                         "bitop",
	"@ SET u8 0 1":                     "bitfield",
	"@ 2":                              "move",
	"@ 1 1 1 m":                        "georadius georadius_ro",
	"@ 1 1 m":                          "georadiusbymember georadiusbymember_ro",
	"@ FROMLONLAT 1 1 BYRADIUS 1 m":    "geosearch",
	"@ @2 FROMLONLAT 1 1 BYRADIUS 1 m": "geosearchstore",
}

// structureSample returns a valid command with a key, or "" if sampleOf makes one by itself.
func structureSample(spec *Spec, key string) string {
	for args, names := range structureSamples {
		if strings.Contains(" "+names+" ", " "+spec.Name+" ") {
			return spec.Name + " " + strings.ReplaceAll(args, "@", key)
		}
	}
	return ""
}

// BenchmarkStructures sends pipelines of 64 commands over loopback to a grid of one member. GET and SET are the baselines.
func BenchmarkStructures(b *testing.B) {
	const depth = 64
	_, address := startCommands(b, CommandsConfig{})
	p := dialPeer(b, address)
	accesstest.Must(b, p.SetDeadline(time.Time{}))
	for _, line := range []string{"SET k v", "GET k", "HSET h f v", "HGET h f", "LPUSH l v", "LRANGE l 0 9", "RPOP l", "SADD s v", "ZINCRBY z 1 m", "XADD x * f v"} {
		b.Run(strings.Fields(line)[0], func(b *testing.B) {
			b.ReportAllocs()
			for request := strings.Repeat(line+"\r\n", depth); b.Loop(); {
				send(b, p, request)
				for range depth {
					if reply, err := showReply(p.r); err != nil || reply[0] == '-' {
						b.Fatal(reply, err)
					}
				}
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*depth), "ns/command")
		})
	}
}
