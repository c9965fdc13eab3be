package folder

import (
	"context"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2/objstorage/objstorageprovider"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// lastLevel is the level of Pebble at which a table that overlaps no other comes to rest.
const lastLevel = 6

// Ingest writes a table and links it into the database, which spares its rows the log, the memtable and the compactions.
// fill must set its keys in ascending order. Ingest returns when the rows are durable. An error of the disk ends the folder.
func (f *Folder) Ingest(ctx context.Context, fill func(set func(key, value []byte) error) error) error {
	if err := f.Err(); err != nil {
		return err
	}
	// Pebble removes files of such names when it opens.
	name := f.guard.PathJoin(f.guard.dir, fmt.Sprintf("temporary.%06d.dbtmp", f.ingested.Add(1)))
	err := f.released(f.guard.upkeep.await(func() error {
		file, err := f.guard.Create(name, vfs.WriteCategoryUnspecified)
		if err != nil {
			return err
		}
		w := sstable.NewWriter(objstorageprovider.NewFileWritable(file), f.tables)
		if err = errors.Join(fill(w.Set), w.Close()); err == nil {
			err = f.db.Ingest(ctx, []string{name})
		}
		if err != nil {
			return errors.Join(fmt.Errorf("folder: ingest: %w", err), f.guard.Remove(name))
		}
		return nil
	}))
	return errors.Join(err, f.Err())
}
