package resp

import (
	"bytes"
	"iter"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

// A change has the resulting value, and does not say which command made it. So while keyspace events are on,
// the port labels each write with its events (space.Label), and the label reaches every member in the change.
// A write without a label gets the general event of its kind of value.

// keyEvent is a keyspace event, and the letter of its class in the setting.
type keyEvent struct {
	name  string
	class byte
}

// eventSet has bit i for keyEvents[i].
type eventSet uint64

// keyEvents are the events that a label can name. Their positions are part of the protocol between members:
// append only, up to 64. The first is the bit of a write without a label.
var keyEvents = []keyEvent{
	{},
	{"del", 'g'}, {"rename_from", 'g'}, {"rename_to", 'g'}, {"copy_to", 'g'}, {"persist", 'g'}, {"expire", 'g'},
	{"set", '$'}, {"setrange", '$'}, {"append", '$'}, {"incrby", '$'}, {"incrbyfloat", '$'}, {"setbit", '$'},
	{"hset", 'h'}, {"hincrby", 'h'}, {"hincrbyfloat", 'h'}, {"hdel", 'h'},
	{"lpush", 'l'}, {"rpush", 'l'}, {"linsert", 'l'}, {"lset", 'l'}, {"lpop", 'l'}, {"rpop", 'l'}, {"lrem", 'l'}, {"ltrim", 'l'}, {"sortstore", 'l'},
	{"sadd", 's'}, {"srem", 's'}, {"spop", 's'}, {"sinterstore", 's'}, {"sunionstore", 's'}, {"sdiffstore", 's'},
	{"zadd", 'z'}, {"zincr", 'z'}, {"zrem", 'z'}, {"zremrangebyscore", 'z'}, {"zremrangebyrank", 'z'}, {"zremrangebylex", 'z'},
	{"zpopmin", 'z'}, {"zpopmax", 'z'}, {"zinterstore", 'z'}, {"zunionstore", 'z'}, {"zdiffstore", 'z'}, {"zrangestore", 'z'},
	{"xadd", 't'}, {"xtrim", 't'}, {"xdel", 't'}, {"xsetid", 't'},
	{"xgroup-create", 't'}, {"xgroup-createconsumer", 't'}, {"xgroup-delconsumer", 't'}, {"xgroup-destroy", 't'}, {"xgroup-setid", 't'},
	{"pfadd", '$'}, {"geosearchstore", 'z'}, {"georadiusstore", 'z'},
	{"restore", 'g'},
}

// The events with rules of their own.
const (
	eventGeneral    eventSet = 1 << 0
	eventDel        eventSet = 1 << 1
	eventRenameFrom eventSet = 1 << 2
	eventPersist    eventSet = 1 << 5
	eventExpire     eventSet = 1 << 6
)

// eventNamed returns the event of a name, or eventGeneral if there is none.
func eventNamed(name string) eventSet {
	return 1 << max(0, slices.IndexFunc(keyEvents, func(e keyEvent) bool { return e.name == name }))
}

// eventAliases has the events of commands that are not named after theirs.
var eventAliases = map[string]string{
	"unlink": "del", "getdel": "del", "copy": "copy_to", "sort": "sortstore", "bitop": "set", "bitfield": "setbit",
	"setex": "set", "psetex": "set", "setnx": "set", "getset": "set", "mset": "set", "msetnx": "set",
	"incr": "incrby", "decr": "incrby", "decrby": "incrby", "hmset": "hset", "hsetnx": "hset",
	"lpushx": "lpush", "rpushx": "rpush", "blpop": "lpop", "brpop": "rpop", "bzpopmin": "zpopmin", "bzpopmax": "zpopmax", "zincrby": "zincr",
}

// generalEvents has the event of a write without a label, by the kind of its value.
var generalEvents = map[space.Kind]string{
	space.KindBytes: "set", space.KindFields: "hset", space.KindMap: "hset",
	space.KindList: "rpush", space.KindSet: "sadd", space.KindSortedSet: "zadd", space.KindStream: "xadd",
}

// commandEvents returns the events of one write of a command.
func commandEvents(name string, c Command, op *space.Op) eventSet {
	if from, to, moves := moveEvents(name, c); moves {
		var events eventSet
		if bytes.Equal(op.Key, c.Args[1]) {
			events = eventNamed(from)
		}
		if bytes.Equal(op.Key, c.Args[2]) {
			events |= eventNamed(to)
		}
		return events
	}
	switch name {
	case "expire", "pexpire", "expireat", "pexpireat", "persist", "getex":
		return leaseEvent(op)
	case "set", "setex", "psetex":
		if op.Code == space.OpWrite && op.Lease > 0 {
			return eventNamed("set") | eventExpire
		}
	case "lmpop", "blmpop", "zmpop", "bzmpop":
		return eventNamed(popEvent(c))
	case "xack", "xreadgroup", "xclaim", "xautoclaim":
		return 0
	}
	if alias, ok := eventAliases[name]; ok {
		name = alias
	}
	if op.Code == space.OpTake && name != "del" { // it clears a destination; if that stays empty, the change says del
		return 0
	}
	return eventNamed(strings.Replace(name, "|", "-", 1))
}

// moveEvents returns the events of the first and the second key of a command that moves data between them.
func moveEvents(name string, c Command) (from, to string, ok bool) {
	switch name {
	case "rename", "renamenx":
		return "rename_from", "rename_to", true
	case "rpoplpush", "brpoplpush":
		return "rpop", "lpush", true
	case "lmove", "blmove": // LEFT or RIGHT
		return strings.ToLower(string(c.Args[3][:1])) + "pop", strings.ToLower(string(c.Args[4][:1])) + "push", true
	case "smove":
		return "srem", "sadd", true
	}
	return "", "", false
}

func leaseEvent(op *space.Op) eventSet {
	switch {
	case op.Code == space.OpTake:
		return eventDel
	case op.Lease == space.Forever:
		return eventPersist
	}
	return eventExpire
}

// popEvent returns the event of LMPOP or ZMPOP. Their direction comes last, or before COUNT and a number.
func popEvent(c Command) string {
	direction := c.Args[len(c.Args)-1]
	if _, counted := integer(direction); counted {
		direction = c.Args[len(c.Args)-3]
	}
	return map[string]string{"left": "lpop", "right": "rpop", "min": "zpopmin", "max": "zpopmax"}[strings.ToLower(string(direction))]
}

// eventsOf yields the events of a change. The label has lost their order, so they come in one that leads
// to the change's outcome: a removal first if the key exists, and last if not.
func eventsOf(c *space.Change) iter.Seq[keyEvent] {
	return func(yield func(keyEvent) bool) {
		switch {
		case c.Op == space.Claimed, c.Op.OfElements(), c.Cause == space.Cleared, c.Cause == space.Replaced:
			return
		case c.Cause == space.Expired:
			yield(keyEvent{"expired", 'x'})
			return
		case c.Cause == space.Evicted:
			yield(keyEvent{"evicted", 'e'})
			return
		case c.Op == space.Written && !yield(keyEvent{"new", 'n'}):
			return
		}
		for _, events := range orderEvents(c) {
			for bit := 1; bit < len(keyEvents); bit++ {
				if events&(1<<bit) != 0 && !yield(keyEvents[bit]) {
					return
				}
			}
		}
	}
}

func orderEvents(c *space.Change) [3]eventSet {
	events := eventSet(c.Label().Events)
	if events&eventGeneral != 0 && c.Op != space.Removed {
		events |= eventNamed(generalEvents[c.Kind])
	}
	removals, leases := events&(eventDel|eventRenameFrom), events&(eventPersist|eventExpire)
	writes := events &^ (removals | leases)
	switch {
	case c.Op != space.Removed:
		return [3]eventSet{removals, writes, leases}
	case removals == 0: // such as a list that has lost its last element
		removals = eventDel
	}
	return [3]eventSet{writes, leases, removals}
}

// writeLabels is what a connection needs to label its writes.
type writeLabels struct {
	events bool // keyspace events were on when the batch began
	// name and command are those of the command that is being staged. name is empty if its writes get no label.
	name    string
	command Command
	// overlay has the labels of the running attempt on an overlay, which commits values instead of operations.
	overlay map[entryKey]*space.Label
}

func (cs *connState) labelsWrites() bool {
	return cs.labels.events || cs.tracking != nil && cs.tracking.noLoop
}

// beginCommand says which command the following operations belong to.
func (cs *connState) beginCommand(spec *Spec, c Command) {
	cs.inRead = spec.Flags&ReadOnly != 0
	if cs.labels.name = ""; cs.labelsWrites() {
		cs.labels.name, cs.labels.command = spec.Name, c
	}
}

// labelOf returns the label of an operation of the current command, or nil.
func (cs *connState) labelOf(op *space.Op) *space.Label {
	if cs.labels.name == "" || op.Code == space.OpRead || op.Code == space.OpStructure && structure.IsRead(op.Value) {
		return nil
	}
	label := &space.Label{Events: uint64(commandEvents(cs.labels.name, cs.labels.command, op))}
	if t := cs.tracking; t != nil && t.noLoop {
		label.Origin = t.origin
	}
	return label
}

// doLabelled is the end of do for a command whose writes are labelled.
func (cs *connState) doLabelled(op space.Op) int {
	op.Label = cs.labelOf(&op)
	at := cs.current().Do(op)
	if cs.overlay == nil || op.Label == nil {
		return at
	}
	if _, err := cs.overlay.Result(at); err == nil {
		if cs.labels.overlay == nil {
			cs.labels.overlay = map[entryKey]*space.Label{}
		}
		all, k := *op.Label, entryKey{op.Space, string(op.Key)}
		if earlier := cs.labels.overlay[k]; earlier != nil {
			all.Events |= earlier.Events
		}
		cs.labels.overlay[k] = &all
	}
	return at
}

// beginAttempt is called before each attempt on an overlay.
func (cs *connState) beginAttempt() {
	if cs.labels.overlay = nil; cs.tracking != nil {
		cs.tracking.attempts++
	}
}

// overlayLabel returns the label for the commit of an overlay's changes to a key, or nil.
func (cs *connState) overlayLabel(id space.ID, key []byte) *space.Label {
	return cs.labels.overlay[entryKey{id, string(key)}]
}
