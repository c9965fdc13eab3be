// Package recordfile keeps append-only files of checksummed records in one directory. A record is
// durable when the call that wrote it returns.
//
// A record is its length and the CRC-32C of its content, each as 4 little-endian bytes, followed by
// the content.
package recordfile

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const headerBytes = 8

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Dir is a directory of record files. It is created with its first file.
type Dir struct {
	FS   vfs.FS // nil: the system's
	Path string
}

func (d Dir) fs() vfs.FS {
	if d.FS == nil {
		return vfs.Default
	}
	return d.FS
}

// Read returns the records of a file, or none if it does not exist. It stops at the first record that
// is incomplete or damaged, and returns the number of bytes from there on.
func (d Dir) Read(name string) (records [][]byte, unread int, err error) {
	f, err := d.fs().Open(d.fs().PathJoin(d.Path, name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, 0, nil
	}
	if err != nil {
		return nil, 0, fmt.Errorf("recordfile: %w", err)
	}
	b, err := io.ReadAll(f)
	if err := errors.Join(err, f.Close()); err != nil {
		return nil, 0, fmt.Errorf("recordfile: read %s: %w", name, err)
	}
	for len(b) >= headerBytes {
		size, rest := int(binary.LittleEndian.Uint32(b)), b[headerBytes:]
		if size == 0 || size > len(rest) || crc32.Checksum(rest[:size], castagnoli) != binary.LittleEndian.Uint32(b[4:]) {
			break
		}
		records, b = append(records, rest[:size:size]), rest[size:]
	}
	return records, len(b), nil
}

// File is a record file that is open for appending. After an error, close it and create it again.
type File struct{ f vfs.File }

// Create replaces a file atomically by one with the given records, which must not be empty.
func (d Dir) Create(name string, records [][]byte) (*File, error) {
	files, path := d.fs(), d.fs().PathJoin(d.Path, name)
	if err := files.MkdirAll(d.Path, 0o700); err != nil {
		return nil, fmt.Errorf("recordfile: %w", err)
	}
	f, err := files.Create(path+".new", vfs.WriteCategoryUnspecified)
	if err != nil {
		return nil, fmt.Errorf("recordfile: %w", err)
	}
	file := &File{f}
	if err = file.Append(records); err == nil {
		err = files.Rename(path+".new", path)
	}
	if err == nil {
		err = errors.Join(d.syncDir(d.Path), d.syncDir(files.PathDir(d.Path)))
	}
	if err != nil {
		return nil, fmt.Errorf("recordfile: create %s: %w", name, errors.Join(err, f.Close()))
	}
	return file, nil
}

func (d Dir) syncDir(path string) error {
	dir, err := d.fs().OpenDir(path)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

// Remove removes a file, if it exists.
func (d Dir) Remove(name string) error {
	if err := d.fs().Remove(d.fs().PathJoin(d.Path, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("recordfile: %w", err)
	}
	return nil
}

// Append writes records and blocks until they are on disk.
func (f *File) Append(records [][]byte) error {
	var b []byte
	for _, record := range records {
		b = binary.LittleEndian.AppendUint32(b[:0], uint32(len(record)))
		b = binary.LittleEndian.AppendUint32(b, crc32.Checksum(record, castagnoli))
		b = append(b, record...)
		if _, err := f.f.Write(b); err != nil {
			return err
		}
	}
	return f.f.Sync()
}

// Close closes the file.
func (f *File) Close() error { return f.f.Close() }
