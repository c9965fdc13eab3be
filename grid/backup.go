package grid

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/assembly"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/backup"
)

// backedUpTime limits how long Backup waits for the members to record the time of the backup.
const backedUpTime = 2 * time.Second

// Backup writes the whole grid at one moment to w, for spacegrid store restore. It includes every write
// that was acknowledged before the call, and all or nothing of each transaction. It also has the
// definitions, sinks, readers and users, so keep it as secret as a data directory.
//
// Backup blocks as w does, and writers go on meanwhile. If a member that holds a part of the snapshot
// fails, it returns ErrUnavailable; what it has written is then incomplete, and cannot be restored. It
// needs [space.LevelSnapshots], and in a secured grid the right grant and the right to read every space.
func (g *Grid) Backup(ctx context.Context, w io.Writer) error {
	s, err := g.handle.TakeSnapshot(ctx)
	if err != nil {
		return err
	}
	defer s.Release()
	// The metadata is read after the cut, so that it names every space that has entries.
	account, err := g.askForBackup(ctx, MemberID(s.Held.Holders()[0].Member), assembly.DoBackup)
	if err != nil {
		return err
	}
	stored, err := assembly.DecodeAccount(account)
	if err != nil {
		return err
	}
	spaces := make([]space.ID, len(stored.Spaces))
	for i := range spaces {
		spaces[i] = stored.Spaces[i].ID
	}
	if err := backup.Write(ctx, w, s.Held, account, spaces); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, backedUpTime)
	defer cancel()
	var wg sync.WaitGroup
	for _, member := range stored.Members {
		// The backup is complete either way. A member that misses this raises its alarm about old backups.
		wg.Go(func() { _, _ = g.askForBackup(ctx, member, assembly.DoBackedUp) })
	}
	wg.Wait()
	return nil
}

func (g *Grid) askForBackup(ctx context.Context, member MemberID, verb string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, cluster.DefaultTimeout)
	defer cancel()
	request, err := json.Marshal(assembly.SinkRequest{Do: verb})
	if err != nil {
		return nil, fmt.Errorf("grid: backup: %w", err)
	}
	svc, err := g.router.Member(ctx, member)
	if err != nil {
		return nil, err
	}
	answer, err := svc.Operate(ctx, request)
	if errors.Is(err, ErrIndeterminate) { // a read has no outcome that could be unknown
		return nil, fmt.Errorf("%w: member %s has not answered", ErrUnavailable, member)
	}
	return answer, err
}
