package folder

import (
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/spacegrid/spacegrid/internal/sys/pace"
)

const (
	// releaseBytes is how much of a removed file is given back at a time. A file system that tells
	// the disk of it at once keeps every sync waiting meanwhile, about a millisecond for a MiB.
	releaseBytes = 1 << 20
	// removalPatience bounds by how much later the room of a file is free.
	removalPatience = 10 * time.Second
)

// Remove removes a large file. Its name is gone on return; on a crowded machine its room comes
// free bit by bit over some seconds, and whoever still has it open sees it shrink.
func Remove(fsys vfs.FS, name string) error {
	job := pace.Spare(removalPatience, nil)
	release, err := unlink(fsys, name, &job)
	if job.HasBudget() {
		go release() // it has nothing but the file, which the end of the process frees as well
	}
	return err
}

// unlink removes the name of a file, and returns what gives its room back at the pace of job.
func unlink(fsys vfs.FS, name string, job *pace.Job) (release func(), err error) {
	var f vfs.File
	if job.HasBudget() {
		if _, err := fsys.Stat(name); err == nil { // opening would create it
			f, _ = fsys.OpenReadWrite(name, vfs.WriteCategoryUnspecified) // without it, all goes at once
		}
	}
	return func() {
		if f != nil {
			shrink(f, job)
			_ = f.Close() // nothing in it counts any more
		}
	}, fsys.Remove(name)
}
