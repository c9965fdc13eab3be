package spill

import (
	"bytes"
	"errors"
	"fmt"
	"runtime"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A block reads back as it was written, as often as asked for, also when its file takes
// no more. The disk has a file back when nobody can read any of its blocks.
func TestBlocksStayWhileTheyCanBeRead(t *testing.T) {
	fs := vfs.NewMem()
	f := open(t, Config{FS: fs})
	var loads []func() ([]byte, error)
	for i := range 3 {
		file := f.Begin()
		for j := range 4 {
			load, err := file.Keep(block(i, j))
			if err != nil {
				t.Fatal(err)
			}
			loads = append(loads, load)
		}
		if err := file.Close(); err != nil {
			t.Fatal(err)
		}
	}
	for at, load := range loads {
		for range 2 {
			if b, err := load(); err != nil || !bytes.Equal(b, block(at/4, at%4)) {
				t.Fatalf("block %d: %q, %v", at, b, err)
			}
		}
	}
	all := f.Bytes()
	clear(loads[:5]) // the first file, and one block of the second
	loads = loads[5:]
	wait(t, func() bool { names, err := fs.List(f.cfg.Dir); return err == nil && len(names) == 2 })
	wait(t, func() bool { return f.Bytes() == all*2/3 })
	for _, load := range loads {
		if _, err := load(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestBoundIsKept(t *testing.T) {
	f := open(t, Config{FS: vfs.NewMem(), MaxBytes: 100})
	file := f.Begin()
	if _, err := file.Keep(make([]byte, 60)); err != nil {
		t.Fatal(err)
	}
	if _, err := file.Keep(make([]byte, 60)); !errors.Is(err, ErrFull) {
		t.Fatalf("beyond the bound: %v", err)
	}
	if _, err := file.Keep(make([]byte, 40)); err != nil {
		t.Fatalf("up to the bound: %v", err)
	}
	if err := file.Close(); err != nil {
		t.Fatal(err)
	}
}

// fullDisk is a file system with next to nothing left.
type fullDisk struct{ vfs.FS }

func (fullDisk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{TotalBytes: 1000, AvailBytes: 99, UsedBytes: 901}, nil
}

func TestDiskIsNotFilled(t *testing.T) {
	f := open(t, Config{FS: fullDisk{vfs.NewMem()}})
	if _, err := f.Begin().Keep([]byte("a")); !errors.Is(err, ErrFull) {
		t.Fatalf("on a disk that is almost full: %v", err)
	}
}

// A damaged block is an error that the owner is told of, never an answer.
func TestDamageIsFatal(t *testing.T) {
	fs := vfs.NewMem()
	var told error
	f := open(t, Config{FS: fs, OnFatal: func(err error) { told = err }})
	file := f.Begin()
	load, err := file.Keep([]byte("agreed on"))
	if err = errors.Join(err, file.Close()); err != nil {
		t.Fatal(err)
	}
	w, err := fs.Create(file.on.path, vfs.WriteCategoryUnspecified)
	if err == nil {
		_, err = w.Write([]byte("agreed no"))
	}
	if err = errors.Join(err, w.Close()); err != nil {
		t.Fatal(err)
	}
	if b, err := load(); err == nil || told == nil || !errors.Is(err, told) {
		t.Fatalf("read %q, %v; told %v", b, err, told)
	}
}

// What an earlier process left behind is gone, and files of that life cannot be taken for
// those of this one.
func TestStartsEmpty(t *testing.T) {
	fs := vfs.NewMem()
	first := open(t, Config{FS: fs})
	if _, err := first.Begin().Keep([]byte("left behind")); err != nil {
		t.Fatal(err)
	}
	second := open(t, Config{FS: fs})
	if names, err := fs.List(second.cfg.Dir); err != nil || len(names) > 0 {
		t.Fatalf("after a new start there are %q, %v", names, err)
	}
	if first.life == second.life {
		t.Fatal("two lives have the same names")
	}
}

func open(t *testing.T, cfg Config) *Folder {
	t.Helper()
	cfg.Dir = "spill"
	f, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func block(file, i int) []byte { return fmt.Appendf(nil, "block %d of file %d", i, file) }

// wait collects garbage until what is to follow from it has happened: a cleanup runs some
// time after the collection that found its object.
func wait(t *testing.T, done func() bool) {
	t.Helper()
	for range 1000 {
		runtime.GC()
		if done() {
			return
		}
		runtime.Gosched()
	}
	t.Fatal("the disk does not have the file back")
}
