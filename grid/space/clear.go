package space

import (
	"cmp"
	"slices"
)

// prepareClear removes the oldest entries that match.
//
// From LevelStrict on it removes only those below an order number: Op.Target, or else that of the next new entry.
// Result.Version returns the number, so that a series of commands ends whatever others write meanwhile. A count
// of 0 means that no such entry is left; if only locked ones are, the result is CodeLocked.
func (p *Partition) prepareClear(sp *entries, o *Op, i int) Code {
	f, code := p.filter(o.Template, o.Predicate)
	if code != OK {
		return code
	}
	found, code := p.findAmong(sp, &f, p.prep.room(o), true, true, true)
	if code != OK {
		return code
	}
	if p.Level() >= LevelStrict {
		end := min(cmp.Or(o.Target, sp.nextOrder), sp.nextOrder)
		found = slices.DeleteFunc(found, func(e Entry) bool { return e.Order >= end })
		if len(found) == 0 && p.anyLocked(sp, func(k *preparedKey) bool { return k.matchesNow(sp, &f, end) }) {
			return CodeLocked
		}
		p.prep.results[i].Version = Seq(end)
	}
	for j := range found {
		e, _, code := p.touch(sp, found[j].Key)
		if code != OK {
			panic("space: an entry that was found cannot be touched")
		}
		e.remove(Cleared)
	}
	p.prep.results[i].Count = len(found)
	return OK
}
