package space_test

import (
	"fmt"
	"testing"

	"pgregory.net/rapid"

	"github.com/spacegrid/spacegrid/grid/space"
)

func newConfirmingLine(t *testing.T) *line {
	l := newLine(t)
	apply(t, l.p, 0, space.LevelCommand(space.LevelAtomic))
	return l
}

func confirming(o space.Op) space.Op {
	o.Flags, o.Wait = o.Flags|space.FlagConfirm, 100
	return o
}

// askedToRepeat is how line.granted shows a request to repeat.
func askedToRepeat(sessions ...space.SessionID) (s string) {
	for _, id := range sessions {
		s += fmt.Sprint(" ", id, ":", space.CodeWaiting)
	}
	return s
}

// repeat sends a waiting command again and checks the keys that it gets; "" if it still waits.
func (l *line) repeat(now space.Time, id space.SessionID, o space.Op, want string) {
	l.t.Helper()
	r, got := l.ask(now, id, o), ""
	switch r.Code {
	case space.CodeWaiting:
	case space.OK:
		for _, e := range r.Results[0].Entries {
			got += string(e.Key)
		}
	default:
		got = r.Results[0].Code.String()
	}
	if got != want {
		l.t.Errorf("the repeat of session %d gets %q, want %q", id, got, want)
	}
}

func (l *line) park(now space.Time, id space.SessionID) {
	l.t.Helper()
	apply(l.t, l.p, now, space.ParkCommand([]space.Waiter{{Session: id, Sequence: 1}}))
}

func waitingOps() map[string]space.Op {
	return map[string]space.Op{
		"take by key":     {Code: space.OpTake, Space: 2, Key: []byte("k"), Flags: space.FlagReturn},
		"take by filter":  takeWith(1),
		"claim by key":    {Code: space.OpClaim, Space: 2, Key: []byte("k")},
		"claim by filter": {Code: space.OpClaimMatch, Space: 2},
	}
}

// An entry is only held for a waiter until its command is repeated. If the waiter is parked
// instead, the entry goes to the next one unchanged.
func TestOnlyARepeatTakesAHeldEntry(t *testing.T) {
	for name, o := range waitingOps() {
		t.Run(name, func(t *testing.T) {
			l, o := newConfirmingLine(t), confirming(o)
			l.wait(1, 1, o)
			l.wait(1, 2, o)
			written := apply(t, l.p, 2, command(fieldsEntry("k", 1)))
			l.want(askedToRepeat(1))
			l.p = restored(t, l.p)
			if r := l.ask(3, 9, takeAny); r.Err() == nil {
				t.Error("a later take has overtaken the waiters")
			}
			l.repeat(3, 2, o, "")
			l.park(4, 1)
			l.want(askedToRepeat(1, 2))
			if _, code := l.p.Get(2, []byte("k")); code != space.OK || l.p.Changelog().Last() != written.Seq {
				t.Errorf("before any repeat the entry is %v, with %d further changes", code, l.p.Changelog().Last()-written.Seq)
			}
			l.repeat(5, 2, o, "k")
			l.repeat(5, 2, o, "k")
			l.repeat(5, 1, o, "")
			if _, code := l.p.Get(2, []byte("k")); code == space.OK || l.p.Locked(2, []byte("k")) {
				t.Error("the entry is still there, or locked")
			}
		})
	}
}

// A parked waiter returns to its old place, and gets an entry that was written in time even
// if it returns after the end of its wait.
func TestAParkedWaiterKeepsItsPlace(t *testing.T) {
	l, o := newConfirmingLine(t), confirming(takeAny)
	for id := range space.SessionID(5) {
		l.wait(1, id+1, o)
	}
	for _, id := range []space.SessionID{1, 2, 4, 5} {
		l.park(2, id)
	}
	l.repeat(3, 1, o, "")
	l.repeat(3, 2, o, "")
	apply(t, l.p, 4, command(fieldsEntry("a", 1), fieldsEntry("b", 1), fieldsEntry("c", 1), fieldsEntry("d", 1)))
	l.want(askedToRepeat(1, 2, 3))
	l.repeat(200, 4, o, "d")
	l.repeat(200, 5, o, space.CodeNotFound.String())
	l.repeat(200, 3, o, "c")
	l.repeat(200, 1, o, "a")
	apply(t, l.p, 1000, space.TickCommand())
	if l.p.Status().Waiting != 0 || l.p.Locked(2, []byte("b")) {
		t.Error("a waiter or its hold has outlasted the deadline")
	}
}

// A waiter that ends while an entry is held for it passes the entry on.
func TestAHoldEndsWithItsWaiter(t *testing.T) {
	for name, end := range map[string]func(*line){
		"cancelled": func(l *line) { l.send(3, 1, 2, 1, space.Op{Code: space.OpCancel, Target: 1}) },
		"settled":   func(l *line) { l.send(3, 1, 2, 2, space.Op{Code: space.OpRespond}) },
		"dismissed": func(l *line) { apply(l.t, l.p, 3, space.DismissCommand([]uint64{1})) },
	} {
		t.Run(name, func(t *testing.T) {
			l, o := newConfirmingLine(t), confirming(takeAny)
			o.Limit = 2
			l.wait(1, 1, o)
			l.wait(1, 2, o)
			apply(t, l.p, 2, command(fieldsEntry("a", 1), fieldsEntry("b", 1)))
			end(l)
			l.repeat(4, 2, o, "ab")
		})
	}
}

// Below LevelAtomic the flag changes nothing, as in the releases that do not know it.
func TestConfirmationNeedsItsLevel(t *testing.T) {
	for _, o := range waitingOps() {
		l := newLine(t)
		apply(t, l.p, 0, space.LevelCommand(space.LevelParties))
		l.wait(1, 1, confirming(o))
		l.park(2, 1)
		apply(t, l.p, 3, command(fieldsEntry("k", 1)))
		l.want(" 1:k")
	}
}

// When there is no room for another hold, the waiter is still asked to repeat.
func TestWaitersAreServedWithoutRoomForHolds(t *testing.T) {
	l := newConfirmingLine(t)
	take := func(i int) space.Op {
		return confirming(space.Op{Code: space.OpTake, Space: 2, Key: fmt.Append(nil, i), Flags: space.FlagReturn})
	}
	const last = space.MaxPrepared/2 + 1
	for i := 1; i <= last; i++ {
		l.wait(1, space.SessionID(i), take(i))
		apply(t, l.p, 1, command(fieldsEntry(fmt.Sprint(i), 1)))
	}
	l.want(askedToRepeat(last))
	if l.p.Locked(2, take(last).Key) {
		t.Error("holds use up the room of transactions")
	}
	l.repeat(2, last, take(last), fmt.Sprint(last))
}

// A direct write is declined if a claim that has just ended is about to lock its key for a waiter.
func TestADirectWriteMeetsNoFreshHold(t *testing.T) {
	reserving := reserveAny(1)
	reserving.Wait = 100
	for _, o := range []space.Op{confirming(takeAny), reserving} {
		l := newConfirmingLine(t)
		apply(t, l.p, 1, command(fieldsEntry("k", 1), space.Op{Code: space.OpClaim, Space: 2, Key: []byte("k"), Lease: 5}))
		l.wait(2, 1, o)
		if l.p.DirectLogged(new(space.Scratch), 10, []space.Op{fieldsEntry("k", 2)}, make([]space.Result, 1), func([]byte) bool { return true }) {
			t.Error("the write has passed the hold")
		}
	}
}

// In any order of writes, repeats, parking, cancellations and exports, a restored replica stays
// equal, and every entry has either reached a caller once or is still there and unlocked.
func TestConfirmedTakesLoseNothing(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		p, q := newConfirmingLine(t).p, newConfirmingLine(t).p
		var now space.Time
		both := func(c space.Command) space.Reply {
			apply(t, q, now, c)
			return apply(t, p, now, c)
		}
		written, takenBy := 0, map[string]space.SessionID{}
		ask := func(id space.SessionID, sequence uint64, o space.Op) {
			c := session(sequence, 1, 1000, o)
			c.Session = id
			if r := both(c); r.Code == space.OK {
				for _, e := range r.Results[0].Entries {
					if by, twice := takenBy[string(e.Key)]; twice && by != id {
						rt.Fatalf("%s went to sessions %d and %d", e.Key, by, id)
					}
					takenBy[string(e.Key)] = id
				}
			}
		}
		for range rapid.IntRange(1, 60).Draw(rt, "steps") {
			now += space.Time(rapid.IntRange(0, 8).Draw(rt, "pause"))
			id := space.SessionID(rapid.IntRange(1, 12).Draw(rt, "session"))
			switch rapid.IntRange(0, 7).Draw(rt, "step") {
			case 0, 1:
				both(command(fieldsEntry(fmt.Sprint(written), int64(id%2)), fieldsEntry(fmt.Sprint(written+1), 1)))
				written += 2
			case 2:
				both(space.ParkCommand([]space.Waiter{{Session: id, Sequence: 1}}))
			case 3:
				ask(id, 2, space.Op{Code: space.OpCancel, Target: 1})
			case 4:
				q = restored(t, q)
			default:
				o := confirming(takeWith(int64(id % 2)))
				o.Limit = int(id % 3)
				ask(id, 1, o)
			}
			if p.Image().Digest() != q.Image().Digest() {
				rt.Fatal("the replicas differ")
			}
		}
		now = 1000
		both(space.TickCommand())
		for i := range written {
			key := fmt.Sprint(i)
			_, taken := takenBy[key]
			if _, code := p.Get(2, []byte(key)); taken == (code == space.OK) || p.Locked(2, []byte(key)) {
				rt.Fatalf("%s: taken %v, now %v, locked %v", key, taken, code, p.Locked(2, []byte(key)))
			}
		}
	})
}
