package grid

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/assembly"
	"github.com/spacegrid/spacegrid/grid/internal/handle"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

// SinkDefinition is the cluster-wide definition of a sink.
type SinkDefinition struct {
	Name string `json:"name"`
	// Kind is one of Config.Sinks; "store" is the embedded store of every member.
	Kind string `json:"kind"`
	// Required makes the grid retain changes until the sink has them, with backpressure if needed: see
	// ErrHeldBack. An optional sink that has been down for too long restarts from partition snapshots.
	Required bool `json:"required"`
	// Spaces names the spaces that the sink receives; empty means all.
	Spaces []string `json:"spaces,omitempty"`
	// Config holds the settings for the kind, for example as YAML or JSON. It is visible to every user
	// who may list sinks, so keep secrets in an environment variable or a file that it refers to.
	Config string `json:"config,omitempty"`
	Paused bool   `json:"paused,omitempty"`
}

// SinkAlteration lists the changes to make to a sink. Nil fields change nothing.
type SinkAlteration struct {
	Required *bool
	Paused   *bool
	Config   *string
}

// Errors about sinks, for errors.Is.
var (
	ErrNoSink       = cluster.ErrNoSink       // no sink of that name
	ErrSinkConflict = cluster.ErrSinkConflict // a sink of that name has a different definition
	// ErrHeldBack is backpressure: a required sink is so far behind that writes are temporarily
	// rejected. The write had no effect.
	ErrHeldBack = cluster.ErrHeldBack
	// ErrDeadLettered means that a required sink has permanently rejected the change, or has parked it
	// behind a rejected one.
	ErrDeadLettered = datapump.ErrDeadLettered
)

// Sinks returns the definitions of all sinks, the embedded store first.
func (g *Grid) Sinks() []SinkDefinition {
	var defs []SinkDefinition
	for _, s := range g.router.State().Sinks {
		d := SinkDefinition{Name: s.Name, Kind: s.Kind, Required: s.Required, Config: s.Config, Paused: s.Paused}
		if s.Kind == "" {
			d.Kind = assembly.StoreSinkName
		}
		if s.Spaces != "" {
			d.Spaces = strings.Split(s.Spaces, ",")
		}
		defs = append(defs, d)
	}
	return defs
}

// AddSink defines a sink. The leader of every partition then feeds it, from the first change or
// from a partition snapshot. Adding it again with the same definition is not an error.
func (g *Grid) AddSink(ctx context.Context, d SinkDefinition) error {
	if d.Kind == assembly.StoreSinkName || d.Kind == "" {
		return &space.Error{Code: space.CodeInvalid, Detail: fmt.Sprintf("a sink of kind %q cannot be added", d.Kind), Hint: "name one of the kinds that the members' program knows"}
	}
	names := slices.Compact(slices.Sorted(slices.Values(d.Spaces)))
	for _, name := range names {
		if _, err := g.Describe(ctx, name); err != nil {
			return err
		}
	}
	s := cluster.Sink{
		Sink: space.Sink{Name: d.Name, Required: d.Required}, Kind: d.Kind, Spaces: strings.Join(names, ","),
		Config: d.Config, Paused: d.Paused,
	}
	_, err := g.router.Control(ctx, &cluster.AddSink{Sink: s})
	return handle.AsRefusal(err)
}

// AlterSink changes a sink. New settings take effect immediately, by reopening the sink. Changes
// accumulate while a sink is paused.
func (g *Grid) AlterSink(ctx context.Context, name string, a SinkAlteration) error {
	_, err := g.router.Control(ctx, &cluster.AlterSink{Name: name, Required: a.Required, Paused: a.Paused, Config: a.Config})
	return handle.AsRefusal(err)
}

// RemoveSink stops feeding a sink. The data in the sink is left in place. Writes that it lacks never
// reach it: [Grid.CheckDelivered] tells whether there are any.
func (g *Grid) RemoveSink(ctx context.Context, name string) error {
	_, err := g.router.Control(ctx, &cluster.RemoveSink{Name: name})
	return handle.AsRefusal(err)
}

// FlushSink blocks until a sink has everything that was written before the call. For the embedded
// store, it waits for the store of every member that responds.
func (g *Grid) FlushSink(ctx context.Context, name string) error {
	return g.operateAll(ctx, &assembly.SinkRequest{Do: assembly.DoFlush, Sink: name})
}

// ResyncSink reloads a sink from snapshots of all partitions, regardless of what it holds,
// including data left by another grid. It returns once the reload has started everywhere; use
// FlushSink to wait for its end. It returns ErrConflict for a reader with shared tables, because the
// reload would undo what SQL writes meanwhile.
func (g *Grid) ResyncSink(ctx context.Context, name string) error {
	return g.operateAll(ctx, &assembly.SinkRequest{Do: assembly.DoResync, Sink: name, Overwrite: source.MayOverwrite(ctx)})
}

const operateRetryInterval = 50 * time.Millisecond

// DeadLetters returns up to limit dead letters of a sink that follow the given id. The zero
// DeadLetterID starts at the beginning. Large letters make a page shorter, so only an empty page
// marks the end.
func (g *Grid) DeadLetters(ctx context.Context, sink string, after DeadLetterID, limit int) ([]DeadLetter, error) {
	b, err := g.operateOne(ctx, &assembly.SinkRequest{Do: assembly.DoDead, Sink: sink, ID: after, Limit: limit})
	if err != nil {
		return nil, err
	}
	var letters []DeadLetter
	if err := json.Unmarshal(b, &letters); err != nil {
		return nil, fmt.Errorf("grid: dead letters: %w", err)
	}
	return letters, nil
}

// ReplayDeadLetter redelivers a dead letter to its sink, with the changes parked behind it. A
// letter that is rejected again remains a dead letter.
func (g *Grid) ReplayDeadLetter(ctx context.Context, sink string, id DeadLetterID) error {
	_, err := g.operateOne(ctx, &assembly.SinkRequest{Do: assembly.DoReplay, Sink: sink, ID: id})
	return err
}

// DropDeadLetter discards a dead letter and delivers the changes parked behind it.
func (g *Grid) DropDeadLetter(ctx context.Context, sink string, id DeadLetterID) error {
	_, err := g.operateOne(ctx, &assembly.SinkRequest{Do: assembly.DoDrop, Sink: sink, ID: id})
	return err
}

// WaitDurable blocks until a change is durable in every required sink that gets its space. The change is
// identified by its key's partition and its version. WaitDurable returns ErrDeadLettered if one of the sinks has
// rejected the change. Without required sinks, it returns as soon as the change exists.
func (g *Grid) WaitDurable(ctx context.Context, p space.PartitionID, version space.Seq) error {
	for {
		b, err := g.operateOne(ctx, &assembly.SinkRequest{Do: assembly.DoDurable, ID: DeadLetterID{Partition: p, Seq: version}, Version: g.router.State().Version})
		if err == nil {
			var dead *assembly.RefusedVersion
			if err := json.Unmarshal(b, &dead); err != nil {
				return fmt.Errorf("grid: wait until durable: %w", err)
			}
			if dead != nil {
				return dead.Err()
			}
			return nil
		}
		if err = asUnavailable(ctx, err); !errors.Is(err, ErrUnavailable) || !backoff.Pause(ctx, operateRetryInterval) {
			return err
		}
	}
}

// SinkAlarms lists the alarms that a sink can raise, by the names used in its status.
func SinkAlarms() (words []string) {
	for _, a := range datapump.Alarms() {
		words = append(words, a.String())
	}
	return words
}
