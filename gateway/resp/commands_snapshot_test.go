package resp

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/cluster"
	"github.com/spacegrid/spacegrid/grid/gridtest"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/proof/groupstest"
)

// commitHalf commits a transaction that sets a and b, and finishes it only in the partition of a.
func commitHalf(t *testing.T, g *grid.Grid, value string) {
	t.Helper()
	def, err := g.Describe(t.Context(), grid.DefaultSpace)
	home, other := space.PartitionOf([]byte("a"), g.Partitions()), space.PartitionOf([]byte("b"), g.Partitions())
	now, late := g.Clock(t.Context(), home)
	if err := errors.Join(err, late); err != nil || home == other {
		t.Fatal(err, home, other)
	}
	first := space.Op{Code: space.OpPrepare, Txn: space.TxnID{Session: 1, Number: uint64(now)}, Home: home, Target: uint64(now.Add(time.Minute)), Lease: time.Minute}
	send := func(p space.PartitionID, key string) {
		write := setOp([]byte(key), []byte(value))
		write.Space = def.ID
		c := &cluster.Call{Partition: p, Ops: []space.Op{first, write}}
		if g.Router().Do(t.Context(), []*cluster.Call{c}); c.Err != nil || c.Reply.Err() != nil {
			t.Fatal(c.Err, c.Reply.Err())
		}
	}
	send(other, "b")
	first.Flags, first.Value = space.FlagCommit, space.AppendPartitions(nil, []space.PartitionID{other})
	send(home, "a")
}

// Reads of several keys see all of a transaction that is finished in only one partition, without waiting
// for it. In a pipeline they see its earlier writes and not its later ones, and no read goes back.
func TestReadsOfSeveralKeysSeeTransactionsWhole(t *testing.T) {
	gridtest.Run(t, 3, func(t *testing.T, c *gridtest.Cluster) {
		p, many := dialInMemory(t, c.Member(1)), strings.Repeat(" none", bulkKeys)
		for _, x := range []struct{ commands, replies string }{
			{"MGET a none b", `["1" nil "1"]`},
			{"EXISTS a b", "2"},
			{"EXISTS a" + many + " b", "2"},
			{"MULTI,GET b,STRLEN a,EXEC", `+OK +QUEUED +QUEUED ["1" 1]`},
			{"MULTI,GET a,EXISTS" + many + ",GET b,EXEC", `+OK +QUEUED +QUEUED +QUEUED ["1" 0 "1"]`},
			{"WATCH a,MULTI,MGET a b,EXEC", `+OK +OK +QUEUED [["1" "1"]]`},
			{"GET a,MGET a b,GET a", `"1" ["1" "1"] "1"`},
			{"SET c 2,MGET a b c,SET c 3,GET c", `+OK ["1" "1" "2"] +OK "3"`},
			{"SPACE.COUNT default CONSISTENT", "2"},
			{"SPACE.AGGREGATE default CONSISTENT COLUMN count", `[["count" 2]]`},
			{"SPACE.QUERY default LIMIT 1 CONSISTENT LOCAL", "-ERR a consistent read is never local (choose one of the two)"},
		} {
			commitHalf(t, c.Member(0), "1")
			began := time.Now()
			if got := strings.Join(p.pipeline(t, strings.Split(x.commands, ",")...)(), " "); got != x.replies || time.Since(began) > 10*time.Millisecond {
				t.Errorf("%.40s: %s after %v, want %s", x.commands, got, time.Since(began), x.replies)
			}
			if got, err := p.call("SPACE.QUERY", "default", "CONSISTENT"); strings.Count(got, fmt.Sprintf("%q %q", "value", "1")) != 2 {
				t.Errorf("a query finds %s, %v", got, err)
			}
			p.pipeline(t, "DEL a b c")()
			time.Sleep(time.Millisecond)
		}
	}, groupstest.PerMember)
}
