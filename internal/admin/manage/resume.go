package manage

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/backup"
	"github.com/spacegrid/spacegrid/internal/backup/schedule"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

// resyncAttempts bounds the requests for one resync. Only the present leaders get a request, so after an election a partition
// that a cold start has stopped needs another.
const resyncAttempts = 8

func resumeSink(ctx context.Context, g *grid.Grid, name string) error {
	if err := g.AlterSink(ctx, name, grid.SinkAlteration{Paused: new(false)}); err != nil {
		return err
	}
	return AwaitCatchUp(ctx, g, name)
}

// AwaitCatchUp blocks until a resumed sink of a restored grid has caught up from the backup, or returns what is in the way.
// The catch-up goes on if ctx ends first. For any other sink it returns nil at once.
func AwaitCatchUp(ctx context.Context, g *grid.Grid, name string) error {
	sinks := engine.Router(g).State().Sinks
	at := slices.IndexFunc(sinks, func(s cluster.Sink) bool { return s.Name == name })
	if at < 0 {
		return nil
	}
	var problem string
	err := awaitPending(ctx, g, func(p *backup.Pending) bool {
		problem = p.Sinks[sinks[at].ID]
		return problem != "" || !p.HasSink(sinks[at].ID)
	})
	if err != nil {
		return fmt.Errorf("sink %s is resumed, and is still catching up from the backup: %w", name, err)
	}
	if problem != "" {
		return errors.New(problem)
	}
	return nil
}

// Side says what wins where the tables that the grid owns differ from their spaces.
type Side struct {
	// Keep may be empty. Those tables then catch up, which fails if they are newer.
	Keep source.Owner
	// Cascade lets the deletes of rows without an entry reach the rows of entries. Otherwise keeping the grid fails there.
	Cascade bool
}

// ResumeReader resumes a reader of a restored grid, and blocks until it is up to date.
func ResumeReader(ctx context.Context, g *grid.Grid, name string, side Side) (pruned source.Pruned, err error) {
	if err := engine.Router(g).Agree(ctx); err != nil {
		return pruned, err
	}
	readers := engine.Router(g).State().Readers
	at := slices.IndexFunc(readers, func(r cluster.Reader) bool { return r.Name == name })
	switch {
	case at < 0:
		return pruned, &space.Error{Code: space.CodeNotFound, Detail: fmt.Sprintf("there is no reader %q", name), Hint: "spacegrid reader status lists the readers"}
	case readers[at].Sink == 0:
		_, err = askReader(ctx, g, source.DoResume, name)
	case side.Keep == source.OwnerDatabase:
		err = keepDatabase(ctx, g, &readers[at])
	case side.Keep == source.OwnerGrid:
		pruned, err = keepGrid(ctx, g, name, side)
	default:
		if err = resumeSink(ctx, g, name); err == nil {
			err = source.CheckMissed(ctx, g.FlushSink, name)
		}
	}
	if err != nil {
		return pruned, err
	}
	return pruned, g.WaitReader(ctx, name)
}

func keepDatabase(ctx context.Context, g *grid.Grid, r *cluster.Reader) error {
	pending, err := pendingOf(ctx, g)
	if err != nil {
		return err
	}
	if !pending.HasSink(r.Sink) && source.CheckMissed(ctx, g.FlushSink, r.Name) == nil {
		return &space.Error{
			Code: space.CodeConflict, Detail: "reader " + r.Name + " is not paused, so its spaces may have writes that the tables lack",
			Hint: "nothing was changed; spacegrid reader resume " + r.Name + " waits for it, and spacegrid reader verify compares both sides",
		}
	}
	if _, err := askReader(ctx, g, source.DoReload, r.Name); err != nil {
		return err
	}
	if err := awaitPending(ctx, g, func(p *backup.Pending) bool { return !p.HasSink(r.Sink) }); err != nil {
		return fmt.Errorf("reader %s is still emptying its spaces (spacegrid reader resume %[1]s waits for it): %w", r.Name, err)
	}
	return resumeSink(ctx, g, r.Name)
}

func keepGrid(ctx context.Context, g *grid.Grid, name string, side Side) (pruned source.Pruned, err error) {
	if err := announcePrune(ctx, g, name); err != nil {
		return pruned, err
	}
	for range resyncAttempts {
		if err = resyncAndFlush(ctx, g, name); err == nil || !strings.Contains(err.Error(), source.MissedChanges) {
			break
		}
	}
	if err != nil {
		return pruned, err
	}
	answer, err := ask(ctx, g, source.ResumeRequest{Do: source.DoPrune, Reader: name, KeepEntries: !side.Cascade})
	if err != nil {
		return pruned, err
	}
	err = errors.Join(json.Unmarshal(answer, &pruned), g.FlushSink(ctx, name))
	return pruned, err
}

func resyncAndFlush(ctx context.Context, g *grid.Grid, name string) error {
	if err := g.ResyncSink(source.WithOverwrite(ctx), name); err != nil {
		return err
	}
	if err := resumeSink(ctx, g, name); err != nil {
		return err
	}
	return g.FlushSink(ctx, name)
}

func announcePrune(ctx context.Context, g *grid.Grid, name string) error {
	if engine.Router(g).State().Level < space.LevelSharedTables {
		return nil
	}
	_, err := ask(ctx, g, source.ResumeRequest{Do: source.DoPrune, Reader: name, Announce: true})
	return err
}

func askReader(ctx context.Context, g *grid.Grid, do, name string) ([]byte, error) {
	return ask(ctx, g, source.ResumeRequest{Do: do, Reader: name})
}

func ask(ctx context.Context, g *grid.Grid, q source.ResumeRequest) ([]byte, error) {
	request, err := json.Marshal(q)
	if err != nil {
		return nil, fmt.Errorf("ask about a reader: %w", err)
	}
	return operate(ctx, g, request)
}

// pendingOf returns what has been waiting since a restore. Members of older releases refuse the request, and have nothing.
func pendingOf(ctx context.Context, g *grid.Grid) (*backup.Pending, error) {
	request, err := json.Marshal(schedule.Request{Do: schedule.DoPending})
	if err != nil {
		return nil, fmt.Errorf("ask about a restore: %w", err)
	}
	var pending backup.Pending
	switch answer, err := operate(ctx, g, request); {
	case errors.Is(err, grid.ErrNotFound), errors.Is(err, grid.ErrInvalid), errors.Is(err, grid.ErrDenied):
		return &pending, nil
	case err != nil:
		return nil, err
	default:
		return &pending, json.Unmarshal(answer, &pending)
	}
}

// awaitPending blocks until what has been waiting since a restore meets a condition.
func awaitPending(ctx context.Context, g *grid.Grid, met func(*backup.Pending) bool) error {
	for {
		pending, err := pendingOf(ctx, g)
		if err == nil && met(pending) || err != nil && !errors.Is(err, grid.ErrUnavailable) {
			return err
		}
		if !backoff.Pause(ctx, backupPoll) {
			return ctx.Err()
		}
	}
}
