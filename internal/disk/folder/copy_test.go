package folder

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// A copy that is made while others write has everything that was committed before,
// in the order in which it was, and the folder goes on as if nothing had been. Between
// two looks at a log there is always something new in it.
func TestCopyWhileOthersWrite(t *testing.T) {
	var written atomic.Int64
	stop := make(chan struct{})
	stopped := func() bool {
		select {
		case <-stop:
			return true
		default:
			return false
		}
	}
	var copying atomic.Bool
	fsys := errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileRead && copying.Load() && strings.HasPrefix(op.Path, dir) && strings.HasSuffix(op.Path, ".log") {
			for now := written.Load(); written.Load() < now+10 && !stopped(); {
				runtime.Gosched()
			}
		}
		return nil
	}))
	f := mustOpen(t, fsys)
	var writers sync.WaitGroup
	writers.Go(func() {
		for i := 0; !stopped(); i++ {
			if err := set(f, fmt.Sprint("key", i), strings.Repeat("x", 3000)); err != nil {
				t.Error(err)
				return
			}
			written.Store(int64(i + 1))
		}
	})
	before := make([]int, 8)
	for i := range before {
		for written.Load() < int64(50*(i+1)) && !t.Failed() {
			runtime.Gosched()
		}
		before[i] = int(written.Load())
		copying.Store(true)
		if err := f.Copy(t.Context(), fmt.Sprint("copy", i)); err != nil {
			t.Error(err)
		}
		copying.Store(false)
	}
	close(stop)
	writers.Wait()
	if t.Failed() {
		t.FailNow()
	}
	mustClose(t, f)
	for i, least := range before {
		cfg := config(fsys)
		cfg.Dir = fmt.Sprint("copy", i)
		c, err := open(cfg)
		if err != nil {
			t.Fatal(err)
		}
		has := 0
		for get(t, c, fmt.Sprint("key", has)) != "" {
			has++
		}
		if has < least || get(t, c, fmt.Sprint("key", has+1)) != "" {
			t.Errorf("copy %d has %d records in a row, want %d at least and none behind them", i, has, least)
		}
		mustClose(t, c)
	}
	f = mustOpen(t, fsys)
	for i := range int(written.Load()) {
		if get(t, f, fmt.Sprint("key", i)) == "" {
			t.Fatalf("record %d of %d is gone from the folder itself", i, written.Load())
		}
	}
	mustClose(t, f)
}

// A disk that fails under the copy, a place that is taken and an end of patience
// leave no copy, and the folder unharmed.
func TestACopyThatFails(t *testing.T) {
	full := errors.New("no room")
	mem := vfs.NewMem()
	failing := false
	fsys := errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if failing && op.Kind == errorfs.OpFileWrite && strings.HasPrefix(op.Path, "copy") {
			return full
		}
		return nil
	}))
	f := mustOpen(t, fsys)
	if err := set(f, "key", "1"); err != nil {
		t.Fatal(err)
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	for _, c := range []struct {
		name, dir string
		ctx       context.Context
		full      bool
		want      error
	}{
		{"a full disk", "copy", t.Context(), true, full},
		{"the end of patience", "copy", ended, false, context.Canceled},
		{"a place that is taken", "/member", t.Context(), false, ErrExists},
		{"the folder itself", dir + "/copy", t.Context(), false, nil},
	} {
		failing = c.full
		err := f.Copy(c.ctx, c.dir)
		if err == nil || c.want != nil && !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", c.name, err, c.want)
		}
		for _, left := range []string{"copy", "copy" + unfinished} {
			if _, err := mem.Stat(left); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("%s: %s is there: %v", c.name, left, err)
			}
		}
	}
	failing = false
	if err := set(f, "key", "2"); err != nil || f.Err() != nil {
		t.Errorf("the folder has failed with its copy: %v, %v", err, f.Err())
	}
	if err := f.Copy(t.Context(), "copy"); err != nil {
		t.Errorf("a copy after those that failed: %v", err)
	}
	mustClose(t, f)
}

// Every damaged table is named, whichever of its blocks it is in.
func TestCheckTablesNamesWhatIsDamaged(t *testing.T) {
	files := lived(t, 60, true)
	tables := 0
	for name, text := range files {
		if !strings.HasSuffix(name, ".sst") {
			continue
		}
		tables++
		for at := 0; at < len(text); at += 97 {
			files[name] = string(flip([]byte(text), at))
			if _, err := CheckTables(t.Context(), disk(t, files), dir); !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), name) {
				t.Errorf("with byte %d of %d of %s changed: %v", at, len(text), name, err)
			}
		}
		files[name] = text
	}
	if n, err := CheckTables(t.Context(), disk(t, files), dir); n != tables || n == 0 || err != nil {
		t.Errorf("%d tables of %d, %v", n, tables, err)
	}
}
