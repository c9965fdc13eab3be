package control

import (
	"slices"
	"strconv"
	"strings"

	"github.com/spacegrid/spacegrid/grid/internal/codec"
	"github.com/spacegrid/spacegrid/grid/space"
)

const (
	kindSetDatabaseMemory commandKind = 140

	// firstDatabase is the space of Redis database 0, and databases is their number. The others are db1, db2 and so on.
	firstDatabase = "default"
	databases     = 16
)

// SetDatabaseMemory gives the spaces of all Redis databases one memory limit that they share, or one eviction policy, or
// both. A database that is created later inherits them. From space.LevelEviction on.
//
// A database that archives keeps doing so unless the command brings a policy that deletes. One that has a limit of its
// own keeps it unless the command brings a limit. Replicated and eventual databases have neither, and are skipped.
type SetDatabaseMemory struct {
	Limit *int64 // nil leaves it as it is; 0: none
	Evict *space.Eviction
}

func (*SetDatabaseMemory) kind() commandKind { return kindSetDatabaseMemory }

func (c *SetDatabaseMemory) encode(e *codec.Encoder) {
	codec.PutOptional(e, c.Limit, func(e *codec.Encoder, v *int64) { e.Int(*v) })
	codec.PutOptional(e, c.Evict, putEviction)
}

func (c *SetDatabaseMemory) apply(d *draft) Reply {
	shared := d.sharedMemory()
	if c.Limit != nil {
		shared.MemoryLimit = *c.Limit
	}
	if c.Evict != nil {
		shared.Evict = *c.Evict
	}
	spaces, found := slices.Clone(d.Spaces), false
	for i := range spaces {
		def := &spaces[i]
		if !isDatabase(def.Name) && !def.SharedLimit || def.Mode != space.Partitioned {
			continue
		}
		found = true
		if r := c.alter(d, def, &shared); r.Code != OK {
			return r
		}
		d.changed = d.changed || !sameDefinition(def, &d.Spaces[i])
	}
	if !found && (shared.MemoryLimit != 0 || shared.Evict.Deletes()) {
		return refuse(CodeInvalid, "there is no database to hold the setting: create the space %q first", firstDatabase)
	}
	d.Spaces = spaces // every name stays where it is
	return Reply{}
}

// alter changes the definition of one database. shared has the limit and the policy of those that share them.
func (c *SetDatabaseMemory) alter(d *draft, def, shared *space.Definition) Reply {
	own := !def.SharedLimit && (def.MemoryLimit > 0 || def.Evict != space.EvictToArchive)
	switch {
	case def.Archives() && (c.Evict == nil || !c.Evict.Deletes()):
		if c.Limit != nil && *c.Limit != 0 {
			return refuse(CodeInvalid, "space %q has a memory limit of its own, beyond which it archives: lift that, or set a policy that deletes first", def.Name)
		}
		return Reply{}
	case own && c.Limit == nil:
		if c.Evict != nil {
			def.Evict = *c.Evict
		}
	case shared.MemoryLimit == 0 && !shared.Evict.Deletes():
		def.MemoryLimit, def.Evict, def.SharedLimit = 0, space.EvictToArchive, false
	default:
		def.MemoryLimit, def.Evict, def.SharedLimit = shared.MemoryLimit, shared.Evict, true
	}
	if err := d.validate(def); err != nil {
		return Reply{Code: CodeInvalid, Detail: err.Error()}
	}
	if !fitsReader(def) {
		return refuse(CodeInvalid, "reader %q needs all of space %q in memory: remove the reader first", def.Source.Reader, def.Name)
	}
	return d.checkLimit(def)
}

// sharedMemory returns the limit and the policy of the spaces that share them. If none does, it has no limit, and the
// policy of the first database.
func (s *State) sharedMemory() space.Definition {
	shared := space.Definition{Evict: space.EvictNothing}
	if i := slices.IndexFunc(s.Spaces, func(def space.Definition) bool { return def.SharedLimit }); i >= 0 {
		shared.MemoryLimit, shared.Evict, shared.SharedLimit = s.Spaces[i].MemoryLimit, s.Spaces[i].Evict, true
	} else if def, ok := s.Space(firstDatabase); ok {
		shared.Evict = max(shared.Evict, def.Evict)
	}
	return shared
}

// inheritMemory gives a new database without settings of its own those that the others share. It also keeps the limits of
// all spaces that share one equal.
func (s *State) inheritMemory(def *space.Definition) {
	unset := isDatabase(def.Name) && def.Mode == space.Partitioned && def.MemoryLimit == 0 && def.Evict == space.EvictToArchive
	if old, exists := s.Space(def.Name); !unset && !def.SharedLimit || exists && !old.SharedLimit {
		return
	}
	if shared := s.sharedMemory(); shared.SharedLimit {
		def.MemoryLimit, def.Evict, def.SharedLimit = shared.MemoryLimit, shared.Evict, true
	}
}

func isDatabase(name string) bool {
	digits, ok := strings.CutPrefix(name, "db")
	n, _ := strconv.Atoi(digits) // 0 if it is no number
	return name == firstDatabase || ok && n > 0 && n < databases && digits == strconv.Itoa(n)
}

// fitsReader reports whether a space may have its memory limit while a reader fills it. Only one that loads on a miss gets
// back a row that it has evicted.
func fitsReader(def *space.Definition) bool {
	return def.Source == space.Source{} || def.MemoryLimit == 0 || def.Source.OnMiss && def.Evict.Deletes()
}

// limitHarmsReader reports whether an alteration leaves a space with a limit that does not fit its reader.
func (s *State) limitHarmsReader(c *AlterSpace) bool {
	old, ok := s.SpaceByID(c.Space)
	if !ok {
		return false
	}
	def := *old
	c.alterMemory(&def)
	return !fitsReader(&def)
}

// alterMemory sets the limit and the policy. A space in which either changes no longer shares them.
func (c *AlterSpace) alterMemory(def *space.Definition) {
	if c.MemoryLimit != nil && *c.MemoryLimit != def.MemoryLimit {
		def.MemoryLimit, def.SharedLimit = *c.MemoryLimit, false
	}
	if c.Evict != nil && *c.Evict != def.Evict {
		def.Evict, def.SharedLimit = *c.Evict, false
	}
}

// allowsEviction refuses the commands about eviction below its level.
func (s *State) allowsEviction(command Command) Reply {
	alter, _ := command.(*AlterSpace)
	if s.Level >= space.LevelEviction || command.kind() != kindSetDatabaseMemory && (alter == nil || alter.Evict == nil) {
		return Reply{}
	}
	reply := refuse(CodeLevel, "an eviction policy needs level %d, and the grid is at %d", space.LevelEviction, s.Level)
	reply.Version = s.Version
	return reply
}

func putEviction(e *codec.Encoder, v *space.Eviction) { e.Byte(byte(*v)) }

func readEviction(d *codec.Decoder) space.Eviction { return space.Eviction(d.Byte()) }
