package serve

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// Only the logs and the store are set aside. The two newest such directories are kept, and the deletion
// of an older one is reported.
func TestOldDataIsSetAside(t *testing.T) {
	var said strings.Builder
	p := &Process{Out: &said}
	p.Config.Dir = t.TempDir()
	for day := 1; day <= 3; day++ {
		for _, name := range []string{"raft", "store", "certs", "left-by-hand"} {
			if err := os.MkdirAll(filepath.Join(p.Config.Dir, name, "x"), 0o700); err != nil {
				t.Fatal(err)
			}
		}
		if err := p.setAside(time.Date(2026, 1, day, 0, 0, 0, 0, time.UTC)); err != nil {
			t.Fatal(err)
		}
	}
	got, err := filepath.Glob(filepath.Join(p.Config.Dir, "*", "*"))
	want := []string{
		"certs/x", "left-20260102T000000Z/raft", "left-20260102T000000Z/store", "left-20260103T000000Z/raft", "left-20260103T000000Z/store", "left-by-hand/x",
	}
	if err != nil || !slices.EqualFunc(got, want, func(a, b string) bool { return a == filepath.Join(p.Config.Dir, b) }) {
		t.Errorf("the directory has %v, %v", got, err)
	}
	if !strings.Contains(said.String(), "deleting "+filepath.Join(p.Config.Dir, "left-20260101T000000Z")) {
		t.Errorf("the deletion is not reported: %s", &said)
	}
}
