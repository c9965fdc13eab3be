package assembly

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/disk/store"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

// copyAgain is about how often a copy looks whether the store names all its spaces.
const copyAgain = 50 * time.Millisecond

// copyStore copies the store to dir, with all that the replicas have applied.
func (s *sinks) copyStore(ctx context.Context, dir string) error {
	switch {
	case s.record == nil:
		return &space.Error{Code: space.CodeInvalid, Detail: "this member keeps nothing on disk", Hint: "a member with a data directory has a store: serve --dir"}
	case !filepath.IsAbs(dir):
		return &space.Error{Code: space.CodeInvalid, Detail: fmt.Sprintf("%q is not an absolute path on the member's machine", dir)}
	}
	if node := s.node.Load(); node != nil {
		if err := node.Settle(ctx); err != nil {
			return err
		}
	}
	err := s.record.copyTo(ctx, dir)
	if errors.Is(err, store.ErrExists) {
		return &space.Error{Code: space.CodeExists, Detail: err.Error()}
	}
	if err != nil {
		return err
	}
	return s.noteCopy()
}

// backupAccount returns the grid's current metadata as a store keeps it, without an owner. The member
// need not have a store.
func (s *sinks) backupAccount(ctx context.Context) ([]byte, error) {
	node := s.node.Load()
	if node == nil {
		return nil, cluster.ErrUnavailable
	}
	if err := node.Router().Agree(ctx); err != nil {
		return nil, err
	}
	state := node.Router().State()
	g := cluster.StoredGrid{
		Cluster: state.Cluster, Version: state.Version, Level: state.Level, Count: len(state.Table), Begun: true,
		Spaces: state.Spaces, LastSpace: state.LastSpace, Sinks: state.Sinks, Readers: state.Readers, Settings: state.Settings(),
	}
	for i := range state.Members {
		if m := &state.Members[i]; m.State != cluster.Lost {
			g.Members = append(g.Members, m.ID)
		}
	}
	if guard := node.Guard(); guard != nil {
		g.Access = guard.Gate().Roster()
	}
	return encodeAccount(&g)
}

func (r *record) copyTo(ctx context.Context, dir string) error {
	if aside := r.aside.Load(); aside != nil {
		return fmt.Errorf("%w: wait until it is", cluster.ErrStoreLost)
	}
	if err := r.pump.Flush(ctx); err != nil {
		return fmt.Errorf("grid: copy the store: %w", err)
	}
	// A cold start drops the entries of spaces that the account does not name, and the
	// member brings that up a moment after a space was created.
	for {
		unnamed, err := r.unnamed()
		switch {
		case err != nil:
			return err
		case !unnamed:
			return r.store.Copy(ctx, dir)
		case !backoff.Pause(ctx, copyAgain):
			return fmt.Errorf("grid: copy the store: this member has not heard of all spaces yet: %w", ctx.Err())
		}
	}
}

// unnamed reports whether there is a space in the store that its account of the grid
// does not name, or whether that lacks the newest users of a closed grid.
func (r *record) unnamed() (bool, error) {
	defs, err := r.reader.Definitions()
	if err != nil {
		return false, err
	}
	account, err := r.account()
	if err != nil {
		return false, err
	}
	if node := r.node.Load(); node != nil && node.Guard() != nil && node.Router().State().Level >= space.LevelManaged {
		if users := node.Guard().Gate().Roster(); users == "" || users != account.Access {
			return true, nil
		}
	}
	named := map[space.ID]bool{}
	for i := range account.Spaces {
		named[account.Spaces[i].ID] = true
	}
	for i := range defs {
		if !named[defs[i].ID] {
			return true, nil
		}
	}
	return false, nil
}
