package apply

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

// Declare makes the spaces of the file's new readers answer "loading" until those are added, and needs no database for that.
// Call it before anything else creates or uses spaces. If the file has readers, it blocks until the cluster is formed. It
// leaves failures to Apply, which declares them too, and reports whether a reader has yet to be added.
func (w *Watcher) Declare(ctx context.Context) (pending bool) {
	f := &File{path: w.Path}
	if f.load() != nil {
		return false
	}
	for errors.Is(declareReaders(ctx, w.Grid, f), grid.ErrUnavailable) && w.Grid.Partitions() == 0 {
		if !backoff.Pause(ctx, backoff.Min) {
			return false
		}
	}
	return slices.ContainsFunc(engine.Router(w.Grid).State().Readers, func(r cluster.Reader) bool { return engine.Cluster.IsDeclared(&r) })
}

// declareReaders gives a placeholder to each reader of the file that the grid lacks.
func declareReaders(ctx context.Context, g *grid.Grid, f *File) error {
	if len(f.readers) == 0 {
		return nil
	}
	router := engine.Router(g)
	if err := router.Agree(ctx); err != nil || router.State().Level < space.LevelSharedTables {
		return err
	}
	for _, s := range f.readers {
		if slices.ContainsFunc(router.State().Readers, func(r cluster.Reader) bool { return r.Name == s.Key && !engine.Cluster.IsDeclared(&r) }) {
			continue
		}
		before := router.State()
		names, err := s.emptySpaces(ctx, router)
		if err == nil && len(names) > 0 {
			_, err = router.Control(ctx, &cluster.AddReader{Name: s.Key, Kind: source.KindDeclared, Config: strings.Join(names, ",")})
		}
		if err == nil {
			err = awaitLoading(ctx, router, before, names)
		}
		if err != nil {
			return fmt.Errorf("declare reader %s: %w", s.Key, err)
		}
	}
	return nil
}

// awaitLoading blocks until every partition answers "loading" for those of the named spaces that have got a placeholder since
// an earlier state. Partitions learn of it after the control state, and would report missing entries until then.
func awaitLoading(ctx context.Context, router *cluster.Router, before *cluster.State, names []string) error {
	for _, name := range names {
		def, existed := before.Space(name)
		if !existed || def.Source.Number != 0 {
			continue
		}
		for p := 0; p < len(before.Table) && isDeclared(router.State(), def.ID); {
			page, err := router.Match(ctx, cluster.Linearizable,
				cluster.Match{Space: def.ID, Partitions: []space.PartitionID{space.PartitionID(p)}, Limit: 1, AllowScan: true, Whole: true})
			switch {
			case errors.Is(err, grid.ErrLoading), err == nil && page.Code != space.OK:
				p++
			case err != nil:
				return err
			case !backoff.Pause(ctx, backoff.Min):
				return ctx.Err()
			}
		}
	}
	return nil
}

// isDeclared reports whether a space belongs to a placeholder.
func isDeclared(state *cluster.State, id space.ID) bool {
	def, exists := state.SpaceByID(id)
	return exists && slices.ContainsFunc(state.Readers, func(r cluster.Reader) bool { return r.Number == def.Source.Number && engine.Cluster.IsDeclared(&r) })
}

// emptySpaces returns those of the reader's spaces that are absent or empty. One with entries stays in use, and keeps
// the reader from being added.
func (s *readerSpec) emptySpaces(ctx context.Context, router *cluster.Router) (names []string, err error) {
	for _, t := range s.tables {
		var used bool
		if def, exists := router.State().Space(t.Space); exists && def.Source.Number == 0 {
			if used, err = hasEntries(ctx, router, def.ID); err != nil {
				return nil, err
			}
		}
		if !used {
			names = append(names, t.Space)
		}
	}
	return names, nil
}

func hasEntries(ctx context.Context, router *cluster.Router, id space.ID) (bool, error) {
	for _, partitions := range router.Groups() {
		q := cluster.Match{Space: id, Partitions: partitions, Limit: 1, AllowScan: true, Whole: true}
		for len(q.Partitions) > 0 {
			page, err := router.Match(ctx, cluster.Linearizable, q)
			if err == nil {
				err = page.Code.Err()
			}
			if err != nil || len(page.Entries) > 0 {
				return err == nil, err
			}
			q.Partitions, q.From = q.Partitions[page.Done:], page.Next
		}
	}
	return false, nil
}
