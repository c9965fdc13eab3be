package chaos

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
)

// Spaces of a run are compared with the stores but for one: entries of it end by
// themselves, also between the look into the grid and the look into a store.
const leaseSpace = "chaos-leases"

// digest is the fingerprint of one member's replica of a partition.
type digest struct {
	Partition int    `json:"partition"`
	Seq       uint64 `json:"seq"`
	State     string `json:"state"`
	Content   string `json:"content"`
}

// sameTime is how long replicas may take to stand at the same change.
const sameTime = 30 * time.Second

// replicasEqual compares the state of every partition over the members. Replicas
// at different changes are looked at again; at the same one they must be equal.
func replicasEqual(ctx context.Context, l *lab.Lab) error {
	var differ error
	err := lab.Poll(ctx, sameTime, "compare replicas", func(ctx context.Context) error {
		seen := map[int]digest{}
		differ = nil
		for _, m := range l.All() {
			var own []digest
			if err := m.Ask(ctx, "digest", &own); err != nil {
				return err
			}
			for _, d := range own {
				first, ok := seen[d.Partition]
				switch {
				case !ok:
					seen[d.Partition] = d
				case first.Seq != d.Seq:
					return fmt.Errorf("partition %d is at change %d and %d", d.Partition, first.Seq, d.Seq)
				case first.Content != d.Content:
					differ = errors.Join(differ, fmt.Errorf("the replicas of partition %d differ at change %d: %s on %s", d.Partition, d.Seq, d.Content, m.Name()))
				}
			}
		}
		return nil
	})
	return errors.Join(err, differ)
}

// expiryHorizon separates the deduplication records of calls without a request id, which last half a minute, from
// those that last an hour.
const expiryHorizon = time.Minute

// awaitExpiry waits until no deduplication record is about to expire. It could otherwise do so after the grid was read,
// and then seem to be missing from the stores.
func awaitExpiry(ctx context.Context, l *lab.Lab) (err error) {
	g, err := l.Connect(ctx)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, g.Close()) }()
	return lab.Poll(ctx, finishTime, "wait until deduplication records have expired", func(ctx context.Context) error {
		left, err := lastExpiry(ctx, g)
		if err != nil || left == 0 {
			return err
		}
		return errors.Join(fmt.Errorf("one had %s left", left), rest(ctx, left+time.Second))
	})
}

// lastExpiry returns the longest lease within expiryHorizon that a deduplication record has left, or 0.
func lastExpiry(ctx context.Context, g *grid.Grid) (last time.Duration, err error) {
	def, err := g.Describe(ctx, access.AnswerSpace)
	if errors.Is(err, grid.ErrNoSpace) {
		return 0, nil
	} else if err != nil {
		return 0, err
	}
	clocks := make([]space.Time, g.Partitions())
	for p := range clocks {
		if clocks[p], err = g.Clock(ctx, space.PartitionID(p)); err != nil {
			return 0, err
		}
	}
	for e, err := range g.Query(ctx, def.Name, nil, grid.QueryOptions{AllowScan: true}) {
		if err != nil {
			return 0, err
		}
		if left := e.Deadline.Sub(clocks[def.PartitionOf(e.Key, len(clocks))]); e.Deadline != 0 && left < expiryHorizon {
			last = max(last, left)
		}
	}
	return last, nil
}

// stores stops the members and compares their stores with what the grid had.
func (r *run) stores(ctx context.Context) (err error) {
	r.result.StoreRows, r.result.StoreDiffers, err = compareStores(ctx, r.lab)
	return err
}

// compareStores stops the members of a lab and compares their stores with what the grid
// had. It returns how many rows there should be, and how many differ.
func compareStores(ctx context.Context, l *lab.Lab) (rows, differ int, err error) {
	g, err := l.Dial(ctx, 0, -1)
	if err != nil {
		return 0, 0, &brokenError{err}
	}
	content, err := lab.GridContent(ctx, g)
	partitions := g.Partitions()
	if err := errors.Join(err, g.Close()); err != nil {
		return 0, 0, &brokenError{err}
	}
	delete(content, leaseSpace)
	for _, entries := range content {
		rows += len(entries) * l.Members()
	}
	if err := l.StopAll(); err != nil {
		return rows, 0, &brokenError{fmt.Errorf("stop: %w", err)}
	}
	var folders []string
	for _, m := range l.All() {
		folders = append(folders, m.StoreDir())
	}
	differences, err := lab.StoresDiffer(ctx, folders, partitions, content)
	if err != nil {
		return rows, 0, &brokenError{err}
	}
	var told []string
	for _, d := range differences {
		differ += d.Entries
		told = append(told, d.String())
	}
	if len(told) > 0 {
		return rows, differ, &brokenError{errors.New(strings.Join(told, "; "))}
	}
	return rows, 0, nil
}
