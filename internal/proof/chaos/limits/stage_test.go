//go:build proof

package limits

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab/labtest"
	"github.com/spacegrid/spacegrid/internal/proof/programtest"
	"github.com/spacegrid/spacegrid/internal/status/overview"
	"github.com/spacegrid/spacegrid/internal/sys/budget"
)

const (
	mib = 1 << 20
	// patience bounds every wait. No check depends on a shorter time.
	patience = 3 * time.Minute
	// pipelineBytes is how much a load has in flight.
	pipelineBytes = 2 * mib
)

var (
	enabled   = flag.Bool("limits", false, "fill the memory and the disks of members")
	loads     = flag.String("limits.loads", "values,structures,jobs,scripts,eventual", "the ways in which TestMemoryFillsUp fills the members")
	memoryMiB = flag.Int("limits.memory", 512, "the memory limit of every member, in MiB")
)

func maxMemory() int { return *memoryMiB * mib }

func TestMain(m *testing.M) { labtest.Main(m) }

// stage is a cluster with a Redis client of its first member.
type stage struct {
	*lab.Lab
	t     *testing.T
	redis *redis.Client
	peak  int64       // the most memory that any member has taken so far
	away  *lab.Member // killed on purpose; may be nil
}

func start(t *testing.T, members int, diskBytes int64) *stage {
	t.Helper()
	return startWith(t, lab.Config{Members: members, DiskBytes: diskBytes, Flags: []string{"--max-memory", strconv.Itoa(maxMemory())}})
}

func startWith(t *testing.T, cfg lab.Config) *stage {
	t.Helper()
	if !*enabled {
		t.Skip("it takes -limits")
	}
	if cfg.DiskBytes > 0 {
		programtest.Need(t, "ip", "mkfs.ext4", "mount")
	}
	cfg.Doors = true
	l := labtest.Open(t, cfg)
	if why := l.Rights().Disk; cfg.DiskBytes > 0 && why != "" {
		t.Skip(why)
	}
	labtest.StartWhole(t, l)
	s := &stage{Lab: l, t: t}
	s.redis = s.connect(0)
	return s
}

func (s *stage) connect(db int) *redis.Client {
	c := redis.NewClient(&redis.Options{Addr: s.Door("resp", 0), DB: db, MaxRetries: -1, ReadTimeout: patience, PoolSize: 64})
	s.t.Cleanup(func() { _ = c.Close() })
	return c
}

func (s *stage) must(err error) {
	s.t.Helper()
	labtest.Must(s.t, err)
}

func (s *stage) checkAlive() {
	s.t.Helper()
	for _, m := range s.All() {
		if m != s.away {
			s.must(m.Died())
		}
	}
}

// await fails at once if a member has ended.
func (s *stage) await(what string, done func(context.Context) error) {
	s.t.Helper()
	labtest.Await(s.t, patience, what, func(ctx context.Context) error {
		s.checkAlive()
		return done(ctx)
	})
}

// value returns bytes that depend only on i and do not compress.
func value(i, size int) []byte {
	b := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{byte(i), byte(i >> 8), byte(i >> 16), byte(i >> 24)}).Read(b) // it never fails
	return b
}

func key(i int) string { return fmt.Sprintf("key:%012d", i) }

func isOOM(err error) bool { return err != nil && strings.Contains(err.Error(), "OOM ") }

// isOutage reports whether a command has met an election or a timeout, as happens on a busy machine.
func isOutage(err error) bool {
	return err != nil && slices.ContainsFunc([]string{"INDETERMINATE", "CLUSTERDOWN", "TRYAGAIN"}, func(word string) bool {
		return strings.Contains(err.Error(), word)
	})
}

// do sends a command that may be repeated, until it meets no outage.
func (s *stage) do(c *redis.Client, args ...any) (reply *redis.Cmd) {
	s.t.Helper()
	s.await(fmt.Sprint(args[0]), func(context.Context) error {
		if reply = c.Do(s.t.Context(), args...); isOutage(reply.Err()) {
			return reply.Err()
		}
		return nil
	})
	return reply
}

// fill sends up to most commands of about size bytes, in pipelines, until one is refused for lack of room. It returns
// the numbers of those that were acknowledged, and of those that were refused.
func (s *stage) fill(c *redis.Client, most, size int, command func(i int) []any) (acked, refused []int) {
	s.t.Helper()
	for from := 0; from < most && len(refused) == 0; {
		pipe, to := c.Pipeline(), min(from+min(pipelineBytes/size, 2000), most)
		for i := from; i < to; i++ {
			pipe.Do(s.t.Context(), command(i)...)
		}
		replies, _ := pipe.Exec(s.t.Context()) // each reply has its error
		for i, reply := range replies {
			switch err := reply.Err(); {
			case err == nil:
				acked = append(acked, from+i)
			case isOOM(err):
				refused = append(refused, from+i)
			case !isOutage(err):
				s.t.Fatalf("command %d: %v; %v", from+i, err, s.Died())
			}
		}
		s.checkAlive()
		from = to
	}
	return acked, refused
}

func set(size int) func(int) []any {
	return func(i int) []any { return []any{"SET", key(i), value(i, size)} }
}

// verify checks that every acknowledged value is there, and no refused one.
func (s *stage) verify(acked, refused []int, size int) {
	s.t.Helper()
	for batch := range slices.Chunk(acked, pipelineBytes/size) {
		args := []any{"MGET"}
		for _, i := range batch {
			args = append(args, key(i))
		}
		values, err := s.do(s.redis, args...).StringSlice() // it fails at a nil
		s.must(err)
		for at, i := range batch {
			if values[at] != string(value(i, size)) {
				s.t.Fatalf("%s was acknowledged, and has other content", key(i))
			}
		}
	}
	for _, i := range refused {
		if err := s.do(s.redis, "GET", key(i)).Err(); !errors.Is(err, redis.Nil) {
			s.t.Fatalf("%s was refused, and reads as %v", key(i), err)
		}
	}
}

// awaitRoom waits until the members have room and a write succeeds, and returns how long that took.
func (s *stage) awaitRoom() time.Duration {
	s.t.Helper()
	began := time.Now()
	s.await("writes resume", func(ctx context.Context) error {
		for _, m := range s.All() {
			if l := s.limitsOf(m); l.Memory > budget.Normal || l.Disk >= budget.Full {
				return fmt.Errorf("%s: %+v", m.Name(), l)
			}
		}
		return errors.Join(s.redis.Set(ctx, "probe", "x", 0).Err(), s.redis.Del(ctx, "probe").Err())
	})
	return time.Since(began).Round(100 * time.Millisecond)
}

func (s *stage) limitsOf(m *lab.Member) overview.Limits {
	s.t.Helper()
	var sample overview.Sample
	s.await("a sample", func(ctx context.Context) error { return m.Ask(ctx, "sample", &sample) })
	return sample.Limits
}

// checkPeak fails if a member has ended, or has ever been larger than its limit. It leaves out the pages of the
// program's file, which a container drops before it kills. It returns the peak in MiB.
func (s *stage) checkPeak() int64 {
	s.t.Helper()
	s.checkAlive()
	for _, m := range s.All() {
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", m.PID()))
		s.must(err)
		field := func(name string) int64 {
			kib, err := strconv.ParseInt(string(regexp.MustCompile(name + `:\s*(\d+) kB`).FindSubmatch(status)[1]), 10, 64)
			s.must(err)
			return kib << 10
		}
		peak := field("VmHWM") - field("RssFile")
		if peak > max(int64(maxMemory()), s.peak) {
			s.t.Errorf("%s has taken %d MiB", m.Name(), peak/mib)
		}
		s.peak = max(s.peak, peak)
	}
	return s.peak / mib
}

// sizeOf returns the bytes of the files below a directory.
func sizeOf(dir string) (bytes int64) {
	_ = filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error { // files come and go
		if err == nil {
			if info, err := d.Info(); err == nil {
				bytes += info.Size()
			}
		}
		return nil
	})
	return bytes
}
