package space_test

import (
	"bytes"
	"math"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// The claims of a snapshot and the changes after it give the partition's table of claims, after each command.
func TestChangesRebuildTheClaims(t *testing.T) {
	s, draw := newestStage(t), rand.New(rand.NewPCG(1, 2))
	s.must(space.LevelCommand(space.LevelSharedCalls))
	tokens, longest := map[string]space.Token{}, 0
	set := private.Space.NewClaimSet()
	for i := range 2000 {
		if i%500 == 250 {
			set = private.Space.NewClaimSet()
			addClaims(t, set.Add, snapshotOf(s.p))
		}
		key, lease, before := strconv.Itoa(draw.IntN(12)), time.Duration(draw.IntN(200)), s.p.Changelog().Last()
		claim, held := on(space.OpClaim, key), space.Op{Token: tokens[key], Lease: lease}
		claim.Lease, held.Code = lease+1, []space.OpCode{space.OpAck, space.OpNack, space.OpExtend}[draw.IntN(3)]
		ops := [][]space.Op{{put(key, "v")}, {claim}, {held}, {held, put("other", "v")}, {on(space.OpWake, key), delayOp(key, lease+1)}}[draw.IntN(5)]
		s.now++
		if r := apply(t, s.p, s.now, command(ops...)); r.Code == space.OK && ops[0].Code == space.OpClaim {
			tokens[key] = r.Results[0].Entries[0].Token
		}
		changes := since(t, s.p, before)
		for j := range changes {
			if err := set.Apply(&changes[j]); err != nil || changes[j].More >= len(changes)-j {
				t.Fatalf("change %+v: %v", changes[j], err)
			}
		}
		want, _ := private.Space.EncodeClaims(s.p, 0, math.MaxInt)
		if longest = max(longest, len(want)); !bytes.Equal(set.Encode(), want) {
			t.Fatalf("after %+v, the claims are %v, want %v", ops, set.Encode(), want)
		}
	}
	if longest == 0 {
		t.Error("nothing was claimed")
	}
}

// addClaims adds the claims of the space 1 to a set, one in each page.
func addClaims(t *testing.T, add func(page []byte) error, snap *space.Snapshot) {
	for after, more := space.Seq(0), true; more; more = after != 0 {
		var page []byte
		page, after = private.Space.EncodeSnapshotClaims(snap, 1, after, 1)
		if err := add(page); err != nil {
			t.Fatal(err)
		}
	}
}

// A snapshot that includes a transaction has the delay which that has moved, and not the one before.
func TestASnapshotHasTheDelaysOfIncludedTransactions(t *testing.T) {
	s, check := delayedJob(t, space.LevelSharedCalls)
	s.must(prepareOps(1, check, on(space.OpWake, "job"), put("job", "second"), delayOp("job", 500)))
	snap := snapshotOf(s.p)
	s.must(finishTxn(txn(1), true))
	if err := snap.Include(map[space.TxnID]bool{txn(1): true}); err != nil {
		t.Fatal(err)
	}
	set := private.Space.NewClaimSet()
	addClaims(t, set.Add, snap)
	want, _ := private.Space.EncodeClaims(s.p, 0, math.MaxInt)
	if included := snap.Info.Included; len(want) == 0 || !bytes.Equal(set.Encode(), want) || included[len(included)-1] != s.p.Changelog().Last() {
		t.Errorf("the claims are %v, want %v, with the changes %v", set.Encode(), want, included)
	}
}

// Below the level, a claim's change has no numbered field, and a delay is no change.
func TestLoggingClaimsNeedsItsLevel(t *testing.T) {
	for level, want := range map[space.Level]int{space.LevelSharedTables: 0, space.LevelSharedCalls: 2} {
		s, _ := delayedJob(t, level)
		var claims, numbered int
		for _, c := range since(t, s.p, 0) {
			if c.Op == space.Claimed {
				claims, numbered = claims+1, numbered+min(len(c.Extra), 1)
			}
		}
		if claims != max(want, 1) || numbered != want {
			t.Errorf("level %d: %d changes of claims, %d with numbered fields", level, claims, numbered)
		}
	}
}

// Whatever a snapshot has for claims, a set refuses it, or encodes what it reads again.
func FuzzClaimSet(f *testing.F) {
	f.Add(append(encodedClaim(11, 1, 1), encodedClaim(12, 1, 2)...))
	f.Fuzz(func(t *testing.T, claims []byte) {
		set, again := private.Space.NewClaimSet(), private.Space.NewClaimSet()
		if set.Add(claims) == nil && (again.Add(set.Encode()) != nil || len(again.Encode()) != len(set.Encode())) {
			t.Errorf("%v is not read again", set.Encode())
		}
	})
}
