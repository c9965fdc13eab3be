package rpc

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/space"
)

// Explained is the query plan of some partitions, and the progress of the space's indexes that are
// still being built.
type Explained struct {
	Code        space.Code
	Explanation space.Explanation
	Building    []space.IndexProgress
}

// MergeExplained merges other into e. For an index that both list, it sums Next and End.
func MergeExplained(e *Explained, other Explained) {
	if e.Code == space.OK {
		e.Code = other.Code
	}
	e.Explanation.Merge(other.Explanation)
	for _, b := range other.Building {
		found := false
		for i := range e.Building {
			if mine := &e.Building[i]; mine.Space == b.Space && mine.Index == b.Index {
				mine.Next, mine.End, found = mine.Next+b.Next, mine.End+b.End, true
			}
		}
		if !found {
			e.Building = append(e.Building, b)
		}
	}
}

// Explain implements Service.
func (r *Remote) Explain(ctx context.Context, g control.GroupID, q Match) (Explained, error) {
	if err := r.checkSpace(ctx, q.Space); err != nil {
		return Explained{}, err
	}
	b, err := r.call(ctx, CallExplain, appendMatch(nil, g, Linearizable, &q))
	if err != nil {
		return Explained{}, err
	}
	return parseExplained(b)
}

// An explanation is mostly text for people, so it is encoded as JSON.
//
//nolint:musttag // both ends are this package
func appendExplained(e *Explained) ([]byte, error) { return json.Marshal(e) }

func parseExplained(b []byte) (Explained, error) {
	var e Explained
	if err := json.Unmarshal(b, &e); err != nil { //nolint:musttag // see appendExplained
		return Explained{}, fmt.Errorf("cluster: the member's explanation does not read: %w", err)
	}
	return e, nil
}
