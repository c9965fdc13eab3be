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
}

// NextIDs implements grid.Grid.NextIDs. self is the member in this process, or empty.
func (h *Handle) NextIDs(ctx context.Context, self control.MemberID, spaceName string, n int) ([]int64, error) {
	if n < 0 {
		return nil, &space.Error{Code: space.CodeInvalid, Detail: fmt.Sprintf("%d ids cannot be drawn", n)}
	}
	if err := h.NeedLevel(ctx, space.LevelOrdered, "drawing ids from a table's sequence"); err != nil {
		return nil, err
	}
	var ids []int64
	for len(ids) < n {
		more, err := h.askForIDs(ctx, self, IDRequest{Do: DoIDs, Space: spaceName, Count: min(n-len(ids), MaxIDsPerRequest)})
		if err != nil {
			return nil, err
		}
		ids = append(ids, more...)
	}
	return ids, nil
}

// askForIDs asks the members in turn until one answers. Asking again is safe: a lost answer only leaves a gap.
func (h *Handle) askForIDs(ctx context.Context, self control.MemberID, q IDRequest) (ids []int64, err error) {
	var members []control.MemberID
	known := h.Router.State().Members
	for i := range known {
		if m := &known[i]; m.ID == self {
			members = slices.Insert(members, 0, self)
		} else if m.State == control.Active {
			members = append(members, m.ID)
		}
	}
	err = errors.New("the grid has no active member")
	for _, member := range members {
		if ids, err = h.askMemberForIDs(ctx, member, q); err == nil || isAnswer(err) {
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

func (h *Handle) askMemberForIDs(ctx context.Context, member control.MemberID, q IDRequest) ([]int64, error) {
	ctx, cancel := context.WithTimeout(ctx, idRequestTimeout)
	defer cancel()
	request, err := json.Marshal(q)
	if err != nil {
		return nil, fmt.Errorf("grid: ask for ids: %w", err)
	}
	svc, err := h.Router.Member(ctx, member)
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
