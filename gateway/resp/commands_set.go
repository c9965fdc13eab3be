package resp

import (
	"errors"
	"math"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// SET and related commands, which write strings with conditions and expiries.

// setOptions are the options of SET and GETEX.
type setOptions struct {
	mode    space.Mode
	get     bool
	keep    bool // KEEPTTL
	persist bool
	lease   time.Duration // 0 if no expiry was given
	past    bool          // the expiry is in the past
}

// parseSetOptions parses the options. refusal is the error reply, or empty on success. name is the
// command name for error texts.
func parseSetOptions(name string, args [][]byte, writes bool, now time.Time) (o setOptions, refusal string) {
	expiry := false
	for i := 0; i < len(args); i++ {
		arg := args[i]
		x := expiryOption(arg)
		switch {
		case writes && isWord(arg, "NX") && o.mode == space.ModeUpsert:
			o.mode = space.ModeInsert
		case writes && isWord(arg, "XX") && o.mode == space.ModeUpsert:
			o.mode = space.ModeUpdate
		case writes && isWord(arg, "GET"):
			o.get = true
		case writes && isWord(arg, "KEEPTTL") && !expiry:
			o.keep, expiry = true, true
		case !writes && isWord(arg, "PERSIST") && !expiry:
			o.persist, expiry = true, true
		case x != nil && !expiry && i+1 < len(args):
			n, ok := integer(args[i+1])
			if !ok {
				return o, textNotInteger
			}
			if o.lease, o.past, ok = x.lease(n, now); !ok || n <= 0 {
				return o, "ERR invalid expire time in '" + name + "' command"
			}
			expiry = true
			i++
		default:
			return o, textSyntax
		}
	}
	return o, ""
}

// expiryForm is a format for expiry times.
type expiryForm struct {
	unit     time.Duration
	absolute bool // Unix time
}

func expiryOption(arg []byte) *expiryForm {
	switch {
	case isWord(arg, "EX"):
		return &expiryForm{unit: time.Second}
	case isWord(arg, "PX"):
		return &expiryForm{unit: time.Millisecond}
	case isWord(arg, "EXAT"):
		return &expiryForm{unit: time.Second, absolute: true}
	case isWord(arg, "PXAT"):
		return &expiryForm{unit: time.Millisecond, absolute: true}
	}
	return nil
}

// lease converts n to a lease that starts now. past is true if the time has already passed. ok is
// false for values that Redis cannot represent. Leases are capped at 292 years.
func (x expiryForm) lease(n int64, now time.Time) (lease time.Duration, past, ok bool) {
	ms := n
	if x.unit == time.Second {
		if n > math.MaxInt64/1000 || n < math.MinInt64/1000 {
			return 0, false, false
		}
		ms = n * 1000
	}
	if x.absolute {
		ms = max(ms, 0) - now.UnixMilli()
	} else if ms > math.MaxInt64-now.UnixMilli() {
		return 0, false, false
	}
	if ms <= 0 {
		return 0, true, true
	}
	const most = int64(math.MaxInt64 / time.Millisecond)
	lease = time.Duration(min(ms, most)) * time.Millisecond
	if x.absolute { // now is past the start of its millisecond
		lease -= time.Duration(now.Nanosecond()) % time.Millisecond
	}
	return lease, false, true
}

func setHasGet(c Command) bool {
	for i := 3; i < len(c.Args); i++ {
		if isWord(c.Args[i], "GET") {
			return true
		}
	}
	return false
}

func stageSet(cs *connState, c Command) {
	if len(c.Args) == 3 {
		cs.addReply(c, cs.set(c.Args[1], c.Args[2]), 1, (*connState).answerOK)
		return
	}
	o, refusal := parseSetOptions("set", c.Args[3:], true, cs.commands.grid.Wall())
	if refusal != "" {
		cs.refuse(refusal)
		return
	}
	if o.past {
		stageSetExpired(cs, c, o.mode)
		return
	}
	cs.addReply(c, cs.do(o.write(c.Args[1], c.Args[2])), 1, answerSet)
}

// stageSetExpired serves a SET whose expiry is in the past, by removing the entry that it would
// have replaced. Even the shortest lease would leave the value visible to the next command in the
// pipeline.
func stageSetExpired(cs *connState, c Command, mode space.Mode) {
	if err := cs.checkMode(&space.Op{Code: space.OpWrite, Mode: mode}); err != nil {
		cs.addReply(c, cs.decline(err), 1, answerSet)
		return
	}
	op := space.Op{Code: space.OpTake, Key: c.Args[1]}
	if mode == space.ModeInsert {
		op.Code = space.OpRead
	}
	cs.addReply(c, cs.do(op), 1, func(cs *connState, p *pendingReply) {
		switch _, err := cs.result(p.at); {
		case err != nil && !isNotFound(err):
			cs.fail(err)
		case err == nil && mode == space.ModeInsert, err != nil && mode == space.ModeUpdate:
			cs.out.Null()
		default:
			cs.out.OK()
		}
	})
}

// write returns the operation for a string under these options.
func (o *setOptions) write(key, value []byte) space.Op {
	op := setOp(key, value)
	op.Mode, op.Lease = o.mode, o.lease
	if o.keep {
		op.Flags |= space.FlagKeepLease
	}
	return op
}

// answerSet replies OK, or null if the condition was not met.
func answerSet(cs *connState, p *pendingReply) {
	switch _, err := cs.result(p.at); {
	case err == nil:
		cs.out.OK()
	case errors.Is(err, space.ErrExists), errors.Is(err, space.ErrNotFound):
		cs.out.Null()
	default:
		cs.fail(err)
	}
}

func stageSetNX(cs *connState, c Command) {
	op := setOp(c.Args[1], c.Args[2])
	op.Mode = space.ModeInsert
	cs.addReply(c, cs.do(op), 1, func(cs *connState, p *pendingReply) {
		switch _, err := cs.result(p.at); {
		case err == nil:
			cs.out.Int(1)
		case errors.Is(err, space.ErrExists):
			cs.out.Int(0)
		default:
			cs.fail(err)
		}
	})
}

// stageSetEx serves SETEX and PSETEX.
func stageSetEx(cs *connState, c Command) {
	x, name := expiryForm{unit: time.Second}, "setex"
	if isWord(c.Args[0], "PSETEX") {
		x, name = expiryForm{unit: time.Millisecond}, "psetex"
	}
	n, ok := integer(c.Args[2])
	if !ok {
		cs.refuse(textNotInteger)
		return
	}
	lease, past, ok := x.lease(n, cs.commands.grid.Wall())
	if !ok || past {
		cs.refuse("ERR invalid expire time in '" + name + "' command")
		return
	}
	op := setOp(c.Args[1], c.Args[3])
	op.Lease = lease
	cs.addReply(c, cs.do(op), 1, (*connState).answerOK)
}

// setGet serves SET with GET, whose old value must be a string.
func setGet(cs *connState, c Command) {
	o, refusal := parseSetOptions("set", c.Args[3:], true, cs.commands.grid.Wall())
	if refusal != "" {
		cs.error(refusal)
		return
	}
	cs.exchange(c, func(old *space.Entry) (space.Op, bool) {
		if old == nil && o.mode == space.ModeUpdate || old != nil && o.mode == space.ModeInsert {
			return space.Op{}, false
		}
		if o.past {
			return space.Op{Code: space.OpTake, Key: c.Args[1]}, old != nil
		}
		return o.write(c.Args[1], c.Args[2]), true
	})
}

func getSet(cs *connState, c Command) {
	cs.exchange(c, func(*space.Entry) (space.Op, bool) { return setOp(c.Args[1], c.Args[2]), true })
}

func getDel(cs *connState, c Command) {
	cs.exchange(c, func(old *space.Entry) (space.Op, bool) {
		return space.Op{Code: space.OpTake, Key: c.Args[1]}, old != nil
	})
}

func getEx(cs *connState, c Command) {
	o, refusal := parseSetOptions("getex", c.Args[2:], false, cs.commands.grid.Wall())
	switch {
	case refusal == textSyntax:
		cs.error(refusal)
		return
	case refusal != "":
		// As in Redis, an invalid expiry is reported only if the key holds a string.
		stageGet(cs, c)
		cs.pending[0].text = refusal
		cs.pending[0].reply = answerRefusal
		cs.flush()
		return
	}
	cs.exchange(c, func(old *space.Entry) (space.Op, bool) {
		switch {
		case old == nil, o.persist && old.Deadline == space.Never:
			return space.Op{}, false
		case o.past:
			return space.Op{Code: space.OpTake, Key: c.Args[1]}, true
		case o.persist:
			return space.Op{Code: space.OpRenew, Key: c.Args[1], Lease: space.Forever}, true
		}
		return space.Op{Code: space.OpRenew, Key: c.Args[1], Lease: o.lease}, true
	})
}

// answerRefusal replies with the error p.text if the key holds a string, and otherwise as GET does.
func answerRefusal(cs *connState, p *pendingReply) {
	switch _, ok, done := cs.str(p.at); {
	case done:
	case ok:
		cs.error(p.text)
	default:
		cs.out.Null()
	}
}

// exchange atomically replies with the string at c's key and applies the operation that change returns.
// change returns false for no operation, and old is nil if the key is absent. exchange retries if
// another client changes the key in between.
func (cs *connState) exchange(c Command, change func(old *space.Entry) (space.Op, bool)) {
	for range optimisticTries {
		e, ok, err := cs.lookup(c.Args[1])
		switch {
		case err != nil:
			cs.fail(err)
			return
		case ok && e.Kind != space.KindBytes:
			cs.error(textWrongType)
			return
		}
		var old *space.Entry
		if ok {
			old = &e
		}
		if op, wanted := change(old); wanted {
			again, err := cs.runIfUnchanged(op, old)
			if again {
				continue
			}
			if err != nil {
				cs.fail(err)
				return
			}
		}
		if ok {
			cs.out.Bulk(e.Value)
		} else {
			cs.out.Null()
		}
		return
	}
	cs.queueContended(c)
}

// runIfUnchanged is a compare-and-swap: it runs op only if the key still matches old, where nil
// means absent. again is true if it does not match. An eventual database cannot compare, so op runs
// regardless. Only GETEX and PERSIST get here then, and they do not depend on the old value.
func (cs *connState) runIfUnchanged(op space.Op, old *space.Entry) (again bool, err error) {
	switch {
	case old == nil:
		op.Mode = space.ModeInsert
	case !cs.inEventual():
		op.Match = old.Version
	}
	_, err = cs.runOne(op)
	again = errors.Is(err, space.ErrConflict) || errors.Is(err, space.ErrExists) || errors.Is(err, space.ErrNotFound)
	return again, err
}
