// Package scaffold writes a new application. Its files are those of the directory starter, which is a package of this
// module, so the compiler, the linters and its own tests keep it working. Those of an application for existing tables are
// generated: see [ForTables].
//
// The module of Spacegrid is on no public proxy. So the application gets it from where the command came from: see [Source].
package scaffold

import (
	"bytes"
	"context"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
)

const (
	// starterName is the directory of the files, and the word in them that the application's name replaces.
	starterName = "starter"
	ignored     = "/.spacegrid/\n/bin/\n/data/\n"
)

// ErrName means that the last element of a path cannot name an application.
var ErrName = errors.New("a name has 1 to 40 lower-case letters, digits and hyphens, and begins with a letter")

// validName is what can name a unit, a module and a program.
var validName = regexp.MustCompile(`^[a-z][a-z0-9-]{0,39}$`)

//go:embed starter/*.go starter/*.html starter/*.yaml starter/*.md starter/*.sql
var starter embed.FS

// Name returns the name of the application in a directory, or an error that wraps [ErrName].
func Name(dir string) (string, error) {
	if dir == "" {
		return "", ErrName
	}
	abs, err := filepath.Abs(dir)
	if err != nil {
		return "", err
	}
	name := filepath.Base(abs)
	if !validName.MatchString(name) {
		return "", fmt.Errorf("%q cannot name an application: %w", name, ErrName)
	}
	return name, nil
}

// Create writes the files of an application into a directory that is absent, or empty apart from .git. It blocks while the go command downloads the
// modules that the application needs. After an error, the directory is as it was.
func Create(ctx context.Context, dir string, files map[string][]byte, from Source) (err error) {
	name, err := Name(dir)
	if err != nil {
		return err
	}
	undo, err := claim(dir)
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, undo())
		}
	}()
	if err := writeFiles(dir, files); err != nil {
		return err
	}
	return writeModule(ctx, dir, name, from)
}

// claim makes sure that dir is an empty directory, and returns what restores its present state.
func claim(dir string) (undo func() error, _ error) {
	list := func() ([]fs.DirEntry, error) {
		entries, err := os.ReadDir(dir)
		return slices.DeleteFunc(entries, func(e fs.DirEntry) bool { return e.Name() == ".git" }), err
	}
	switch entries, err := list(); {
	case errors.Is(err, fs.ErrNotExist):
		return func() error { return os.RemoveAll(dir) }, os.MkdirAll(dir, 0o755)
	case err != nil:
		return nil, err
	case len(entries) > 0:
		return nil, fmt.Errorf("%s is not empty: choose another name", dir)
	}
	return func() error {
		entries, err := list()
		for _, e := range entries {
			err = errors.Join(err, os.RemoveAll(filepath.Join(dir, e.Name())))
		}
		return err
	}, nil
}

// Starter returns the files of the small shop, by their names.
func Starter(name string) (map[string][]byte, error) {
	entries, err := starter.ReadDir(starterName)
	if err != nil {
		return nil, err
	}
	files := map[string][]byte{}
	for _, f := range entries {
		text, err := starter.ReadFile(starterName + "/" + f.Name())
		if err != nil {
			return nil, err
		}
		files[f.Name()] = bytes.ReplaceAll(text, []byte(starterName), []byte(name))
	}
	return files, nil
}

func writeFiles(dir string, files map[string][]byte) error {
	for name, text := range files {
		if err := writeFile(dir, name, text); err != nil {
			return err
		}
	}
	return writeFile(dir, ".gitignore", []byte(ignored))
}

func writeFile(dir, name string, content []byte) error {
	return os.WriteFile(filepath.Join(dir, name), content, 0o644) //nolint:gosec // the user names the directory, and the names are embedded
}
