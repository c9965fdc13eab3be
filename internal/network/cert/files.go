package cert

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// DefaultDir is the default subdirectory for certificates in a data directory.
const DefaultDir = "certs"

// AuthorityFile has the authorities that are trusted. It is all that clients need, and no secret.
const AuthorityFile = "ca.crt"

const (
	authorityKeyFile = "ca.key"
	gossipFile       = "gossip.key"
	leafFile         = "tls.crt"
	leafKeyFile      = "tls.key"
	membersFile      = "members" // addresses at which a writer asks for its next certificate
)

// fileNames is in write order: a directory counts as initialized once it has the last file.
var fileNames = []string{authorityKeyFile, gossipFile, leafKeyFile, leafFile, membersFile, AuthorityFile}

// files maps the file names in a certificate directory to their contents.
type files map[string]string

// Present reports whether dir has the CA certificate of a secured grid.
func Present(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, AuthorityFile))
	return err == nil
}

func readFiles(dir string) (files, error) {
	f := files{}
	for _, name := range fileNames {
		b, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		f[name] = string(b)
	}
	return f, nil
}

// write replaces the files that f has, each as a whole, and returns when they are on disk.
func (f files) write(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	dirFile, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer dirFile.Close()
	for _, name := range fileNames {
		if f[name] == "" {
			continue
		}
		if err := errors.Join(replaceFile(dir, name, f[name]), dirFile.Sync()); err != nil {
			return err
		}
	}
	return nil
}

func replaceFile(dir, name, content string) error {
	file, err := os.CreateTemp(dir, name+".*") // which only its owner can read
	if err != nil {
		return err
	}
	_, err = file.WriteString(content)
	if name == AuthorityFile {
		err = errors.Join(err, file.Chmod(0o644))
	}
	if err := errors.Join(err, file.Sync(), file.Close()); err != nil {
		return errors.Join(err, os.Remove(file.Name()))
	}
	return os.Rename(file.Name(), filepath.Join(dir, name))
}
