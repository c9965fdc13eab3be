package folder

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// A folder that was left with much to compact is open at once, and is compacted then.
func TestOpenDoesNotWaitForCompactions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := vfs.NewMem()
		f, err := Open(config(fsys), &pebble.Options{DisableAutomaticCompactions: true})
		if err != nil {
			t.Fatal(err)
		}
		for range 12 {
			for _, key := range []string{"a", "z"} {
				if err := set(f, key, "value"); err != nil {
					t.Fatal(err)
				}
			}
			if err := f.Flush(); err != nil {
				t.Fatal(err)
			}
		}
		if err := set(f, "m", "only in the log"); err != nil {
			t.Fatal(err)
		}
		mustClose(t, f)

		var tables atomic.Int64
		counted := errorfs.Wrap(fsys, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpCreate && strings.HasSuffix(op.Path, ".sst") && tables.Add(1) > 1 {
				time.Sleep(time.Second) // the first is that of the log, the others are of compactions
			}
			return nil
		}))
		began := time.Now()
		f = mustOpen(t, counted)
		defer mustClose(t, f)
		if took := time.Since(began); took >= time.Second {
			t.Errorf("the folder was open after %v, when a compaction had written", took)
		}
		time.Sleep(time.Minute)
		if m := f.DB().Metrics(); m.Compact.Count == 0 || m.Levels[0].TablesCount > 4 {
			t.Errorf("not compacted: %d compactions, %d tables in level 0", m.Compact.Count, m.Levels[0].TablesCount)
		}
	})
}
