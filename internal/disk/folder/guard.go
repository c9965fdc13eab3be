package folder

import (
	"errors"
	"fmt"
	"hash/crc32"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/spacegrid/spacegrid/internal/sys/pace"
)

// guardedFS reports every failed write and sync of the files under it to failure,
// at the source. Pebble's own reports are not enough: if a write-ahead log cannot
// be created or closed, it panics with one of its locks released, which ends the
// process before anybody was told why.
//
// File operations return their error, so that whoever waits for a sync is told.
// Operations on names never return after a failure, because that panic is what
// Pebble would do with the error.
//
// What it sees of the files that Pebble appends to it tells the ledger.
type guardedFS struct {
	vfs.FS
	failure *failure
	ledger  *ledger // nil: opened for reading only
	dir     string  // as Pebble writes it before the names of its files
	upkeep  *upkeep
	copying atomic.Pointer[copying]
}

// park reports err and keeps the caller for ever, if err is not nil.
func (f *guardedFS) park(what, name string, err error) {
	if err != nil {
		f.failure.park(fmt.Errorf("%s %s: %w", what, name, err))
	}
}

func (f *guardedFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if c := f.elsewhere(name); c != nil {
		return c.create(f.FS, name, category)
	}
	file, err := f.FS.Create(name, category)
	f.park("create", name, err)
	g := f.guard(file, name)
	g.job = f.upkeep.writing(category)
	return g, nil
}

// guard wraps a file that begins empty.
func (f *guardedFS) guard(file vfs.File, name string) *guardedFile {
	g := &guardedFile{File: file, failure: f.failure, name: name}
	if base := f.PathBase(name); f.ledger != nil && tracks(base) {
		f.ledger.created(base)
		g.ledger, g.base = f.ledger, base
	}
	return g
}

// withdraw ends what the ledger claims of a file, before the file goes.
func (f *guardedFS) withdraw(name string) {
	if base := f.PathBase(name); f.ledger != nil && tracks(base) {
		f.park("keep account of", name, f.ledger.removing(base))
	}
}

func (f *guardedFS) Remove(name string) error {
	if f.elsewhere(name) != nil {
		return f.FS.Remove(name)
	}
	f.withdraw(name)
	job := f.upkeep.removing(name)
	release, err := unlink(f.FS, name, &job)
	release()
	return err
}

// ReuseForWrite renames and opens, which is what every file system does here. Pebble's own
// in memory locks itself a second time within that one call, and waits for good if somebody
// clones it in between.
func (f *guardedFS) ReuseForWrite(oldname, newname string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f.withdraw(oldname)
	var file vfs.File
	err := f.FS.Rename(oldname, newname)
	if err == nil {
		file, err = f.FS.OpenReadWrite(newname, category)
	}
	f.park("reuse", newname, err)
	return f.guard(file, newname), nil
}

func (f *guardedFS) OpenDir(name string) (vfs.File, error) {
	dir, err := f.FS.OpenDir(name)
	if err != nil || f.elsewhere(name) != nil {
		return dir, err
	}
	return &guardedDir{File: dir, fs: f, name: name}, nil
}

func (f *guardedFS) Rename(oldname, newname string) error {
	if f.elsewhere(newname) != nil {
		return f.FS.Rename(oldname, newname)
	}
	f.park("rename", newname, f.FS.Rename(oldname, newname))
	return nil
}

// GetDiskUsage fails in the one way that Pebble does not report as failed background work. It goes
// on with the last answer: a network file system may give none for a while, and lose nothing.
func (f *guardedFS) GetDiskUsage(path string) (vfs.DiskUsage, error) {
	usage, err := f.FS.GetDiskUsage(path)
	if err != nil {
		return usage, vfs.ErrUnsupported
	}
	return usage, nil
}

// Unwrap implements vfs.FS.
func (f *guardedFS) Unwrap() vfs.FS { return f.FS }

type guardedDir struct {
	vfs.File
	fs   *guardedFS
	name string
}

func (d *guardedDir) Sync() error {
	var names []string
	if d.fs.ledger != nil {
		names = d.fs.ledger.unnamed()
	}
	d.fs.park("sync directory", d.name, d.File.Sync())
	if d.fs.ledger != nil {
		d.fs.park("keep account of", d.name, d.fs.ledger.named(names))
	}
	return nil
}

type guardedFile struct {
	vfs.File
	failure *failure
	name    string
	ahead   bool    // it has room beyond its end
	ledger  *ledger // nil: no account is kept of the file
	base    string
	job     pace.Job
}

func (f *guardedFile) check(what string, err error) error {
	if err != nil {
		f.failure.fail(fmt.Errorf("%s %s: %w", what, f.name, err))
	}
	return err
}

func (f *guardedFile) Write(p []byte) (int, error) {
	if f.ledger == nil {
		f.job.Step()
		n, err := f.File.Write(p)
		return n, f.check("write", err)
	}
	now := f.ledger.written(f.base)
	now.bytes += int64(len(p))
	now.sum = crc32.Update(now.sum, castagnoli, p) // Before the write, which may change p.
	n, err := f.File.Write(p)
	if err == nil {
		f.ledger.wrote(f.base, now)
	}
	return n, f.check("write", err)
}

func (f *guardedFile) WriteAt(p []byte, offset int64) (int, error) {
	n, err := f.File.WriteAt(p, offset)
	return n, f.check("write", err)
}

// syncBy syncs with what call does and has the ledger claim what was written
// before it.
func (f *guardedFile) syncBy(call func() error) error {
	if f.ledger == nil {
		return f.check("sync", call())
	}
	to := f.ledger.written(f.base)
	if err := call(); err != nil {
		return f.check("sync", err)
	}
	return f.check("keep account of", f.ledger.synced(f.base, to))
}

func (f *guardedFile) Sync() error     { return f.syncBy(f.File.Sync) }
func (f *guardedFile) SyncData() error { return f.syncBy(f.File.SyncData) }

// Preallocate takes room for what is still to be written.
func (f *guardedFile) Preallocate(offset, length int64) error {
	f.ahead = true
	return f.File.Preallocate(offset, length)
}

// Close gives back what was taken and not written. Pebble takes room for a whole
// buffer of writes with each log, and has several that hold next to nothing while
// its first buffers grow: a gigabyte for a few entries.
func (f *guardedFile) Close() error {
	if f.ahead {
		if err := f.check("trim", trim(f.File)); err != nil {
			return errors.Join(err, f.File.Close())
		}
	}
	return f.check("close", f.File.Close())
}

func (f *guardedFile) SyncTo(length int64) (bool, error) {
	full, err := f.File.SyncTo(length)
	return full, f.check("sync", err)
}
