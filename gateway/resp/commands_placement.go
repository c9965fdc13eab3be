package resp

import (
	"cmp"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
)

// partitionOf returns the partition that holds a key of a space.
func (cs *connState) partitionOf(id space.ID, key []byte) space.PartitionID {
	return engine.Router(cs.commands.grid).State().PartitionOf(id, key)
}

// partitionSet tells whether keys share a partition. The zero value is empty.
type partitionSet struct {
	last          space.PartitionID
	some, several bool
}

func (s *partitionSet) add(p space.PartitionID) {
	s.last, s.some, s.several = p, true, s.several || s.some && p != s.last
}

// addKeys adds the partitions of keys of a database. Until the grid has formed, the partition count is
// unknown, so each slot counts as a partition.
func (cs *connState) addKeys(s *partitionSet, db int, keys ...[]byte) {
	if len(keys) == 0 {
		return
	}
	state := engine.Router(cs.commands.grid).State()
	def, ok := state.Space(databaseName(db))
	if !ok {
		def = &space.Definition{}
	}
	for _, key := range keys {
		s.add(def.PartitionOf(key, cmp.Or(len(state.Table), space.Slots)))
	}
}

// samePartition reports whether keys of the selected database are in one partition.
func (cs *connState) samePartition(keys [][]byte) bool {
	var s partitionSet
	cs.addKeys(&s, cs.session.DB(), keys...)
	return !s.several
}

// locate counts the keys that a transaction names, and reports whether they are in one partition.
func (cs *connState) locate(commands []Command, watches []watchedKey) (keys int, same bool) {
	var s partitionSet
	db := cs.session.DB()
	for _, c := range commands {
		spec, _ := cs.commands.table.Resolve(c)
		cs.keys = spec.AppendKeys(cs.keys[:0], c)
		cs.addKeys(&s, db, cs.keys...)
		keys, db = keys+len(cs.keys), selected(spec, c, db)
	}
	for _, w := range watches {
		cs.addKeys(&s, w.db, w.key)
	}
	return keys + len(watches), !s.several
}
