package backups

import (
	"context"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/internal/backup/repo"
	"github.com/spacegrid/spacegrid/internal/backup/schedule"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
	"github.com/spacegrid/spacegrid/internal/sys/seal"
)

const (
	// lastMarkTime limits how long a stopping member waits for its backups.
	lastMarkTime = 10 * time.Second
	// markPatience limits one request for a mark. The host goes on with the mark when the request has ended.
	markPatience = time.Second
)

// Finish has every backup make the writes so far restorable, and warns of those that do not within lastMarkTime. A member
// calls it before it stops, whether or not it is the host: the others may be stopping too, and a mark needs a quorum.
func (m *Manager) Finish() {
	ctx, cancel := context.WithTimeout(context.Background(), lastMarkTime)
	defer cancel()
	var finishing sync.WaitGroup
	for _, def := range definitions(m.router.State().Backups()) {
		if !def.Paused && def.Seal.Phase != seal.Replaced {
			finishing.Go(func() { m.finish(ctx, def) })
		}
	}
	finishing.Wait()
}

func (m *Manager) finish(ctx context.Context, def schedule.Definition) {
	until := "unknown"
	for {
		asking, cancel := context.WithTimeout(ctx, markPatience)
		s := m.status(asking, def, &schedule.Request{Do: schedule.DoMark})
		if cancel(); s.Marked {
			return
		}
		if head, err := m.head(ctx, def); err == nil {
			if m.covers(&head) {
				return
			}
			if spans := head.Spans.Restorable(); len(spans) > 0 {
				until = spans[len(spans)-1].Until.UTC().Format(repo.TimeFormat)
			}
		}
		if !backoff.Pause(ctx, minRetry) {
			m.Logger.Warn("a backup may lack the last writes; if the whole grid is stopping, keep its data directories",
				"backup", def.Name, "restorable_until", until, "reason", s.Trouble)
			return
		}
	}
}

func (m *Manager) head(ctx context.Context, def schedule.Definition) (repo.Head, error) {
	r, err := m.open(def.To)
	if err != nil {
		return repo.Head{}, err
	}
	return r.Head(ctx)
}

// covers reports whether a head makes all changes restorable that this member has. The last member to stop has no quorum
// for a mark, but usually finds that of an earlier one.
func (m *Manager) covers(head *repo.Head) bool {
	applied := m.Applied()
	if applied == nil || head.Mark == nil || head.Spans.Restorable().Open() == nil || head.Cluster != m.router.State().Cluster.String() {
		return false
	}
	for p, seq := range applied {
		if int(p) >= len(head.Mark.Seqs) || seq > head.Mark.Seqs[p] {
			return false
		}
	}
	return true
}

// awaitMark asks for a mark, and reports whether all earlier writes can be restored before ctx or the run ends.
func (r *run) awaitMark(ctx context.Context) bool {
	wanted := r.update(func(p *progress) { p.marksAsked++ }).marksAsked
	for r.request(); ; {
		changed := r.marks.Changed()
		if p := r.current(); p.marksDone >= wanted && p.spans.Restorable().Open() != nil {
			return true
		}
		select {
		case <-changed:
		case <-r.ended:
			return false
		case <-ctx.Done():
			return false
		}
	}
}
