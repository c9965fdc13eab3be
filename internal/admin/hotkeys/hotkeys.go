// Package hotkeys collects the busiest keys of a space from all members.
package hotkeys

import (
	"context"
	"encoding/json"
	"errors"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/status/meter"
)

// askTime is how long the members have to answer.
const askTime = 2 * time.Second

// Report is the busiest keys of a space, in descending order.
type Report struct {
	Keys    []Key    `json:"keys"`
	Missing []string `json:"missing"` // members that did not answer, whose keys are not counted
}

// Key is a key, written as in the HTTP API, and its estimated operations per second.
type Key struct {
	Key  json.RawMessage `json:"key"`
	Rate float64         `json:"rate"`
}

// Read returns the report for a space. It fails if no member answers. In a secured grid it takes the
// right to read the whole space.
func Read(ctx context.Context, g *grid.Grid, space string) (*Report, error) {
	if _, err := g.Describe(ctx, space); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	members := g.Members()
	answers, errs := make([][]meter.HotKey, len(members)), make([]error, len(members))
	var asking sync.WaitGroup
	for i, m := range members {
		asking.Go(func() {
			var b []byte
			if b, errs[i] = g.Inspect(ctx, m.ID, "hot-keys "+space); errs[i] == nil {
				errs[i] = json.Unmarshal(b, &answers[i])
			}
		})
	}
	asking.Wait()
	r := &Report{Keys: []Key{}, Missing: []string{}}
	for i, err := range errs {
		if err == nil {
			continue
		}
		if r.Missing = append(r.Missing, string(members[i].ID)); len(r.Missing) == len(members) || errors.Is(err, grid.ErrDenied) {
			return nil, err
		}
	}
	for _, k := range meter.Hottest(slices.Concat(answers...)) {
		key, err := msgp.AppendJSON(nil, msgp.AppendString(nil, k.Key))
		if err != nil {
			return nil, err
		}
		r.Keys = append(r.Keys, Key{key, math.Round(k.Rate*100) / 100})
	}
	return r, nil
}
