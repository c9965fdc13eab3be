// Package verifier does the background work of constraints, on one member of the grid at a time:
//
//   - it checks the entries that are older than a constraint, and reserves their unique values;
//   - it reserves the values of the rows that a reader brings;
//   - it removes stale reservations.
//
// All its writes are conditional, so two members that run it at once do no harm.
package verifier

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/constraint"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/connector"
	"github.com/spacegrid/spacegrid/internal/entry/private"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

const (
	// pageEntries is how many entries one command reads. It keeps that command short.
	pageEntries = 256
	// firstRetry and lastRetry bound the pause after a failure, and after a violation that the user may have corrected.
	firstRetry, lastRetry = 50 * time.Millisecond, 10 * time.Second
	// loadingRetry is the longest pause while a reader loads a space, whose writes are slow until it is verified.
	loadingRetry = 250 * time.Millisecond
)

// Verifier has what the tasks work with. Set all its fields.
type Verifier struct {
	Router *router.Router
	// Transact runs a function as a transaction, and Count returns the entries of a space.
	Transact func(context.Context, func(constraint.Txn) error) error
	Count    func(context.Context, space.ID) (int64, error)
	Log      *slog.Logger
}

// Connectors lists the tasks that the current definitions need. It does not block.
func (v *Verifier) Connectors() (list []connector.Connector) {
	state := v.Router.State()
	if state.Level < space.LevelConstraints {
		return nil
	}
	for i := range state.Spaces {
		switch def := &state.Spaces[i]; {
		case def.Name == private.ReservationSpace:
			list = append(list, task("reservations", fmt.Sprint(def.ID), func(ctx context.Context) { v.sweep(ctx, def.ID) }))
		case follows(def) || slices.ContainsFunc(def.Constraints, func(c space.Constraint) bool { return !c.Verified }):
			list = append(list, task(fmt.Sprint(def.ID), fmt.Sprint(private.Space.ConstraintNumber(def), len(def.Constraints)), func(ctx context.Context) { v.keep(ctx, def) }))
		}
	}
	return list
}

func task(name, revision string, run func(context.Context)) connector.Connector {
	return connector.Connector{Name: "constraints/" + name, Revision: revision, Run: func(ctx context.Context, _ uint64) error {
		run(ctx)
		<-ctx.Done()
		return nil
	}}
}

// follows reports whether a reader may give the entries of a space unique values that no transaction has reserved.
func follows(def *space.Definition) bool {
	return def.Source.Number != 0 && !def.Source.ReadOnly && slices.ContainsFunc(def.Constraints, func(c space.Constraint) bool { return c.Kind == space.Unique })
}

// keep verifies the new constraints of a space, and follows its rows.
func (v *Verifier) keep(ctx context.Context, def *space.Definition) {
	var wg sync.WaitGroup
	for i := range def.Constraints {
		if rule := &def.Constraints[i]; !rule.Verified {
			wg.Go(func() { v.retry(ctx, def, func() error { return v.verify(ctx, def, rule) }) })
		}
	}
	if follows(def) {
		v.retry(ctx, def, func() error { return v.follow(ctx, def) })
	}
	wg.Wait()
}

// retry calls f until it succeeds or ctx ends.
func (v *Verifier) retry(ctx context.Context, def *space.Definition, f func() error) {
	for pause, logged := firstRetry, false; ; pause = min(2*pause, lastRetry) {
		err := f()
		if errors.Is(err, space.CodeLoading.Err()) {
			pause = min(pause, loadingRetry)
		}
		if err == nil || !backoff.Pause(ctx, pause) {
			return
		}
		if pause == lastRetry && !logged {
			v.Log.Warn("the stored entries of a space cannot be checked against its constraints; trying again", "space", def.Name, "err", err)
			logged = true
		}
	}
}

// verify checks all entries against one constraint, and records the outcome.
func (v *Verifier) verify(ctx context.Context, def *space.Definition, rule *space.Constraint) error {
	err := v.awaitDefinition(ctx, def)
	if parent, ok := v.Router.State().Space(rule.Parent); err == nil && ok && !parent.Source.ReadOnly {
		err = v.awaitDefinition(ctx, parent)
	}
	// A table answers for the references of its own rows. Under NOT VALID it may have orphans, which no scan would get past.
	if err == nil && (rule.Kind != space.ForeignKey || def.Source.Number == 0) {
		err = v.scan(ctx, def.ID, func(page []space.Entry) error { return v.verifyPage(ctx, def, rule, page) })
	}
	outcome := &control.VerifyConstraint{Space: def.ID, Number: private.Space.NumberOf(rule)}
	if broken, ok := errors.AsType[*space.ConstraintError](err); ok && def.Source.Number == 0 {
		refusal, _ := errors.AsType[*space.Error](err)
		outcome.Violation = strings.TrimPrefix(refusal.Detail, broken.Error()+": ")
	} else if err != nil {
		return err // two rows have one value only until the reader has brought the change of both
	}
	_, failure := v.Router.Control(ctx, outcome)
	return errors.Join(err, failure)
}

// awaitDefinition waits until every partition checks the writes to a space against its constraints.
func (v *Verifier) awaitDefinition(ctx context.Context, def *space.Definition) error {
	calls := make([]*router.Call, len(v.Router.State().Table))
	for p := range calls {
		calls[p] = &router.Call{Partition: space.PartitionID(p), Ops: []space.Op{private.Space.ProbeConstraints(def)}}
	}
	if err := v.do(ctx, calls[:1]); err != nil { // during a load, which lasts many retries, one partition answers for all
		return err
	}
	return v.do(ctx, calls[1:])
}

// do runs calls, and returns the first error.
func (v *Verifier) do(ctx context.Context, calls []*router.Call) error {
	v.Router.Do(ctx, calls)
	for _, c := range calls {
		if c.Err != nil {
			return c.Err
		}
		if err := c.Reply.Err(); err != nil {
			return err
		}
	}
	return nil
}
