package handle

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/grid/internal/typed"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

const (
	// DoIDs is the verb of an IDRequest.
	DoIDs = "reader-ids"
	// MaxIDsPerRequest limits IDRequest.Count.
	MaxIDsPerRequest = 4096
	// idRequestTimeout is how long one member may take before the next is asked.
	idRequestTimeout = 4 * time.Second
)

// IDRequest asks a member for ids from the sequence of a space's table, in the JSON of Service.Operate.
type IDRequest struct {
	Do    string `json:"do"`
	Space string `json:"space"`
	Count int    `json:"count"`
	// Near asks for ids whose entries are in the group of this partition, if there are any.
	Near *space.PartitionID `json:"near,omitempty"`
	// Block says that a member asks, to fill its block for that group.
	Block bool `json:"block,omitempty"`
	typed.IDWish
}

// NextIDs implements grid.Grid.NextIDs. self is the member in this process, or empty, and near is IDRequest.Near.
func (h *Handle) NextIDs(ctx context.Context, self control.MemberID, spaceName string, n int, near *space.PartitionID) ([]int64, error) {
	if n < 0 {
		return nil, &space.Error{Code: space.CodeInvalid, Detail: fmt.Sprintf("%d ids cannot be drawn", n)}
	}
	if err := h.NeedLevel(ctx, space.LevelOrdered, "drawing ids from a table's sequence"); err != nil {
		return nil, err
	}
	var ids []int64
	for len(ids) < n {
		more, err := AskForIDs(ctx, h.Router, self, IDRequest{Do: DoIDs, Space: spaceName, Count: min(n-len(ids), MaxIDsPerRequest), Near: near})
		if err != nil {
			return nil, err
		}
		ids = append(ids, more...)
	}
	return ids, nil
}

// NextID is NextIDs for one id of a typed space.
func (h *Handle) NextID(ctx context.Context, self control.MemberID, spaceName string, near *space.PartitionID, wish typed.IDWish) (int64, error) {
	level, feature := space.LevelOrdered, "drawing ids from a table's sequence"
	if wish.Counter {
		level, feature = space.LevelConstraints, "drawing ids for a space without a table"
	}
	var id int64
	err := h.NeedLevel(ctx, level, feature)
	if err == nil {
		id, err = h.cachedID(ctx, self, IDRequest{Do: DoIDs, Space: spaceName, Count: 1, Near: near, IDWish: wish})
	}
	switch {
	case err == nil:
		return id, nil
	case wish.IfSequence && errors.Is(err, space.ErrInvalid) && h.Router.State().Level < space.LevelConstraints:
		return 0, nil // earlier members do not say whether the table has a sequence
	}
	return 0, err
}

// cachedID answers a request for one id from the cache, or else from a member.
func (h *Handle) cachedID(ctx context.Context, self control.MemberID, q IDRequest) (int64, error) {
	// The member checks the rights of a context's user at each request, and only it knows an id above a given one.
	if state := h.Router.State(); access.From(ctx) == nil && q.Above == 0 && !h.Closed.Load() {
		key, now := idCacheKey{space: q.Space, wish: q.IDWish}, time.Now()
		if q.Near != nil && int(*q.Near) < len(state.Table) {
			key.group = state.Table[*q.Near]
		}
		id, ask, block := h.ids.take(key, state.Version, now)
		if ask == 0 {
			return id, nil
		}
		if block != nil {
			several := q
			several.Count = ask
			ids, err := AskForIDs(ctx, h.Router, self, several)
			if err == nil {
				return h.ids.fill(block, ids, now), nil
			}
			h.ids.fill(block, nil, now) // the member may still have one
		}
	}
	ids, err := AskForIDs(ctx, h.Router, self, q)
	if err != nil {
		return 0, err
	}
	return ids[0], nil
}

// AskForIDs asks the members in turn until one answers, beginning with self. Asking again is safe: a lost answer only leaves a gap.
func AskForIDs(ctx context.Context, r Router, self control.MemberID, q IDRequest) (ids []int64, err error) {
	var members []control.MemberID
	known := r.State().Members
	for i := range known {
		if m := &known[i]; m.ID == self {
			members = slices.Insert(members, 0, self)
		} else if m.State == control.Active {
			members = append(members, m.ID)
		}
	}
	err = errors.New("the grid has no active member")
	for _, member := range members {
		if ids, err = askMemberForIDs(ctx, r, member, q); err == nil || isAnswer(err) {
			return ids, err
		}
		if ctx.Err() != nil {
			break
		}
	}
	// The cause is not wrapped: it might say that the outcome is unknown.
	return nil, fmt.Errorf("%w: no member has given an id, and nothing was written: %s", rpc.ErrUnavailable, err.Error())
}

// isAnswer reports whether an error is a refusal that other members would repeat.
func isAnswer(err error) bool {
	_, refused := errors.AsType[*space.Error](err)
	return refused || errors.Is(err, access.ErrDenied) || errors.Is(err, access.ErrLogin) || errors.Is(err, rpc.ErrAfterClose)
}

func askMemberForIDs(ctx context.Context, r Router, member control.MemberID, q IDRequest) ([]int64, error) {
	ctx, cancel := context.WithTimeout(ctx, idRequestTimeout)
	defer cancel()
	request, err := json.Marshal(q)
	if err != nil {
		return nil, fmt.Errorf("grid: ask for ids: %w", err)
	}
	svc, err := r.Member(ctx, member)
	if err != nil {
		return nil, err
	}
	answer, err := svc.Operate(ctx, request)
	if err != nil {
		return nil, err
	}
	var ids []int64
	if json.Unmarshal(answer, &ids) != nil || len(ids) != q.Count {
		return nil, fmt.Errorf("member %s has not answered with %d ids", member, q.Count)
	}
	return ids, nil
}
