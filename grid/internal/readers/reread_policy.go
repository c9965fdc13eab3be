package readers

import (
	"maps"
	"slices"

	"github.com/spacegrid/spacegrid/internal/encoding/columnrule"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// rereadPolicy says which fields the entries of a table take from their rows. It is immutable. Other fields are left
// alone, because an entry may have the only copy of them.
type rereadPolicy struct {
	all       bool     // a trigger or another writer may change any column
	follows   bool     // entries also come and go with their rows
	generated []string // taken after every write
	awaited   []string // taken if the entry lacks them
	// A migration or an operator has all entries take the fields in reread, and lose those in removed. Clients cannot
	// write the stale ones until then.
	reread, removed, stale []string
}

func policyOf(r *columnsRecord, follows bool) *rereadPolicy {
	p := &rereadPolicy{all: r.Table.Triggers || follows, follows: follows, reread: r.Reread, stale: r.Stale}
	for i := range r.Table.Columns {
		c := &r.Table.Columns[i]
		if c.Generated {
			p.generated = append(p.generated, c.Name)
		}
		if computed(c) {
			p.awaited = append(p.awaited, c.Name)
		}
	}
	for _, former := range slices.Sorted(maps.Keys(r.Renamed)) {
		if slices.Contains(r.Stale, r.Renamed[former]) {
			p.removed = append(p.removed, former)
		}
	}
	return p
}

func (p *rereadPolicy) equal(q *rereadPolicy) bool {
	return p.all == q.all && p.follows == q.follows && slices.EqualFunc(
		[][]string{p.generated, p.awaited, p.reread, p.removed, p.stale}, [][]string{q.generated, q.awaited, q.reread, q.removed, q.stale}, slices.Equal)
}

// idle reports whether nothing ever comes back.
func (p *rereadPolicy) idle() bool { return !p.all && len(p.awaited)+len(p.reread) == 0 }

// migrating reports whether every entry has to be read again.
func (p *rereadPolicy) migrating() bool { return len(p.reread) > 0 }

// wants reports whether the row may differ from a value that the sink has written.
func (p *rereadPolicy) wants(value []byte) bool {
	return p.all || len(p.generated) > 0 || slices.ContainsFunc(p.awaited, func(name string) bool { return field(value, name) == nil })
}

// patches returns what makes an entry equal to its row, apart from the fields that have later changes. complete says
// that none of those is stale or to be removed. An absent field equals NULL, unless it is awaited.
func (p *rereadPolicy) patches(value, row []byte, later func(name string) bool) (patches []columnrule.Patch, complete bool) {
	for encoded, column := range msgp.EachField(row) {
		name := string(encoded)
		old := field(value, name)
		awaited := old == nil && slices.Contains(p.awaited, name)
		switch {
		case !awaited && !p.all && !slices.Contains(p.generated, name) && !slices.Contains(p.reread, name):
		case old == nil && !awaited && msgp.KindOf(column) == msgp.Nil, old != nil && msgp.Compare(old, column) == 0, later(name):
		default:
			patches = append(patches, columnrule.Patch{Field: name, Old: old, New: column})
		}
	}
	if slices.ContainsFunc(p.stale, later) || slices.ContainsFunc(p.removed, later) {
		return patches, false
	}
	for _, name := range p.removed {
		if old := field(value, name); old != nil {
			patches = append(patches, columnrule.Patch{Field: name, Old: old})
		}
	}
	return patches, true
}
