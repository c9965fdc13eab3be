package rpc

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/control"
	"github.com/spacegrid/spacegrid/grid/space"
)

// Explained says how some partitions find what matches, and how far the indexes
// of the space have come that are still being built.
type Explained struct {
	Code        space.Code
	Explanation space.Explanation
	Building    []space.IndexProgress
}

// MergeExplained merges what another partition says: of an index the sums of Next and End.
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

// An explanation is text for people for the most part, so it travels as JSON.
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
