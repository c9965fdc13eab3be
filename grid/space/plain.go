package space

import (
	"hash/maphash"
	"slices"
)

// maxPlain is the most operations of a command that writePlainly takes.
const maxPlain = 64

// writePlainly is prepare and install for the commonest commands: writes of different keys that
// ask for nothing and meet nothing in their way. None of them can fail or see another, so there
// is little to work out. It reports whether the command was such a one, and has filled in a result
// for each operation then. If not, nothing has changed.
func (p *Partition) writePlainly(c *Command, results []Result) bool {
	if len(c.Ops) > maxPlain || len(p.txns.locks) > 0 || p.txns.guards > 0 {
		return false
	}
	for i := range c.Ops {
		if !c.Ops[i].plain() || c.Ops[i].Place.Write != 0 && p.stamped() {
			return false
		}
	}
	pr := p.prep
	pr.effects = slices.Grow(pr.effects, len(c.Ops))[:len(c.Ops)]
	plain := true
	for i := 0; plain && i < len(c.Ops); i++ {
		o := &c.Ops[i]
		plain = p.preparePlain(o, &pr.effects[i]) && (len(c.Ops) == 1 || pr.firstOf(o.Key))
	}
	if plain {
		pr.apart = c.apart()
		p.readers.markInstall(len(c.Ops))
		for i := range pr.effects {
			p.installEffect(&pr.effects[i], len(c.Ops)-1-i)
			results[i] = Result{Version: p.seq}
		}
		p.readers.markInstall(len(c.Ops))
	}
	clear(pr.effects)
	pr.effects, pr.hashes, pr.apart = pr.effects[:0], pr.hashes[:0], false
	return plain
}

// plain reports whether an operation writes its value whatever is there, and asks for nothing back.
func (o *Op) plain() bool {
	return o.Code == OpWrite && o.Mode == ModeUpsert && o.Flags == 0 && o.Match == 0 && o.Wait == 0 && o.Label == nil && !o.conditional() &&
		len(o.Key) > 0 && len(o.Key) <= MaxKeyBytes
}

// preparePlain fills in the effect of a plain write, which is zero. It returns false for one
// that fails, or finds its entry claimed or ended.
func (p *Partition) preparePlain(o *Op, x *effect) bool {
	sp := p.space(o.Space)
	if sp == nil || sp.archives() || sp.def.Mode == Eventual || sp.def.Source.bound() || checkValue(&sp.def, o.Kind, len(o.Value)) != OK || !sp.def.routed(o.Key, o.Kind, o.Value) {
		return false
	}
	deadline, code := p.grant(sp, o.Lease)
	if code != OK || sp.limits != nil || sp.def.Constraints != nil || !sp.storesAsIs(o) {
		return false
	}
	if x.old, x.existed = sp.table.Peek(o.Key); x.existed {
		if isHidden(x.old) || kindOf(x.old).IsStructure() || p.gone(sp, x.old) {
			return false
		}
		x.entry.Order, x.entry.Attempts = x.old.Order(), int(x.old.Extra())
	}
	x.space, x.exists, x.place = sp, true, o.Place
	x.entry.Key, x.entry.Kind, x.entry.Value, x.entry.Deadline = o.Key, o.Kind, o.Value, deadline
	return true
}

// firstOf notes a key, and reports whether it is surely none of those before it.
func (pr *prepared) firstOf(key []byte) bool {
	hash := maphash.Bytes(keySeed, key)
	if slices.Contains(pr.hashes, hash) {
		return false
	}
	pr.hashes = append(pr.hashes, hash)
	return true
}
