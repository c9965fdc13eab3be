package resp

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/internal/proof/accesstest"
	"github.com/spacegrid/spacegrid/internal/sys/process"
)

// withRedisAddress gives each member an address for Redis clients, whose host is its name.
func withRedisAddress(c *grid.Config) { c.RESP = c.Name + ":7379" }

// masterOf returns the index of the member that a port names as the master, or -1.
func masterOf(p *portClient) int {
	n := 0
	if _, err := fmt.Sscanf(p.ask("SENTINEL GET-MASTER-ADDR-BY-NAME orders"), `["m%d" "7379"]`, &n); err != nil {
		return -1
	}
	return n - 1
}

// A member tells its subscribers of a new master although no client has asked it for one.
func TestUnaskedSentinelAnnounces(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		time.Sleep(30 * time.Second) // the leaders spread out
		old := masterOf(portOf(t, c.Member(0))())
		listener := portOf(t, c.Member((old+1)%3))()
		listener.ask("SUBSCRIBE +switch-master")
		c.Isolate(old)
		accesstest.Must(t, listener.SetReadDeadline(time.Now().Add(time.Minute)))
		if got, err := showReply(listener.r); !strings.Contains(got, "mymaster "+c.Name(old)) {
			t.Errorf("the subscriber got %s, %v", got, err)
		}
	}, withRedisAddress)
}

// All members name the same master. When it is cut off, it names none, and the others tell their subscribers of the
// next one. That holds with one group, with several, and on members that have no replica of the master's group.
func TestSentinelsAgreeAndFailOver(t *testing.T) {
	for _, shape := range []struct{ members, groups int }{{3, 1}, {3, 3}, {5, 5}} {
		gridtest.Run(t, shape.members, func(t *testing.T, c *gridtest.Cluster) {
			var ports, listeners []*portClient
			for member := range shape.members {
				connect := portOf(t, c.Member(member))
				ports, listeners = append(ports, connect()), append(listeners, connect())
			}
			time.Sleep(30 * time.Second) // the leaders spread out
			old := masterOf(ports[0])
			for i, p := range ports {
				if got := masterOf(p); got != old || got < 0 {
					t.Fatalf("member %d names %d, and member 0 names %d", i, got, old)
				}
				p.expect("SENTINEL MASTERS", fmt.Sprintf(`\[\["name" "mymaster" "ip" "m%d" .*"flags" "master" .*"num-other-sentinels" "%d" "quorum" "2"\]\]`, old+1, shape.members-1))
				if got := p.ask("SENTINEL SENTINELS x"); strings.Count(got, `"ip"`) != shape.members-1 || strings.Contains(got, `"ip" "`+c.Name(i)) {
					t.Errorf("the sentinels at member %d: %s", i, got)
				}
				// A client fails if a member that was named as a replica has the role of a master.
				p.expect("ROLE;SENTINEL REPLICAS x;SENTINEL SLAVES x;SENTINEL MASTER x", `\["master" .*;\[\];\[\];.*"num-slaves" "0".*`)
				listeners[i].ask("SUBSCRIBE +switch-master")
			}

			c.Isolate(old)
			for i, listener := range listeners {
				if i == old {
					continue
				}
				for _, name := range []string{"mymaster", "orders", "x"} {
					got, err := showReply(listener.r)
					if want := fmt.Sprintf(`\["message" "\+switch-master" "%s m%d 7379 m[^%[2]d] 7379"\]`, name, old+1); !regexp.MustCompile(want).MatchString(got) {
						t.Errorf("the subscriber at member %d got %s, %v", i, got, err)
					}
				}
			}
			time.Sleep(30 * time.Second)
			ports[old].expect("SENTINEL GET-MASTER-ADDR-BY-NAME x;SENTINEL MASTERS", `-UNAVAILABLE [^;]*;.*"s_down,master,disconnected".*`)
			other := ports[(old+1)%shape.members]
			other.expect("SENTINEL SENTINELS x", `.*"ip" "`+c.Name(old)+`"[^]]*"s_down,sentinel,disconnected".*`)
			if next := masterOf(other); next < 0 || next == old {
				t.Errorf("the master is %d, and was %d", next, old)
			}
		}, withRedisAddress, func(c *grid.Config) { c.Partitions, c.Groups = 10, shape.groups })
	}
}

// A leader without a Redis port is not named, and without a leader nobody is.
func TestChooseMaster(t *testing.T) {
	members := []clusterNode{{name: "a", dead: true}, {name: "b"}, {name: "c"}}
	for leader, want := range map[string]string{"c": "c", "a": "a", "portless": "b", "": ""} {
		if got, ok := chooseMaster(members, leader); got.name != want || got.dead || ok != (want != "") {
			t.Errorf("with the leader %q: %+v, %t, want %q", leader, got, ok, want)
		}
	}
}

// The configured names are listed, the names that clients ask for are bounded, and a member that listens on all
// addresses names the one that the client has reached.
func TestNamesOfTheMaster(t *testing.T) {
	g, err := grid.Open(t.Context(), grid.Config{Name: "m1", Partitions: 1, RESP: ":7379", Logger: quiet()})
	accesstest.Must(t, err)
	t.Cleanup(func() { g.Close() })
	h, address := startCommands(t, CommandsConfig{Grid: g, SentinelNames: []string{"a", "b"}})
	p := &portClient{dialPeer(t, address), t, map[*Spec]bool{}}
	p.expect("SENTINEL MASTERS", `\[\["name" "a" "ip" "127.0.0.1" "port" "7379" .*\] \["name" "b" .*`)
	p.expect("SENTINEL MASTER "+strings.Repeat("x", maxMasterNameBytes+1), `-ERR the name of a master has at most 256 bytes`)
	p.ask(repeated(maxMasterNames+1, "SENTINEL MASTER name#") + ";SENTINEL MASTER name5")
	h.masters.namesMu.Lock()
	defer h.masters.namesMu.Unlock()
	if names := h.masters.names; len(names) != maxMasterNames || names[len(names)-1] != "name5" || slices.Contains(names, "name0") {
		t.Errorf("the names are %v", names)
	}
}

// lettuceChannels are those that Lettuce 7.9 subscribes to at a sentinel.
const lettuceChannels = "+elected-leader +reset-master +switch-master +slave +sdown -sdown fix-slave-config +convert-to-slave +role-change " +
	"+sentinel -odown failover-end failover-end-for-timeout"

// Any user finds the master and hears of changes, and nobody does without a login. Only an operator can announce one.
func TestSweepOfSentinelChannels(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, _ := accesstest.Open(t, grid.Config{Logger: quiet(), RESP: "m1:7379"})
		connect, tally := portOf(t, g), accesstest.Tally(t)
		for _, role := range append(accesstest.Roles(), accesstest.Role{Name: "announcer", Rules: "operate publish:*"}) {
			p := connect()
			role.Enter(t, g, func(token string) { p.ask("AUTH " + token) })
			loggedIn := role.Name != "nobody" && role.Name != "disabled"
			for line, want := range map[string]bool{
				"SENTINEL GET-MASTER-ADDR-BY-NAME x":         loggedIn,
				"SUBSCRIBE +switch-master;UNSUBSCRIBE":       loggedIn,
				"SUBSCRIBE +replica-reconf-done;UNSUBSCRIBE": loggedIn,
				"PUBLISH +switch-master x":                   role.Name == "admin" || role.Name == "announcer",
			} {
				reply := p.ask(line)
				tally(&role, line+": "+reply, want, !strings.HasPrefix(reply, "-"))
			}
			for channel := range strings.FieldsSeq(lettuceChannels) {
				reply := p.ask("SUBSCRIBE " + channel + ";UNSUBSCRIBE")
				tally(&role, channel+": "+reply, loggedIn, !strings.HasPrefix(reply, "-"))
			}
		}
	})
}

// go-redis in Sentinel mode logs in to a secured grid as a user who may only write some keys.
func TestSentinelClientOfASecuredGrid(t *testing.T) {
	address := freeAddresses(t, 1)[0]
	g, _ := accesstest.Open(t, grid.Config{Logger: quiet(), RESP: address})
	l, err := net.Listen("tcp", address)
	accesstest.Must(t, err)
	s := New(Config{Handler: NewCommands(CommandsConfig{Grid: g, Logger: quiet()}), Logger: quiet(), AuthTimeout: time.Hour})
	go s.Serve(l)
	defer s.Close()
	token := accesstest.Add(t, g, "app", "write:default:mine:*")
	client := redis.NewFailoverClient(&redis.FailoverOptions{MasterName: "orders", SentinelAddrs: []string{address}, SentinelPassword: token, Password: token})
	defer client.Close()
	accesstest.Must(t, client.Set(t.Context(), "mine:a", 1, 0).Err())
	if err := client.Set(t.Context(), "theirs", 1, 0).Err(); err == nil || !strings.HasPrefix(err.Error(), "NOPERM") {
		t.Errorf("a write to another key: %v", err)
	}
}

// startSentinel runs a Redis Sentinel that watches a redis-server under the name mymaster, and returns its address.
func startSentinel(t *testing.T) string {
	master, address, dir := startRedis(t), freeAddresses(t, 1)[0], t.TempDir()
	_, port, _ := net.SplitHostPort(address)
	config := fmt.Sprintf("bind 127.0.0.1\nport %s\ndir %s\nsentinel monitor mymaster %s 1\n", port, dir, strings.Replace(master, ":", " ", 1))
	path := filepath.Join(dir, "sentinel.conf")
	accesstest.Must(t, os.WriteFile(path, []byte(config), 0o600))
	server, err := process.StartCommand("redis-sentinel", filepath.Join(dir, "log"), exec.Command("redis-server", path, "--sentinel"))
	accesstest.Must(t, err)
	t.Cleanup(server.Kill)
	for range 3000 {
		if c, err := net.Dial("tcp", address); err == nil {
			c.Close()
			return address
		}
		time.Sleep(10 * time.Millisecond)
	}
	t.Fatal("the sentinel does not answer")
	return ""
}

// The replies have the types that those of Redis Sentinel have, in both protocols, and only fields that it has too.
func TestSentinelAgainstRedis(t *testing.T) {
	sentinel := startSentinel(t)
	_, member := startCommands(t, CommandsConfig{})
	varying := regexp.MustCompile(`"(\d{4,5}|[0-9a-f]{40})"`)
	for proto, pair := range map[int]*regexp.Regexp{2: regexp.MustCompile(`"[a-z-]+" "[^"]*"`), 3: regexp.MustCompile(`"[a-z-]+": "[^"]*"`)} {
		c := dialTwins(t, sentinel, member, strconv.Itoa(proto))
		ask := func(p *peer, line string) string {
			return varying.ReplaceAllString(p.typed(t, "SENTINEL "+line), `"_"`)
		}
		for strings.Contains(ask(c.theirs, "MASTER mymaster"), `""`) { // it has not reached its master yet
			time.Sleep(10 * time.Millisecond)
		}
		for _, line := range []string{"GET-MASTER-ADDR-BY-NAME mymaster", "SENTINELS mymaster", "REPLICAS mymaster", "SLAVES mymaster", "MYID", "MASTER", "NOPE"} {
			if got, want := ask(c.ours, line), ask(c.theirs, line); got != want {
				t.Errorf("RESP%d, %s: %s, Redis answers %s", proto, line, got, want)
			}
		}
		for _, line := range []string{"MASTER mymaster", "MASTERS"} {
			got, want := ask(c.ours, line), ask(c.theirs, line)
			fields := pair.FindAllString(got, -1)
			if got[:3] != want[:3] || len(fields) == 0 || slices.ContainsFunc(fields, func(field string) bool { return !strings.Contains(want, field) }) {
				t.Errorf("RESP%d, %s: %s, Redis answers %s", proto, line, got, want)
			}
		}
	}
}
