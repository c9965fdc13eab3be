package store

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/structure"
)

// verifiedRoot is the entry of a structure. Entries sort before elements, so all are known when those are read.
type verifiedRoot struct {
	name    string
	kind    space.Kind
	value   []byte
	missing int // elements not seen so far
}

// root notes an entry of the generation that counts, if it is that of a structure. k is the key of its row.
func (v *verifier) root(k []byte, r *Row) error {
	if !r.Kind.IsStructure() {
		return nil
	}
	p, generation, id, key, _ := splitRowKey(k)
	name := fmt.Sprintf("structure %q of space %d, partition %d", key, id, p)
	root, ok := structure.ParseRoot(structure.Kind(r.Kind), r.Value)
	if !ok {
		return &CorruptError{Record: name, Reason: "fields"}
	}
	v.roots[string(appendStructureKey(nil, p, generation, id, r.Order))] = &verifiedRoot{name, r.Kind, slices.Clone(r.Value), root.Elements}
	return nil
}

// element checks the row of an element, and counts it for its entry.
func (v *verifier) element(key, value []byte) error {
	x, err := decodeElement(key, value)
	if err != nil {
		return err
	}
	p := space.PartitionID(binary.BigEndian.Uint16(key[1:]))
	if part := v.part(p); part == nil || part.Mark.History.IsZero() || part.Mark.Generation != key[3] || !v.complete() {
		return nil
	}
	root := v.roots[string(key[:structurePrefix])]
	if root == nil || root.kind != x.Kind {
		return &CorruptError{Record: fmt.Sprintf("element %.64q of space %d, partition %d", x.ID, x.Space, p), Reason: "it has no entry"}
	}
	root.missing--
	if structure.Validate(&structure.Load{Kind: structure.Kind(x.Kind), Elements: []structure.Element{x.Element}, Root: root.value}) != nil {
		return &CorruptError{Record: root.name, Reason: fmt.Sprintf("element %.64q is malformed", x.ID)}
	}
	return nil
}

// complete reports whether the store has had every change. A writer's store lacks the dead letters that were dropped.
func (v *verifier) complete() bool { return v.survey.Owner != Writer }

// checkRoots fails if a structure does not have as many elements as its entry says.
func (v *verifier) checkRoots() error {
	for _, root := range v.roots {
		if root.missing != 0 && v.complete() {
			return &CorruptError{Record: root.name, Reason: fmt.Sprintf("it has %+d elements against the count in its entry", -root.missing)}
		}
	}
	return nil
}
