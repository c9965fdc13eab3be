package resp

import (
	"bufio"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/rdb"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
)

// portClient is a connection to a Redis port in virtual time.
type portClient struct {
	*peer
	t    *testing.T
	sent map[*Spec]bool
}

func connectTo(t *testing.T, config CommandsConfig) *portClient {
	network := wire.NewNetwork()
	l, err := network.Listen("port:1")
	accesstest.Must(t, err)
	config.Logger = quiet()
	s := New(Config{Handler: NewCommands(config), Logger: quiet()})
	go s.Serve(l)
	nc, err := network.Dialer("client")(t.Context(), "port:1")
	accesstest.Must(t, err)
	t.Cleanup(func() { nc.Close(); s.Close() })
	return &portClient{&peer{nc, bufio.NewReader(nc)}, t, map[*Spec]bool{}}
}

// smallGrid has few partitions in one group, because idle ones cost CPU time in a long test.
func smallGrid(c *grid.Config) { c.Partitions, c.Groups = 4, 1 }

var commandTable = NewTable()

// ask pipelines the commands of a line, which are separated by semicolons, and joins their replies likewise.
func (p *portClient) ask(line string) string {
	p.t.Helper()
	_, err := p.Write([]byte(strings.ReplaceAll(line, ";", "\r\n") + "\r\n"))
	accesstest.Must(p.t, err)
	var replies []string
	for command := range strings.SplitSeq(line, ";") {
		var c Command
		for word := range strings.FieldsSeq(command) {
			c.Args = append(c.Args, []byte(word))
		}
		spec, _ := commandTable.Resolve(c)
		p.sent[spec] = true
		reply, err := showReply(p.r)
		accesstest.Must(p.t, err)
		replies = append(replies, reply)
	}
	return strings.Join(replies, ";")
}

// expect sends a line, and matches all of its replies against a regular expression.
func (p *portClient) expect(line, want string) {
	p.t.Helper()
	if got := p.ask(line); !regexp.MustCompile("^(?:" + want + ")$").MatchString(got) {
		p.t.Errorf("%.200s: %.600s, want %s", line, got, want)
	}
}

const refusedAsEventual = `-ERR space "\w+" is eventual, and does not support [a-z ]+ \(nothing was changed; its writes [^;]*\)`

// A space's mode and its settings can be given, altered and read back. Partitioned spaces are
// described as before, and the names of the new options remain valid as fields of an index.
func TestModeOptions(t *testing.T) {
	gridtest.Run(t, 1, func(t *testing.T, c *gridtest.Cluster) {
		p := connectTo(t, CommandsConfig{Grid: c.Member(0)})
		p.expect("SPACE.CREATE r INDEX i a MODE replicated", `.*"i" \["a"\].*"mode" "replicated" "maxsize" 268435456 "offlinefor" 0\]`)
		p.expect("SPACE.CREATE e MODE Eventual MAXSIZE 5000", `.*"mode" "eventual" "maxsize" 5000 "offlinefor" 900000\]`)
		p.expect("SPACE.ALTER e OFFLINEFOR 60000 MAXSIZE 0", `.*"maxsize" 268435456 "offlinefor" 60000\]`)
		p.expect("SPACE.ALTER e OFFLINEFOR 0;SPACE.DESCRIBE e", `.*;.*"offlinefor" 0\]`)
		p.expect("SPACE.CREATE p INDEX i a mode maxsize offlinefor", `.*"i" \["a" "mode" "maxsize" "offlinefor"\].*"building" \[\]\]`)
		p.expect("SPACE.CREATE x MODE fast", `-ERR unknown mode.*`)
		p.expect("SPACE.CREATE x MAXSIZE 5000", `-ERR .*only a replicated or eventual space.*`)
		p.expect("SPACE.ALTER e OFFLINEFOR -1", `-ERR OFFLINEFOR is at least 0`)
		p.expect("SPACE.ALTER e MODE replicated", `-ERR syntax error.*`)
	})
}

// On a member without a quorum, every command on keys of an eventual database either works as usual
// or is refused with a hint and no effect. WAIT tells when the writes are committed.
func TestEveryCommandOnAnEventualDatabase(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		p, other := connectTo(t, CommandsConfig{Grid: c.Member(2), ClusterMode: true}), connectTo(t, CommandsConfig{Grid: c.Member(0)})
		p.expect("SPACE.CREATE db1 MODE eventual;SELECT 1;SET old 1 EX 1000;SET old2 2 EX 1000;HSET both f 1;WAIT 1 0", `.*;\+OK;\+OK;\+OK;1;1`)
		p.expect("SET new 1;KEYS n*;DEL new;SCAN 0 MATCH n* COUNT 100;RANDOMKEY", `\+OK;\["new"\];1;\["0" \[\]\];"\w+"`)
		p.expect("SELECT 0;SET a zero;COPY a a DB 1;SELECT 1", `\+OK;\+OK;`+refusedAsEventual+`;\+OK`)
		p.expect("MULTI;SELECT 0;SET a one;SELECT 1;SET a one;EXEC", `\+OK(;\+QUEUED){4};`+refusedAsEventual)
		p.expect("SELECT 0;GET a;SELECT 1;GET a", `\+OK;"zero";\+OK;nil`)
		other.expect("SELECT 1", `\+OK`)
		c.Await("the other member has the hash", func() bool { return other.ask("HLEN both") == "1" })
		c.Isolate(2)
		time.Sleep(15 * time.Second)

		for _, step := range [][2]string{
			{"SET a 1;GET a;APPEND a 0;STRLEN a;SETRANGE a 0 2;GETRANGE a 0 0", `\+OK;"1";2;2;2;"2"`},
			{"INCR a;INCRBY a 4;DECR a;DECRBY a 2;INCRBYFLOAT f 1.5", `21;25;24;22;"1.5"`},
			{"MSET b 1 c 2;MGET b c none;EXISTS b none;TOUCH b;DEL b none;UNLINK c;TYPE a", `\+OK;\["1" "2" nil\];1;1;1;1;\+string`},
			{"SETEX t 100 v;TTL t;PSETEX t 5000 v;PTTL t;SET t w KEEPTTL;TTL t;SET t v EX 7;TTL t", `\+OK;100;\+OK;(4999|500\d);\+OK;5;\+OK;7`},
			{"EXPIRE t 9;PEXPIRE t 8000;TTL t;PERSIST t;TTL t;PERSIST t;EXPIRE none 1", `1;1;8;1;-1;0;0`},
			{"EXPIREAT t 2000000000;EXPIRETIME t;PEXPIREAT t 2000000000500;PEXPIRETIME t", `1;2000000000;1;2000000000\d{3}`},
			{"GETEX t EX 3;TTL t;SET t v PXAT 1;GET t", `"v";3;\+OK;nil`},
			{"TTL old;PERSIST old;TTL old;GETEX old2 EX 500;TTL old2", `9[78]\d;1;-1;"2";500`},
			{"HSET h x 1 y 2;HMSET h z 3;HINCRBY h x 1;HINCRBYFLOAT h y 0.5;HDEL h y z", `2;\+OK;2;"2.5";2`},
			{"HGET h x;HMGET h x y;HEXISTS h x;HLEN h;HSTRLEN h x;HKEYS h;HVALS h", `"2";\["2" nil\];1;1;1;\["x"\];\["2"\]`},
			{"HGETALL h;HRANDFIELD h;HSCAN h 0;INCR h;HINCRBY a x 1", `\["x" "2"\];"x";\["0" \["x" "2"\]\](;-WRONGTYPE[^;]*){2}`},
			{"OBJECT ENCODING a;OBJECT IDLETIME a;OBJECT REFCOUNT a;OBJECT FREQ a;MEMORY USAGE a;DBSIZE", `"raw";0;1;-ERR An LFU[^;]*;51;6`},
			{"HDEL both f;EXISTS both", `1;0`},
			{"SPACE.WRITE db1 KEY s LEASE 9000 FIELDS n 1;SPACE.CHANGE db1 KEY s SET m 2", `0;\["key" "s" "version" 0 "lease" (8999|900\d) .*`},
			{`SPACE.READ db1 KEY s;SPACE.QUERY db1 WHERE "m='2'";SPACE.COUNT db1 WHERE "m='2'"`, `\["key" "s" .*;\[\["key" "s" .*;1`},
		} {
			p.expect(step[0], step[1])
		}
		if reply, _ := p.call("MSET", "b", "1", "big", strings.Repeat("x", space.MaxEventualBytes+1)); !strings.Contains(reply, "nothing was changed") {
			t.Errorf("MSET with a value that is too large: %s", reply)
		}

		p.expect("DUMP a", `(?s)".*"`)
		w := rdb.NewPayloadWriter(rdb.String, structure.Root{})
		w.Add(structure.Element{Value: []byte("v")})
		payload, err := w.Finish()
		accesstest.Must(t, err)
		for _, name := range []string{"RESTORE", "RESTORE-ASKING"} {
			p.sent[commandTable.Find([]byte(name))] = true
			if reply, _ := p.call(name, "r", "0", string(payload), "REPLACE"); reply != "+OK" {
				t.Errorf("%s with REPLACE: %s", name, reply)
			}
			if reply, _ := p.call(name, "r2", "0", string(payload)); !strings.Contains(reply, "eventual") {
				t.Errorf("%s without REPLACE: %s", name, reply)
			}
		}
		p.expect("GET r;DEL r r2", `"v";1`)

		p.refuseStructures(`-ERR .*(is eventual|cannot hold).*`)
		const state = "MGET a b old {a}2;TTL a;HGETALL h;HGETALL s;DBSIZE"
		before := p.ask(state)
		token := space.Token{Epoch: 1, Number: 1}.String()
		for _, line := range []string{
			"SET b 1 NX", "SET a 1 XX", "SET a 1 XX PXAT 1", "SET a 1 GET", "SETNX b 1", "GETSET a 1", "GETDEL a", "HSETNX h y 1",
			"MSETNX b 1", "MSETNX b 1 {a}2 1", "EXPIRE a 5 NX", "PEXPIRE a 5 LT", "EXPIREAT a 5 NX", "PEXPIREAT a 5 NX",
			"RENAME a b", "RENAME a {a}2", "RENAMENX a b", "COPY a b", "COPY a b DB 0", "WATCH a",
			"SPACE.WRITE db1 KEY b NX VALUE 1", "SPACE.WRITE db1 KEY old VERSION 1 VALUE 2", "SPACE.CHANGE db1 KEY s IF n='1' SET n 2",
			"SPACE.CHANGE db1 KEY s ADD k 1 MAX 5", "SPACE.CHANGE db1 MATCH {} SET n 2",
			"SPACE.TAKE db1 KEY a", "SPACE.TAKE db1 KEY a WAIT 10", "SPACE.TAKE db1 MATCH {}", "SPACE.TAKE db1 MATCH {} LIMIT 5",
			"SPACE.CLAIM db1 KEY a", "SPACE.CLAIM db1 MATCH {}",
			"SPACE.ACK db1 a " + token, "SPACE.NACK db1 a " + token, "SPACE.EXTEND db1 a " + token,
		} {
			p.expect(line, refusedAsEventual)
		}
		for _, queued := range []string{"INCR a", "INCR a;SET {a}2 1", "INCR a;SET b 1", "GET a;GET b", "GETSET a 1"} {
			p.expect("MULTI;"+queued+";EXEC", `\+OK(;\+QUEUED)+;`+refusedAsEventual)
		}
		connectTo(t, CommandsConfig{Grid: c.Member(2), AtomicMSET: true}).expect("SELECT 1;MSET a 1 {a}2 1", `\+OK;`+refusedAsEventual)
		p.expect(state, regexp.QuoteMeta(before))
		p.expect("KEYS *", `-CLUSTERDOWN.*`)
		for name, spec := range commandTable.byName {
			// The keys of these commands name no entry of the database.
			elsewhere := spec.Group == pubsubGroup ||
				slices.Contains([]string{"space.call", "space.lock", "space.renew", "space.unlock", "space.holders", "space.leader", "space.allow"}, name)
			if spec.Keys.First > 0 && !p.sent[spec] && !elsewhere {
				t.Errorf("%s is not tried", name)
			}
		}

		other.expect("INCRBY n 2;HSET both g 2;GET a", `2;1;nil`)
		p.expect("INCR n;WAIT 1 100", `1;0`)
		c.Heal()
		p.expect("WAIT 1 0", `1`)
		c.Await("the other member has the writes", func() bool { return other.ask("MGET a n;HGETALL both") == `["22" "3"];["g" "2"]` })
		p.expect("SET last 1;FLUSHDB;DBSIZE", `\+OK;\+OK;0`)
	}, smallGrid)
}

// READONLY and LOCAL read a replicated space from the member's view, which needs no quorum. Other
// reads, and reads of other spaces after READONLY, stay linearizable.
func TestReadsFromTheView(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		p, other := connectTo(t, CommandsConfig{Grid: c.Member(2)}), connectTo(t, CommandsConfig{Grid: c.Member(0)})
		other.expect("SPACE.CREATE db1 MODE replicated;SET a 1;SELECT 1;SET a 1 EX 1000", `.*(;\+OK){3}`)
		p.expect("SELECT 1;READONLY;SET b 1;GET b", `\+OK;\+OK;\+OK;"1"`)
		time.Sleep(time.Second)
		c.Isolate(2)
		time.Sleep(15 * time.Second)
		other.expect("SET a 2", `\+OK`)

		const down, entry = `-CLUSTERDOWN[^;]*`, `\["key" "a" [^;]*"value" "1"\]`
		p.expect("GET a;MGET a none;TTL a;SPACE.READ db1 KEY a", `"1";\["1" nil\];9[78]\d;`+entry)
		p.expect("MGET"+strings.Repeat(" a", bulkKeys+1), `\[("1" ?)+\]`)
		p.expect("WATCH a", down)
		p.expect("SELECT 0;GET a;SPACE.READ default KEY a LOCAL", `\+OK;`+down+`;`+entry)
		p.expect("SELECT 1;READWRITE;GET a", `\+OK;\+OK;`+down)
		p.expect("SPACE.READ db1 KEY a LOCAL;SPACE.QUERY db1 LOCAL", entry+`;\[.*`+entry+`.*\]`)
		p.expect("READONLY;RESET;SPACE.READ db1 KEY a", `\+OK;\+RESET;`+down)
		c.Heal()
	}, smallGrid)
}

// A member of a secured grid checks the rules on reads from its views. Cut off, it serves eventual
// spaces until their offline time is over, and other spaces for ten seconds.
func TestRightsOnAMemberThatIsCutOff(t *testing.T) {
	certs := t.TempDir()
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		logIn := func(name, rules string) *portClient {
			p := connectTo(t, CommandsConfig{Grid: c.Member(2)})
			p.expect("AUTH "+accesstest.Add(t, c.Member(0), name, rules), `\+OK`)
			return p
		}
		const down, denied = `-CLUSTERDOWN[^;]*`, `-NOPERM[^;]*`
		root, reader, ann := logIn("root", "admin"), logIn("reader", "read:db1"), logIn("ann", "write:db1:mine:* read:db3:mine:*")
		root.expect("SPACE.CREATE db1 MODE eventual OFFLINEFOR 40000;SPACE.CREATE db2 MODE eventual OFFLINEFOR 0;SPACE.CREATE db3 MODE replicated", `[^-]*`)
		root.expect("SELECT 3;MSET mine:1 1 theirs 1;SELECT 1;MSET mine:1 1 theirs 1;WAIT 1 0", `(\+OK;){4}1`)
		time.Sleep(time.Second)
		const own = `\[\["key" "mine:1" [^\]]*\]\]`
		ann.expect("SELECT 3;READONLY;GET mine:1;GET theirs", `\+OK;\+OK;"1";`+denied)
		ann.expect("SPACE.READ db3 KEY theirs LOCAL;SPACE.QUERY db3 LOCAL", denied+";"+own)
		served := func() {
			t.Helper()
			reader.expect("SELECT 1;GET theirs;SET theirs 2;DEL theirs", `\+OK;"1";`+denied+";"+denied)
			ann.expect("SELECT 1;SET mine:1 2;GET mine:1;GET theirs;SET theirs 2", `\+OK;\+OK;"2";`+denied+";"+denied)
			ann.expect("SPACE.QUERY db1;SPACE.READ db1 KEY theirs;SPACE.COUNT db1", own+";"+denied+";"+denied)
			root.expect("SELECT 1;SET x 1;GET x;DEL x", `\+OK;\+OK;"1";1`)
		}
		served()
		c.Isolate(2)
		time.Sleep(5 * time.Second)
		root.expect("READONLY;SELECT 2;SET x 1;SELECT 3;GET theirs", `(\+OK;){4}"1"`)
		time.Sleep(7 * time.Second)
		root.expect("GET theirs;SELECT 2;GET x;SET x 2;SPACE.DROP db1 YES", down+`;\+OK(;`+down+`){3}`)
		served()
		time.Sleep(30 * time.Second)
		root.expect("GET theirs;SET x 1;SPACE.QUERY db1", down+`(;`+down+`){2}`)
		c.Heal()
		c.Await("the member serves again", func() bool { return root.ask("GET theirs") == `"1"` })
	}, smallGrid, gridtest.WithConfig(func(c *grid.Config) { c.Security = &grid.Security{Certs: certs, NewAuthority: true} }))
}
