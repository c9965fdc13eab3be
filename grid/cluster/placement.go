package cluster

import (
	"context"
	"fmt"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/group"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/sys/pace"
)

// checkPlacement rejects operations on keys of other partitions. It runs at admission, not in
// Apply, so it needs no level and old logs replay as they did.
//
// Older releases could store an entry in the wrong partition. Such an entry may still be read and
// removed where it is.
//
// Call it after ensureAllDefined, because the space decides where a key belongs.
func checkPlacement(s *State, p *group.Hosted, ops []space.Op) error {
	for i := range ops {
		o := &ops[i]
		if home, together := homeOf(s, p, o.Space); together {
			if home != p.ID() && needsHome(o) {
				return togetherError(o.Space, home)
			}
			continue
		}
		err := o.CheckPartition(p.ID(), len(s.Table))
		if err == nil {
			continue
		}
		if _, exists := s.SpaceByID(o.Space); !exists && o.Space != 0 && o.Space <= s.LastSpace {
			return space.CodeNoSpace.Err() // it may have been Together
		}
		if o.Code != space.OpRead && o.Code != space.OpTake {
			return err
		}
		if _, code := p.Get(o.Space, o.Key); code != space.OK && code != space.CodeArchived {
			return err
		}
	}
	return nil
}

// homeOf is [State.Home], also for a space that p knows before this member's control state does. p may be nil.
func homeOf(s *State, p *group.Hosted, id space.ID) (space.PartitionID, bool) {
	if id > s.LastSpace && p != nil {
		if def := p.Definition(id); def != nil && def.Together {
			return def.PartitionOf(nil, len(s.Table)), true
		}
	}
	return s.Home(id)
}

// needsHome reports whether an operation on a space that is Together is refused in other partitions. Earlier
// releases find the partition of a match or a claim by its key, and would take "not found" for the answer.
func needsHome(o *space.Op) bool {
	switch o.Code {
	case space.OpTakeMatch, space.OpClaimMatch, space.OpChangeMatch, space.OpAck, space.OpNack, space.OpExtend:
		return true
	default:
		return len(o.Key) > 0
	}
}

func togetherError(id space.ID, home space.PartitionID) error {
	return &space.Error{
		Code: space.CodeInvalid, Detail: fmt.Sprintf("space %d keeps all its keys together in partition %d; nothing was done", id, home),
		Hint: "upgrade the client: 0.4.6 and earlier cannot use such a space",
	}
}

// checkViewPlacement refuses a view of a space that is Together to an earlier release, which would look for keys in other
// partitions. Later ones identify themselves with Elements, which means nothing else to a view.
func checkViewPlacement(s *State, req *FollowRequest) error {
	if home, together := s.Home(req.Space); together && !req.Elements {
		return togetherError(req.Space, home)
	}
	return nil
}

// belongs reports whether a lookup was sent to the partition of its key. p is that partition, or nil.
func belongs(s *State, p *group.Hosted, get *Get) bool {
	home, together := homeOf(s, p, get.Space)
	if !together {
		home = space.PartitionOf(get.Key, len(s.Table))
	}
	return home == get.Partition
}

// rejectMisdirected turns "not found" into CodeInvalid for keys that were looked up in the wrong
// partition, where absence proves nothing. Hits cost no hash. In a space that is Together the whole request
// fails instead, so that the error can give the reason. Callers that have shared it retry alone.
func (n *localNode) rejectMisdirected(g GroupID, gets []Get, found []Found) error {
	s := n.Cluster.State()
	for i := range found {
		if found[i].Code != space.CodeNotFound {
			continue
		}
		var p *group.Hosted
		if gets[i].Space > s.LastSpace {
			if h := n.replicaOf(g); h != nil {
				p = h.FSM.Partition(gets[i].Partition)
			}
		}
		if belongs(s, p, &gets[i]) {
			continue
		}
		if home, together := homeOf(s, p, gets[i].Space); together {
			return togetherError(gets[i].Space, home)
		}
		found[i].Code = space.CodeInvalid
	}
	return nil
}

// misplacedStep is how many keys countMisplaced hashes before it yields to requests.
const misplacedStep = 4096

// countMisplaced counts the entries in memory whose keys belong to another partition. It scans
// a snapshot, so writes go on meanwhile.
func (h *groupReplica) countMisplaced(ctx context.Context, id space.PartitionID) (int, error) {
	var img *space.Image
	err := h.Inspect(ctx, func() {
		if p := h.FSM.Partition(id); p != nil {
			img = p.Image()
		}
	})
	if err != nil || img == nil { // the replica is closing, or the partition has moved
		return 0, ctx.Err()
	}
	count, job := len(h.n.Cluster.State().Table), pace.Begin(group.DigestPatience)
	seen, misplaced := 0, 0
	for _, def := range img.Definitions() {
		img.Scan(def.ID, func(e space.Entry) bool {
			if def.PartitionOf(e.Key, count) != id {
				misplaced++
			}
			if seen++; seen%misplacedStep != 0 {
				return true
			}
			job.Step()
			return ctx.Err() == nil
		})
	}
	return misplaced, ctx.Err()
}
