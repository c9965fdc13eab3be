package replica

import (
	"fmt"

	"github.com/spacegrid/spacegrid/internal/disk/folder"
)

// RemoveSnapshots removes cfg.Dir with all snapshots in it. Call it after LogStorage.DropGroup has
// removed the group's log. No store may be open on the directory. A missing directory is not an
// error.
func RemoveSnapshots(cfg SnapshotStoreConfig) error {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return err
	}
	names, _ := cfg.FS.List(cfg.Dir) // RemoveAll below retries and reports any failure
	for _, name := range names {
		_ = folder.Remove(cfg.FS, cfg.FS.PathJoin(cfg.Dir, name))
	}
	if err := cfg.FS.RemoveAll(cfg.Dir); err != nil {
		return fmt.Errorf("replica: remove snapshots: %w", err)
	}
	return nil
}
