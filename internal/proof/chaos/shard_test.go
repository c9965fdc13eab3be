//go:build proof

package chaos

import (
	"fmt"
	"slices"
	"testing"

	"github.com/spacegrid/spacegrid/internal/proof/chaos/fault"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
)

// The shards of a matrix together have each of its runs once, with the same seed.
func TestShardsCoverTheMatrix(t *testing.T) {
	const shards = 3
	pairs := Smoke()
	for i := range pairs {
		pairs[i].Column.Faults = []fault.Fault{impossibleFault{}}
	}
	runsOf := func(shard Shard) (runs []string) {
		_, err := Matrix(t.Context(), MatrixConfig{
			Pairs: pairs, Shard: shard, Seed: 1, Rounds: 1, Folder: t.TempDir(),
			Told: func(r Result) { runs = append(runs, fmt.Sprint(r.Seed, r.Workload, r.Fault)) },
		})
		if err != nil {
			t.Fatal(err)
		}
		return runs
	}
	var together []string
	for i := range shards {
		shard, err := ParseShard(fmt.Sprintf("%d/%d", i+1, shards))
		if err != nil {
			t.Fatal(err)
		}
		together = append(together, runsOf(shard)...)
	}
	slices.Sort(together)
	if whole := runsOf(Shard{}); len(whole) != len(pairs) || !slices.Equal(together, whole) {
		t.Errorf("the shards have %q, and the matrix %q", together, whole)
	}
}

// impossibleFault makes a matrix report a run as skipped, without starting members.
type impossibleFault struct{ fault.Fault }

func (impossibleFault) Name() string              { return "impossible" }
func (impossibleFault) Missing(lab.Rights) string { return "it is never possible" }

// A shard outside its count is refused.
func TestBadShardsAreRefused(t *testing.T) {
	for _, text := range []string{"", "1", "0/3", "4/3", "1/0", "-1/-1", "a/3", "1/3/5"} {
		if _, err := ParseShard(text); err == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}
