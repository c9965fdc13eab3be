package replica

import (
	"fmt"

	"github.com/spacegrid/spacegrid/internal/folder"
)

// RemoveSnapshots removes the folder that cfg names with all snapshots in it,
// after LogStorage.DropGroup has removed the group's log. No store may be open on
// it. A folder that does not exist is none.
func RemoveSnapshots(cfg SnapshotStoreConfig) error {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return err
	}
	names, _ := cfg.FS.List(cfg.Dir) // what fails here, RemoveAll tries again and reports
	for _, name := range names {
		_ = folder.Remove(cfg.FS, cfg.FS.PathJoin(cfg.Dir, name))
	}
	if err := cfg.FS.RemoveAll(cfg.Dir); err != nil {
		return fmt.Errorf("replica: remove snapshots: %w", err)
	}
	return nil
}
