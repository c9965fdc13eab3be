package main

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/server/sinkkinds"
)

// forceHelp describes the flag --force of the commands that call unlessUndelivered.
const forceHelp = "go on although a sink lacks writes or has dead letters, and discard those"

// heldWait limits the wait of holdsTransactions for a database that does not answer.
const heldWait = 2 * time.Second

// unlessUndelivered runs a command that would discard what a sink lacks. lacking is the result of
// Grid.CheckDelivered. It refuses the command unless that is forced, and then says what was discarded.
func (a *app) unlessUndelivered(lacking error, force bool, run func() error) error {
	denied := errors.Is(lacking, grid.ErrDenied) // a space's owner may drop it without a right on sinks
	if lacking != nil && !force && !denied {
		return withForceHint(lacking)
	}
	if err := run(); err != nil || lacking == nil {
		return err
	}
	if denied {
		a.Notef("warning: whether the sinks had all writes was not checked, because that takes the right operate")
	} else {
		a.warnDiscarded(lacking)
	}
	return nil
}

// withForceHint names --force in a refusal of Grid.CheckDelivered.
func withForceHint(err error) error {
	if refusal, ok := errors.AsType[*space.Error](err); ok && (refusal.Code == space.CodeConflict || refusal.Code == space.CodeUnreachable) {
		return &space.Error{Code: refusal.Code, Detail: refusal.Detail, Hint: refusal.Hint + ", or discard them with --force"}
	}
	return err
}

// warnDiscarded tells what a forced command has discarded, without the advice of a refusal.
func (a *app) warnDiscarded(lacking error) {
	for line := range strings.Lines(lacking.Error()) { // one for each sink
		fact, _, _ := strings.Cut(strings.TrimSpace(line), " (")
		fact = fact[max(0, strings.Index(fact, "sink ")):]
		a.Notef("warning: discarded what was not delivered: %s", cli.Printable(fact))
	}
}

// holdsTransactions reports whether an ordered sink has dead letters. One that cannot list them counts as having none,
// because a resync is how such a sink is repaired.
func holdsTransactions(ctx context.Context, g *grid.Grid, sink string) bool {
	if !slices.ContainsFunc(g.Sinks(), func(d grid.SinkDefinition) bool { return d.Name == sink && sinkkinds.Ordered(d.Kind, d.Config) }) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, heldWait)
	defer cancel()
	letters, _ := g.DeadLetters(ctx, sink, grid.DeadLetterID{}, 1)
	return len(letters) > 0
}

// sharesTables reports whether a sink writes a table that SQL writes too.
func sharesTables(g *grid.Grid, sink string) bool {
	return slices.ContainsFunc(g.Sinks(), func(d grid.SinkDefinition) bool { return d.Name == sink && sinkkinds.Shared(d.Kind, d.Config) })
}
