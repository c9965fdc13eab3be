package folder

import (
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// A folder is open once in a process, however its path is spelt.
func TestOneFolderByTwoPaths(t *testing.T) {
	root := t.TempDir()
	t.Chdir(root)
	if err := os.Symlink("things", "link"); err != nil {
		t.Fatal(err)
	}
	paths := []string{"things", filepath.Join(root, "things"), "link"}
	cfg := config(nil)
	for _, cfg.Dir = range paths {
		f, err := open(cfg)
		if err != nil {
			t.Fatal(err)
		}
		again := cfg
		for _, again.Dir = range paths {
			if _, err := open(again); !errors.Is(err, ErrLocked) {
				t.Fatalf("opening %s while %s is open: %v", again.Dir, cfg.Dir, err)
			}
		}
		mustClose(t, f)
	}
}

// A new data directory is its owner's alone, and is still there after a loss of power.
func TestNewDataFolder(t *testing.T) {
	fsys := vfs.NewCrashableMem()
	if err := MakePrivate(fsys, "/new/data/m1"); err != nil {
		t.Fatal(err)
	}
	if _, err := fsys.CrashClone(vfs.CrashCloneCfg{}).Stat("/new/data/m1"); err != nil {
		t.Error(err)
	}
	path := filepath.Join(t.TempDir(), "data", "m1")
	if err := MakePrivate(nil, path); err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o700 {
		t.Errorf("the folder is %v, %v", info, err)
	}
}

type noUsageFS struct{ vfs.FS }

func (noUsageFS) GetDiskUsage(string) (vfs.DiskUsage, error) { return vfs.DiskUsage{}, syscall.EIO }

// A disk that does not say how full it is has not failed.
func TestUnknownUsageIsNoFailure(t *testing.T) {
	f := mustOpen(t, noUsageFS{vfs.NewMem()})
	if err := errors.Join(set(f, "a", "1"), f.Flush(), set(f, "b", "2")); err != nil {
		t.Fatal(err)
	}
	mustClose(t, f)
}

// Pebble's watcher of the disk does not wait for a log that hangs with that disk.
func TestSlowDiskDoesNotWaitForTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, w := io.Pipe()
		cfg := config(vfs.NewMem())
		cfg.Logger = slog.New(slog.NewTextHandler(w, nil))
		events := newFailure(&cfg).events()
		for range 2 {
			for range 3 {
				events.DiskSlow(pebble.DiskSlowInfo{Path: "000001.log"})
			}
			line := make([]byte, 1024)
			if n, _ := r.Read(line); !strings.Contains(string(line[:n]), "disk is slow") {
				t.Errorf("the log has %q", line[:n])
			}
			synctest.Wait()
		}
	})
}
