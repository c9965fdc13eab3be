//go:build unix

package location

import (
	"io/fs"
	"syscall"
)

func ownerOf(info fs.FileInfo) (o owner, known bool) {
	stat, known := info.Sys().(*syscall.Stat_t)
	if known {
		o = owner{int(stat.Uid), int(stat.Gid)}
	}
	return o, known
}
