package space_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// claimedJob returns a partition at a level with a claimed entry, and the ack of the claim. The
// claim and the entry's lease end soon.
func claimedJob(t *testing.T, level space.Level) (stage, space.Op) {
	s := stage{t, newPartition(t), 1}
	s.must(space.LevelCommand(level))
	write, claim := put("job", "first"), on(space.OpClaim, "job")
	write.Lease, claim.Lease = 20, 10
	s.must(command(write))
	return s, space.Op{Code: space.OpAck, Token: s.must(command(claim)).Results[0].Entries[0].Token}
}

func TestAPreparedAckNeedsItsLevel(t *testing.T) {
	s, ack := claimedJob(t, space.LevelRows)
	s.refused(space.ErrInvalid, prepareOps(1, ack))
}

// TestAPreparedAckWaitsForTheOutcome: nobody gets the entry meanwhile, however long it takes,
// also over a snapshot and a cold start.
func TestAPreparedAckWaitsForTheOutcome(t *testing.T) {
	for i := range 8 {
		commit, cold, moves := i&1 != 0, i&2 != 0, i&4 != 0
		t.Run(fmt.Sprintf("commit=%v,cold=%v,moves=%v", commit, cold, moves), func(t *testing.T) {
			s, ack := claimedJob(t, space.LevelExact)
			ops, want := []space.Op{ack}, ""
			if moves {
				if ops = append(ops, put("job", "second")); commit {
					want = "second"
				}
			}
			s.must(prepareOps(1, ops...))
			s.p, s.now = exported(t, s.p), 50
			s.refused(space.ErrLocked, prepareOps(2, ack))
			s.refused(space.ErrLocked, command(space.Op{Code: space.OpNack, Token: ack.Token}))
			if cold {
				var err error
				if s.p, err = resumed(t, s.p, s.p.Unfinished()); err != nil {
					t.Fatal(err)
				}
			}
			s.refused(space.ErrNotFound, command(space.Op{Code: space.OpClaimMatch, Space: 1}))
			s.must(finishTxn(txn(1), commit))
			s.must(space.TickCommand())
			s.now += space.Time(time.Second)
			s.refused(space.ErrFenced, command(ack))
			if e, _ := exported(t, s.p).Get(1, []byte("job")); string(e.Value) != want || s.p.Status().Claims != 0 {
				t.Errorf("the entry is %q, want %q; %d claims", e.Value, want, s.p.Status().Claims)
			}
		})
	}
}
