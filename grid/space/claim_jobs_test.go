package space_test

import (
	"fmt"
	"testing"

	"github.com/spacegrid/spacegrid/grid/space"
)

// Delayed entries can be counted, read and woken, also in a restored replica. Running ones cannot be
// woken, and nothing is possible below the level.
func TestDelayedEntriesAreWithinReach(t *testing.T) {
	p := jobs(t)
	wake := func(key string) space.Op { return space.Op{Code: space.OpWake, Space: 1, Key: []byte(key)} }
	apply(t, p, 1, command(put("ready", "r"), put("running", "u"), put("snoozed", "s"), put("failed", "f")))
	claimed(t, p, 1, 1, "running", 1000)
	nack := holding(space.OpNack, claimed(t, p, 1, 1, "snoozed", 0))
	nack.Lease, nack.Flags = 500, space.FlagUncounted
	only(t, p, 1, nack)
	nack = holding(space.OpNack, claimed(t, p, 1, 1, "failed", 0))
	nack.Lease, nack.Mutations = 100, []space.Mutation{{Code: space.MutAppend, Arg: []byte("!")}}
	only(t, p, 1, nack)
	if r := only(t, p, 1, wake("snoozed")); r.Code != space.CodeInvalid {
		t.Fatalf("below the level: %v", r.Code)
	}
	apply(t, p, 1, space.LevelCommand(space.LevelStructures))

	for _, p := range []*space.Partition{restored(t, p), p} {
		want := func(want string) {
			t.Helper()
			got := ""
			for state := range uint64(3) {
				r := only(t, p, 11, space.Op{Code: space.OpReadJobs, Space: 1, Target: state, Limit: 10})
				got += fmt.Sprintf("%d:", r.Count)
				for _, e := range r.Entries {
					got += fmt.Sprintf("%s/%d/%d ", e.Value, e.Attempts, e.Deadline)
				}
			}
			if got != want {
				t.Fatalf("%q, want %q", got, want)
			}
		}
		want("1:r/0/0 1:u/0/0 2:s/0/490 f!/1/90 ")
		for key, code := range map[string]space.Code{"running": space.CodeClaimed, "none": space.CodeNotFound, "ready": space.OK} {
			if r := only(t, p, 11, wake(key)); r.Code != code {
				t.Errorf("waking %s: %v, want %v", key, r.Code, code)
			}
		}
		claim := space.Op{Code: space.OpClaim, Space: 1, Key: []byte("failed")}
		if r := apply(t, p, 11, command(wake("failed"), claim, wake("failed"))); r.Results[2].Code != space.CodeClaimed {
			t.Errorf("waking what the command has claimed: %v", r.Err())
		}
		want("1:r/0/0 1:u/0/0 2:s/0/490 f!/1/90 ")
		apply(t, p, 11, command(wake("failed"), wake("snoozed"), space.Op{Code: space.OpTake, Space: 1, Key: []byte("snoozed")}))
		want("2:r/0/0 f!/1/0 1:u/0/0 0:")
	}
}
