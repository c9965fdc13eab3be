package space

import (
	"encoding/binary"
	"fmt"
	"strings"
)

// Eviction says what a space does at its memory limit. The names are those of Redis' maxmemory-policy. The policies
// that delete choose among a random sample, so they approximate their order. All but EvictToArchive need
// LevelEviction.
type Eviction uint8

// The policies. The numbers are part of the format of a definition.
const (
	EvictToArchive      Eviction = 0 // move entries to the stores, where they stay readable
	EvictNothing        Eviction = 1 // refuse writes that add data
	EvictLRU            Eviction = 2 // delete the least recently used entries
	EvictLFU            Eviction = 3 // delete the least frequently used entries
	EvictRandom         Eviction = 4 // delete any entries
	EvictVolatileLRU    Eviction = 5 // as EvictLRU, among the entries with a lease
	EvictVolatileLFU    Eviction = 6 // as EvictLFU, among the entries with a lease
	EvictVolatileRandom Eviction = 7 // as EvictRandom, among the entries with a lease
	EvictVolatileTTL    Eviction = 8 // delete the entries whose lease ends first
)

// evictionNames has the name of each policy at its number.
var evictionNames = []string{
	"archive", "noeviction", "allkeys-lru", "allkeys-lfu", "allkeys-random", "volatile-lru", "volatile-lfu", "volatile-random", "volatile-ttl",
}

// fieldEviction is the numbered field of a definition with the policy, the memory limit and SharedLimit. The limit
// is not in its usual place then, so a client of an earlier release does not expect an archive.
const fieldEviction = 42

// String returns the word used in listings and in JSON.
func (e Eviction) String() string {
	if int(e) < len(evictionNames) {
		return evictionNames[e]
	}
	return fmt.Sprintf("eviction(%d)", uint8(e))
}

// ParseEviction reads the word that String writes.
func ParseEviction(s string) (Eviction, error) {
	for e, name := range evictionNames {
		if s == name {
			return Eviction(e), nil
		}
	}
	return 0, &Error{Code: CodeInvalid, Detail: fmt.Sprintf("unknown eviction policy %q", s), Hint: "use one of " + strings.Join(evictionNames, ", ")}
}

// Deletes reports whether the policy deletes entries.
func (e Eviction) Deletes() bool { return e > EvictNothing }

// Volatile reports whether the policy deletes only entries that have a lease.
func (e Eviction) Volatile() bool { return e >= EvictVolatileLRU }

// ByRecency reports whether the policy is LRU.
func (e Eviction) ByRecency() bool { return e == EvictLRU || e == EvictVolatileLRU }

// ByFrequency reports whether the policy is LFU.
func (e Eviction) ByFrequency() bool { return e == EvictLFU || e == EvictVolatileLFU }

// Archives reports whether the space moves entries to the stores at its memory limit.
func (d *Definition) Archives() bool { return d.archiveLimit() != 0 }

// charged reports whether the space is held to its memory limit by Partition.Charge.
func (d *Definition) charged() bool { return d.MemoryLimit > 0 && !d.Archives() }

// archiveLimit returns the memory limit of a space that archives, and otherwise 0.
func (d *Definition) archiveLimit() int64 {
	if d.Evict != EvictToArchive {
		return 0
	}
	return d.MemoryLimit
}

// evictionProblem says which setting does not fit the policy of d, or returns "".
func (d *Definition) evictionProblem() string {
	switch {
	case d.Evict > EvictVolatileTTL:
		return fmt.Sprintf("unknown eviction policy %d", d.Evict)
	case d.Evict == EvictToArchive && d.SharedLimit:
		return "a shared memory limit needs an eviction policy"
	case d.Evict == EvictToArchive:
		return ""
	case d.Mode != Partitioned:
		return "a space of mode " + d.Mode.String() + " is held in memory whole, so it has no eviction policy: give it a lease and a maximum size"
	case strings.HasPrefix(d.Name, "spacegrid."):
		return "the grid's own spaces have no eviction policy"
	}
	return ""
}

func (d *Definition) appendEviction(dst []byte) []byte {
	if d.Evict == EvictToArchive {
		return dst
	}
	value := binary.AppendVarint([]byte{byte(d.Evict), boolByte(d.SharedLimit)}, d.MemoryLimit)
	return appendBytes(binary.AppendUvarint(dst, fieldEviction), value)
}

func readEviction(d *Definition, value *decoder) {
	d.Evict, d.SharedLimit, d.MemoryLimit = Eviction(value.u8()), value.u8() == 1, value.varint()
	if d.Evict == EvictToArchive {
		value.fail()
	}
}
