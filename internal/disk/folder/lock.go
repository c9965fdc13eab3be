package folder

import (
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// takeLock locks dir, or fails with ErrLocked.
func takeLock(fsys vfs.FS, dir string) (*pebble.Lock, error) {
	if vfs.Root(fsys) == vfs.Default {
		fsys = exclusiveFS{fsys}
	}
	lock, err := pebble.LockDirectory(dir, fsys)
	if err == nil {
		return lock, nil
	}
	// A lock file that cannot be created is a path error; all else means that
	// somebody holds it.
	if _, ok := errors.AsType[*fs.PathError](err); ok {
		return nil, fmt.Errorf("folder: lock: %w", err)
	}
	return nil, fmt.Errorf("%w: %s: %w", ErrLocked, dir, err)
}

// exclusiveFS locks the folder itself before Pebble's lock file. The lock on that file belongs to
// the whole process, in which Pebble tells folders apart by how their paths are spelt.
type exclusiveFS struct{ vfs.FS }

// Lock implements vfs.FS.
func (f exclusiveFS) Lock(name string) (io.Closer, error) {
	unlock, err := lockFolder(f.PathDir(name))
	if err != nil {
		return nil, err
	}
	file, err := f.FS.Lock(name)
	if err != nil {
		unlock()
		return nil, err
	}
	return bothLocks{file, unlock}, nil
}

type bothLocks struct {
	file         io.Closer
	unlockFolder func()
}

func (l bothLocks) Close() error {
	defer l.unlockFolder()
	return l.file.Close()
}
