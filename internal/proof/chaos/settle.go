package chaos

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/workload"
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
	content, err := workload.GridContent(ctx, g)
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
	differences, err := workload.StoresDiffer(ctx, folders, partitions, content)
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
