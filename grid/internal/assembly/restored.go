package assembly

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/backups"
	"github.com/spacegrid/spacegrid/grid/internal/catchup"
	"github.com/spacegrid/spacegrid/grid/internal/readers"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/backup"
	"github.com/spacegrid/spacegrid/internal/backup/repo"
	"github.com/spacegrid/spacegrid/internal/connect/connector"
	"github.com/spacegrid/spacegrid/internal/status/overview"
)

// After a restore, each sink is pending (backup.Pending), and its pumps write nothing. When it is resumed, one member has it
// catch up from the backup, as a connector, and then releases it. If it cannot, it stays pending until a resync.

// maxProblemBytes limits the text that the control state has for a pending sink.
const maxProblemBytes = 1024

// pending reports whether a sink has been waiting since a restore.
func (s *sinks) pending(id space.SinkID) bool {
	node := s.node.Load()
	return node != nil && backups.PendingOf(node.Router().State()).HasSink(id)
}

// checkReleased returns the trouble that the pumps of a pending sink report, or nil.
func (s *sinks) checkReleased(id space.SinkID) error {
	node := s.node.Load()
	if node == nil {
		return cluster.ErrUnavailable
	}
	if problem, ok := backups.PendingOf(node.Router().State()).Sinks[id]; ok {
		return errors.New(cmp.Or(problem, "grid: the sink is catching up from the backup that was restored"))
	}
	return nil
}

// catchUps lists the connectors of the pending sinks that are not paused.
func (s *sinks) catchUps() (all []connector.Connector) {
	if s.checkUnsealed() != nil {
		return nil
	}
	node := s.node.Load()
	state := node.Router().State()
	pending := backups.PendingOf(state)
	for _, def := range state.Sinks {
		if _, known := s.kinds[def.Kind]; known && !def.Paused && pending.HasSink(def.ID) && pending.Sinks[def.ID] != readers.Reloading {
			all = append(all, connector.Connector{
				Name: "catch-up/" + def.Name, Revision: strconv.Itoa(int(def.ID)) + " " + def.Config,
				Run: func(ctx context.Context, term uint64) error {
					return s.hostCatchUp(ctx, node, def, pending.Point, term)
				},
			})
		}
	}
	return all
}

// hostCatchUp releases a sink, or records why it cannot. It returns early only if another try may help.
func (s *sinks) hostCatchUp(ctx context.Context, node *cluster.Node, def cluster.Sink, point backup.Point, term uint64) error {
	failed := s.catchUp(ctx, def, point, term)
	problem, final := describeCatchUp(node.Router().State(), &def, failed)
	err := backups.EditPending(ctx, node, func(p *backup.Pending) {
		if failed == nil {
			delete(p.Sinks, def.ID)
		} else if p.HasSink(def.ID) {
			p.Sinks[def.ID] = problem
		}
	})
	if err != nil || failed != nil && !final {
		return errors.Join(failed, err)
	}
	<-ctx.Done()
	return ctx.Err()
}

func (s *sinks) catchUp(ctx context.Context, def cluster.Sink, point backup.Point, term uint64) (err error) {
	manager := s.backups.Load()
	if manager == nil {
		return cluster.ErrUnavailable
	}
	restored, err := manager.Retrace(ctx, point)
	if err != nil {
		return err
	}
	sink, cfg := s.pumpConfig(def, func() {})
	defer func() { err = errors.Join(err, sink.close()) }()
	if err = catchup.Run(ctx, restored, cfg, space.Epoch(term)); err == nil {
		s.log.Info("a sink has caught up from the backup", "sink", def.Name)
	}
	return err
}

// describeCatchUp words the failure of a catch-up for an operator, and reports whether it takes a decision.
func describeCatchUp(state *cluster.State, def *cluster.Sink, err error) (problem string, final bool) {
	if err == nil {
		return "", false
	}
	keepGrid := "spacegrid pump resync " + def.Name + " --yes"
	keepSink := "copy what you need first, as with spacegrid sink load " + def.Name + " --config @FILE --replace"
	if slices.ContainsFunc(state.Readers, func(r cluster.Reader) bool { return r.Sink == def.ID }) {
		keepGrid = "spacegrid reader resume " + def.Name + " --keep grid --yes"
		keepSink = "spacegrid reader resume " + def.Name + " --keep database --yes"
	}
	cause := err.Error()
	cause = strings.ToValidUTF8(cause[:min(len(cause), maxProblemBytes)], "")
	switch {
	case errors.Is(err, catchup.ErrAhead), errors.Is(err, catchup.ErrUnrelated):
		return fmt.Sprintf("grid: %s; %s (to keep the grid, as after site recover, and lose what only the sink has: %s ; "+
			"to keep the sink, and lose what clients have written to the grid since: %s)", cause, overview.AwaitsChoice, keepGrid, keepSink), true
	case errors.Is(err, repo.ErrNotKept):
		return fmt.Sprintf("grid: the sink is older than the restored grid, and the backup does not reach back to it (to make it equal to the grid: %s)", keepGrid), true
	case errors.Is(err, catchup.ErrResync):
		return fmt.Sprintf("grid: %s (%s)", cause, keepGrid), true
	}
	return "grid: the sink cannot catch up from the backup yet, and is retried: " + cause, false
}

// release ends the wait of a sink that is about to be resynced, and replaces its pump.
func (s *sinks) release(ctx context.Context, name string) error {
	node := s.node.Load()
	if node == nil {
		return cluster.ErrUnavailable
	}
	for _, def := range node.Router().State().Sinks {
		if def.Name == name && s.pending(def.ID) {
			if err := backups.EditPending(ctx, node, func(p *backup.Pending) { delete(p.Sinks, def.ID) }); err != nil {
				return fmt.Errorf("%w: %w", cluster.ErrUnavailable, err)
			}
		}
	}
	if slices.ContainsFunc(*s.fed.Load(), func(p *sinkPump) bool { return p.pending }) {
		state := node.Router().State()
		s.Define(state.Version, state.Sinks)
	}
	return nil
}
