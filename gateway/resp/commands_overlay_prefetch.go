package resp

import (
	"hash/maphash"

	"github.com/spacegrid/spacegrid/internal/network/access"
	"github.com/spacegrid/spacegrid/internal/service/hosting"
)

// An overlay reads a key when a command first uses it. So that this does not take a round trip for each, the keys that
// the commands name are read in advance, in one round.

// maxPrefetch limits the keys that are read in advance.
const maxPrefetch = 256

// portTxn describes a transaction to the grid, with the keys of the selected database that it will probably read.
func (cs *connState) portTxn(commands []Command, watches []watchedKey) *hosting.PortTxn {
	t, db := &hosting.PortTxn{}, cs.session.DB()
	seed, seen := maphash.MakeSeed(), map[uint64]bool{} // a key whose hash collides is read when it is used
	add := func(key []byte) {
		if hash := maphash.Bytes(seed, key); len(t.Likely) < maxPrefetch && !seen[hash] && checkKey(key) == nil && cs.mayRead(db, key) {
			t.Likely, seen[hash] = append(t.Likely, key), true
		}
	}
	for _, w := range watches {
		if w.db == db {
			add(w.key)
		}
	}
	current := db
	for _, c := range commands {
		spec, _ := cs.commands.table.Resolve(c)
		if current = selected(spec, c, current); current != db || !spec.isEval() && !spec.usesKeys() || writesBlindly(spec, c) {
			continue
		}
		cs.keys = spec.AppendKeys(cs.keys[:0], c)
		for _, key := range cs.keys {
			add(key)
		}
	}
	if len(t.Likely) > 0 {
		var err error
		if t.Space, err = cs.spaceOf(db); err != nil {
			t.Likely = nil // the commands meet the same error
		}
	}
	return t
}

// writesBlindly reports whether a command certainly replaces its keys without reading them.
func writesBlindly(spec *Spec, c Command) bool {
	switch spec.Name {
	case "setex", "psetex", "mset":
		return true
	case "set":
		return len(c.Args) == 3 || len(c.Args) == 5 && (isWord(c.Args[3], "EX") || isWord(c.Args[3], "PX"))
	}
	return false
}

func (cs *connState) mayRead(db int, key []byte) bool {
	return cs.login.who == nil || cs.login.who.May(access.Need{Right: access.Read, Name: databaseName(db), Key: key}) == nil
}
