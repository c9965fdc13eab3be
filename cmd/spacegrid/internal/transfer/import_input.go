package transfer

import (
	"errors"
	"fmt"
	"io"
	"math"
	"os"
)

// importInput is the file that an import reads.
type importInput struct {
	io.Reader
	path     string
	size     int64       // in bytes, 0 if unknown
	seekable io.ReaderAt // nil for a pipe, which can be read only once
	close    func()
}

// openInput opens a file, or standard input for "-". With spool, a pipe is first copied
// to a temporary file, so that it can be read twice.
func (a *app) openInput(path string, spool bool) (*importInput, error) {
	in := &importInput{Reader: a.In, path: path, close: func() {}}
	if path != "-" {
		file, err := os.Open(path)
		if err != nil {
			return nil, err
		}
		info, err := file.Stat()
		if err != nil {
			return nil, errors.Join(err, file.Close())
		}
		in.Reader, in.size, in.close = file, info.Size(), func() { _ = file.Close() } // it was only read
		if info.Mode().IsRegular() {
			in.seekable = file
		}
	}
	if !spool || in.seekable != nil {
		return in, nil
	}
	defer in.close()
	copied, err := spoolInput(in)
	if err != nil {
		return nil, fmt.Errorf("copy %s to a temporary file (TMPDIR names the directory): %w; nothing is written", path, err)
	}
	return copied, nil
}

// spoolInput copies a pipe to a temporary file.
func spoolInput(pipe *importInput) (*importInput, error) {
	file, err := newTempFile()
	if err != nil {
		return nil, err
	}
	in := &importInput{path: pipe.path, seekable: file, close: file.discard}
	if in.size, err = io.Copy(file, pipe.Reader); err != nil {
		file.discard()
		return nil, err
	}
	in.Reader = in.reread()
	return in, nil
}

// reread returns an independent reader of a seekable input, from its start.
func (in *importInput) reread() io.Reader { return io.NewSectionReader(in.seekable, 0, math.MaxInt64) }
