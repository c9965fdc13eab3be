package folder

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// ErrExists is returned by Copy when there is something at the place of the copy.
var ErrExists = errors.New("folder: the path already exists (name one that does not exist)")

// Copy makes a folder at dir, which must not exist, that holds everything that was
// committed before the call, and returns when it is on disk. Who reads and writes
// goes on meanwhile. Tables are shared with the copy where the file system can do
// so: they never change. The copy appears whole or not at all; one that fails, at
// the end of ctx too, is removed, and the folder is none the worse for it.
func (f *Folder) Copy(ctx context.Context, dir string) error {
	if err := f.Err(); err != nil {
		return err
	}
	fsys := f.failure.fs
	dir = fsys.PathJoin(dir) // without a slash at its end
	begun := dir + unfinished
	if within(fsys, dir, f.failure.dir) {
		return fmt.Errorf("folder: copy: %s is inside %s, which must hold nothing else (name another path)", dir, f.failure.dir)
	}
	f.copying.Lock()
	defer f.copying.Unlock()
	for _, path := range []string{dir, begun} {
		if _, err := fsys.Stat(path); err == nil {
			return fmt.Errorf("%w: %s", ErrExists, path)
		} else if !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("folder: copy: %w", err)
		}
	}
	// What is in memory goes into tables first, so that there is next to no log to
	// copy while it is written.
	err := f.released(func() error {
		if err := f.guard.upkeep.await(f.db.Flush)(); err != nil {
			return err
		}
		f.guard.copying.Store(&copying{ctx})
		defer f.guard.copying.Store(nil)
		return f.db.Checkpoint(begun, pebble.WithFlushedWAL())
	})
	if !f.Sound() {
		return f.Err() // Pebble may still write there
	}
	if err == nil {
		err = f.format.Load().complete(fsys, begun)
	}
	if err == nil {
		err = f.opens(begun)
	}
	if err == nil {
		err = ctx.Err()
	}
	if err == nil {
		err = fsys.Rename(begun, dir)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("folder: copy to %s: %w", dir, err), fsys.RemoveAll(begun))
	}
	return Sync(fsys, fsys.PathDir(dir))
}

// within reports whether a path is dir or lies in it.
func within(fsys vfs.FS, path, dir string) bool {
	dir = fsys.PathJoin(dir)
	for at := fsys.PathJoin(path); ; at = fsys.PathDir(at) {
		if at == dir {
			return true
		}
		if fsys.PathDir(at) == at {
			return false
		}
	}
}

// opens makes sure that a copy can be read: its last log was written to while it was
// copied.
func (f *Folder) opens(dir string) error {
	c, err := Open(Config{
		Name: f.failure.name + " (copy)", Dir: dir, Format: *f.format.Load(), FS: f.failure.fs, ReadOnly: true,
		Logger: f.failure.log, OnFatal: func(error) {}, // what fails is returned
	}, &pebble.Options{})
	if err != nil {
		return err
	}
	return c.Close()
}

// complete makes what Pebble has written into dir a folder of this format.
func (m Format) complete(fsys vfs.FS, dir string) error {
	if err := m.write(fsys, dir); err != nil {
		return err
	}
	if err := m.finish(fsys, dir); err != nil {
		return err
	}
	names, err := fsys.List(dir)
	if err != nil {
		return err
	}
	claims := map[string]claim{}
	for _, name := range names {
		if tracks(name) || name == m.File {
			if claims[name], err = measure(fsys, fsys.PathJoin(dir, name), -1); err != nil {
				return err
			}
		}
	}
	return createLedger(fsys, dir, claims, 1)
}

// copying is a copy under way. What fails there is not a failure of the folder.
//
// Pebble makes it and knows no context, so that the files have to end when it does.
type copying struct{ ctx context.Context }

// elsewhere returns the copy that a file belongs to, nil if it is the folder's own.
func (f *guardedFS) elsewhere(name string) *copying {
	c := f.copying.Load()
	if c == nil || f.PathDir(name) == f.dir || f.PathJoin(name) == f.dir {
		return nil
	}
	return c
}

// create creates a file of the copy that can be written to until the copy is given
// up.
func (c *copying) create(fsys vfs.FS, name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if err := c.ctx.Err(); err != nil {
		return nil, err
	}
	file, err := fsys.Create(name, category)
	if err != nil {
		return nil, err
	}
	return &copiedFile{file, c.ctx}, nil
}

type copiedFile struct {
	vfs.File
	ctx context.Context
}

func (f *copiedFile) Write(p []byte) (int, error) {
	if err := f.ctx.Err(); err != nil {
		return 0, err
	}
	return f.File.Write(p)
}

// Open opens a file. Of a log that is written to while a copy is made it shows what is
// complete, and no more: logs are written over older ones, and what is read of the
// place where that happens need not be of one moment.
func (f *guardedFS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	file, err := f.FS.Open(name, opts...)
	if err != nil {
		return nil, err
	}
	if f.ledger != nil && f.copying.Load() != nil && f.elsewhere(name) == nil {
		if written, tracked := f.ledger.length(f.PathBase(name)); tracked {
			return &begunFile{file, written}, nil
		}
	}
	return f.upkeep.opened(file, name, opts), nil
}

// begunFile is the beginning of a file, for reading from one end to the other.
type begunFile struct {
	vfs.File
	left int64
}

func (f *begunFile) Read(p []byte) (int, error) {
	if f.left == 0 {
		return 0, io.EOF
	}
	n, err := f.File.Read(p[:min(int64(len(p)), f.left)])
	f.left -= int64(n)
	return n, err
}

// Link links a table into a copy.
func (f *guardedFS) Link(oldname, newname string) error {
	err := f.FS.Link(oldname, newname)
	if f.elsewhere(newname) != nil && errors.Is(err, fs.ErrPermission) {
		// So says a file system that knows no links. Pebble copies after any other
		// error.
		return fmt.Errorf("folder: link: %v", err) //nolint:errorlint // it must not be recognised
	}
	return err
}
