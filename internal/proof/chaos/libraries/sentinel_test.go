//go:build proof

package libraries

import (
	"math"
	"net"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
)

const (
	sentinelSuffix = "-sentinel"
	// masterKills is how often the master is killed, and writesPerPhase how many writes are acknowledged before the
	// first kill, and while a member is dead.
	masterKills, writesPerPhase = 3, 300
)

func (l library) usesSentinel() bool { return strings.HasSuffix(l.name, sentinelSuffix) }

// A client in Sentinel mode, with its default settings, writes on while its master is dead, and every write that was
// acknowledged is there in the end.
func TestSentinelClientsFailOver(t *testing.T) {
	if *onRedis {
		t.Skip("SKIPPED: redis-server is no sentinel")
	}
	for _, l := range libraries {
		if l.usesSentinel() {
			t.Run(l.name, func(t *testing.T) { writeThroughKills(t, l) })
		}
	}
}

func writeThroughKills(t *testing.T, l library) {
	members, addresses := startServers(t)
	j := &jobLedger{t: t, acknowledged: map[string]bool{}, done: map[string]bool{}}
	writer := l.start(t, strings.Join(addresses, ","), "produce", "0", strconv.Itoa(math.MaxInt32))
	j.longestPause(writer, writesPerPhase)
	var pauses []time.Duration
	for range masterKills {
		victim := members.Member(slices.Index(addresses, masterAddress(t, addresses[0])))
		j.skipBacklog(writer)
		victim.Kill()
		pauses = append(pauses, j.longestPause(writer, writesPerPhase).Round(time.Millisecond))
		must(t, victim.Start())
		whole := make(chan error, 1)
		go func() { whole <- members.AwaitWhole(t.Context()) }()
		for len(whole) == 0 {
			j.longestPause(writer, writesPerPhase)
		}
		must(t, <-whole)
	}
	writer.Kill()
	client := redis.NewClient(&redis.Options{Addr: addresses[0]})
	defer client.Close()
	if copies, err := client.Do(t.Context(), "WAITAOF", 1, 1, 0).Int64Slice(); !slices.Equal(copies, []int64{1, 1}) {
		t.Errorf("WAITAOF: %v, %v", copies, err)
	}
	// Reports that come in a burst may be missed. So every earlier write is read too, and each absent one needs an error.
	for n, absent, left := 0, 0, len(j.acknowledged); left > 0; n++ {
		number := strconv.Itoa(n)
		if j.acknowledged[number] {
			left--
		}
		if value, err := client.Get(t.Context(), l.name+":"+number).Result(); value != number {
			if absent++; j.acknowledged[number] || absent > len(j.refusals) {
				t.Fatalf("write %d is lost: it reads as %q, %v", n, value, err)
			}
		}
	}
	t.Logf("%s: %d writes acknowledged, none lost; the longest pause after each kill: %v; %d errors %.300q",
		l.name, len(j.acknowledged), pauses, len(j.refusals), j.refusals)
}

// masterAddress returns the address that a member names as the master.
func masterAddress(t *testing.T, member string) string {
	sentinel := redis.NewSentinelClient(&redis.Options{Addr: member})
	defer sentinel.Close()
	address, err := sentinel.GetMasterAddrByName(t.Context(), "mymaster").Result()
	must(t, err)
	return net.JoinHostPort(address[0], address[1])
}

// skipBacklog records the reports that have piled up, so that the next ones are of later writes.
func (j *jobLedger) skipBacklog(writer *lab.Process) {
	for len(writer.Lines()) > 0 {
		j.record(<-writer.Lines())
	}
}

// longestPause records reports until n more writes are acknowledged, and returns the longest wait for one.
func (j *jobLedger) longestPause(writer *lab.Process, n int) (longest time.Duration) {
	for range n {
		before, began := len(j.acknowledged), time.Now()
		for len(j.acknowledged) == before {
			select {
			case line, open := <-writer.Lines():
				if j.record(line); !open {
					j.t.Fatal("the client has ended")
				}
			case <-time.After(time.Until(began.Add(roundTime))):
				j.t.Fatalf("no write was acknowledged for %v; the errors: %.1000q", roundTime, j.refusals)
			}
		}
		longest = max(longest, time.Since(began))
	}
	return longest
}
