package scaffold

import (
	"archive/tar"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
)

// maxSourceBytes limits what is unpacked. The source has less than a tenth of it.
const maxSourceBytes = 256 << 20

// unpack writes the regular files of a .tar.gz into a new directory. A name that leads out of it is an error.
func unpack(archive, dir string) error {
	f, err := os.Open(archive)
	if err != nil {
		return err
	}
	defer f.Close()
	plain, err := gzip.NewReader(f)
	if err != nil {
		return err
	}
	files := tar.NewReader(plain)
	for left := int64(maxSourceBytes); ; {
		h, err := files.Next()
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		case h.Typeflag != tar.TypeReg:
			continue
		case !filepath.IsLocal(h.Name):
			return fmt.Errorf("the file %q would be outside the directory", h.Name)
		case h.Size > left:
			return fmt.Errorf("it has more than %d bytes", maxSourceBytes)
		}
		left -= h.Size
		if err := unpackFile(files, dir, h.Name); err != nil {
			return err
		}
	}
}

func unpackFile(r io.Reader, dir, name string) error {
	content, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Join(dir, filepath.Dir(name)), 0o755); err != nil {
		return err
	}
	return writeFile(dir, name, content)
}
