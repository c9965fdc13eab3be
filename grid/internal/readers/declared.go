package readers

import (
	"context"
	"errors"
	"fmt"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/status/overview"
)

// unhostedStatus returns what a member reports of a reader that it does not host. No member hosts a placeholder, so all
// report why it waits.
func unhostedStatus(r *cluster.Reader) overview.Reader {
	if !control.IsDeclared(r) {
		return overview.Reader{Name: r.Name}
	}
	return overview.Reader{Name: r.Name, Term: 1, State: overview.ReaderWaiting, Trouble: fmt.Sprintf(
		"an apply file declares it, but could not add it yet (spacegrid doctor shows why; if the file no longer has it, run spacegrid reader remove %s)", r.Name)}
}

// storedConfig returns the settings of a reader, or "" for a placeholder.
func storedConfig(r *cluster.Reader) string {
	if control.IsDeclared(r) {
		return ""
	}
	return r.Config
}

// filled reports whether a reader that has been added fills a space.
func filled(state *cluster.State, def *space.Definition) bool {
	for i := range state.Readers {
		if r := &state.Readers[i]; r.Number == def.Source.Number {
			return !control.IsDeclared(r)
		}
	}
	return false
}

// checkOwned lists the problems of tables that the grid is to own: one that another sink writes, and a setting that
// members of earlier releases could not read.
func (m *Manager) checkOwned(ctx context.Context, db *database, name string) (problems error) {
	if claimer, ok := db.Source.(source.Claimer); ok {
		problems = claimer.CheckClaims(ctx, name)
	}
	reserver, ok := db.Source.(source.Reserver)
	for i, level := 0, m.router.State().Level; ok && level < space.LevelSharedTables && i < len(db.tables); i++ {
		if _, set := reserver.IDReserve(i); set {
			problems = errors.Join(problems, fmt.Errorf("table %s: id_reserve needs level %d, and the grid is at %d", db.tables[i].Name, space.LevelSharedTables, level))
		}
	}
	return problems
}
