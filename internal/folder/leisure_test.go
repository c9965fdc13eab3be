package folder

import (
	"math/rand/v2"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// A flush takes its time, unless somebody waits for it or another one has to follow.
func TestTablesAreWrittenAtLeisure(t *testing.T) {
	const (
		write      = time.Millisecond
		valueBytes = 32 << 10
		values     = 100
	)
	for name, c := range map[string]struct {
		meanwhile func(*Folder) error
		paced     bool
	}{
		"left alone": {func(*Folder) error { return nil }, true},
		"waited for": {(*Folder).Flush, false},
		"behind": {func(f *Folder) error {
			return set(f, "more", strings.Repeat("x", 3<<20))
		}, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			var writes atomic.Int64
			slow := errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
				if op.Kind == errorfs.OpFileWrite && strings.HasSuffix(op.Path, tableSuffix) {
					writes.Add(1)
					time.Sleep(write)
				}
				return nil
			}))
			f, err := Open(config(slow), &pebble.Options{MemTableSize: 4 << 20, MemTableStopWritesThreshold: 4})
			if err != nil {
				t.Fatal(err)
			}
			defer mustClose(t, f)
			// Write buffers begin small: two thirds of the values let them grow.
			noise, value := rand.NewChaCha8([32]byte{}), make([]byte, valueBytes)
			for i := range 3 * values {
				noise.Read(value)
				err := set(f, strconv.Itoa(i), string(value))
				if err == nil && i == 2*values {
					err = f.Flush()
				}
				if err != nil {
					t.Fatal(err)
				}
			}
			writes.Store(0)
			began := time.Now()
			flushed, err := f.DB().AsyncFlush()
			if err == nil {
				err = c.meanwhile(f)
			}
			if err != nil {
				t.Fatal(err)
			}
			<-flushed
			if took, work := time.Since(began), time.Duration(writes.Load())*write; (took > 2*work) != c.paced {
				t.Errorf("%s: %v of writing have taken %v", name, work, took)
			}
		})
	}
}
