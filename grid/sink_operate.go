package grid

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/internal/assembly"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

// operateAll sends a request to all members, and retries until every partition has been handled by
// its leader. Leaders may change and members may be unreachable meanwhile.
func (g *Grid) operateAll(ctx context.Context, r *assembly.SinkRequest) error {
	if g.closed.Load() {
		return ErrClosed
	}
	if err := g.knowSink(ctx, r.Sink); err != nil {
		return err
	}
	r.Version = g.router.State().Version
	body, err := json.Marshal(r)
	if err != nil {
		return fmt.Errorf("grid: ask the sinks: %w", err)
	}
	left := map[space.PartitionID]struct{}{}
	for p := range g.router.State().Table {
		left[space.PartitionID(p)] = struct{}{}
	}
	for {
		done, err := g.operateRound(ctx, body)
		for _, p := range done {
			delete(left, p)
		}
		switch {
		case err != nil && !mayPass(err):
			return err
		case len(left) == 0:
			return nil
		case !backoff.Pause(ctx, operateRetryInterval):
			return fmt.Errorf("grid: %d partitions were not done in time: %w", len(left), errors.Join(err, ctx.Err()))
		}
	}
}

// mayPass reports whether another round may not meet a member's error.
func mayPass(err error) bool {
	_, notLeader := errors.AsType[*cluster.NotLeaderError](err)
	return notLeader || errors.Is(err, ErrUnavailable) || errors.Is(err, ErrNotFound)
}

// operateRound asks every member once. It returns the partitions that were handled, and one of the
// errors, preferring a permanent one. A conflict ends the round: the other members may be waiting for the one that has it.
func (g *Grid) operateRound(ctx context.Context, body []byte) (done []space.PartitionID, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	members := g.router.State().Members
	for i := range members {
		if members[i].State == cluster.Lost {
			continue
		}
		wg.Go(func() {
			svc, failed := g.router.Member(ctx, members[i].ID)
			var b []byte
			if failed == nil {
				b, failed = svc.Operate(ctx, body)
				failed = asUnavailable(ctx, failed)
			}
			var some []space.PartitionID
			if failed == nil {
				failed = json.Unmarshal(b, &some)
			}
			mu.Lock()
			defer mu.Unlock()
			done = append(done, some...)
			if errors.Is(err, ErrConflict) {
				return
			}
			if errors.Is(failed, ErrConflict) {
				cancel()
			}
			_, working := errors.AsType[unansweredError](failed)
			if failed != nil && (err == nil || !mayPass(failed) || working && mayPass(err)) {
				err = fmt.Errorf("member %s: %w", members[i].ID, failed)
			}
		})
	}
	wg.Wait()
	return done, err
}

// asUnavailable converts ErrIndeterminate into ErrUnavailable. These requests are safe to retry:
// waiting changes nothing, and starting a resync twice is harmless.
func asUnavailable(ctx context.Context, err error) error {
	if !errors.Is(err, ErrIndeterminate) {
		return err
	}
	if ctx.Err() != nil {
		return unansweredError{ctx.Err()}
	}
	return fmt.Errorf("%w: its answer was lost", ErrUnavailable)
}

// unansweredError is an ErrUnavailable that does not blame a missing leader: the member has the request, and may be waiting for a sink.
type unansweredError struct{ cause error }

func (unansweredError) Error() string {
	return "grid: the member was still working on the request (spacegrid pump status says what a sink waits for)"
}

func (e unansweredError) Unwrap() []error { return []error{ErrUnavailable, e.cause} }

// knowSink fails if there is no sink of that name.
func (g *Grid) knowSink(ctx context.Context, name string) error {
	known := func() bool {
		return slices.ContainsFunc(g.router.State().Sinks, func(s cluster.Sink) bool { return s.Name == name })
	}
	if known() {
		return nil
	}
	if err := g.router.Refresh(ctx); err != nil && ctx.Err() != nil {
		return err
	}
	if !known() {
		return &cluster.Error{Code: cluster.CodeNoSink, Detail: strconv.Quote(name)}
	}
	return nil
}

// operateOne sends a request to the leader of its partition. If the request does not need the
// leader, it falls back to any member that responds.
func (g *Grid) operateOne(ctx context.Context, r *assembly.SinkRequest) ([]byte, error) {
	if g.closed.Load() {
		return nil, ErrClosed
	}
	state := g.router.State()
	if int(r.ID.Partition) >= len(state.Table) {
		return nil, &space.Error{Code: space.CodeInvalid, Detail: fmt.Sprintf("there is no partition %d", r.ID.Partition)}
	}
	var failed error
	for _, anyone := range []bool{false, true} {
		if anyone && r.Do == assembly.DoDurable {
			break
		}
		r.Anyone = anyone
		body, err := json.Marshal(r)
		if err != nil {
			return nil, fmt.Errorf("grid: ask the sinks: %w", err)
		}
		for i := range state.Members {
			if state.Members[i].State == cluster.Lost {
				continue
			}
			svc, err := g.router.Member(ctx, state.Members[i].ID)
			if err == nil {
				var b []byte
				if b, err = svc.Operate(ctx, body); err == nil {
					return b, nil
				}
			}
			var elsewhere *cluster.NotLeaderError
			if !errors.As(err, &elsewhere) && !errors.Is(err, ErrUnavailable) {
				return nil, err
			}
			failed = err
		}
	}
	return nil, fmt.Errorf("%w: %w", ErrUnavailable, failed)
}
