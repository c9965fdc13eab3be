package judge

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
)

// recordingSink accepts every proposal, and records the order of the host's calls. The tests of reader/postgres have a database.
type recordingSink struct {
	calls  []string
	fences space.Seq
	behind bool
}

func (s *recordingSink) record(call string) error {
	s.calls = append(s.calls, call)
	return nil
}

func (s *recordingSink) CatchUp(ctx context.Context) error {
	if s.behind {
		<-ctx.Done()
		return ctx.Err()
	}
	return s.record("catch-up")
}

func (s *recordingSink) WriteFence(context.Context) (Fence, error) {
	s.fences++
	return Fence{Version: s.fences}, s.record("fence")
}

func (s *recordingSink) Judge(_ context.Context, fn func(source.JudgeSession) error) error {
	return errors.Join(fn(s), s.record("commit"))
}

func (s *recordingSink) Try(*source.Proposal) (*source.Objection, error) { return nil, s.record("try") }
func (s *recordingSink) Keep() error                                     { return s.record("keep") }
func (s *recordingSink) Undo() error                                     { return s.record("undo") }

func ask(ctx context.Context, h *Host, inexact bool) (a answer, _ error) {
	b, err := h.Answer(ctx, &Request{Do: DoAsk, Inexact: inexact, Proposal: source.Proposal{Writes: make([]source.ProposedWrite, 1)}})
	if err == nil {
		err = json.Unmarshal(b, &a)
	}
	return a, err
}

// After an approval whose rows are not kept, the next proposal is tried only behind a new fence, or when the sink has that commit.
func TestAnApprovalEnds(t *testing.T) {
	t.Parallel()
	const first = "fence catch-up try "
	for _, c := range []struct {
		outcome Outcome // empty if it is never reported
		inexact bool
		want    string
	}{
		{Committed, false, first + "keep commit catch-up try"},
		{Committed, true, first + "undo commit catch-up try"},
		{Aborted, false, first + "undo commit fence catch-up try"},
		{Unknown, false, first + "undo commit fence catch-up try"},
		{"", false, first + "undo commit fence catch-up try"},
	} {
		synctest.Test(t, func(t *testing.T) {
			sink := new(recordingSink)
			h := NewHost(sink, slog.New(slog.DiscardHandler))
			defer h.Close()
			a, err := ask(t.Context(), h, c.inexact)
			if c.outcome != "" {
				if stored := h.end(t.Context(), &Request{Ticket: a.Ticket, Outcome: c.outcome}); stored != strings.Contains(c.want, "keep") {
					t.Errorf("%+v: stored is %t", c, stored)
				}
			}
			next, failure := ask(t.Context(), h, false)
			if got := strings.Join(sink.calls, " "); err != nil || failure != nil || got != c.want || next.Fence.Version != sink.fences {
				t.Errorf("%+v: the calls are %s: %v", c, got, errors.Join(err, failure))
			}
			if h.end(t.Context(), &Request{Ticket: a.Ticket, Outcome: Committed}) {
				t.Errorf("%+v: a late outcome counts", c)
			}
		})
	}
}

// A sink that stays behind counts as away, and the queue behind it is limited.
func TestASinkIsBehind(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := NewHost(&recordingSink{behind: true}, slog.New(slog.DiscardHandler))
		defer h.Close()
		var callers sync.WaitGroup
		defer callers.Wait()
		for i := range maxQueued + 1 {
			callers.Go(func() {
				if a, err := ask(t.Context(), h, false); err != nil || a.Objection == nil || a.Objection.Kind != source.Undecided {
					t.Errorf("the answer is %+v: %v", a, err)
				}
			})
			if i == 0 || i == maxQueued {
				synctest.Wait()
			}
		}
		if _, err := ask(t.Context(), h, false); !errors.Is(err, rpc.ErrOverloaded) {
			t.Errorf("beyond the limit: %v", err)
		}
	})
}
