//go:build proof

package limits

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/spacegrid/spacegrid/internal/disk/folder"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab/labtest"
)

// Three equal disks fill up. Writes are refused and no member ends. One restarts after something else has taken the
// rest of its disk. Deletes free space, writes resume, and nothing that was acknowledged is lost.
func TestDisksFillUp(t *testing.T) {
	const size, diskBytes = 100_000, 1 << 30
	s := start(t, 3, diskBytes)
	acked, refused := s.fill(s.redis, diskBytes/size, size, set(size))
	m := s.Member(1)
	free, _ := folder.Room(nil, m.Dir())
	t.Logf("refused at %d MiB of data, with %d MiB free: %+v", len(acked)*size/mib, free/mib, s.limitsOf(m))
	if len(refused) == 0 {
		t.Fatal("nothing was refused")
	}

	m.Kill()
	filler := filepath.Join(m.Disk(), "filler")
	free, _ = folder.Room(nil, m.Dir())
	_, err := labtest.Run(t.Context(), "fallocate", "-l", strconv.FormatUint(free-mib/2, 10), filler)
	s.must(err)
	labtest.StartWhole(t, s.Lab)
	s.verify(acked, refused, size)
	if err := s.do(s.redis, "SET", "probe", "x").Err(); !isOOM(err) {
		t.Fatalf("a write while a voter's disk is full: %v", err)
	}

	kept := acked[:len(acked)/10]
	for _, i := range acked[len(kept):] {
		s.must(s.do(s.redis, "DEL", key(i)).Err())
	}
	t.Logf("writes resumed %v after nine tenths were deleted", s.awaitRoom())
	s.must(os.Remove(filler))
	s.checkPeak()
	s.KillAll()
	labtest.StartWhole(t, s.Lab)
	s.verify(kept, refused, size)
}
