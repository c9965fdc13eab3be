package cluster

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"math"
	"slices"
	"sync"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/membership"
	"github.com/spacegrid/spacegrid/grid/internal/codec"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

// userRegistry implements access.Register. It stores the users of a secured grid in the control
// state.
type userRegistry struct {
	member    *membership.Member
	replicaOf func(GroupID) *groupReplica
	decide    func(context.Context, Command) (Reply, error)
	syncGate  func() // makes the member's access.Gate load the current users
}

var _ access.Register = userRegistry{}

func (r userRegistry) Roster() string                    { return control.Access(r.member.Cluster.State()) }
func (r userRegistry) Changed() <-chan struct{}          { return r.member.States.Changed() }
func (r userRegistry) Confirm(ctx context.Context) error { return r.member.Agree(ctx) }

func (r userRegistry) Swap(ctx context.Context, old, next string) error {
	reply, err := r.decide(ctx, &control.SetAccess{Before: sha256.Sum256([]byte(old)), Text: next})
	if err != nil || reply.Code == CodeConflict {
		return err
	}
	return reply.Err()
}

func (r userRegistry) Spread(ctx context.Context, drain bool) []string {
	ctx, cancel := context.WithTimeout(ctx, membership.CallTime)
	defer cancel()
	s := r.member.Cluster.State()
	unreached := make([]string, len(s.Members))
	body := append(binary.AppendUvarint(nil, s.Version), 0)
	if drain {
		body[len(body)-1] = 1
	}
	var wg sync.WaitGroup
	for i, m := range s.Members {
		if m.State == Lost {
			continue
		}
		wg.Go(func() {
			var err error
			if m.ID == r.member.ID {
				err = r.enforce(ctx, body)
			} else {
				_, err = r.member.Call(ctx, m.ID, rpc.CallEnforce, body)
			}
			if err != nil {
				unreached[i] = string(m.ID)
			}
		})
	}
	wg.Wait()
	return slices.DeleteFunc(unreached, func(name string) bool { return name == "" })
}

// enforce handles the request that Spread sends. It catches up to a version of the control state,
// applies its users and, if asked to drain, waits for prepared transactions.
func (r userRegistry) enforce(ctx context.Context, body []byte) error {
	d := &codec.Decoder{B: body}
	version, drain := d.Uint(codec.NoLimit), d.Uint(1) == 1
	if err := d.Done(); err != nil {
		return rpc.Malformed(err)
	}
	err := r.member.Reach(ctx, version)
	r.syncGate()
	for _, g := range r.member.Cluster.State().Groups {
		if h := r.replicaOf(g.ID); h != nil && drain && err == nil {
			err = h.awaitPrepared(ctx)
		}
	}
	return err
}

// awaitPrepared waits for all currently prepared transactions to finish. Rights are checked when a
// transaction is prepared, and not again when it commits.
func (h *groupReplica) awaitPrepared(ctx context.Context) error {
	var open map[space.TxnID]bool
	for pause := backoff.Min; ; pause = backoff.Next(pause) {
		still := map[space.TxnID]bool{}
		err := h.Inspect(ctx, func() {
			for _, p := range h.FSM.WithFrozen() {
				for _, t := range p.Lapsed(math.MaxInt64, space.MaxPrepared) {
					if open == nil || open[t.Txn] {
						still[t.Txn] = true
					}
				}
			}
		})
		if err != nil || len(still) == 0 {
			return err
		}
		if open = still; !backoff.Pause(ctx, pause) {
			return ctx.Err()
		}
	}
}
