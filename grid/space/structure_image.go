package space

import (
	"encoding/binary"
	"fmt"

	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

// Elements returns the structure of an entry that Scan has reported, or nil if it is none. Applications do not need it.
func (img *Image) Elements(id ID, e *Entry) *structure.Structure {
	for i := range img.spaces {
		if img.spaces[i].def.ID == id {
			return img.spaces[i].structures.of(e)
		}
	}
	return nil
}

// Elements returns the structure of an entry that Scan has reported, or nil if it is none. Applications do not need it.
func (c *Content) Elements(e *Entry) *structure.Structure { return c.structures.of(e) }

// Elements returns the structure of an entry that Get or Scan has reported, or nil if it is none.
func (s *Snapshot) Elements(id ID, e *Entry) *structure.Structure {
	if x := s.all()[id]; x != nil {
		return x.structureAt(e.Order)
	}
	return nil
}

func (x *snapshotSpace) structureAt(order uint64) *structure.Structure {
	if s, ok := x.included[order]; ok {
		return s
	}
	return x.structures.get(order).structure
}

// includeElements is the part of Include for a change of a structure. edited has the builders of the structures whose
// root has yet to follow.
func (x *snapshotSpace) includeElements(c *Change, edited map[uint64]*structure.Builder) (err error) {
	if x.included == nil {
		x.included = map[uint64]*structure.Structure{}
	}
	if c.Op == Removed {
		x.included[c.Order] = nil
		return nil
	}
	b := edited[c.Order]
	if b == nil {
		b = structure.NewBuilder(structure.Kind(c.Kind), x.structureAt(c.Order))
		edited[c.Order] = b
	}
	if c.Op.OfElements() {
		return b.Apply(structure.Edit{Op: structure.EditOp(c.Op), Element: structure.Element{ID: c.Element, Value: c.Value}})
	}
	delete(edited, c.Order)
	x.included[c.Order], err = b.Finish(c.Value)
	return err
}

// eachElement calls fn with an encoder of each element of an entry. In an export, the elements of a root directly
// follow it, in sections of their own.
func (sp *imageSpace) eachElement(e *Entry, fn func(appendTo func([]byte) []byte)) {
	var x structure.Element
	order := e.Order
	appendTo := func(dst []byte) []byte {
		return appendBytes(appendBytes(binary.AppendUvarint(dst, order), x.ID), x.Value)
	}
	for x = range sp.structures.of(e).All() {
		fn(appendTo)
	}
}

// elementLoader collects the structures of one space while it is loaded, in any order of roots and elements.
type elementLoader struct {
	builders map[uint64]*structure.Builder // by the order of the root
	roots    []uint64
}

var errElements = &CorruptError{What: "loaded state: the elements of a structure"}

func (l *elementLoader) builder(order uint64, kind Kind) *structure.Builder {
	if l.builders == nil {
		l.builders = map[uint64]*structure.Builder{}
	}
	if l.builders[order] == nil {
		l.builders[order] = structure.NewBuilder(structure.Kind(kind), nil)
	}
	return l.builders[order]
}

// addRoot notes an entry, if it is a root.
func (l *elementLoader) addRoot(e *Entry) {
	if e.Kind.IsStructure() {
		l.builder(e.Order, e.Kind)
		l.roots = append(l.roots, e.Order)
	}
}

// readSection adds the elements in a section of an export.
func (l *elementLoader) readSection(d *decoder) error {
	for len(d.b) > 0 {
		b, id, value := l.builders[d.uvarint()], d.bytes(), d.bytes()
		if d.failed || b == nil || b.Add(id, value) != nil {
			return errElements
		}
	}
	return nil
}

// finish gives the roots of a space their structures.
func (l *elementLoader) finish(sp *entries) error {
	for _, order := range l.roots {
		r, _ := sp.table.ByOrder(order)
		s, err := l.builders[order].Finish(r.Value())
		if err != nil || Kind(s.Kind()) != kindOf(r) {
			return &CorruptError{What: fmt.Sprintf("loaded state: the elements of key %.64q in space %q", r.Key(), sp.def.Name)}
		}
		sp.structures.set(order, Seq(r.Version()), s)
	}
	if len(l.roots) != len(l.builders) {
		return errElements
	}
	*l = elementLoader{}
	return nil
}

// AddElement adds an element of the structure whose entry has the given order number and kind, before or after
// that entry. It is copied. That elements are missing or in excess is noticed by Partition.
func (l *Loader) AddElement(id ID, order uint64, kind Kind, element, value []byte) error {
	if sp := l.spaces[id]; sp == nil || sp.elements.builder(order, kind).Add(element, value) != nil {
		return errElements
	}
	return nil
}
