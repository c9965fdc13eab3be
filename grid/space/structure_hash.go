package space

import (
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

// A Redis hash is an entry of fields while it is small, and a map beyond that. The same OpChange works on both,
// since its sender cannot know which one it meets. An OpChange with a Limit is that of a hash: from
// LevelStructures on it converts an entry that outgrows the limit, and removes one that loses its last field.
// From LevelStrict on it does the latter in a space that cannot hold structures too.

// changesHash reports whether an OpChange is that of a hash.
func (p *Partition) changesHash(sp *entries, o *Op) bool {
	return o.Limit > 0 && p.Level() >= LevelStructures && sp.def.holdsStructures()
}

// prepareMapChange is prepareChange for a map, or for an entry of fields that becomes one. It runs the mutations on
// a copy of the fields that they name. FlagReturn returns only those.
func (p *Partition) prepareMapChange(e *effect, o *Op, i, n int, deadline Time) Code {
	if len(o.Mutations) > structure.MaxEdits || p.prep.work.Exhausted() {
		return CodeTooLarge
	}
	if m := o.setsOneField(); m != nil {
		put := &structure.Put{Kind: structure.Map, Elements: []structure.Element{{ID: []byte(m.Field), Value: m.Arg}}}
		if structure.Validate(put) == nil {
			done, code := p.edit(e, put, deadline)
			if r := &p.prep.results[i]; code == OK {
				r.Count, r.Version, p.prep.made[i] = done.Count, e.version(), n
			}
			return code
		}
	}
	get := &structure.Get{Kind: structure.Map}
	for j := range o.Mutations {
		get.IDs = append(get.IDs, []byte(o.Mutations[j].Field))
	}
	found, code := p.edit(e, get, deadline)
	if code == OK && found.More {
		code = CodeTooLarge
	}
	if code != OK {
		return code
	}
	before := structure.FieldsOf(get, &found)
	after, count, code := p.prep.mutate(p.Level(), KindFields, before, o.Mutations)
	if code != OK {
		return code
	}
	for _, req := range structure.Difference(before, after) {
		p.edit(e, req, deadline) // puts and removals on a map are never refused
	}
	r := &p.prep.results[i]
	if r.Count, r.Version, p.prep.made[i] = count, e.version(), n; o.Flags&FlagReturn != 0 {
		r.Entries = p.prep.list(Entry{Key: o.Key, Kind: KindFields, Value: after, Version: unnumbered, Deadline: e.entry.Deadline})
	}
	return OK
}

// setsOneField returns the mutation of an OpChange that needs nothing of the stored fields, as most HSETs do, or nil.
func (o *Op) setsOneField() *Mutation {
	if len(o.Mutations) != 1 || o.Flags&FlagReturn != 0 {
		return nil
	}
	m := &o.Mutations[0]
	if m.Code != MutSet || len(m.Path) > 0 || m.Field == "" || len(m.Field) > MaxKeyBytes || len(m.Arg) > MaxValueBytes/2 {
		return nil
	}
	return m
}

func hasNoFields(kind Kind, value []byte) bool {
	n, _, _ := msgp.ReadMapHeader(value)
	return kind == KindFields && n == 0
}
