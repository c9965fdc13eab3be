package main

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/internal/backup"
	"github.com/spacegrid/spacegrid/internal/disk/store"
)

// backUpCluster writes a backup of the whole grid to a new file, or to standard output.
func (a *app) backUpCluster(ctx context.Context, path string) error {
	toStdout := path == "-" || cli.IsStdout(path)
	if info, err := os.Stat(path); !toStdout && err == nil && (info.IsDir() || info.Mode().IsRegular()) {
		return cli.Usagef("%s exists: name a new file, so that no backup is overwritten", path)
	}
	g, err := a.Dial(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = g.Close() }() // a remote handle: nothing is lost with it
	if toStdout {
		return g.Backup(ctx, a.Out)
	}
	err = a.ReplaceFileFromSnapshot(path, func(w io.Writer) error {
		if info, err := w.(*os.File).Stat(); err == nil && info.Mode().IsRegular() {
			if err := w.(*os.File).Chmod(0o600); err != nil { // it has the hashes of passwords
				return err
			}
		}
		return g.Backup(ctx, w)
	})
	if err != nil {
		return err
	}
	t := &cli.Table{Header: []string{"BACKUP", "PARTITIONS"}}
	t.Add(path, g.Partitions())
	return a.Show(struct {
		File       string `json:"file"`
		Partitions int    `json:"partitions"`
	}{path, g.Partitions()}, t)
}

// isBackup reports whether a path names a backup of a whole grid, and not the directory of a store.
func isBackup(path string) bool {
	info, err := os.Stat(path)
	return path == "-" || err == nil && !info.IsDir()
}

// restoreBackup makes a store in dir, which must not exist, of a backup file or of standard input.
func (a *app) restoreBackup(ctx context.Context, from, dir, member string) (*store.Survey, error) {
	in := a.In
	if from != "-" {
		file, err := os.Open(from)
		if err != nil {
			return nil, err
		}
		defer file.Close()
		in = file
	}
	return store.RestoreWith(ctx, dir, partitionsOfAccount, func(s *store.Store) error { return backup.Restore(ctx, in, s, member) })
}

// withUnpacked calls fn with a temporary store that holds a backup.
func (a *app) withUnpacked(ctx context.Context, from string, fn func(dir string, v *store.Survey) error) (err error) {
	temp, err := os.MkdirTemp("", "spacegrid-backup-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(temp)) }()
	dir := filepath.Join(temp, "store")
	v, err := a.restoreBackup(ctx, from, dir, "")
	if err != nil {
		return a.damagedStore(from, err)
	}
	return fn(dir, v)
}
