package assembly

import (
	"context"
	"log/slog"
	"time"

	"github.com/spacegrid/spacegrid/internal/disk/folder"
)

// reclaimFlushTime limits how long Reclaim waits for the store to get the latest deletes.
const reclaimFlushTime = 5 * time.Second

// releaseBallast makes room for opening the data directory if the disk is full. After a failure the member still tries.
func releaseBallast(b folder.Ballast, log *slog.Logger) {
	switch released, err := b.ReleaseIfNeeded(); {
	case err != nil:
		log.Warn("the disk is full, and its ballast cannot be released", "err", err)
	case released:
		log.Warn("the disk is full: its ballast is released, so that the member can start", "bytes", b.Bytes)
	}
}

// AllocateBallast sets disk space aside for the next start.
func (r *record) AllocateBallast() error { return r.ballast.Allocate() }

// Room fails if the disk cannot take so many bytes more. One that does not tell is taken to.
func (r *record) Room(bytes int64) error { return r.store.RoomFor(bytes + r.reserve) }

// Reclaim gives the space of deleted entries back to the file system.
func (r *record) Reclaim(ctx context.Context) error {
	flushing, cancel := context.WithTimeout(ctx, reclaimFlushTime)
	defer cancel()
	flushed := r.Flush(flushing) // what has reached the store is worth reclaiming either way
	if err := r.store.Reclaim(ctx); err != nil {
		return err
	}
	return flushed
}
