package folder

import "github.com/cockroachdb/pebble/v2/vfs"

// Room returns how many bytes this process may still write to the file system of dir, and its
// size; both are 0 if it does not say. A nil fsys is the operating system's.
func Room(fsys vfs.FS, dir string) (free, total uint64) {
	if fsys == nil {
		fsys = vfs.Default
	}
	usage, err := fsys.GetDiskUsage(dir)
	if err != nil {
		return 0, 0
	}
	return usage.AvailBytes, usage.TotalBytes
}
