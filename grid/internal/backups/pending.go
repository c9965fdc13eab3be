package backups

import (
	"context"
	"errors"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/internal/backup"
	"github.com/spacegrid/spacegrid/internal/backup/repo"
	"github.com/spacegrid/spacegrid/internal/backup/schedule"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

// PendingOf returns what has been waiting since the grid was restored. The caller may modify it.
func PendingOf(state *cluster.State) *backup.Pending {
	s := schedule.ParseSettings(state.Backups())
	return &s.Pending
}

// EditPending changes what is waiting with a compare-and-set, and returns when this member has the result. It may call edit
// several times.
func EditPending(ctx context.Context, node *cluster.Node, edit func(*backup.Pending)) error {
	return editSettings(ctx, node, func(s *schedule.Settings) error {
		edit(&s.Pending)
		return nil
	})
}

// editSettings is EditPending for all settings. If edit fails, nothing is changed.
func editSettings(ctx context.Context, node *cluster.Node, edit func(*schedule.Settings) error) error {
	ctx = access.With(ctx, nil)
	for try := 1; ; try++ {
		if err := node.Router().Agree(ctx); err != nil {
			return err
		}
		before := node.Router().State().Backups()
		s := schedule.ParseSettings(before)
		if err := edit(&s); err != nil {
			return err
		}
		text, err := s.Text()
		if err != nil || text == before {
			return err
		}
		if err = node.SetBackups(ctx, before, text); err == nil {
			return node.Router().Agree(ctx)
		}
		if !errors.Is(err, cluster.ErrConflict) || try == editTries {
			return err
		}
	}
}

// Retrace finds the log that the grid was restored from: where the member's flags say, or in one of the grid's backups.
func (m *Manager) Retrace(ctx context.Context, point backup.Point) (*repo.Restored, error) {
	var openers []func() (*repo.Repository, error)
	if m.OpenRestored != nil {
		openers = append(openers, m.OpenRestored)
	}
	for _, def := range definitions(m.router.State().Backups()) {
		openers = append(openers, func() (*repo.Repository, error) { return m.open(def.To) })
	}
	failed := errors.New("the backup cannot be read (start the members with the same --restore-from)")
	for _, open := range openers {
		r, err := open()
		if err == nil {
			var restored *repo.Restored
			if restored, err = r.Retrace(ctx, point); err == nil {
				return restored, nil
			}
		}
		failed = errors.Join(failed, err)
	}
	return nil, failed
}
