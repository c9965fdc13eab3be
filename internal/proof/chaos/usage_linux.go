package chaos

import (
	"io/fs"
	"syscall"
)

// blockBytes is the unit in which the kernel counts what a file takes.
const blockBytes = 512

// taken is what a file takes on the disk, which is more than its size if it has
// room for what is still to come.
func taken(info fs.FileInfo) int64 {
	if s, ok := info.Sys().(*syscall.Stat_t); ok {
		return s.Blocks * blockBytes
	}
	return info.Size()
}
