package resp

import (
	"math/bits"
	"slices"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/gateway/internal/cmdstats"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/status/meter"
)

// Request metrics. Each command is counted once, with the result of its own reply. A command that
// MULTI queues counts as a success, and so does an EXEC that replies with an array. The commands of
// a pipeline are answered together, so each is recorded with the latency of the whole pipeline.

// opKind is an index into opWords.
type opKind uint8

const (
	opOther       opKind = iota // includes commands that are rejected before they are identified
	opTransaction               // its reply contains the replies of other commands
)

// opWords are the operation labels in metrics. The other ports use the same labels.
var opWords = [...]string{
	opOther: "other", opTransaction: "transaction", "connection", "inspect",
	"read", "write", "change", "take", "query", "read_match", "take_match", "claim", "ack", "nack", "extend",
	"aggregate", "explain", "invoke", "spaces", "space_create", "space_describe", "space_alter", "space_drop",
	"lock", "renew", "unlock", "holders", "leader", "allow",
	"publish", "subscribe",
}

// opOf returns the operation under which a command is counted.
func opOf(spec *Spec) opKind { return opKind(max(0, slices.Index(opWords[:], opWord(spec)))) }

func opWord(spec *Spec) string {
	verb := strings.TrimPrefix(spec.Name, "space.")
	switch verb {
	case "set", "setex", "psetex", "setnx", "getset", "mset", "msetnx", "copy":
		return "write"
	case "del", "unlink", "getdel":
		return "take"
	case "flushall", "flushdb", "take":
		return "take_match"
	case "read":
		return "read_match"
	case "keys", "scan", "randomkey", "dbsize", "count":
		return "query"
	case "publish", "spublish":
		return "publish"
	case "call":
		return "invoke"
	case "list":
		return "spaces"
	case "create", "describe", "alter", "drop":
		return "space_" + verb
	}
	switch {
	case spec.Group == Spaces:
		return verb
	case spec.Group == Transactions:
		return "transaction"
	case spec.Group == scripting:
		return "invoke"
	case spec.Group == pubsubGroup:
		return "subscribe"
	case spec.Group == Connection:
		return "connection"
	case spec.Group == ServerGroup, spec.Group == ClusterGroup:
		return "inspect"
	case spec.Flags&Write != 0:
		return "change"
	}
	return "read"
}

// resultWords maps the first word of an error reply to a result label. Any other error is
// "invalid".
var resultWords = map[string]string{
	"INDETERMINATE": meter.Indeterminate, "CLUSTERDOWN": meter.Unavailable, "OOM": meter.Full, "TRYAGAIN": "locked",
	"WRONGTYPE": "wrong_kind", "UNMET": "unmet", "OUTOFRANGE": "out_of_range", "FENCED": "fenced", "CLAIMED": "claimed",
	"LOADING": "loading", "UNAVAILABLE": meter.Unavailable,
	"CANCELLED": "cancelled", "ARCHIVED": "archived", "CONFLICT": "conflict", "SCANREFUSED": "scan_refused",
	"NOSPACE": "space_not_found", "REFUSED": "refused", "NOHANDLER": "unknown_handler",
	"NOAUTH": "unauthenticated", "WRONGPASS": "unauthenticated", "NOPERM": "forbidden",
}

func resultWord(reply string) string {
	word, rest, _ := strings.Cut(reply, " ")
	if reply == textOverloaded || reply == textOverQuota || strings.HasPrefix(rest, grid.ErrHeldBack.Error()) {
		return meter.Full
	}
	if result, ok := resultWords[word]; ok {
		return result
	}
	return "invalid"
}

// opMeters holds the counters of each operation.
type opMeters [len(opWords)]*meter.Op

// metersOf returns the counters of the member in this process. Without a local member it returns
// counters that are never read, because the remote members count this process's requests.
func metersOf(g *grid.Grid) (m opMeters) {
	requests := new(meter.Requests)
	if g.Node() != nil {
		requests = &g.Node().Monitor().Requests
	}
	for i, word := range opWords {
		m[i] = requests.Op(meter.RESP, word)
	}
	return m
}

// commandRef identifies a command within a pipeline. The zero value means no command.
type commandRef struct {
	number uint32 // from 1
	op     opKind
	ran    bool // it was neither refused nor queued
	id     cmdstats.ID
}

// pipelineCounts accumulates the metrics of one pipeline in plain integers until the pipeline has
// been answered.
type pipelineCounts struct {
	current    commandRef  // the command to which an error reply is attributed
	queued     cmdstats.ID // the command of a transaction that is being staged
	lastFailed uint32
	used       uint32 // a bit for each op with commands
	of         [len(opWords)]struct{ all, failed int32 }
}

// begin makes the next command the current one.
func (c *pipelineCounts) begin() { c.current = commandRef{number: c.current.number + 1} }

// dispatched counts the current command.
func (c *pipelineCounts) dispatched() {
	c.used |= 1 << c.current.op
	c.of[c.current.op].all++
}

// deferred returns the command to which a deferred error reply is attributed. Errors inside the
// reply to EXEC count only in the statistics of the queued command.
func (c *pipelineCounts) deferred() commandRef {
	if c.current.op == opTransaction && c.current.ran {
		return commandRef{id: c.queued, ran: true}
	}
	return c.current
}

// fail counts an error reply, at most once per command.
func (c *pipelineCounts) fail(m *opMeters, t commandRef, reply string) {
	if t.number == 0 || t.number == c.lastFailed {
		return
	}
	c.lastFailed = t.number
	c.of[t.op].failed++
	m[t.op].Count(1, resultWord(reply))
}

// end adds the pipeline's counts to the shared counters and resets c.
func (c *pipelineCounts) end(m *opMeters, took time.Duration) {
	for used := c.used; used != 0; used &= used - 1 {
		i := bits.TrailingZeros32(used)
		m[i].Times.Add(int(c.of[i].all), took)
		m[i].Count(int(c.of[i].all-c.of[i].failed), meter.OK)
	}
	*c = pipelineCounts{}
}
