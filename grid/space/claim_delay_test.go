package space_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// delayedJob returns a partition at a level with an entry that has failed once and returns at 11, and the check of it.
func delayedJob(t *testing.T, level space.Level) (stage, space.Op) {
	s := stage{t, newPartition(t), 1}
	s.must(space.LevelCommand(level))
	s.must(command(put("job", "first")))
	e := s.must(command(on(space.OpClaim, "job"))).Results[0].Entries[0]
	s.must(command(space.Op{Code: space.OpNack, Token: e.Token, Lease: 10}))
	check := on(space.OpCheck, "job")
	check.Match, check.Target = e.Version, uint64(space.JobDelayed)
	return s, check
}

func delayOp(key string, d time.Duration) space.Op {
	o := on(space.OpDelay, key)
	o.Lease = d
	return o
}

func describeJob(p *space.Partition) string {
	e, state, found := p.FindJob(1, []byte("job"))
	if !found {
		return "gone"
	}
	return fmt.Sprintf("%s, state %d, %d attempts", e.Value, state, e.Attempts)
}

// Below the level, the new forms are refused as older members refuse them.
func TestMovingADelayedEntryNeedsItsLevel(t *testing.T) {
	s, check := delayedJob(t, space.LevelEviction)
	s.refused(space.ErrConflict, command(check))
	s.refused(space.ErrInvalid, prepareOps(1, on(space.OpWake, "job")))
	s.refused(space.ErrInvalid, command(on(space.OpWake, "job"), delayOp("job", 5)))
}

// The check of a delayed entry fails in every other state, and so does the check that there is no entry.
func TestTheCheckOfADelayedEntrySeesHiddenOnes(t *testing.T) {
	s, check := delayedJob(t, space.LevelJobs)
	absent := check
	absent.Match = 0
	recheck := func(o space.Op, want space.Code) {
		t.Helper()
		if _, code := s.p.Recheck(0, []space.Op{o}); code != want {
			t.Errorf("recheck of version %d: %v, want %v", o.Match, code, want)
		}
	}
	s.must(command(check))
	s.refused(space.ErrConflict, command(absent))
	recheck(check, space.OK)
	recheck(absent, space.CodeConflict)

	s.now = 20
	e := s.must(command(on(space.OpClaim, "job"))).Results[0].Entries[0]
	check.Match = e.Version
	s.refused(space.ErrConflict, prepareOps(1, check))
	s.refused(space.ErrConflict, prepareOps(2, absent))
	s.refused(space.ErrClaimed, command(delayOp("job", 5)))
	s.must(command(space.Op{Code: space.OpAck, Token: e.Token}))
	s.must(command(absent))
	s.refused(space.ErrNotFound, command(delayOp("job", 5)))
}

// A prepared transaction moves, removes or only checks a delayed entry. Nobody gets the entry before the outcome, although
// its delay ends meanwhile, also over a snapshot and a cold start. A moved entry keeps its attempts.
func TestAPreparedTransactionReachesADelayedEntry(t *testing.T) {
	const untouched = "first, state 0, 1 attempts"
	wake := on(space.OpWake, "job")
	for name, x := range map[string]struct {
		ops  []space.Op
		want string
	}{
		"check":  {nil, untouched},
		"cancel": {[]space.Op{wake, on(space.OpTake, "job")}, "gone"},
		"now":    {[]space.Op{wake, put("job", "second")}, "second, state 0, 1 attempts"},
		"later":  {[]space.Op{wake, put("job", "second"), delayOp("job", time.Minute)}, "second, state 2, 1 attempts"},
		"anew":   {[]space.Op{wake, on(space.OpTake, "job"), put("job", "second"), delayOp("job", time.Minute)}, "second, state 2, 0 attempts"},
	} {
		for _, mode := range []string{"commit", "abort", "cold", "unprepared"} {
			t.Run(name+"/"+mode, func(t *testing.T) {
				s, check := delayedJob(t, space.LevelJobs)
				ops, want := append([]space.Op{check}, x.ops...), x.want
				if mode == "unprepared" {
					s.must(command(ops...))
				} else {
					s.must(prepareOps(1, ops...))
					s.p, s.now = exported(t, s.p), 50
					s.refused(space.ErrNotFound, command(space.Op{Code: space.OpClaimMatch, Space: 1}))
					s.p = exported(t, s.p)
				}
				switch mode {
				case "cold":
					var err error
					if s.p, err = resumed(t, s.p, s.p.Unfinished()); err != nil {
						t.Fatal(err)
					}
					if s.must(finishTxn(txn(1), true)); x.ops == nil {
						want = "first, state 0, 0 attempts" // a cold start forgets an attempt whose delay has not ended
					}
				case "commit":
					s.must(finishTxn(txn(1), true))
				case "abort":
					s.must(finishTxn(txn(1), false))
					want = untouched
				}
				s.now += space.Time(time.Second)
				s.must(space.TickCommand())
				if got := describeJob(exported(t, s.p)); got != want {
					t.Errorf("the job is %q, want %q", got, want)
				}
				s.now += space.Time(time.Minute)
				if s.must(space.TickCommand()); s.p.CountHidden(1) != 0 || s.p.Status().Claims != 0 {
					t.Errorf("after the delay the job is %q", describeJob(s.p))
				}
			})
		}
	}
}

// An exhausted entry leaves its queue although its key is dead already, whether its claim is given back or expires. Both
// dead letters are kept.
func TestASecondDeadLetterGetsAKeyOfItsOwn(t *testing.T) {
	for _, expires := range []bool{false, true} {
		p := jobs(t)
		apply(t, p, 1, space.LevelCommand(space.LevelJobs))
		apply(t, p, 1, command(put("k", "second"), space.Op{Code: space.OpWrite, Space: 2, Key: []byte("k"), Value: []byte("first")}))
		only(t, p, 1, holding(space.OpNack, claimed(t, p, 1, 1, "k", 0)))
		last := claimed(t, p, 1, 1, "k", 0)
		nack := holding(space.OpNack, last)
		if nack.Lease = 500; !expires {
			only(t, p, 1, nack)
		}
		apply(t, p, 20, space.TickCommand())
		first, _ := p.Get(2, []byte("k"))
		second, _ := p.Get(2, space.DeadLetterKey([]byte("k"), last.Version))
		if string(first.Value) != "first" || string(second.Value) != "second" || p.Status().Entries != 2 {
			t.Errorf("expires=%v: the dead letters are %q and %q, of %d entries", expires, first.Value, second.Value, p.Status().Entries)
		}
	}
}

// The key of a second dead letter has the slot of the original, which can be read from it.
func TestDeadLetterKeysKeepTheirSlot(t *testing.T) {
	for _, key := range []string{"m-2", "{ann}1", "a}b", "{}x", "a{b", "\x00}\xff", "{k}dead-3:j", strings.Repeat("long", 200)} {
		dead := space.DeadLetterKey([]byte(key), 17)
		if space.Slot(dead) != space.Slot([]byte(key)) || string(space.OriginalKey(dead)) != key || len(dead) > space.MaxKeyBytes {
			t.Errorf("%q becomes %q, and then %q", key, dead, space.OriginalKey(dead))
		}
		if !bytes.Equal(space.OriginalKey([]byte(key)), []byte(key)) {
			t.Errorf("%q is taken for the key of a second dead letter", key)
		}
	}
	slots := map[uint16]bool{}
	for n := range 110_000 {
		slots[space.Slot(fmt.Append(nil, n))] = true
	}
	if len(slots) != space.Slots {
		t.Errorf("numbers below 110,000 reach %d slots", len(slots))
	}
}
