package resp

import (
	"errors"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// Expiry commands. An expiry is a lease on the partition's clock. Unix timestamps are converted to
// leases when the command arrives.

func expiryActions() map[string]commandAction {
	expire := commandAction{stage: stageExpire, standalone: expireIf, onOverlay: expireIf, stepwise: func(c Command) bool { return len(c.Args) > 3 }}
	left := commandAction{stage: stageTTL}
	return map[string]commandAction{
		"expire": expire, "pexpire": expire, "expireat": expire, "pexpireat": expire,
		"ttl": left, "pttl": left, "expiretime": left, "pexpiretime": left,
		"persist": {standalone: persist, onOverlay: persist},
	}
}

// expiryCommand returns the time format of a command in the EXPIRE family, and its name for error
// texts.
func expiryCommand(name []byte) (expiryForm, string) {
	switch {
	case isWord(name, "EXPIRE"):
		return expiryForm{unit: time.Second}, "expire"
	case isWord(name, "PEXPIRE"):
		return expiryForm{unit: time.Millisecond}, "pexpire"
	case isWord(name, "EXPIREAT"):
		return expiryForm{unit: time.Second, absolute: true}, "expireat"
	}
	return expiryForm{unit: time.Millisecond, absolute: true}, "pexpireat"
}

// expireOp returns the operation for a command in the EXPIRE family. A time in the past removes the
// key.
func expireOp(c Command, now time.Time) (op space.Op, refusal string) {
	x, name := expiryCommand(c.Args[0])
	n, ok := integer(c.Args[2])
	if !ok {
		return op, textNotInteger
	}
	lease, past, ok := x.lease(n, now)
	if !ok {
		return op, "ERR invalid expire time in '" + name + "' command"
	}
	if past {
		return space.Op{Code: space.OpTake, Key: c.Args[1]}, ""
	}
	return space.Op{Code: space.OpRenew, Key: c.Args[1], Lease: lease}, ""
}

func stageExpire(cs *connState, c Command) {
	op, refusal := expireOp(c, cs.commands.grid.Wall())
	if refusal != "" {
		cs.refuse(refusal)
		return
	}
	cs.addReply(c, cs.do(op), 1, func(cs *connState, p *pendingReply) {
		switch _, err := cs.result(p.at); {
		case err == nil:
			cs.out.Int(1)
		case errors.Is(err, space.ErrNotFound):
			cs.out.Int(0)
		default:
			cs.fail(err)
		}
	})
}

// expireConditions are the options of the EXPIRE family.
type expireConditions struct{ nx, xx, gt, lt bool }

func parseExpireConditions(args [][]byte) (x expireConditions, refusal string) {
	for _, arg := range args {
		switch {
		case isWord(arg, "NX"):
			x.nx = true
		case isWord(arg, "XX"):
			x.xx = true
		case isWord(arg, "GT"):
			x.gt = true
		case isWord(arg, "LT"):
			x.lt = true
		default:
			return x, "ERR Unsupported option " + quotable(arg, refusalQuote)
		}
	}
	switch {
	case x.nx && (x.xx || x.gt || x.lt):
		return x, "ERR NX and XX, GT or LT options at the same time are not compatible"
	case x.gt && x.lt:
		return x, "ERR GT and LT options at the same time are not compatible"
	}
	return x, ""
}

// hold reports whether the conditions allow a new lease. left is the key's remaining lease, and
// lasting means that the key does not expire.
func (x expireConditions) hold(left time.Duration, lasting bool, lease time.Duration) bool {
	switch {
	case x.nx && !lasting, x.xx && lasting:
		return false
	case x.gt && (lasting || lease <= left):
		return false
	case x.lt && !lasting && lease >= left:
		return false
	}
	return true
}

func expireIf(cs *connState, c Command) {
	conditions, refusal := parseExpireConditions(c.Args[3:])
	var op space.Op
	if refusal == "" {
		op, refusal = expireOp(c, cs.commands.grid.Wall())
	}
	if refusal != "" {
		cs.error(refusal)
		return
	}
	cs.update(c, func(e *space.Entry) (space.Op, bool, error) {
		left := time.Duration(0)
		if e.Deadline != space.Never {
			var err error
			if left, err = cs.leaseLeft(e); err != nil {
				return op, false, err
			}
		}
		return op, conditions.hold(left, e.Deadline == space.Never, op.Lease), nil
	})
}

func persist(cs *connState, c Command) {
	cs.update(c, func(e *space.Entry) (space.Op, bool, error) {
		return space.Op{Code: space.OpRenew, Key: c.Args[1], Lease: space.Forever}, e.Deadline != space.Never, nil
	})
}

// update is an optimistic read-modify-write: it applies the operation that change returns, and
// retries if the entry has changed meanwhile. It replies 1, or 0 if the entry is absent or change
// returns false.
func (cs *connState) update(c Command, change func(*space.Entry) (op space.Op, wanted bool, err error)) {
	for range optimisticTries {
		e, ok, err := cs.lookup(c.Args[1])
		var op space.Op
		if ok && err == nil {
			op, ok, err = change(&e)
		}
		if ok && err == nil {
			var again bool
			if again, err = cs.runIfUnchanged(op, &e); again {
				continue
			}
		}
		cs.replyBool(ok, err)
		return
	}
	cs.queueContended(c)
}

// leaseLeft returns the remaining lease of an entry of the selected database, which must have a deadline.
func (cs *connState) leaseLeft(e *space.Entry) (time.Duration, error) {
	if cs.overlay != nil {
		return max(e.Deadline.Sub(overlayClock), 0), nil
	}
	id, err := cs.spaceOf(cs.session.DB())
	if err != nil {
		return 0, err
	}
	return cs.timeUntil(id, e.Key, e.Deadline)
}

// timeUntil returns the time until deadline on the clock of key's partition, or 0 if the deadline
// has passed.
func (cs *connState) timeUntil(id space.ID, key []byte, deadline space.Time) (time.Duration, error) {
	clock, err := cs.commands.grid.Clock(cs.ctx, cs.partitionOf(id, key))
	return max(deadline.Sub(clock), 0), err
}

// stageTTL serves TTL, PTTL, EXPIRETIME and PEXPIRETIME. The replies are accurate to a few
// milliseconds.
func stageTTL(cs *connState, c Command) {
	cs.addReply(c, cs.get(c.Args[1]), 1, func(cs *connState, p *pendingReply) {
		e, ok, err := cs.entry(p.at)
		switch {
		case err != nil:
			cs.fail(err)
			return
		case !ok:
			cs.out.Int(-2)
			return
		case e.Deadline == space.Never:
			cs.out.Int(-1)
			return
		}
		left, err := cs.leaseLeft(&e)
		if err != nil {
			cs.fail(err)
			return
		}
		name := p.c.Args[0]
		// Round up to a millisecond, so that a fresh lease reads back as it was set.
		ms := int64((left + time.Millisecond - 1) / time.Millisecond)
		if isWord(name, "EXPIRETIME") || isWord(name, "PEXPIRETIME") {
			ms = cs.commands.grid.Wall().Add(left).Round(time.Millisecond).UnixMilli()
		}
		if isWord(name, "TTL") || isWord(name, "EXPIRETIME") {
			ms = (ms + 500) / 1000
		}
		cs.out.Int(ms)
	})
}
