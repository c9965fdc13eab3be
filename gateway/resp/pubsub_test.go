package resp

import (
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
	"github.com/spacegrid/spacegrid/internal/entry/structop"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
)

// pushes returns all that arrives until the connection has been quiet for a second, in simulated time.
func (p *portClient) pushes() (all []string) {
	defer p.SetReadDeadline(time.Time{})
	for {
		_ = p.SetReadDeadline(time.Now().Add(time.Second))
		text, err := showReply(p.r)
		if err != nil {
			return all
		}
		all = append(all, text)
	}
}

// expectPushes matches pushes, joined by semicolons, against a regular expression.
func (p *portClient) expectPushes(want string) {
	p.t.Helper()
	if got := strings.Join(p.pushes(), ";"); !regexp.MustCompile("^(" + want + ")$").MatchString(got) {
		p.t.Errorf("pushes %s, want %s", got, want)
	}
}

// keyspaceEvents returns the next events on __keyspace@0__:*, in order for each key.
func (p *portClient) keyspaceEvents() string {
	events := map[string][]string{}
	for _, push := range p.pushes() {
		words := strings.Split(push, `"`)
		key := strings.TrimPrefix(words[5], "__keyspace@0__:")
		events[key] = append(events[key], words[7])
	}
	return strings.TrimPrefix(fmt.Sprint(events), "map")
}

// The setting is the grid's. A subscriber on one member gets the events of writes on another under their
// own names, also across partitions, in scripts and under contention. Keys expire without being read,
// and writes from Go get general names.
func TestKeyspaceEventsOfAGrid(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		port := func(i int) *portClient { return connectTo(t, CommandsConfig{Grid: c.Member(i)}) }
		listener, writer := port(0), port(1)
		listener.ask("PSUBSCRIBE __keyspace@0__:*")
		port(2).expect("CONFIG SET notify-keyspace-events KA", `\+OK`)
		synctest.Wait()
		if space.PartitionOf([]byte("a"), 4) == space.PartitionOf([]byte("b"), 4) {
			t.Fatal("the keys are in one partition")
		}
		for _, step := range [][2]string{
			{"SET a 1", "[a:[set]]"},
			{"RENAME a b", "[a:[rename_from] b:[rename_to]]"},
			{"RENAMENX b a", "[a:[rename_to] b:[rename_from]]"},
			{"MULTI;INCR a;HSET b f 1;PEXPIRE b 300;EXEC", "[a:[incrby] b:[hset expire expired]]"},
			{`EVAL "redis.call('APPEND','a',1) redis.call('RENAME','a','b')" 0`, "[a:[append rename_from] b:[rename_to]]"},
			{"FLUSHDB", "[]"},
		} {
			writer.ask(step[0])
			if got := listener.keyspaceEvents(); got != step[1] {
				t.Errorf("%s: %s, want %s", step[0], got, step[1])
			}
		}

		g := c.Member(2)
		def, err := g.Describe(t.Context(), grid.DefaultSpace)
		accesstest.Must(t, err)
		b, push := g.NewBatch(), structop.Op([]byte("list"), &structure.Push{Values: [][]byte{[]byte("x"), []byte("y")}})
		push.Space = def.ID
		b.Set(def.ID, []byte("go"), []byte("1"))
		b.Do(push)
		accesstest.Must(t, g.Run(t.Context(), b))
		if got := listener.keyspaceEvents(); got != "[go:[set] list:[rpush]]" {
			t.Errorf("writes from Go: %s", got)
		}

		var wg sync.WaitGroup
		for i := range 6 {
			p := port(i % 3)
			wg.Go(func() { p.ask(strings.Repeat("MULTI;INCR a;APPEND b x;EXEC;", 3) + "PING") })
		}
		wg.Wait()
		if got, want := listener.keyspaceEvents(), "[a:["+strings.Repeat(" incrby", 18)[1:]+"] b:["+strings.Repeat(" append", 18)[1:]+"]]"; got != want {
			t.Errorf("contended transactions: %s", got)
		}
	}, gridtest.WithConfig(smallGrid))
}

// The setting survives a restart. While it is off, a subscriber does not make the member follow changes.
func TestEventsSettingIsKept(t *testing.T) {
	dir := t.TempDir()
	for _, before := range []string{"", "gxE"} {
		g, err := grid.Open(t.Context(), grid.Config{Dir: dir, Partitions: 1})
		accesstest.Must(t, err)
		h, address := startCommands(t, CommandsConfig{Grid: g})
		p, listener := dialPeer(t, address), dialPeer(t, address)
		if got, want := p.typed(t, "CONFIG GET notify-*"), `["notify-keyspace-events" "`+before+`"]`; got != want {
			t.Errorf("%s, want %s", got, want)
		}
		listener.typed(t, "PSUBSCRIBE *")
		h.feed.mu.Lock()
		if h.feed.live != (before != "") {
			t.Errorf("with %q, the feed is live: %t", before, h.feed.live)
		}
		h.feed.mu.Unlock()
		p.typed(t, "CONFIG SET notify-keyspace-events Egx")
		accesstest.Must(t, g.Close())
	}
}

// cache is a client-side cache of strings, as a library keeps it.
type cache struct {
	*portClient
	values map[string]string
}

// apply handles a push, and reports whether text was one.
func (c *cache) apply(text string) bool {
	keys, ok := strings.CutPrefix(text, `["invalidate" `)
	if keys == "nil]" {
		clear(c.values)
	}
	for key := range strings.SplitSeq(keys, `"`) {
		if ok {
			delete(c.values, key)
		}
	}
	return ok
}

func (c *cache) read(key string) {
	accesstest.Must(c.t, c.send("GET", key))
	for {
		text, err := showReply(c.r)
		accesstest.Must(c.t, err)
		if !c.apply(text) {
			if text[0] != '-' {
				c.values[key] = text
			}
			return
		}
	}
}

// Caches are filled while others write and leaders are killed. After a second of quiet no cached value is
// old. A member that is cut off empties the caches of its clients.
func TestNoCachedValueStaysOld(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		victim := c.Leader("k0")
		here, there := (victim+1)%3, (victim+2)%3
		writer := connectTo(t, CommandsConfig{Grid: c.Member(there)})
		var caches []*cache
		for _, options := range []string{"", "BCAST PREFIX k"} {
			p := connectTo(t, CommandsConfig{Grid: c.Member(here)})
			p.expect("HELLO 3;CLIENT TRACKING ON "+options, `.*;\+OK`)
			caches = append(caches, &cache{p, map[string]string{}})
		}
		const keys = 8
		for round := range 12 {
			if round == 4 {
				c.Kill(victim)
			}
			var wg sync.WaitGroup
			wg.Go(func() {
				for i := range keys / 2 {
					writer.ask(fmt.Sprintf("SET k%d %d", (round+3*i)%keys, round))
				}
			})
			for _, x := range caches {
				wg.Go(func() {
					for i := range keys {
						x.read("k" + strconv.Itoa(i))
					}
				})
			}
			wg.Wait()
			for _, x := range caches {
				for _, push := range x.pushes() {
					x.apply(push)
				}
				for key, cached := range x.values {
					writer.expect("GET "+key, cached)
				}
			}
		}
		caches[0].read("k0")
		c.Isolate(here)
		time.Sleep(3 * feedProbe)
		caches[0].expectPushes(`\["invalidate" nil\]`)
	}, gridtest.WithConfig(smallGrid))
}

// Every command of the table that reads keys has them tracked, and so has a script.
func TestEveryReadIsTracked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := openGrid(t)
		reader, writer := connectTo(t, CommandsConfig{Grid: g}), connectTo(t, CommandsConfig{Grid: g})
		reader.ask("HELLO 3;CLIENT TRACKING ON")
		lines := []string{`EVAL "return redis.call('GET','key')" 0`}
		for _, spec := range commandTable.byName {
			if spec.Flags&ReadOnly != 0 && spec.Keys.First > 0 && spec.Group != Spaces {
				lines = append(lines, sampleOf(spec, "key"))
			}
		}
		for _, command := range lines {
			reader.ask(command)
			writer.ask("MULTI;SET key 1;EXEC;DEL key")
			synctest.Wait()
			if got := reader.ask("PING"); got != `["invalidate" ["key"]]` {
				t.Fatalf("after %s: %s", command, got)
			}
			_, _ = showReply(reader.r)
		}
	})
}

// Pushes reach a connection while one of its commands blocks, and CLIENT LIST and INFO show its state.
func TestPushesWhileBlocked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := openGrid(t)
		p, other := connectTo(t, CommandsConfig{Grid: g}), connectTo(t, CommandsConfig{Grid: g})
		p.expect("HELLO 3;CLIENT TRACKING ON;SUBSCRIBE a;SSUBSCRIBE b;GET k;CLIENT LIST TYPE pubsub;CLIENT LIST TYPE normal;INFO",
			`.*flags=Pt db=0 sub=1 psub=0 ssub=1 .*redir=0 .*;"";.*tracking_clients:1.*pubsub_channels:1.*pubsubshard_channels:1.*tracking_total_keys:1.*`)
		p.expect("MULTI;SUBSCRIBE c;EXEC", `\+OK;-ERR .*MULTI;-EXECABORT.*`)
		accesstest.Must(t, p.send("SPACE.TAKE", "default", "KEY", "job", "WAIT", "60000"))
		other.expect("PUBLISH a 1;SET k 1", `1;\+OK`)
		p.expectPushes(`\["message" "a" "1"\];\["invalidate" \["k"\]\]`)
		other.ask("SET job 1")
		p.expectPushes(`.*"job".*`)
	})
}

// A subscriber that does not read is disconnected, and neither its publisher nor another subscriber waits for it.
func TestSubscriberThatDoesNotRead(t *testing.T) {
	h, address := startCommands(t, CommandsConfig{})
	deaf, reader, publisher := dialPeer(t, address), dialPeer(t, address), dialPeer(t, address)
	deaf.typed(t, "SUBSCRIBE a")
	reader.typed(t, "SUBSCRIBE a")
	payload := strings.Repeat("x", 1<<20)
	for sent, receivers := 0, "2"; receivers != "1"; sent++ {
		var err error
		if receivers, err = publisher.call("PUBLISH", "a", payload); err != nil || sent > 100 {
			t.Fatalf("%s receivers after %d MiB, %v", receivers, sent, err)
		}
		if frame := readFrame(t, reader.r); !strings.HasSuffix(frame, payload+"\r\n") {
			t.Fatalf("%.40q", frame)
		}
	}
	_, _ = io.Copy(io.Discard, deaf.r)
	until(t, h.server.Load(), func(s Stats) bool { return s.Open == 2 && s.SlowReaders == 1 })
}

// The members' answers to SHARDNUMSUB add up to the number of subscribers, as a cluster client expects,
// until a plain client subscribes at a member that does not lead the slot.
func TestShardCounts(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		var ports []*portClient
		for i := range 3 {
			ports = append(ports, connectTo(t, CommandsConfig{Grid: c.Member(i), Self: c.Name(i)}))
			ports[i].ask("HELLO 3")
		}
		leader, other := ports[c.Leader("room")], ports[(c.Leader("room")+1)%3]
		leader.ask("SSUBSCRIBE room")
		leader.expect("PUBSUB SHARDNUMSUB room", `\["room" 1\]`)
		other.expect("PUBSUB SHARDNUMSUB room", `\["room" 0\]`)
		other.expect("SSUBSCRIBE room;PUBSUB SHARDNUMSUB room", `.*;\["room" 2\]`)
	}, gridtest.WithConfig(func(c *grid.Config) { smallGrid(c); c.RESP = c.Name + ":7379" }))
}

// In a secured grid, ACL SETUSER grants channels, a revocation disconnects, and neither events nor
// invalidations name a key that the user may not read.
func TestChannelsOfUsers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, _ := accesstest.Open(t, grid.Config{})
		root, ann := connectTo(t, CommandsConfig{Grid: g}), connectTo(t, CommandsConfig{Grid: g})
		root.ask("AUTH " + accesstest.Add(t, g, "root", "admin") + ";HELLO 3;SUBSCRIBE secret;CONFIG SET notify-keyspace-events E$")
		token := accesstest.Add(t, g, "ann", "")
		root.expect("ACL SETUSER ann ~mine:* &no* +@read;ACL GETUSER ann", `.*"channels": "",.*`)
		root.expect("ACL SETUSER ann ~mine:* &news* &__key* &a?b +@all;ACL GETUSER ann", `.*"channels": "&__key\* &news\*",.*`)
		ann.expect("AUTH "+token+";HELLO 3;SUBSCRIBE news secret;PSUBSCRIBE new*;PUBLISH secret 1;PUBLISH news 1", `\+OK;.*;(-NOPERM[^;]*;){3}0`)
		ann.expect("PUBSUB CHANNELS;PUBSUB NUMSUB secret", `\[\];\["secret" 0\]`)
		ann.expect(`EVAL "return redis.call('PUBLISH','secret',1)" 0`, `-.*no rule.*`)
		ann.ask("SUBSCRIBE __keyevent@0__:set;CLIENT TRACKING ON BCAST")
		root.ask("SET theirs 1;SET mine:1 1")
		ann.expectPushes(`\["message" "__keyevent@0__:set" "mine:1"\];\["invalidate" \["mine:1"\]\]`)
		root.expect("ACL SETUSER ann resetchannels", `\+OK`)
		synctest.Wait()
		if reply, err := ann.call("PING"); err == nil {
			t.Errorf("the subscriber is still connected: %s", reply)
		}
	})
}

// An absolute expiry reads back as it was set, whatever the fraction of the current millisecond.
func TestAbsoluteExpiryIsExact(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := connectTo(t, CommandsConfig{Grid: openGrid(t)})
		for range 5 {
			time.Sleep(700 * time.Microsecond)
			p.ask("SET k 1;PEXPIREAT k 2000000000500")
			time.Sleep(400 * time.Microsecond)
			p.expect("PEXPIRETIME k", "2000000000500")
		}
		p.expect("PEXPIREAT k -9223372036854770000;EXISTS k", "1;0")
	})
}

// BenchmarkPublish measures a pipeline of PUBLISH with one subscriber, beside one of SET.
func BenchmarkPublish(b *testing.B) {
	for _, command := range []string{"SET", "PUBLISH"} {
		b.Run(command, func(b *testing.B) {
			_, address := startCommands(b, CommandsConfig{})
			subscriber, p := dialPeer(b, address), dialPeer(b, address)
			_, _ = subscriber.call("SUBSCRIBE", "a")
			go func() { _, _ = io.Copy(io.Discard, subscriber.r) }()
			const depth = 100
			for pipeline := strings.Repeat(command+" a 0123456789\r\n", depth); b.Loop(); {
				send(b, p, pipeline)
				for range depth {
					if line, err := p.r.ReadSlice('\n'); err != nil || line[0] == '-' || line[1] == '0' {
						b.Fatalf("%s, %v", line, err)
					}
				}
			}
			b.ReportMetric(float64(b.N*depth)/b.Elapsed().Seconds(), "commands/s")
		})
	}
}
