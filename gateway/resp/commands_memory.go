package resp

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

// The settings maxmemory and maxmemory-policy, and the commands about the use of keys. As in Redis, both settings are for
// all databases together. They are kept in the definitions of the databases' spaces, so they hold on every member.

const (
	limitSetting  = "maxmemory"
	policySetting = "maxmemory-policy"

	textNoFrequency = "ERR An LFU maxmemory policy is not selected, access frequency not tracked. Please note that when switching between policies at runtime LRU and LFU data will take some time to adjust."
)

// memoryUnits are the suffixes of a size in Redis' configuration.
var memoryUnits = map[string]int64{"": 1, "b": 1, "k": 1e3, "m": 1e6, "g": 1e9, "kb": 1 << 10, "mb": 1 << 20, "gb": 1 << 30}

// memoryChange is what one CONFIG SET asks of the two settings. nil leaves one as it is.
type memoryChange struct {
	limit  *int64
	policy *space.Eviction
}

// memoryDefinition returns the definition that has the settings of the selected database. If that does not exist yet, it is one
// that the database will inherit from, or else empty.
func (cs *connState) memoryDefinition() *space.Definition {
	state := engine.Router(cs.commands.grid).State()
	if def, ok := state.Space(databaseName(cs.session.DB())); ok {
		return def
	}
	if i := slices.IndexFunc(state.Spaces, func(def space.Definition) bool { return def.SharedLimit }); i >= 0 {
		return &state.Spaces[i]
	}
	return &space.Definition{}
}

// memorySettings returns maxmemory and maxmemory-policy for the selected database. The limit is the one at which the policy
// acts. Without a policy, writes are refused near the member's own limit, so it is that.
func (cs *connState) memorySettings() (limit uint64, policy space.Eviction) {
	def := cs.memoryDefinition()
	if def.Evict.Deletes() || def.Evict == space.EvictNothing && def.MemoryLimit > 0 {
		return uint64(def.MemoryLimit), def.Evict
	}
	return cs.commands.maxMemory(), space.EvictNothing
}

// countedMemory returns the bytes that count against the selected database's limit, or 0 if it has none with a policy.
func (cs *connState) countedMemory() uint64 {
	if e := engine.Host(cs.commands.grid).Eviction(); e != nil {
		return uint64(e.Counted(cs.memoryDefinition().ID))
	}
	return 0
}

// effectiveMemory returns the bytes at which the selected database's policy acts, or 0 if it has no limit with a policy.
func (cs *connState) effectiveMemory() uint64 {
	if e := engine.Host(cs.commands.grid).Eviction(); e != nil {
		return uint64(e.Limit(cs.memoryDefinition().ID))
	}
	return 0
}

// evictedKeys returns how many entries this member's replicas have evicted since it started.
func (h *Commands) evictedKeys() uint64 {
	if e := engine.Host(h.grid).Eviction(); e != nil {
		return e.Evicted()
	}
	return 0
}

// parse notes the value of a setting, if it is one of the two. reason says why the value is refused.
func (m *memoryChange) parse(name, value string, partitions int) (known bool, reason string) {
	value = strings.ToLower(value)
	switch name {
	case limitSetting:
		digits := strings.TrimRight(value, "bgkm")
		n, err := strconv.ParseInt(digits, 10, 64)
		unit, ok := memoryUnits[value[len(digits):]]
		if err != nil || !ok || n < 0 || n > math.MaxInt64/unit {
			return true, "give a number of bytes, or of kb, mb or gb"
		}
		m.limit = new(n * unit)
		if least := space.LeastMemoryLimit(partitions); n > 0 && *m.limit < least {
			return true, fmt.Sprintf("give at least %dkb with %d partitions, or 0 for no limit", least>>10, partitions)
		}
	case policySetting:
		policy, err := space.ParseEviction(value)
		if m.policy = &policy; err != nil || policy == space.EvictToArchive {
			return true, "use noeviction, allkeys-lru, allkeys-lfu, allkeys-random, volatile-lru, volatile-lfu, volatile-random or volatile-ttl"
		}
	default:
		return false, ""
	}
	return true, ""
}

// setMemory changes the settings of all databases at once, and returns the error reply if it cannot.
func (cs *connState) setMemory(m memoryChange) (refusal string) {
	if cs.changesNothing(m) {
		return ""
	}
	eviction := engine.Host(cs.commands.grid).Eviction()
	if eviction == nil {
		return "ERR maxmemory and its policy can be set only on the Redis port of a member; nothing was changed"
	}
	for db := range Databases { // a policy deletes their keys
		if err := cs.login.who.May(access.Need{Right: access.Own, Name: databaseName(db), For: "config|set"}); err != nil {
			return errorText(err)
		}
	}
	defer cs.asMember()()
	if err := eviction.SetDatabaseMemory(cs.ctx, m.limit, m.policy); err != nil {
		return errorText(err)
	}
	return ""
}

// changesNothing reports whether a change only confirms that no database has a policy. Test harnesses send that, and it
// works at every level and without rights on the databases.
func (cs *connState) changesNothing(m memoryChange) bool {
	if m.limit != nil && *m.limit != 0 && uint64(*m.limit) != cs.commands.maxMemory() || m.policy != nil && m.policy.Deletes() {
		return false
	}
	state := engine.Router(cs.commands.grid).State()
	for db := 0; db < Databases && m != (memoryChange{}); db++ {
		if def, ok := state.Space(databaseName(db)); ok && def.Evict != space.EvictToArchive {
			return false
		}
	}
	return true
}

func clientNoTouch(cs *connState, c Command) {
	on := isWord(c.Args[2], "ON")
	if !on && !isWord(c.Args[2], "OFF") {
		cs.error(textSyntax)
		return
	}
	cs.noTouch = on
	cs.out.OK()
}

// unbatchedObject runs OBJECT without counting as a use of its key, where the database tracks that.
func unbatchedObject(cs *connState, c Command) bool {
	if policy := cs.memoryDefinition().Evict; !policy.ByRecency() && !policy.ByFrequency() {
		return false
	}
	cs.withNoTouch(true, func() { stageObject(cs, c) })
	return true
}

// unbatchedTouch makes TOUCH count as a use after CLIENT NO-TOUCH too.
func unbatchedTouch(cs *connState, c Command) bool {
	if !cs.noTouch {
		return bulkExists(cs, c)
	}
	cs.withNoTouch(false, func() {
		if !bulkExists(cs, c) {
			stageExists(cs, c)
		}
	})
	return true
}

// withNoTouch stages a command and runs it in a batch of its own, with another setting of CLIENT NO-TOUCH.
func (cs *connState) withNoTouch(on bool, stage func()) {
	cs.flush()
	before := cs.noTouch
	cs.noTouch = on
	stage()
	cs.flush()
	cs.noTouch = before
}

// objectNumber returns the reply to OBJECT FREQ, IDLETIME or REFCOUNT if the key exists.
func (cs *connState) objectNumber(c Command) (n int64, refusal string) {
	def, eviction := cs.memoryDefinition(), engine.Host(cs.commands.grid).Eviction()
	frequency := isWord(c.Args[1], "FREQ")
	switch {
	case frequency && (!def.Evict.ByFrequency() || eviction == nil):
		return 0, textNoFrequency
	case !frequency && !isWord(c.Args[1], "IDLETIME"):
		return 1, ""
	case eviction == nil || def.ID == 0:
		return 0, ""
	}
	idle, count, err := eviction.Use(cs.ctx, def.ID, c.Args[2])
	switch {
	case err != nil:
		return 0, errorText(err)
	case frequency:
		return int64(count), ""
	}
	return int64(idle / time.Second), ""
}
