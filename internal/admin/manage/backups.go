package manage

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/backup/schedule"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

const (
	// backupPoll is how often Now asks whether its snapshot is complete.
	backupPoll = 100 * time.Millisecond
	// backupPatience is how long Now waits for a backup that is failing or has no host.
	backupPatience = 30 * time.Second
)

// Backups manages the scheduled backups of a grid. Every method blocks for a request to a member, and needs
// space.LevelOperations.
type Backups struct{ Grid *grid.Grid }

// Add defines a backup, or changes the one of that name, which stays paused if it is. The members test a
// new URL first.
func (b Backups) Add(ctx context.Context, def schedule.Definition) error {
	if def.Site != "" || def.MaxLag != 0 { // older members would ignore them
		if err := engine.Router(b.Grid).Agree(ctx); err != nil {
			return err
		}
		if level := engine.Router(b.Grid).State().Level; level < schedule.LevelSites {
			return schedule.SiteLevelError(level)
		}
	}
	_, err := b.ask(ctx, &schedule.Request{Do: schedule.DoAdd, Name: def.Name, Definition: def})
	return err
}

// Remove ends a backup, and leaves its objects. It fails with grid.ErrNotFound if there is none of that name.
func (b Backups) Remove(ctx context.Context, name string) error {
	_, err := b.ask(ctx, &schedule.Request{Do: schedule.DoRemove, Name: name})
	return err
}

// Pause stops a backup until Resume.
func (b Backups) Pause(ctx context.Context, name string) error {
	_, err := b.ask(ctx, &schedule.Request{Do: schedule.DoPause, Name: name})
	return err
}

// Resume tests a backup's storage and continues it. With takeOver, the storage may have been written by
// another cluster, whose backup then fails.
func (b Backups) Resume(ctx context.Context, name string, takeOver bool) error {
	_, err := b.ask(ctx, &schedule.Request{Do: schedule.DoResume, Name: name, TakeOver: takeOver})
	return err
}

// Status returns the status of every backup. A grid below the level has none.
func (b Backups) Status(ctx context.Context) ([]schedule.Status, error) {
	if err := engine.Router(b.Grid).Agree(ctx); err != nil || engine.Router(b.Grid).State().Level < space.LevelOperations {
		return []schedule.Status{}, err
	}
	return b.ask(ctx, &schedule.Request{Do: schedule.DoStatus})
}

// Now takes a snapshot, and blocks until it can be restored. It has every write acknowledged before the call.
func (b Backups) Now(ctx context.Context, name string) (*schedule.Status, error) {
	q, healthy := schedule.Request{Do: schedule.DoNow, Name: name}, time.Now()
	for {
		asking, cancel := context.WithTimeout(ctx, backupPatience)
		all, err := b.ask(asking, &q)
		if cancel(); err != nil {
			return nil, err
		}
		s := &all[0]
		switch {
		case s.Paused:
			return nil, fmt.Errorf("backup %s is paused (spacegrid backup resume %s)", name, name)
		case s.Host != "" && s.Awaited.IsZero():
			return s, nil
		case s.Trouble == "":
			healthy = time.Now()
		case time.Since(healthy) > backupPatience:
			return nil, fmt.Errorf("backup %s has no new snapshot yet, and keeps trying: %s", name, s.Trouble)
		}
		if s.Host != "" {
			q.Do, q.Since = schedule.DoStatus, s.Awaited
		}
		if !backoff.Pause(ctx, backupPoll) {
			return nil, fmt.Errorf("backup %s is still taking its snapshot: %w", name, ctx.Err())
		}
	}
}

// ask sends a request to a member.
func (b Backups) ask(ctx context.Context, q *schedule.Request) (all []schedule.Status, err error) {
	router := engine.Router(b.Grid)
	if err := router.Agree(ctx); err != nil {
		return nil, err
	}
	if level := router.State().Level; level < space.LevelOperations {
		return nil, schedule.LevelError(level)
	}
	request, err := json.Marshal(q)
	if err != nil {
		return nil, fmt.Errorf("ask about a backup: %w", err)
	}
	answer, err := operate(ctx, b.Grid, request)
	if err == nil && len(answer) > 0 {
		err = json.Unmarshal(answer, &all)
	}
	return all, err
}

// operate sends a request, which may be repeated, to the first member that answers.
func operate(ctx context.Context, g *grid.Grid, request []byte) (answer []byte, err error) {
	router := engine.Router(g)
	for _, m := range router.State().Members {
		var svc cluster.Service
		if svc, err = router.Member(ctx, m.ID); err == nil {
			answer, err = svc.Operate(ctx, request)
		}
		if !errors.Is(err, grid.ErrUnavailable) && !errors.Is(err, grid.ErrIndeterminate) || ctx.Err() != nil {
			break
		}
	}
	return answer, err
}
