package folder

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// TestLogsTakeTheRoomTheyNeed: of the logs that a young store has, only the one that
// is written to has room beyond its end.
func TestLogsTakeTheRoomTheyNeed(t *testing.T) {
	cfg := config(vfs.Default)
	cfg.Dir = t.TempDir()
	f, err := Open(cfg, &pebble.Options{MemTableSize: 64 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer mustClose(t, f)
	value := strings.Repeat("x", 64<<10)
	for i := range 64 { // 4 MiB: several buffers, none of them flushed yet
		if err := set(f, strconv.Itoa(i), value); err != nil {
			t.Fatal(err)
		}
	}
	logs, err := filepath.Glob(filepath.Join(cfg.Dir, "*.log"))
	if err != nil || len(logs) < 3 {
		t.Fatalf("logs %v, %v: there should be several", logs, err)
	}
	spare := 0
	for _, path := range logs {
		info, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		taken := info.Sys().(*syscall.Stat_t).Blocks * 512
		if taken > info.Size()+1<<20 {
			spare++
		}
	}
	switch spare {
	case 0:
		t.Skip("this file system takes no room ahead")
	case 1:
	default:
		t.Errorf("%d of %d logs have a megabyte or more that they do not use", spare, len(logs))
	}
}
