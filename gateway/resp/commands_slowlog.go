package resp

import (
	"strconv"

	"github.com/spacegrid/spacegrid/gateway/internal/slowlog"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

// SLOWLOG and its settings. commands_timing.go fills the log.

const (
	slowThresholdSetting = "slowlog-log-slower-than"
	slowLenSetting       = "slowlog-max-len"
	// slowLogPage is the number of entries that SLOWLOG GET returns by default.
	slowLogPage = 10
)

// slowLogGet answers SLOWLOG GET [count] [FULL]. Without FULL an entry has the six fields of Redis, because some
// clients cannot read more.
func slowLogGet(cs *connState, c Command) {
	args, count := c.Args[2:], int64(slowLogPage)
	full := len(args) > 0 && isWord(args[len(args)-1], "FULL")
	if full {
		args = args[:len(args)-1]
	}
	if len(args) > 1 {
		cs.error(textSubcommandSyntax(c))
		return
	}
	if len(args) == 1 {
		var ok bool
		if count, ok = integer(args[0]); !ok || count < -1 {
			cs.error("ERR count should be greater than or equal to -1")
			return
		}
	}
	if count == -1 || count > slowlog.MaxLen {
		count = slowlog.MaxLen
	}
	// Arguments are keys and values, which the right to monitor does not cover.
	seesArgs := cs.login.who.May(access.Need{Right: access.Operate}) == nil
	entries := cs.commands.slowLog.Latest(int(count))
	cs.out.Array(len(entries))
	for i := range entries {
		e := &entries[i]
		if !seesArgs && len(e.Args) > 1 {
			e.Args = []string{e.Args[0], slowlog.Redacted}
		}
		writeSlowEntry(cs.out, e, full)
	}
}

func writeSlowEntry(w *Writer, e *slowlog.Entry, full bool) {
	if full {
		w.Array(9)
	} else {
		w.Array(6)
	}
	w.Int(e.ID)
	w.Int(e.At.Unix())
	w.Int(e.Took.Microseconds())
	w.Array(len(e.Args))
	for _, arg := range e.Args {
		w.BulkString(arg)
	}
	w.BulkString(address(e.Addr))
	w.BulkString(e.Name)
	if full {
		w.BulkString(e.User)
		w.Int(int64(e.Client))
		w.Int(int64(e.Batch))
	}
}

// slowLogSettings returns the current settings of the slow log and of the latency history.
func (h *Commands) slowLogSettings() map[string]string {
	return map[string]string{
		slowThresholdSetting: strconv.FormatInt(h.slowLog.ThresholdMicros(), 10),
		slowLenSetting:       strconv.Itoa(h.slowLog.MaxLen()),
		latencySetting:       strconv.FormatInt(h.latency.thresholdMillis.Load(), 10),
	}
}

// slowLogChange returns the function that gives one of those settings a value, or why the value is invalid. For
// any other setting it returns neither.
func (h *Commands) slowLogChange(name string, value []byte) (apply func(), reason string) {
	set, least := h.slowLog.SetMaxLen, int64(0)
	switch name {
	case slowLenSetting:
	case latencySetting:
		set = h.latency.thresholdMillis.Store
	case slowThresholdSetting:
		set, least = h.slowLog.SetThresholdMicros, -1
	default:
		return nil, ""
	}
	switch n, ok := integer(value); {
	case !ok:
		return nil, "argument couldn't be parsed into an integer"
	case n < least:
		return nil, "argument must be between " + strconv.FormatInt(least, 10) + " and 9223372036854775807 inclusive"
	default:
		return func() { set(n) }, ""
	}
}
