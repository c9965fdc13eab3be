package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/callroute"
	"github.com/spacegrid/spacegrid/grid/internal/router"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/private"
	"github.com/spacegrid/spacegrid/internal/sys/stack"
)

// phaseCounter counts the requests to a member, and the commands of two-phase commit in them. before, if set, gets the
// first operation of each request, and may fail the request.
type phaseCounter struct {
	Service
	before                                           func(first *space.Op) error
	requests, prepares, decisions, finishes, settles atomic.Int64
}

func (h *phaseCounter) Submit(ctx context.Context, g GroupID, subs []Submission) []Outcome {
	h.requests.Add(1)
	for i := range subs {
		var c space.Command
		if err := space.DecodeCommand(&c, subs[i].Command); err != nil {
			return failAll(subs, err)
		}
		first := &c.Ops[0]
		if i == 0 && h.before != nil {
			if err := h.before(first); err != nil {
				return failAll(subs, err)
			}
		}
		switch {
		case first.Code == space.OpFinish:
			h.finishes.Add(1)
		case first.Code == space.OpDecide:
			h.settles.Add(1)
		case first.Flags&space.FlagCommit != 0:
			h.decisions.Add(1)
		default:
			h.prepares.Add(1)
		}
	}
	time.Sleep(time.Millisecond) // a round trip, during which other callers queue
	return h.Service.Submit(ctx, g, subs)
}

// keysAcross returns two keys in different partitions of group 1, and then one of group 2.
func keysAcross(r *Router, prefix string) (keys []string) {
	for i := 0; len(keys) < 3; i++ {
		key := fmt.Sprint(prefix, "-", i)
		if g := r.State().Table[at(r, key)]; g == GroupID(1+len(keys)/2) && (len(keys) != 1 || at(r, key) != at(r, keys[0])) {
			keys = append(keys, key)
		}
	}
	return keys
}

// A transaction across groups is three commands: its parts in the home's group are not prepared, and later decisions settle
// it. Concurrent transactions share requests, and one that conflicts aborts alone. A refused prepare needs no abort.
func TestTransactionsAcrossGroupsShareTheirPhases(t *testing.T) {
	const callers, each = 32, 10
	inRig(t, 1, NodeConfig{Groups: 2, Partitions: 4}, func(t *testing.T, g *rig, own *Router) {
		n, id := g.nodes["a"], defaultSpace(t, own)
		counts := &phaseCounter{Service: &n.front}
		r := routerAt(n, space.NewestLevel, counts)
		defer r.Close()
		var wg sync.WaitGroup
		for i := range callers {
			wg.Go(func() {
				keys, want := keysAcross(r, fmt.Sprint("caller", i)), ""
				for done := 1; done <= each; done++ {
					parts, stale := increment(r, id, keys...), i < 3
					if stale { // in each of the three parts
						parts[i].Ops = append(parts[i].Ops, space.Op{Code: space.OpCheck, Space: id, Key: []byte(keys[i]), Match: 1 << 40})
					} else {
						want = fmt.Sprint(done)
					}
					if err := r.Transact(t.Context(), parts); stale != errors.Is(err, space.ErrConflict) || !stale && err != nil {
						t.Errorf("caller %d: %v", i, err)
					}
				}
				wantValues(t, own, id, keys, want)
			})
		}
		wg.Wait()
		const txns = callers * each
		if counts.prepares.Load() != txns || counts.finishes.Load() != txns-each || counts.decisions.Load() != txns-each || counts.settles.Load() > callers || counts.requests.Load() > txns/2 {
			t.Errorf("%d transactions took %d prepares, %d decisions, %d finishes and %d settles, in %d requests", txns,
				counts.prepares.Load(), counts.decisions.Load(), counts.finishes.Load(), counts.settles.Load(), counts.requests.Load())
		}
		time.Sleep(TxnTime / 2)
		expectNoTransactions(t, n)
	})
}

// A transaction takes effect once if a partition of the home's group leaves between its prepare and its decision.
func TestADecisionOutlivesAMove(t *testing.T) {
	for moved := range 2 {
		inRig(t, 1, NodeConfig{Groups: 2, Partitions: 4}, func(t *testing.T, g *rig, own *Router) {
			g.order(&SetScale{Manual: new(true)})
			n, id, keys := g.nodes["a"], defaultSpace(t, own), keysAcross(own, "k")
			move := sync.OnceFunc(func() {
				p := at(own, keys[moved])
				g.order(&MovePartition{Partition: p, To: 2})
				g.eventually("the partition has moved", func() bool { return n.replicaOf(2).FSM.Partition(p) != nil })
			})
			r := routerAt(n, space.NewestLevel, &phaseCounter{Service: &n.front, before: func(first *space.Op) error {
				if first.Code == space.OpPrepare && first.Flags&space.FlagCommit != 0 {
					move()
				}
				return nil
			}})
			defer r.Close()
			err := r.Transact(t.Context(), increment(r, id, keys...))
			if errors.Is(err, ErrTxnTooSlow) { // the participant has given up during the move
				err = r.Transact(t.Context(), increment(r, id, keys...))
			}
			if err != nil {
				t.Errorf("key %d has moved: %v", moved, err)
			}
			wantValues(t, own, id, keys, "1")
		})
	}
}

// A decision that arrives after a participant has given up commits nothing.
func TestALateDecisionIsRefused(t *testing.T) {
	inRig(t, 1, NodeConfig{Groups: 2, Partitions: 4}, func(t *testing.T, g *rig, own *Router) {
		n, id, keys := g.nodes["a"], defaultSpace(t, own), keysAcross(own, "k")
		r := routerAt(n, space.NewestLevel, &phaseCounter{Service: &n.front, before: func(first *space.Op) error {
			if first.Flags&space.FlagConfirm != 0 {
				time.Sleep(TxnTime / 2)
			}
			return nil
		}})
		defer r.Close()
		call := callIn(t, n, keys[0])
		if _, err := router.CommitCall(t.Context(), r, &call, 0, runOn(r, id, keys)); err == nil || errors.Is(err, ErrIndeterminate) {
			t.Errorf("the commit: %v", err)
		}
		wantValues(t, own, id, keys, "")
	})
}

// callIn returns a call with a new identity in the partition of a key.
func callIn(t *testing.T, n *localNode, key string) Invocation {
	t.Helper()
	p := at(n.Router(), key)
	h := n.replicaOf(n.Router().State().Table[p])
	return Invocation{Partition: p, Key: []byte(key), History: h.FSM.Partition(p).History(), Session: 7, Sequence: 1, Deadline: h.serving().Now(p).Add(time.Minute)}
}

// runOn returns the operations of a run that adds one to each key.
func runOn(r *Router, id space.ID, keys []string) (ops []space.Op) {
	for _, part := range increment(r, id, keys...) {
		part.Ops[0].Home = part.Partition
		ops = append(ops, part.Ops...)
	}
	return append(ops, space.Op{Code: space.OpRespond, Value: []byte("done")})
}

// recordedOnly is an Invoker for retries whose reply is recorded: it fails every run.
type recordedOnly struct {
	Invoker
	acrossInvoker
}

func (recordedOnly) Profile(*Invocation) (callroute.Handler, *callroute.Meter) {
	return callroute.Handler{Length: callroute.Long, Hosted: true, Across: true}, nil
}

func (recordedOnly) LengthOf(*Invocation) callroute.Report { return callroute.Report(callroute.Long) }

func (recordedOnly) InvokeAcross(context.Context, *Invocation, time.Duration, *stack.Pool) ([]space.Op, error) {
	return nil, errors.New("the call has run again")
}

// The retry of a call whose coordinator has died after the decision is answered only when all its parts are installed. If
// the call has shared its commit, another partition than its own may have decided.
func TestARetryFinishesTheCallThatCommitted(t *testing.T) {
	for _, x := range []struct {
		ownKeys int
		shared  bool
	}{{1, false}, {2, false}, {1, true}, {2, true}} {
		inRig(t, 1, NodeConfig{Groups: 2, Partitions: 4, Handlers: recordedOnly{}}, func(t *testing.T, g *rig, own *Router) {
			n, id, keys := g.nodes["a"], defaultSpace(t, own), keysAcross(own, "k")[2-x.ownKeys:]
			ctx, die := context.WithCancel(t.Context())
			r := routerAt(n, space.NewestLevel, &phaseCounter{Service: &n.front, before: func(first *space.Op) error {
				if first.Code == space.OpFinish {
					die()
					return ErrUnavailable
				}
				return nil
			}})
			var err error
			call := callIn(t, n, keys[x.ownKeys-1])
			if parts := increment(r, id, keys...); x.shared {
				identity := space.Command{History: call.History, Session: call.Session, Sequence: call.Sequence, Deadline: call.Deadline}
				response := private.Space.SharedResponse(&identity, &space.Op{})
				response.Home = parts[0].Partition
				parts[x.ownKeys-1].Ops = append(parts[x.ownKeys-1].Ops, response)
				err = r.Transact(ctx, parts)
			} else {
				_, err = router.CommitCall(ctx, r, &call, 0, runOn(r, id, keys))
			}
			if !errors.Is(errors.Join(err, r.Close()), rpc.ErrIndeterminate) {
				t.Fatalf("the first attempt: %v", err)
			}
			call.Repeat = true
			if _, err := n.Invoke(t.Context(), 1, call); err != nil {
				t.Errorf("the retry: %v", err)
			}
			far := keys[len(keys)-1]
			if e, _ := n.replicaOf(2).FSM.Partition(at(own, far)).Get(id, []byte(far)); string(e.Value) != "1" {
				t.Errorf("after the retry, %s is %q", far, e.Value)
			}
		})
	}
}
