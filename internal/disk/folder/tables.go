package folder

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// CheckTables reads every block of every table in dir, also those that no reader of
// the database would come by, and returns how many tables there are and, joined, an
// error that matches ErrDamaged for each that is damaged, with its name. Nobody may
// be writing.
func CheckTables(ctx context.Context, fsys vfs.FS, dir string) (tables int, damage error) {
	if fsys == nil {
		fsys = vfs.Default
	}
	names, err := fsys.List(dir)
	if err != nil {
		return 0, fmt.Errorf("folder: check tables: %w", err)
	}
	for _, name := range names {
		if !strings.HasSuffix(name, tableSuffix) {
			continue
		}
		if err := ctx.Err(); err != nil {
			return tables, err
		}
		tables++
		if err := checkTable(ctx, fsys, fsys.PathJoin(dir, name)); err != nil {
			damage = errors.Join(damage, fmt.Errorf("%w: %s: %w", ErrDamaged, name, err))
		}
	}
	return tables, damage
}

func checkTable(ctx context.Context, fsys vfs.FS, path string) (err error) {
	file, err := fsys.Open(path)
	if err != nil {
		return err
	}
	from, err := sstable.NewSimpleReadable(file)
	if err != nil {
		return errors.Join(err, file.Close())
	}
	defer func() {
		// What does not verify may not make sense either.
		if r := recover(); r != nil {
			err = fmt.Errorf("reading it panics: %v", r)
		}
	}()
	r, err := sstable.NewReader(ctx, from, sstable.ReaderOptions{})
	if err != nil {
		return errors.Join(err, from.Close())
	}
	return errors.Join(r.ValidateBlockChecksums(), r.Close())
}
