package space

import (
	"time"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// MutThrottle decides a request against a rate limit, by the generic cell rate algorithm (GCRA). It
// is the only mutation of its OpChange, has no Field, and needs LevelStructures.
//
// Arg is a msgpack array of two durations in nanoseconds: the cost of the request, and the window of
// the limit. The entry has no value. Its deadline is the algorithm's theoretical arrival time, so it
// expires exactly when the limit has no backlog. A request is admitted if the backlog plus its cost
// fits into the window, and then moves the deadline by its cost. A refusal changes nothing.
//
// Either way the result is OK. Its Count is 1 if the request is admitted, and the Value of its one
// entry is the backlog afterwards, as a msgpack integer of nanoseconds.
const MutThrottle MutationCode = 13

// throttle returns the arguments of a well-formed MutThrottle.
func (m *Mutation) throttle() (cost, window time.Duration, ok bool) {
	if m.Code != MutThrottle || m.Field != "" || len(m.Path) > 0 || m.Min != nil || m.Max != nil {
		return 0, 0, false
	}
	n, rest, err := msgp.ReadArrayHeader(m.Arg)
	if err != nil || n != 2 {
		return 0, 0, false
	}
	c, rest, err := msgp.ReadInt(rest)
	if err != nil {
		return 0, 0, false
	}
	w, rest, err := msgp.ReadInt(rest)
	return time.Duration(c), time.Duration(w), err == nil && len(rest) == 0 && c >= 0 && c <= w
}

func (m *Mutation) throttles() bool {
	_, _, ok := m.throttle()
	return ok
}

// prepareThrottle is prepareChange for a MutThrottle. It refuses an entry that has a value or no
// lease, which is not the state of a limit.
func (p *Partition) prepareThrottle(sp *entries, o *Op, i int) Code {
	cost, window, _ := o.Mutations[0].throttle()
	if o.Match != 0 || o.conditional() {
		return CodeInvalid
	}
	if code := checkValue(&sp.def, KindBytes, 0); code != OK {
		return code
	}
	e, n, code := p.touch(sp, o.Key)
	if code == OK {
		code = p.guarded(sp, KindBytes, nil)
	}
	if code != OK {
		return code
	}
	if !sp.def.routed(o.Key, KindBytes, nil) {
		return CodeInvalid
	}
	var backlog time.Duration
	if e.exists {
		if e.entry.Kind != KindBytes || len(e.entry.Value) > 0 || e.entry.Deadline == Never {
			return CodeWrongKind
		}
		backlog = max(e.entry.Deadline.Sub(p.clock), 0)
	}
	result := &p.prep.results[i]
	if backlog <= window-cost {
		result.Count = 1
		if cost > 0 {
			backlog += cost
			e.entry.Deadline = p.clock.Add(backlog)
			e.write(KindBytes, emptyValue(KindBytes))
			result.Version, p.prep.made[i] = unnumbered, n
		}
	}
	result.Entries = p.prep.list(Entry{Value: msgp.AppendInt(nil, int64(backlog))})
	return OK
}
