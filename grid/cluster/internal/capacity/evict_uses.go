package capacity

import (
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/eviction"
	"github.com/spacegrid/spacegrid/grid/cluster/internal/membership"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/sys/wake"
)

// The member that serves a read or a write records the use, and tells the other replicas of the key's group in batches. So
// follower reads count at the leader, and a new leader knows what is hot. Uses are advice: one that is lost can only make
// an entry go earlier.

const (
	// usesEvery is how long uses are collected before they are sent.
	usesEvery = 50 * time.Millisecond
	// maxQueuedUses limits the uses of one such interval that are sent: over a million a second.
	maxQueuedUses = 1 << 16
	// maxUnsentBytes limits the uses that wait for a member that is slow to answer. It does not get later ones.
	maxUnsentBytes = 1 << 20
	hashBytes      = 8
)

// useSender sends the uses that this member has served to the others, with one request in flight to each.
type useSender struct {
	n   *Manager
	due chan struct{} // capacity 1

	queueing sync.Mutex // guards queue
	queue    []queuedUse

	sending sync.Mutex // guards peers and what they point to
	peers   map[control.MemberID]*unsentUses
}

type queuedUse struct {
	group control.GroupID
	space space.ID
	hash  uint64
}

// unsentUses exists while a request to its member is in flight.
type unsentUses struct{ body []byte }

// useQuery is the body of rpc.CallUse.
type useQuery struct {
	Space space.ID `json:"space"`
	Key   []byte   `json:"key"`
}

// useAnswer is its answer.
type useAnswer struct {
	Idle      time.Duration `json:"idle"`
	Frequency uint8         `json:"frequency"`
}

// NoteRead records a read that has found its entry.
func (e *Evictor) NoteRead(g control.GroupID, get *rpc.Get, found *rpc.Found) {
	if s := e.spaces(); len(s.tracked) > 0 && found.Code == space.OK && !get.Untouched {
		e.note(s, g, get.Space, get.Key)
	}
}

// NoteOps records the operations of a command, but for its checks: the reads of a transaction have been recorded already.
func (e *Evictor) NoteOps(g control.GroupID, ops []space.Op) {
	s := e.spaces()
	for i := 0; len(s.tracked) > 0 && i < len(ops); i++ {
		if o := &ops[i]; len(o.Key) > 0 && o.Code != space.OpTake && !isCheck(o) {
			e.note(s, g, o.Space, o.Key)
		}
	}
}

// NoteHandler records the reads of a handler, which its result has as checks.
func (e *Evictor) NoteHandler(g control.GroupID, ops []space.Op) {
	s := e.spaces()
	for i := 0; len(s.tracked) > 0 && i < len(ops); i++ {
		if o := &ops[i]; isCheck(o) {
			e.note(s, g, o.Space, o.Key)
		}
	}
}

func isCheck(o *space.Op) bool { return o.Code == space.OpCheck || o.Code == space.OpCheckValue }

func (e *Evictor) note(s *evictingSpaces, g control.GroupID, id space.ID, key []byte) {
	t, ok := s.tracked[id]
	if !ok {
		return
	}
	hash := eviction.Hash(key)
	t.Touch(hash, time.Since(t.since), rand.Uint32(), t.byFrequency)
	if len(s.state.Members) > 1 {
		e.uses.add(queuedUse{g, id, hash})
	}
}

func (s *useSender) add(use queuedUse) {
	s.queueing.Lock()
	defer s.queueing.Unlock()
	if len(s.queue) == 0 {
		wake.Signal(s.due)
	}
	if len(s.queue) < maxQueuedUses {
		s.queue = append(s.queue, use)
	}
}

// run sends the queued uses until the member closes.
func (s *useSender) run() {
	var batch []queuedUse
	for {
		select {
		case <-s.due:
		case <-s.n.Ctx.Done():
			return
		}
		s.n.Sleep(usesEvery, nil, nil)
		s.queueing.Lock()
		batch, s.queue = s.queue, batch[:0]
		s.queueing.Unlock()
		state := s.n.Cluster.State()
		for i := range state.Members {
			if m := state.Members[i].ID; m != s.n.ID && s.n.SeemsAlive(m) {
				s.send(m, encodeUses(state, m, batch))
			}
		}
	}
}

// encodeUses returns the body of an rpc.CallUses with the uses in the groups that a member holds.
func encodeUses(state *control.State, to control.MemberID, uses []queuedUse) (body []byte) {
	var holds [control.GroupLimit + 1]bool
	for i := range state.Groups {
		_, holds[state.Groups[i].ID] = state.Groups[i].Replica(to)
	}
	for _, use := range uses {
		if holds[use.group] {
			body = binary.LittleEndian.AppendUint64(binary.AppendUvarint(body, uint64(use.space)), use.hash)
		}
	}
	return body
}

// send does not block.
func (s *useSender) send(to control.MemberID, body []byte) {
	s.sending.Lock()
	defer s.sending.Unlock()
	switch unsent := s.peers[to]; {
	case len(body) == 0:
	case unsent == nil:
		s.peers[to] = &unsentUses{}
		s.n.wg.Go(func() { s.deliver(to, body) })
	case len(unsent.body)+len(body) <= maxUnsentBytes:
		unsent.body = append(unsent.body, body...)
	}
}

// deliver sends body, and then whatever has come for the member meanwhile.
func (s *useSender) deliver(to control.MemberID, body []byte) {
	for len(body) > 0 {
		ctx, cancel := context.WithTimeout(s.n.Ctx, membership.CallTime)
		_, _ = s.n.Call(ctx, to, rpc.CallUses, body) // a retry would count some uses twice
		cancel()
		s.sending.Lock()
		if body, s.peers[to].body = s.peers[to].body, nil; len(body) == 0 {
			delete(s.peers, to)
		}
		s.sending.Unlock()
	}
}

// answerUses serves rpc.CallUses.
func (e *Evictor) answerUses(body []byte) error {
	tracked, now := e.spaces().tracked, time.Now()
	return decodeUses(body, func(id space.ID, hash uint64) {
		if t, ok := tracked[id]; ok {
			t.Touch(hash, now.Sub(t.since), rand.Uint32(), t.byFrequency)
		}
	})
}

func decodeUses(body []byte, each func(id space.ID, hash uint64)) error {
	for len(body) > 0 {
		id, n := binary.Uvarint(body)
		if n <= 0 || len(body) < n+hashBytes {
			return rpc.Malformed(wire.ErrMalformed)
		}
		each(space.ID(id), binary.LittleEndian.Uint64(body[n:]))
		body = body[n+hashBytes:]
	}
	return nil
}

// useOf answers rpc.CallUse.
func (e *Evictor) useOf(q useQuery) useAnswer {
	t, ok := e.spaces().tracked[q.Space]
	if !ok {
		return useAnswer{}
	}
	return useAnswer(t.Use(eviction.Hash(q.Key), time.Since(t.since)))
}

// Use returns how long a key has been idle, and its frequency counter. It asks another member if this one has no replica
// of the key.
func (e *Evictor) Use(ctx context.Context, id space.ID, key []byte) (idle time.Duration, frequency uint8, err error) {
	s, q := e.spaces(), useQuery{id, key}
	g, _ := s.state.Group(s.state.Table[s.state.PartitionOf(id, key)])
	if _, tracked := s.tracked[id]; !tracked || e.n.node.Replica(g.ID) != nil {
		use := e.useOf(q)
		return use.Idle, use.Frequency, nil
	}
	for _, r := range g.Replicas {
		var use useAnswer
		if use, err = membership.Ask[useAnswer](ctx, e.n.Member, r.Member, rpc.CallUse, q); err == nil {
			return use.Idle, use.Frequency, nil
		}
	}
	return 0, 0, fmt.Errorf("%w: no member that holds the key answers: %w", rpc.ErrUnavailable, rpc.WithoutDoubt(err))
}
