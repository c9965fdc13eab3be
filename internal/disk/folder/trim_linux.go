package folder

import (
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/spacegrid/spacegrid/internal/sys/pace"
)

// trim gives the room that a file has beyond its end back to the file system: to
// cut a file where it ends does that.
func trim(f vfs.File) error {
	fd := f.Fd()
	if fd == vfs.InvalidFd {
		return nil // a file in memory
	}
	info, err := f.Stat()
	if err != nil {
		return err
	}
	return syscall.Ftruncate(int(fd), info.Size())
}

// shrink empties a file from its end, unless it still has a name: a copy may be a link to it.
func shrink(f vfs.File, job *pace.Job) {
	var info syscall.Stat_t
	fd := f.Fd()
	if fd == vfs.InvalidFd || syscall.Fstat(int(fd), &info) != nil || info.Nlink > 0 {
		return
	}
	for size := info.Size; size > 0 && job.HasBudget(); job.Step() {
		if size = max(0, size-releaseBytes); syscall.Ftruncate(int(fd), size) != nil {
			return
		}
	}
}
