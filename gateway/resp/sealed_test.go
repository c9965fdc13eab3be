package resp

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
	"github.com/spacegrid/spacegrid/internal/proof/respclient"
	"github.com/spacegrid/spacegrid/internal/proof/sitetest"
)

// servedWhileSealed has the commands that neither show nor change entries or channels. A container stands for its subcommands.
const servedWhileSealed = `acl asking auth client cluster command config debug discard echo hello info latency lolwut module monitor multi
	ping quit readonly readwrite reset role select sentinel slowlog time unwatch unsubscribe punsubscribe sunsubscribe wait waitaof
	object|freq space.describe space.list script function|kill function|stats`

const sealedScript = "return(redis.call('GET',KEYS[1]))"

// sealedSamples replaces the samples that do not reach the data. A space within an argument is written as ~.
var sealedSamples = map[string]string{
	"eval": "EVAL " + sealedScript + " 1 k", "eval_ro": "EVAL_RO " + sealedScript + " 1 k",
	"evalsha": "EVALSHA $sha 1 k", "evalsha_ro": "EVALSHA_RO $sha 1 k",
	"fcall": "FCALL get 1 k", "fcall_ro": "FCALL_RO get 1 k", "exec": "MULTI;GET k;GET l;EXEC",
	"function|delete": "FUNCTION DELETE lib", "function|restore": "FUNCTION RESTORE $dump FLUSH",
	"function|load": "FUNCTION LOAD REPLACE #!lua~name=lib\n" +
		"redis.register_function{function_name='get',flags={'no-writes'},callback=function(KEYS)" + sealedScript + "end}",
	"space.ack": "SPACE.ACK default k 1-1", "space.nack": "SPACE.NACK default k 1-1", "space.extend": "SPACE.EXTEND default k 1-1",
	"space.alter": "SPACE.ALTER default INDEX n n", "space.drop": "SPACE.DROP default YES",
	"space.renew": "SPACE.RENEW l $lock", "space.unlock": "SPACE.UNLOCK l $lock",
}

// sealedPort is a Redis port whose site can be replaced.
type sealedPort struct {
	t    *testing.T
	g    *grid.Grid
	addr string
	// values has what stands for an argument that begins with $.
	values map[string]string
}

func openSealedPort(t *testing.T) sealedPort {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	accesstest.Must(t, err)
	g, err := grid.Open(t.Context(), grid.Config{Partitions: 4, RESP: l.Addr().String()})
	accesstest.Must(t, err)
	s := New(Config{Handler: NewCommands(CommandsConfig{Grid: g})})
	go s.Serve(l)
	t.Cleanup(func() { accesstest.Must(t, errors.Join(s.Close(), g.Close())) })
	return sealedPort{t, g, l.Addr().String(), map[string]string{}}
}

// send opens a connection, sends commands that are separated by ; and returns their replies.
func (p sealedPort) send(line string) (replies []respclient.Reply, in *bufio.Reader) {
	p.t.Helper()
	nc, err := net.Dial("tcp", p.addr)
	accesstest.Must(p.t, err)
	p.t.Cleanup(func() { nc.Close() })
	accesstest.Must(p.t, nc.SetDeadline(time.Now().Add(time.Minute)))
	var commands [][]string
	for command := range strings.SplitSeq(line, ";") {
		args := strings.Split(command, " ")
		for i, arg := range args {
			args[i] = cmp.Or(p.values[arg], strings.ReplaceAll(arg, "~", " "))
		}
		commands = append(commands, args)
	}
	in = bufio.NewReader(nc)
	if replies, err = respclient.Exchange(nc, in, commands...); err != nil {
		p.t.Fatalf("%.80s: %v", line, err)
	}
	return replies, in
}

// A replaced site refuses every command of the table that is not listed as harmless, and the reads that take a snapshot or a view.
func TestASealedSiteRefusesEveryCommand(t *testing.T) {
	p := openSealedPort(t)
	for _, def := range []space.Definition{{Name: accesstest.Space}, {Name: "db1", Mode: space.Replicated}, {Name: "db2", Mode: space.Eventual}} {
		_, err := p.g.CreateSpace(t.Context(), def)
		accesstest.Must(t, err)
	}
	p.send("SET k old;SELECT 1;SET k old;READONLY;GET k;SELECT 2;SET k old")
	made, _ := p.send("SCRIPT LOAD " + sealedScript + ";" + sealedSamples["function|load"] + ";FUNCTION DUMP;SPACE.LOCK l")
	if slices.ContainsFunc(made, respclient.Reply.Failed) {
		t.Fatal(made)
	}
	p.values["$sha"], p.values["$dump"], p.values["$lock"] = made[0].Text, made[2].Text, made[3].Items[1].Text
	accesstest.Must(t, p.g.Sync(t.Context())) // a sealed site would not commit the pending write
	sitetest.Replace(t, p.g)

	var keys strings.Builder
	for i := range 6000 {
		fmt.Fprint(&keys, " k", i)
	}
	lines := []string{
		"MGET" + keys.String(), "SELECT 1;READONLY;GET k", "SELECT 2;GET k", "SELECT 2;KEYS *", "SELECT 2;DBSIZE",
		"SPACE.QUERY default ALLOWSCAN CONSISTENT", "SPACE.QUERY default ALLOWSCAN LOCAL", "SPACE.QUERY db1 ALLOWSCAN LOCAL",
		"SPACE.COUNT default ALLOWSCAN CONSISTENT", "CONFIG SET maxmemory 100mb maxmemory-policy allkeys-lru",
	}
	harmless := strings.Fields(servedWhileSealed)
	for spec := range NewCommands(CommandsConfig{Grid: p.g}).actions {
		container, sub, _ := strings.Cut(spec.Name, "|")
		switch {
		case slices.Contains(harmless, container), slices.Contains(harmless, spec.Name), sub == "help":
		case sealedSamples[spec.Name] != "":
			lines = append(lines, sealedSamples[spec.Name])
		default:
			lines = append(lines, strings.ReplaceAll(sampleOf(spec, "k"), "0.001", "0"))
		}
	}
	slices.Sort(lines)
	for _, line := range lines {
		replies, _ := p.send(line)
		if last := replies[len(replies)-1]; !last.Failed() || !strings.Contains(last.Text, "site east is sealed") {
			t.Errorf("%.80s: %v", line, last)
		}
	}
}

// A replaced site ends blocking commands, disconnects its subscribers, invalidates the caches of its clients, and names no master.
func TestASealedSiteSendsItsClientsAway(t *testing.T) {
	p := openSealedPort(t)
	const ask = "SENTINEL GET-MASTER-ADDR-BY-NAME mymaster"
	if replies, _ := p.send(ask); replies[0].Failed() {
		t.Fatalf("before the seal: %v", replies[0])
	}
	_, subscriber := p.send("SUBSCRIBE news")
	_, cache := p.send("HELLO 3;CLIENT TRACKING ON;GET k")
	blocked, err := net.Dial("tcp", p.addr)
	accesstest.Must(t, err)
	defer blocked.Close()
	accesstest.Must(t, blocked.SetDeadline(time.Now().Add(time.Minute)))
	fmt.Fprint(blocked, "BLPOP jobs 0\r\n")
	for waits := false; !waits; time.Sleep(time.Millisecond) {
		replies, _ := p.send("INFO clients")
		waits = strings.Contains(replies[0].Text, "blocked_clients:1")
	}
	sitetest.Replace(t, p.g)

	if reply, err := respclient.Read(bufio.NewReader(blocked)); !strings.HasPrefix(reply.Text, "CLUSTERDOWN The site east is sealed") {
		t.Errorf("the blocked client: %v, %v", reply, err)
	}
	if _, err := io.ReadAll(subscriber); err != nil {
		t.Errorf("the subscriber stays connected: %v", err)
	}
	for line := ""; line != "invalidate\r\n"; {
		if line, err = cache.ReadString('\n'); err != nil {
			t.Fatalf("the cache is not invalidated: %v", err)
		}
	}
	if replies, _ := p.send(ask); !replies[0].Failed() {
		t.Errorf("it names the master %v", replies[0])
	}
}
