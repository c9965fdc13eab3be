package router

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
)

// faultyMember is a countingMember whose outcomes a test can change.
type faultyMember struct {
	*countingMember
	// refuse keeps a command from being executed by returning an error.
	refuse func(c *space.Command) error
	// after changes the outcome of an executed command.
	after func(c *space.Command, out *rpc.Outcome)

	mu       sync.Mutex
	commands []space.Command
}

func (s *faultyMember) Submit(ctx context.Context, g control.GroupID, subs []rpc.Submission) []rpc.Outcome {
	outs := make([]rpc.Outcome, len(subs))
	for i := range subs {
		c := commandIn(&subs[i])
		s.mu.Lock()
		s.commands = append(s.commands, c)
		s.mu.Unlock()
		if outs[i].Err = s.refuse(&c); outs[i].Err == nil {
			outs[i] = s.countingMember.Submit(ctx, g, subs[i:i+1])[0]
			s.after(&c, &outs[i])
		}
	}
	return outs
}

func (*faultyMember) Await(context.Context, control.GroupID) error { return nil }

// last returns the command that was sent last.
func (s *faultyMember) last() space.Command {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.commands[len(s.commands)-1]
}

// expect compares the keys of each command that was sent, from the second on.
func (s *faultyMember) expect(t *testing.T, want ...string) {
	t.Helper()
	var got []string
	for _, c := range s.commands[1:] {
		var keys []string
		for i := range c.Ops {
			keys = append(keys, string(c.Ops[i].Key))
		}
		got = append(got, strings.Join(keys, "+"))
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Errorf("the commands were %v, want %v", got, want)
	}
}

// withCoalescing runs a test with coalescing on, and with a request in flight until open is called.
func withCoalescing(t *testing.T, test func(t *testing.T, s *faultyMember, w *callerGroup, open func())) {
	synctest.Test(t, func(t *testing.T) {
		s := &faultyMember{countingMember: &countingMember{}, refuse: func(*space.Command) error { return nil }, after: func(*space.Command, *rpc.Outcome) {}}
		w := &callerGroup{t: t, r: counted(t, s.countingMember)}
		w.r.cfg.Local = s
		open, before := gate()
		s.before = before
		w.start(t.Context(), countIn(3, 1, "first"))
		s.count = -1
		w.r.writeBatchers[1].coalescing.Store(true)
		test(t, s, w, open)
		for p := range w.r.State().Table {
			if open := w.r.session(space.PartitionID(p)).mu.settled; len(open) > 0 {
				t.Errorf("partition %d has to keep answers for nobody: %v", p, open)
			}
		}
	})
}

func writeIn(p space.PartitionID, keys ...string) *Call {
	c := &Call{Partition: p, Independent: true}
	for _, key := range keys {
		c.Ops = append(c.Ops, countIn(p, 1, key).Ops...)
	}
	return c
}

func TestPlainWritesOfAPartitionShareACommand(t *testing.T) {
	withCoalescing(t, func(t *testing.T, s *faultyMember, w *callerGroup, open func()) {
		returns, atomic := writeIn(0, "returns"), countIn(0, 1, "atomic")
		returns.Ops[0].Flags = space.FlagReturn
		hurried, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		w.start(t.Context(), writeIn(0, "a"), writeIn(1, "b"))
		w.start(t.Context(), writeIn(0, "c", "d"))
		w.start(t.Context(), returns)
		w.start(t.Context(), atomic)
		w.start(t.Context(), writeIn(1, "e"))
		w.start(t.Context(), writeIn(0, "c")) // two writes of a key are two changes
		w.start(t.Context(), writeIn(0, "f"))
		w.start(hurried, writeIn(0, "hurried"))
		open()
		w.wait()
		s.expect(t, "a+c+d", "atomic", "b+e", "c+f", "hurried", "returns")
		for _, c := range w.calls {
			if len(c.Reply.Results) != len(c.Ops) {
				t.Errorf("%s has %d results", c.Ops[0].Key, len(c.Reply.Results))
			}
		}
		if last := s.last(); last.Deadline > space.Time(0).Add(time.Second+dedupMargin) {
			t.Errorf("a write may take effect %v after its caller has begun", time.Duration(last.Deadline))
		}
	})
}

func TestMergedCommandsAreBounded(t *testing.T) {
	for size, most := range map[int]int{1: maxCoalescedOps, maxCoalescedBytes/4 + 1: 3} {
		withCoalescing(t, func(t *testing.T, s *faultyMember, w *callerGroup, open func()) {
			for i := range most + 1 {
				c := writeIn(0, fmt.Sprint(i))
				c.Ops[0].Value = make([]byte, size)
				w.start(t.Context(), c)
			}
			open()
			w.wait()
			if got := len(s.commands[1].Ops); got != most || len(s.commands) != 3 {
				t.Errorf("values of %d bytes: %d in the first of %d commands", size, got, len(s.commands)-1)
			}
		})
	}
}

func TestARefusedWriteFailsAlone(t *testing.T) {
	withCoalescing(t, func(t *testing.T, s *faultyMember, w *callerGroup, open func()) {
		s.refuse = func(c *space.Command) error {
			if slices.ContainsFunc(c.Ops, func(o space.Op) bool { return string(o.Key) == "bad" }) {
				return space.ErrInvalid
			}
			return nil
		}
		bad := &callerGroup{t: t, r: w.r}
		w.start(t.Context(), writeIn(0, "a"))
		bad.start(t.Context(), writeIn(0, "bad"))
		w.start(t.Context(), writeIn(0, "c"))
		open()
		w.wait()
		bad.wg.Wait()
		s.expect(t, "a", "a+bad+c", "bad", "c")
		if err := bad.calls[0].Err; !errors.Is(err, space.ErrInvalid) {
			t.Errorf("the bad write: %v", err)
		}
	})
}

func TestOnlyTheLockedWriteIsSentAgain(t *testing.T) {
	withCoalescing(t, func(t *testing.T, s *faultyMember, w *callerGroup, open func()) {
		s.after = func(c *space.Command, out *rpc.Outcome) {
			if reply, _ := decoded(*out); len(c.Ops) == 4 {
				reply.Results[2] = space.Result{Code: space.CodeLocked}
				out.Reply = reply.Append(nil)
			}
		}
		both := writeIn(0, "b", "locked")
		w.start(t.Context(), writeIn(0, "a"))
		w.start(t.Context(), both)
		w.start(t.Context(), writeIn(0, "d"))
		open()
		w.wait()
		s.expect(t, "a+b+locked+d", "locked")
		if r := both.Reply.Results; len(r) != 2 || r[1].Code != space.OK || string(r[1].Entries[0].Key) != "locked" {
			t.Errorf("the results are %+v", r)
		}
	})
}

// The reply to a coalesced command is lost. Each caller retries the same command, whose
// deduplication record is kept until the last caller has the reply or has given up.
func TestAMergedCommandTakesEffectOnce(t *testing.T) {
	withCoalescing(t, func(t *testing.T, s *faultyMember, w *callerGroup, open func()) {
		answers := make(chan error)
		var lost uint64
		s.after = func(c *space.Command, out *rpc.Outcome) {
			switch {
			case len(c.Ops) == 1:
			case lost == 0:
				lost, *out = c.Sequence, rpc.Outcome{Err: rpc.ErrIndeterminate}
			default:
				if err := <-answers; err != nil {
					*out = rpc.Outcome{Err: err}
				}
			}
		}
		leaver := &callerGroup{t: t, r: w.r}
		ctx, leave := context.WithCancel(t.Context())
		w.start(t.Context(), writeIn(0, "a"))
		leaver.start(ctx, writeIn(0, "gone"))
		w.start(t.Context(), writeIn(0, "c"))
		open()
		synctest.Wait()
		leave()
		leaver.wg.Wait()
		if err := leaver.calls[0].Err; !errors.Is(err, rpc.ErrIndeterminate) {
			t.Errorf("who has gone: %v", err)
		}
		select {
		case answers <- nil:
		case <-time.After(time.Second):
			t.Fatal("the command is not repeated")
		}
		synctest.Wait()
		w.start(t.Context(), writeIn(0, "later"))
		if later := s.last(); later.Acked > lost {
			t.Errorf("the answer to %d is given up while a caller asks for it: %+v", lost, later)
		}
		answers <- &rpc.NotLeaderError{Group: 1}
		answers <- nil
		w.wait()
		if s.count != 4 {
			t.Errorf("%d writes were carried out, of 4", s.count)
		}
	})
}

// A caller may give up while its write is in a coalesced command, and reuse its buffers.
func TestACallerMayLeaveAMergedCommand(t *testing.T) {
	withCoalescing(t, func(t *testing.T, s *faultyMember, w *callerGroup, open func()) {
		held := make(chan struct{})
		s.refuse = func(*space.Command) error { <-held; return nil }
		leaver := &callerGroup{t: t, r: w.r}
		ctx, leave := context.WithCancel(t.Context())
		w.start(t.Context(), writeIn(1, "a"))
		w.start(t.Context(), writeIn(0, "b"))
		leaver.start(ctx, writeIn(0, "gone"))
		open()
		synctest.Wait()
		leave()
		leaver.wg.Wait()
		if err := leaver.calls[0].Err; !errors.Is(err, rpc.ErrIndeterminate) {
			t.Errorf("who has gone: %v", err)
		}
		copy(leaver.calls[0].Ops[0].Key, "anew") // like a caller that reuses its buffers
		close(held)
		w.wait()
		s.expect(t, "a", "b+gone")
	})
}

// Writes are not coalesced for a partition that still needs a handshake.
func TestWritesOfAnUnknownPartitionGoAlone(t *testing.T) {
	withCoalescing(t, func(t *testing.T, s *faultyMember, w *callerGroup, open func()) {
		w.start(t.Context(), writeIn(0, "a"))
		w.start(t.Context(), writeIn(0, "b"))
		w.r.session(0).forget()
		open()
		w.wait()
		s.expect(t, "a", "b")
	})
}
