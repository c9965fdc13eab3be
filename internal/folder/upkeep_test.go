package folder

import (
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// Tables take their time only while the database keeps up and nobody waits for them.
func TestUpkeepHurriesWhenItMust(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, err := Open(config(vfs.NewMem()), &pebble.Options{MemTableSize: 64 << 20, L0CompactionThreshold: 4})
		if err != nil {
			t.Fatal(err)
		}
		defer mustClose(t, f)
		u := f.guard.upkeep
		after := func(what string, pause time.Duration, mebibytes int, want bool) {
			t.Helper()
			for i := range mebibytes {
				if err := set(f, strconv.Itoa(i), strings.Repeat("x", 1<<20)); err != nil {
					t.Fatal(err)
				}
			}
			if time.Sleep(pause); u.hurry() != want {
				t.Errorf("%s: hurry is %v", what, !want)
			}
		}
		after("few writes", time.Second, 1, false)
		after("a flood", floodTime, 17, true)
		after("the flood is over", time.Second, 0, false)
		_ = u.await(func() error { after("somebody waits", 0, 0, true); return nil })()
		after("nobody waits", time.Second, 0, false)
		u.unflushedMost = 1 << 20
		after("much is not flushed", time.Second, 1, true)
	})
}
