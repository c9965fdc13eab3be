//go:build proof

package limits

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab/labtest"
	"github.com/spacegrid/spacegrid/internal/status/overview"
)

const valueBytes = 16_000

// Three members are filled in five ways, one after the other. Each time writes are refused before a member outgrows its
// limit, and resume once the data is deleted.
func TestMemoryFillsUp(t *testing.T) {
	s := start(t, 3, -1)
	ctx := t.Context()
	s.must(s.redis.Do(ctx, "SPACE.CREATE", "db1", "SHAPE", "any", "MODE", "eventual", "MAXSIZE", 1<<30).Err())
	s.must(s.redis.Do(ctx, "SPACE.CREATE", "db2", "SHAPE", "any").Err())
	for _, load := range []struct {
		name     string
		db, size int
		command  func(i int) []any
	}{
		{"values", 0, valueBytes, set(valueBytes)},
		{"structures", 0, 8000, func(i int) []any {
			return []any{"RPUSH", key(i % 100), value(4*i, 2000), value(4*i+1, 2000), value(4*i+2, 2000), value(4*i+3, 2000)}
		}},
		{"jobs", 2, 8000, func(i int) []any {
			return []any{"SPACE.WRITE", "db2", "KEY", key(i), "FIELDS", "payload", hex.EncodeToString(value(i, 4000))}
		}},
		{"scripts", 0, valueBytes, func(i int) []any {
			return []any{"EVAL", "return redis.call('set', KEYS[1], ARGV[1])", 1, key(i), value(i, valueBytes)}
		}},
		{"eventual", 1, valueBytes, set(valueBytes)},
	} {
		if !strings.Contains(*loads, load.name) {
			continue
		}
		c := s.connect(load.db)
		acked, refused := s.fill(c, 2*maxMemory()/load.size, load.size, load.command)
		if len(refused) == 0 {
			t.Fatalf("%s: nothing was refused", load.name)
		}
		if load.name == "jobs" {
			s.finishJob(key(acked[0]))
		}
		if load.db == 1 {
			s.await("the writes are committed", s.committed(c))
			s.must(s.redis.Do(ctx, "SPACE.DROP", "db1", "YES").Err())
		} else {
			s.must(s.do(c, "FLUSHDB").Err())
		}
		resumed := s.awaitRoom()
		t.Logf("%s: refused at %d MiB of data; memory back to normal %v after the delete; peak so far %d MiB",
			load.name, len(acked)*load.size/mib, resumed, s.checkPeak())
	}
}

// finishJob claims an entry and acknowledges it.
func (s *stage) finishJob(key string) {
	s.t.Helper()
	g := labtest.Dial(s.t, s.Connect)
	claim, err := g.Claim(s.t.Context(), "db2", key, grid.ClaimOptions{})
	s.must(err)
	s.must(claim.Ack(s.t.Context()))
}

func (s *stage) committed(c *redis.Client) func(context.Context) error {
	return func(ctx context.Context) error {
		if n, err := c.Wait(ctx, 1, time.Second).Result(); err != nil || n == 0 {
			return errors.Join(fmt.Errorf("%d replicas have the writes", n), err)
		}
		return nil
	}
}

// Full members stay within their limit while they take snapshots, while one restarts and gets a snapshot on top of
// its own state, and while one joins without data.
func TestFullMembersRestartAndJoin(t *testing.T) {
	s := start(t, 3, -1)
	acked, refused := s.fill(s.redis, maxMemory()/valueBytes, valueBytes, set(valueBytes))
	t.Logf("refused at %d MiB of data; peak %d MiB", len(acked)*valueBytes/mib, s.checkPeak())
	s.away = s.Member(2)
	s.away.Kill()
	// Overwrites of more than half of the data cause a snapshot, after which the log is too short for the third member.
	s.overwrite(acked[:len(acked)*3/4])
	labtest.StartWhole(t, s.Lab)
	s.away = nil
	s.await("the restarted member has caught up", func(ctx context.Context) error { return s.AwaitAligned(ctx, patience) })
	t.Logf("after overwrites and a restart: peak %d MiB", s.checkPeak())
	s.Member(1).Kill()
	s.must(s.Member(1).Wipe())
	labtest.StartWhole(t, s.Lab)
	s.verify(acked, refused, valueBytes)
	t.Logf("after a join: peak %d MiB", s.checkPeak())
}

// A member that was away while the data nearly doubled stays within its limit. Twice its own state would fit, but its
// state and the snapshot together do not.
func TestAMemberThatIsFarBehindCatchesUp(t *testing.T) {
	s := start(t, 3, -1)
	early := maxMemory() * 28 / 100 / valueBytes
	s.fill(s.redis, early, valueBytes, set(valueBytes))
	s.await("the members are level", func(ctx context.Context) error { return s.AwaitAligned(ctx, patience) })
	s.away = s.Member(2)
	s.must(s.away.Stop())
	acked, refused := s.fill(s.redis, maxMemory()/valueBytes, valueBytes, set(valueBytes))
	s.overwrite(acked[:len(acked)*3/4])
	labtest.StartWhole(t, s.Lab)
	s.away = nil
	s.await("the restarted member has caught up", func(ctx context.Context) error { return s.AwaitAligned(ctx, patience) })
	s.verify(acked, refused, valueBytes)
	t.Logf("from %d to %d MiB of data: peak %d MiB", early*valueBytes/mib, len(acked)*valueBytes/mib, s.checkPeak())
}

// overwrite writes the same values again, and waits whenever the memory is critical.
func (s *stage) overwrite(keys []int) {
	s.t.Helper()
	for batch := range slices.Chunk(keys, pipelineBytes/valueBytes) {
		s.await("overwrites", func(context.Context) error {
			if _, refused := s.fill(s.redis, len(batch), valueBytes, func(i int) []any { return set(valueBytes)(batch[i]) }); len(refused) > 0 {
				return errors.New("the memory is critical")
			}
			return nil
		})
	}
}

// Forty scripts that each need 40 MB all succeed, because they wait for each other.
func TestScriptsShareMemory(t *testing.T) {
	s := start(t, 1, -1)
	const script = "local t = {} for i = 1, 40 do t[i] = string.rep(string.char(i), 1e6) end return #t"
	var wg sync.WaitGroup
	for range 40 {
		wg.Go(func() {
			if n, err := s.redis.Eval(t.Context(), script, nil).Int(); n != 40 {
				t.Errorf("%d, %v", n, err)
			}
		})
	}
	wg.Wait()
	t.Logf("peak %d MiB", s.checkPeak())
}

// What overwrites of a little data leave in logs and buffers follows the limit, and none of them is refused.
func TestBuffersFollowTheLimit(t *testing.T) {
	const keys, rounds = 10 * mib / valueBytes, 60
	s := start(t, 1, 2<<30)
	_, refused := s.fill(s.redis, keys*rounds, valueBytes, func(i int) []any { return []any{"SET", key(i % keys), value(i, valueBytes)} })
	if len(refused) > 0 {
		t.Errorf("overwrite %d was refused", refused[0])
	}
	m := s.Member(0)
	t.Logf("needed %d MiB, peak %d MiB, on disk %d MiB", s.limitsOf(m).NeededMemory/mib, s.checkPeak(), sizeOf(m.Dir())/mib)
}

// Entries of several shapes fit, and the log says what each takes of memory and disk.
func TestSizeOfAnEntry(t *testing.T) {
	for _, shape := range []struct {
		name          string
		entries, size int
		command       func(i int) []any
	}{
		{"string of 100 bytes", 400_000, 100, set(100)},
		{"string of 1,000 bytes", 100_000, 1000, set(1000)},
		{"string of 16,000 bytes", 8000, valueBytes, set(valueBytes)},
		{"list element of 100 bytes", 400_000, 100, func(i int) []any { return []any{"RPUSH", key(i % 64), value(i, 100)} }},
		{"sorted set member of 16 bytes", 400_000, 16, func(i int) []any { return []any{"ZADD", key(i % 64), strconv.Itoa(i), key(i)} }},
	} {
		t.Run(shape.name, func(t *testing.T) {
			s := start(t, 1, -1)
			m := s.Member(0)
			before := s.memoryOfEntries()
			if acked, _ := s.fill(s.redis, shape.entries, shape.size, shape.command); len(acked) < shape.entries {
				t.Fatalf("only %d entries fit", len(acked))
			}
			memory := s.memoryOfEntries() - before
			s.must(m.Stop())
			each := func(bytes int64) int64 { return bytes / int64(shape.entries) }
			t.Logf("bytes for each: memory %d, store %d, data directory %d", each(memory), each(sizeOf(m.StoreDir())), each(sizeOf(m.Dir())))
		})
	}
}

// memoryOfEntries returns the bytes that the first member's entries take, by its own count.
func (s *stage) memoryOfEntries() (bytes int64) {
	s.t.Helper()
	time.Sleep(overview.Fresh) // so that the sample is new
	var sample overview.Sample
	s.await("a sample", func(ctx context.Context) error { return s.Member(0).Ask(ctx, "sample", &sample) })
	for _, g := range sample.Groups {
		if g.Content != nil {
			bytes += g.Content.Spaces[grid.DefaultSpace].Bytes
		}
	}
	return bytes
}
