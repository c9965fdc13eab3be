package folder

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/spacegrid/spacegrid/internal/sys/pace"
)

// A file that is removed bit by bit is emptied, unless a copy is a link to it.
func TestRemovalSparesLinks(t *testing.T) {
	const size = 3*releaseBytes + 5
	for linked, want := range map[bool]int64{false: 0, true: size} {
		name := filepath.Join(t.TempDir(), "000007.sst")
		err := os.WriteFile(name, make([]byte, size), 0o600)
		if linked {
			err = errors.Join(err, os.Link(name, name+".copy"))
		}
		witness, openErr := os.Open(name)
		job := pace.Begin(time.Minute)
		release, unlinkErr := unlink(vfs.Default, name, &job)
		if err := errors.Join(err, openErr, unlinkErr); err != nil {
			t.Fatal(err)
		}
		release()
		info, err := witness.Stat()
		if err = errors.Join(err, witness.Close()); err != nil || info.Size() != want {
			t.Errorf("linked %v: %+v, %v; want %d bytes", linked, info, err, want)
		}
		if _, err := unlink(vfs.Default, name, &job); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("linked %v: a second removal: %v", linked, err)
		}
	}
}
