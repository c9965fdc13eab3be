//go:build proof

package redisdata

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab/labtest"
	"github.com/spacegrid/spacegrid/internal/proof/redistest"
	"github.com/spacegrid/spacegrid/internal/sys/process"
)

var keys = flag.Int("redisdata.keys", 10_000, "the keys of the larger dump; the smaller has a tenth")

// maxGrowth is how much more memory the importer may take for ten times the keys, in bytes. A small dump does not fill its batches.
const maxGrowth = 24 << 20

func TestMain(m *testing.M) { labtest.Main(m) }

// Keys of every type, with expiries and consumer groups, go from a server into three members and back, equal. The members
// have one group for Redis, and three for Valkey. The importer's memory does not grow with the keys, nor with the size of one.
func TestThereAndBack(t *testing.T) {
	redistest.Each(t, func(t *testing.T, program string) {
		from := redistest.Start(t, program, "")
		l := labtest.Open(t, lab.Config{Members: 3, Groups: map[string]int{redistest.Valkey: 3}[program], Doors: true, DiskBytes: -1})
		labtest.StartWhole(t, l)
		var peaks []int64
		for _, n := range []int{*keys / 10, *keys} {
			from.Do("FLUSHALL")
			from.FillEncodings(max(n/10, 200))
			from.FillKeys(n)
			peaks = append(peaks, command(t, l, fmt.Sprintf("import of %d keys", n), "import", from.Save()))
		}
		if peaks[1] > peaks[0]+maxGrowth {
			t.Errorf("the importer's memory has grown from %d to %d bytes", peaks[0], peaks[1])
		}
		n, skew := redistest.Compare(from.Conn, redistest.Dial(t, l.Door("resp", 1)))
		t.Logf("%d keys are equal in the grid; expiries differ by at most %v", n, skew)

		file := filepath.Join(t.TempDir(), "back.rdb")
		command(t, l, "export", "export", file)
		n, skew = redistest.Compare(from.Conn, redistest.Start(t, program, file).Conn)
		t.Logf("%d keys are equal in a server that has loaded the export; expiries differ by at most %v", n, skew)
	})
}

// command runs a command line on a file, and returns its peak memory in bytes. It samples that, because the figure that
// the kernel reports at the exit includes the memory of this process.
func command(t *testing.T, l *lab.Lab, what, verb, file string) (peak int64) {
	began := time.Now()
	p, err := process.Start(verb, filepath.Join(t.TempDir(), "log"), nil, l.Binary(), verb, file, "--addr", l.Member(0).Addr(), "--timeout=5m")
	labtest.Must(t, err)
	defer p.Kill()
	for ; p.Running(); time.Sleep(5 * time.Millisecond) {
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.PID())) // it may have ended
		var kib int64
		if _, rest, found := strings.Cut(string(status), "VmHWM:"); found {
			_, err := fmt.Sscan(rest, &kib)
			labtest.Must(t, err)
		}
		peak = max(peak, kib<<10)
	}
	if p.ExitCode() != 0 {
		t.Fatalf("%s: %v: %s", what, p.Err(), p.Tail())
	}
	info, err := os.Stat(file)
	labtest.Must(t, err)
	t.Logf("%s: %.1f MiB in %v, with a peak of %d MiB of memory", what, float64(info.Size())/(1<<20), time.Since(began).Round(time.Millisecond), peak>>20)
	return peak
}
