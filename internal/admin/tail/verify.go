package tail

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/backup/repo"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
)

const (
	// reachTime is how long Verify waits for the log to reach its cut, and reachPoll how often it looks.
	reachTime = time.Minute
	reachPoll = 200 * time.Millisecond
	// maxExamples is the number of differing keys that are named for a space.
	maxExamples = 10
)

// Verified is the result of Verify for one space.
type Verified struct {
	Space   string `json:"space"`
	Entries int    `json:"entries"` // at the primary
	// Different counts the keys that only one side has, or whose versions, values, leases or elements differ.
	Different int    `json:"different"`
	Examples  []Text `json:"examples,omitempty"`
}

// Verify compares a cut of a primary with what its repository gives for the same changes, which is what a standby builds its
// store from. Writes go on meanwhile. temp is as for Save.
func Verify(ctx context.Context, g *grid.Grid, r *repo.Repository, temp string) (spaces []Verified, err error) {
	err = withStates(temp, func(stored, live *state) error {
		if err := live.copyGrid(ctx, g); err != nil {
			return fmt.Errorf("tail: copy the primary: %w", err)
		}
		if err := stored.restoreCut(ctx, r, live.parts); err != nil {
			return err
		}
		for _, def := range live.account.Spaces() {
			spaces = append(spaces, verifySpace(ctx, stored, live, &def))
		}
		return cmp.Or(stored.err, live.err)
	})
	return spaces, err
}

func (s *state) restoreCut(ctx context.Context, r *repo.Repository, cut []space.SnapshotInfo) error {
	for began := time.Now(); ; {
		switch err := r.RestoreCut(ctx, s.store, cut); {
		case err == nil:
			return s.open()
		case !errors.Is(err, repo.ErrNotReached):
			return err
		case time.Since(began) > reachTime:
			return fmt.Errorf("%w within %s, so nothing was compared (see spacegrid backup status)", err, reachTime)
		case !backoff.Pause(ctx, reachPoll):
			return ctx.Err()
		}
	}
}

func verifySpace(ctx context.Context, stored, live *state, def *space.Definition) Verified {
	v := Verified{Space: def.Name}
	for i := range live.parts {
		p := space.PartitionID(i)
		for a, b := range join(stored.entries(ctx, p, def), live.entries(ctx, p, def), byKey) {
			if b != nil {
				v.Entries++
			}
			if sameRoot(a, b) && a.Version == b.Version &&
				(!a.Kind.IsStructure() || sameElements(join(stored.elements(ctx, p, def, a), live.elements(ctx, p, def, b), byElementID(a.Kind)))) {
				continue
			}
			if v.Different++; len(v.Examples) < maxExamples {
				v.Examples = append(v.Examples, bytes.Clone(cmp.Or(a, b).Key))
			}
		}
	}
	return v
}

func sameElements(pairs elementPairs) bool {
	for a, b := range pairs {
		if a == nil || b == nil || !bytes.Equal(a.Value, b.Value) {
			return false
		}
	}
	return true
}
