package resp

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/admin/lockport"
)

// The commands of locks, elections and rate limits. They use the system spaces, whichever database
// is selected. A lock belongs to its id and not to the connection, so pooled connections can share it.

const textLockLost = "FENCED The lock was released, or its lease has ended. Another client may hold it: abandon the work."

func lockCommands() []Spec {
	return []Spec{
		{"space.allow", -4, Write | DenyOOM, firstKey, Spaces, "", "Takes tokens from a rate limit, or tells how long to wait.", nil},
		{"space.holders", 2, ReadOnly, firstKey, Spaces, "", "Lists the holders of a lock or semaphore.", nil},
		{"space.leader", -2, ReadOnly, firstKey, Spaces, "", "Returns the leader of an election, and may wait for another.", nil},
		{"space.lock", -2, Write | DenyOOM, firstKey, Spaces, "", "Acquires a lock or a permit with a fencing token, and may wait for it.", nil},
		{"space.renew", -3, Write, firstKey, Spaces, "", "Renews the lease of a lock.", nil},
		{"space.unlock", 3, Write, firstKey, Spaces, "", "Releases a lock.", nil},
	}
}

func lockActions() map[string]commandAction {
	return map[string]commandAction{
		"space.allow":   {standalone: spaceAllow},
		"space.holders": {standalone: spaceHolders},
		"space.leader":  {standalone: spaceLeader},
		"space.lock":    {standalone: spaceLock},
		"space.renew":   {standalone: spaceRenew},
		"space.unlock":  {standalone: spaceUnlock},
	}
}

// lockArgs holds the options of these commands. All numbers are at least 0.
type lockArgs struct {
	text    string           // of VALUE or KNOWN
	numbers map[string]int64 // by option
}

// parseLockArgs parses pairs of an allowed option and its argument. If it returns false, it has replied.
func (cs *connState) parseLockArgs(args [][]byte, allowed ...string) (lockArgs, bool) {
	a := lockArgs{numbers: map[string]int64{}}
	for pair := range slices.Chunk(args, 2) {
		word := strings.ToUpper(quotable(pair[0], refusalQuote))
		if len(pair) < 2 || !slices.Contains(allowed, word) {
			cs.error(textSyntax)
			return a, false
		}
		if word == "VALUE" || word == "KNOWN" {
			a.text = string(pair[1])
			continue
		}
		n, ok := integer(pair[1])
		if !ok || n < 0 {
			cs.error(textNotInteger)
			return a, false
		}
		a.numbers[word] = n
	}
	return a, true
}

// saturated converts a count that is not negative, without overflow on any platform.
func saturated(n int64) int { return int(min(n, math.MaxInt)) }

// spaceLock replies with the id and the token of the lock, or with null if others hold it.
func spaceLock(cs *connState, c Command) {
	a, ok := cs.parseLockArgs(c.Args[2:], "LEASE", "WAIT", "PERMITS", "VALUE")
	if !ok {
		return
	}
	o := grid.LockOptions{
		Lease: milliseconds(a.numbers["LEASE"]), Wait: milliseconds(a.numbers["WAIT"]),
		Permits: saturated(a.numbers["PERMITS"]), Value: cmp.Or(a.text, cs.session.Client().Remote.String()),
	}
	ctx, done := cs.waitContext(o.Wait)
	l, err := lockport.Acquire(ctx, cs.commands.grid, string(c.Args[1]), o)
	gone := ctx.Err() != nil
	done()
	switch {
	case err == nil:
		cs.out.Map(2)
		cs.out.BulkString("id")
		cs.out.BulkString(l.ID)
		cs.out.BulkString("token")
		cs.out.Int(int64(l.Token))
	case errors.Is(err, grid.ErrLockHeld):
		cs.out.Null()
	case gone:
		cs.error(textUnblocked)
	default:
		cs.fail(err)
	}
}

func spaceRenew(cs *connState, c Command) {
	if a, ok := cs.parseLockArgs(c.Args[3:], "LEASE"); ok {
		cs.replyToHolder(cs.commands.grid.RenewLock(cs.ctx, string(c.Args[1]), string(c.Args[2]), milliseconds(a.numbers["LEASE"])))
	}
}

func spaceUnlock(cs *connState, c Command) {
	cs.replyToHolder(cs.commands.grid.Unlock(cs.ctx, string(c.Args[1]), string(c.Args[2])))
}

func (cs *connState) replyToHolder(err error) {
	if errors.Is(err, grid.ErrFenced) {
		cs.error(textLockLost)
		return
	}
	cs.replySettled(err)
}

func spaceHolders(cs *connState, c Command) {
	values, err := cs.commands.grid.LockHolders(cs.ctx, string(c.Args[1]))
	if err != nil {
		cs.fail(err)
		return
	}
	cs.out.Array(len(values))
	for _, v := range values {
		cs.out.BulkString(v)
	}
}

// spaceLeader replies with the leader's value, or with null if there is none.
func spaceLeader(cs *connState, c Command) {
	a, ok := cs.parseLockArgs(c.Args[2:], "KNOWN", "WAIT")
	if !ok {
		return
	}
	wait := milliseconds(a.numbers["WAIT"])
	ctx, done := cs.waitContext(wait)
	leader, err := lockport.AwaitLeader(ctx, cs.commands.grid, string(c.Args[1]), a.text, wait)
	gone := ctx.Err() != nil
	done()
	switch {
	case err != nil && gone:
		cs.error(textUnblocked)
	case err != nil:
		cs.fail(err)
	case leader == "":
		cs.out.Null()
	default:
		cs.out.BulkString(leader)
	}
}

func spaceAllow(cs *connState, c Command) {
	a, ok := cs.parseLockArgs(c.Args[4:], "BURST", "TOKENS")
	if !ok {
		return
	}
	count, countOK := integer(c.Args[2])
	per, perOK := integer(c.Args[3])
	if !countOK || !perOK || count < 0 || per < 0 {
		cs.error(textNotInteger)
		return
	}
	tokens, given := a.numbers["TOKENS"]
	if !given {
		tokens = 1
	}
	rate := grid.Rate{Count: saturated(count), Per: milliseconds(per), Burst: saturated(a.numbers["BURST"])}
	r, err := cs.commands.grid.Allow(cs.ctx, string(c.Args[1]), rate, saturated(tokens))
	if err != nil {
		cs.fail(err)
		return
	}
	cs.out.Map(4)
	cs.out.BulkString("allowed")
	cs.out.Bool(r.Allowed)
	cs.out.BulkString("remaining")
	cs.out.Int(int64(r.Remaining))
	cs.out.BulkString("retry_after")
	cs.out.Int(lockport.CeilMillis(r.RetryAfter))
	cs.out.BulkString("reset_after")
	cs.out.Int(lockport.CeilMillis(r.ResetAfter))
}
