package folder

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// ballastFile is the name of a ballast in its directory.
const ballastFile = "ballast"

// Ballast is a file that only holds disk space, so that a process can start on a disk that has filled up: opening
// Pebble writes tables and logs. The file has blocks but a length of 0, so copies of the directory skip its content.
// On a system that cannot preallocate, it holds nothing.
type Ballast struct {
	FS    vfs.FS // nil is the operating system's
	Dir   string
	Bytes int64
}

// Allocate creates the ballast, or completes it.
func (b Ballast) Allocate() error {
	fsys := cmp.Or(b.FS, vfs.Default)
	f, err := fsys.OpenReadWrite(fsys.PathJoin(b.Dir, ballastFile), vfs.WriteCategoryUnspecified)
	if err == nil {
		err = errors.Join(f.Preallocate(0, b.Bytes), f.Close())
	}
	if err != nil {
		return fmt.Errorf("folder: allocate the ballast: %w", err)
	}
	return nil
}

// ReleaseIfNeeded removes the ballast if the disk has less free space than it holds, and reports whether it did.
func (b Ballast) ReleaseIfNeeded() (released bool, err error) {
	if free, total := Room(b.FS, b.Dir); total == 0 || int64(free) >= b.Bytes {
		return false, nil
	}
	fsys := cmp.Or(b.FS, vfs.Default)
	switch err := fsys.Remove(fsys.PathJoin(b.Dir, ballastFile)); {
	case errors.Is(err, fs.ErrNotExist):
		return false, nil
	case err != nil:
		return false, fmt.Errorf("folder: release the ballast: %w", err)
	}
	return true, Sync(fsys, b.Dir) // a journaling file system reuses the blocks only after its commit
}
