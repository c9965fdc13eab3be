package grid

import (
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/service/snapshot"
)

// Joined reads are accepted only if their observations prove that they saw no command and no
// transaction in part.
func TestJoinedReadsNeedProof(t *testing.T) {
	const took = time.Millisecond
	for _, x := range []struct {
		name          string
		second        snapshot.Observation // the first read is quiet, and its key had version 5 at change 9
		samePartition bool
		exact, again  bool
		want          bool
	}{
		{name: "quiet", second: snapshot.Observation{Valid: true, Since: 5, Seq: 9, Quiet: time.Second}, want: true},
		{name: "not observed", second: snapshot.Observation{Quiet: time.Second}},
		{name: "locked", second: snapshot.Observation{Valid: true, Locked: true, Since: 5, Seq: 9, Quiet: time.Second}},
		{name: "a commit during the round", second: snapshot.Observation{Valid: true, Since: 5, Seq: 9, Quiet: took}},
		{name: "unchanged in the second round", second: snapshot.Observation{Valid: true, Since: 5, Seq: 9}, again: true, want: true},
		{name: "changed in the second round", second: snapshot.Observation{Valid: true, Since: 6, Seq: 9}, again: true},
		{name: "locked in the second round", second: snapshot.Observation{Valid: true, Locked: true, Since: 5, Seq: 9}, again: true},
		{name: "one instant needs two rounds", second: snapshot.Observation{Valid: true, Since: 5, Seq: 9, Quiet: time.Second}, exact: true},
		{name: "one state of a partition", second: snapshot.Observation{Valid: true, Since: 9, Seq: 12}, samePartition: true, want: true},
		{name: "written between the reads", second: snapshot.Observation{Valid: true, Since: 10, Seq: 12}, samePartition: true},
	} {
		b := &Batch{partitions: 2, lookups: make([]cluster.Lookup, 2), joined: joinedReads{since: []space.Seq{5, 5}}}
		b.lookups[0].Found.Observation = snapshot.Observation{Valid: true, Since: 5, Seq: 9, Quiet: time.Second}
		if b.lookups[1].Found.Observation = x.second; !x.samePartition {
			b.lookups[1].Partition = 1
		}
		if got := b.consistent(lookupRange{0, 2}, took, x.exact, x.again); got != x.want {
			t.Errorf("%s: consistent is %v", x.name, got)
		}
	}
}
