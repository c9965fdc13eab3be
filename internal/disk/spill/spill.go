// Package spill keeps bytes outside of memory for a while: in files that are there for
// this process alone. Whatever is in them is in a log or a snapshot too, so nothing is
// synced, a start begins with an empty folder, and a block that does not read back as it
// was written is a failure of the disk and never an answer.
package spill

import (
	"errors"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"runtime"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	// DefaultBytes bounds what all files of a folder take.
	DefaultBytes = 4 << 30
	// A tenth of the disk stays free for what has to be there, or spareBytes of a large
	// one.
	spareOf    = 10
	spareBytes = 16 << 30
)

// ErrFull is returned by Keep when the folder has as much as it may, or when the disk is
// almost full.
var ErrFull = errors.New("spill: no more room")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Config says where to keep bytes.
type Config struct {
	Dir string
	FS  vfs.FS // nil: the system's
	// MaxBytes bounds what all files take. 0: DefaultBytes.
	MaxBytes int64
	// OnFatal is called, once, when a block does not read back, before that error is
	// returned. It should end the process. Nil panics.
	OnFatal func(error)
}

// Folder is a folder of such files. Its methods may be called concurrently.
type Folder struct {
	cfg  Config
	life uint64 // tells the names of its files from those of an earlier life
	made atomic.Uint64
	used atomic.Int64
	once sync.Once // for OnFatal
}

// Open makes the folder, and empties it if it is there.
func Open(cfg Config) (*Folder, error) {
	if cfg.FS == nil {
		cfg.FS = vfs.Default
	}
	if cfg.MaxBytes == 0 {
		cfg.MaxBytes = DefaultBytes
	}
	if cfg.OnFatal == nil {
		cfg.OnFatal = func(err error) { panic(err) }
	}
	f := &Folder{cfg: cfg, life: rand.Uint64()}
	if err := f.Close(); err != nil {
		return nil, err
	}
	if err := cfg.FS.MkdirAll(cfg.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("spill: create directory: %w", err)
	}
	return f, nil
}

// Close removes the folder. No block can be read afterwards.
func (f *Folder) Close() error {
	if err := f.cfg.FS.RemoveAll(f.cfg.Dir); err != nil {
		return fmt.Errorf("spill: clear directory: %w", err)
	}
	return nil
}

// Bytes returns what the files take, those included that are about to go.
func (f *Folder) Bytes() int64 { return f.used.Load() }

// room reports whether n more bytes may be kept.
func (f *Folder) room(n int) bool {
	if f.used.Load()+int64(n) > f.cfg.MaxBytes {
		return false
	}
	disk, err := f.cfg.FS.GetDiskUsage(f.cfg.Dir)
	return err != nil || disk.AvailBytes > min(disk.TotalBytes/spareOf, spareBytes) // some file systems do not tell
}

// Begin returns a file for blocks that will be let go at about the same time. Nothing is
// created before the first block.
func (f *Folder) Begin() *File { return &File{folder: f} }

// File takes blocks, for one goroutine. The disk has it back when it is closed and the
// garbage collector has found that nobody can read any of its blocks any more.
type File struct {
	folder *Folder
	w      vfs.File
	at     int64
	copy   []byte
	on     *onDisk
}

// onDisk is a file that blocks are read from. Each of them holds it.
type onDisk struct {
	folder *Folder
	path   string
	bytes  *atomic.Int64
}

// Keep writes a copy of b and returns what reads it back, into memory of its own, at any
// time until the Folder is closed. After an error the block is not there; those before it
// are none the worse, and others may follow.
func (f *File) Keep(b []byte) (load func() ([]byte, error), err error) {
	if !f.folder.room(len(b)) {
		return nil, ErrFull
	}
	if f.on == nil {
		if err := f.create(); err != nil {
			return nil, err
		}
	}
	f.copy = append(f.copy[:0], b...) // a vfs.File may write over what it is given
	if _, err := f.w.WriteAt(f.copy, f.at); err != nil {
		return nil, fmt.Errorf("spill: write: %w", err)
	}
	f.on.bytes.Add(int64(len(b)))
	f.folder.used.Add(int64(len(b)))
	on, at, size, sum := f.on, f.at, len(b), crc32.Checksum(b, castagnoli)
	f.at += int64(size)
	return func() ([]byte, error) { return on.read(at, size, sum) }, nil
}

func (f *File) create() error {
	folder := f.folder
	name := fmt.Sprintf("%016x-%d", folder.life, folder.made.Add(1))
	on := &onDisk{folder: folder, path: folder.cfg.FS.PathJoin(folder.cfg.Dir, name), bytes: new(atomic.Int64)}
	w, err := folder.cfg.FS.Create(on.path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return fmt.Errorf("spill: create: %w", err)
	}
	f.w, f.on = w, on
	runtime.AddCleanup(on, func(gone onDisk) {
		// After Close the file is not there any more. One that cannot be removed goes
		// with the next Open.
		_ = gone.folder.cfg.FS.Remove(gone.path)
		gone.folder.used.Add(-gone.bytes.Load())
	}, *on)
	return nil
}

// Close ends the writing. It is safe to call when nothing was kept.
func (f *File) Close() error {
	if f.w == nil {
		return nil
	}
	if err := f.w.Close(); err != nil {
		return fmt.Errorf("spill: close: %w", err)
	}
	return nil
}

func (d *onDisk) read(at int64, size int, sum uint32) ([]byte, error) {
	b := make([]byte, size)
	err := d.readInto(b, at)
	if err == nil && crc32.Checksum(b, castagnoli) != sum {
		err = errors.New("checksum")
	}
	if err != nil {
		err = fmt.Errorf("spill: %s does not read back as it was written (restart the member, whose logs have it, and look at its disk): %w", d.path, err)
		d.folder.once.Do(func() { d.folder.cfg.OnFatal(err) })
		return nil, err
	}
	return b, nil
}

func (d *onDisk) readInto(b []byte, at int64) error {
	r, err := d.folder.cfg.FS.Open(d.path)
	if err != nil {
		return err
	}
	_, err = r.ReadAt(b, at)
	return errors.Join(err, r.Close())
}
