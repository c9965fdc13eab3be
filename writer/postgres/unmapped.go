package postgres

import (
	"bytes"
	"fmt"
	"slices"
	"sync"

	"github.com/spacegrid/spacegrid/grid/space"
	reader "github.com/spacegrid/spacegrid/internal/connect/source"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// maxUnmapped bounds the fields that a writer warns of.
const maxUnmapped = 64

// unmappedFields has the fields that clients have set and that no column takes.
type unmappedFields struct {
	mu    sync.Mutex
	first map[unmappedField]string // the key of the first such entry
}

type unmappedField struct{ space, field string }

// noteUnmapped records the fields that a step sets and its table does not take. A mapping that lists its columns leaves
// fields out on purpose, unless it is a reader's.
func (o *orderedSession) noteUnmapped(s *step) {
	x := s.layout.existing
	if len(x.mapping.Columns) > 0 && !x.ofReader || s.change.Kind != space.KindFields {
		return
	}
	for name, value := range msgp.EachField(s.change.Value) {
		if x.fields[string(name)] || msgp.KindOf(value) == msgp.Nil {
			continue
		}
		if x.ofReader && msgp.IsZero(value) { // a struct writes that for an optional field until its column exists
			continue
		}
		if before, _ := msgp.Field(s.before, string(name)); !bytes.Equal(before, value) {
			s.unmapped = true
			o.w.unmapped.add(unmappedField{x.mapping.Space, string(name)}, s.change.Key)
		}
	}
}

func (u *unmappedFields) add(f unmappedField, key []byte) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.first == nil {
		u.first = map[unmappedField]string{}
	}
	if _, known := u.first[f]; !known && len(u.first) < maxUnmapped {
		u.first[f] = string(key)
	}
}

// forgetMapped ends the warnings of fields that have got a column, and returns those fields.
func (u *unmappedFields) forgetMapped(layouts []*layout) (mapped []unmappedField) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for f := range u.first {
		if slices.ContainsFunc(layouts, func(l *layout) bool {
			return l.existing != nil && l.existing.mapping.Space == f.space && l.existing.fields[f.field]
		}) {
			mapped = append(mapped, f)
			delete(u.first, f)
		}
	}
	return mapped
}

// warnings returns one for each field.
func (u *unmappedFields) warnings() (all []string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for f, key := range u.first {
		all = append(all, fmt.Sprintf("field %s of space %s "+reader.NoColumn+", first in entry %q "+
			"(add the column before you write the field, or stop writing it)", f.field, f.space, key))
	}
	slices.Sort(all)
	return all
}
