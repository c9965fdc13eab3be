package control

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// HasConstraintsOf reports whether a reader's space has the constraints, the key fields, the limits, the rules, the counters and the local reads
// that an alteration of the reader would give it.
func HasConstraintsOf(have, want *space.Definition) bool {
	same := func(a, b space.Constraint) bool { return private.Space.SameRule(&a, &b) }
	return slices.EqualFunc(declaredConstraints(have.Constraints), declaredConstraints(want.Constraints), same) &&
		private.Space.Waits(&have.Source) == private.Space.Waits(&want.Source) &&
		private.Space.Counters(&have.Source) == private.Space.Counters(&want.Source) &&
		private.Space.Rules(&have.Source) == private.Space.Rules(&want.Source) &&
		private.Space.LocalReads(&have.Source) == private.Space.LocalReads(&want.Source) &&
		have.Source.Limits == want.Source.Limits && (len(private.Space.KeyNames(have)) > 0 || len(want.KeyFields) == 0)
}

// constrain gives the spaces of a reader their constraints, from space.LevelConstraints on. The limits change with them,
// because they share their room.
func (c *AddReader) constrain(d *draft, reader uint64) Reply {
	for i := 0; i < len(c.Spaces) && d.Level >= space.LevelConstraints; i++ {
		want := &c.Spaces[i]
		have, ok := d.Space(want.Name)
		if !ok || have.Source.Number != reader {
			return refuse(CodeInvalid, "space %q does not belong to reader %q", want.Name, c.Name)
		}
		next := cloneDefinition(have)
		private.Space.SetRules(&next.Source, private.Space.Rules(&want.Source))
		next.Constraints, next.Source.Limits = declaredConstraints(want.Constraints), want.Source.Limits
		private.Space.SetWaits(&next.Source, private.Space.Waits(&want.Source))
		private.Space.SetCounters(&next.Source, private.Space.Counters(&want.Source))
		private.Space.SetLocalReads(&next.Source, private.Space.LocalReads(&want.Source))
		if len(private.Space.KeyNames(&next)) == 0 {
			next.KeyFields = want.KeyFields
		}
		if err := d.validate(&next); err != nil {
			return Reply{Code: CodeInvalid, Detail: err.Error()}
		}
		for j := range next.Constraints {
			// An index that a user has dropped since is not added again.
			k := &next.Constraints[j]
			known := func(x space.Constraint) bool { return private.Space.NumberOf(&x) != 0 && private.Space.SameRule(&x, k) }
			if !slices.ContainsFunc(have.Constraints, known) {
				d.indexForeignKey(&next, k)
			}
		}
		if at, _ := d.spaceAt(have.ID); !HasConstraintsOf(have, want) || len(next.Indexes) != len(have.Indexes) {
			d.replaceSpace(at, &next)
		}
	}
	return Reply{}
}

// indexForeignKey adds the index by which the delete of a parent finds its children, if the space lacks it and has room.
func (d *draft) indexForeignKey(def *space.Definition, key *space.Constraint) {
	parent, ok := d.Space(key.Parent)
	serves := func(x space.Index) bool {
		return slices.Equal(slices.Sorted(slices.Values(x.Fields)), slices.Sorted(slices.Values(key.Fields)))
	}
	if !ok || parent.Source.ReadOnly || slices.ContainsFunc(def.Indexes, serves) || strings.Contains(strings.Join(key.Fields, ""), ".") {
		return
	}
	for _, name := range []string{strings.Join(key.Fields, "_"), key.Name, fmt.Sprint("foreign_key_", len(def.Indexes))} {
		next := *def
		next.Indexes = append(slices.Clip(def.Indexes), space.Index{Name: name, Fields: slices.Clone(key.Fields)})
		if d.validate(&next) == nil && next.CheckIndexes() == nil {
			*def = next
			return
		}
	}
}

// release makes a reader's space an ordinary one. Its constraints end with the reader, as its limits do.
func (d *draft) release(id space.ID, reader *Reader) {
	d.setSource(id, space.Source{})
	if i, _ := d.spaceAt(id); !IsDeclared(reader) {
		d.Spaces[i].Constraints = nil
	}
}
