package control

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/internal/codec"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

const kindVerifyConstraint commandKind = 150

// maxViolationBytes limits Constraint.Violation, which shares the room of its definition.
const maxViolationBytes = 320

// VerifyConstraint records what a check of the entries that are older than a constraint has found. It needs
// space.LevelConstraints, and changes nothing if the constraint has been dropped or replaced since.
type VerifyConstraint struct {
	Space  space.ID
	Number uint64
	// Violation is the detail of the first error, or empty if all entries meet the constraint.
	Violation string
}

func (*VerifyConstraint) kind() commandKind { return kindVerifyConstraint }

func (c *VerifyConstraint) encode(e *codec.Encoder) {
	e.Uint(uint64(c.Space))
	e.Uint(c.Number)
	e.String(strings.ToValidUTF8(c.Violation[:min(len(c.Violation), maxViolationBytes)], ""))
}

func decodeVerifyConstraint(d *codec.Decoder) *VerifyConstraint {
	return &VerifyConstraint{Space: spaceID(d), Number: d.Uint(codec.NoLimit), Violation: d.String(maxViolationBytes)}
}

func (c *VerifyConstraint) apply(d *draft) Reply {
	i, ok := d.spaceAt(c.Space)
	if !ok {
		return Reply{}
	}
	def := cloneDefinition(&d.Spaces[i])
	at := slices.IndexFunc(def.Constraints, func(x space.Constraint) bool { return private.Space.NumberOf(&x) == c.Number && !x.Verified })
	if at < 0 {
		return Reply{}
	}
	x := &def.Constraints[at]
	x.Verified, x.Violation = c.Violation == "", c.Violation
	if d.validate(&def) != nil {
		x.Violation = "?" // there is no room for more
	}
	if d.validate(&def) == nil && (x.Verified || x.Violation != d.Spaces[i].Constraints[at].Violation) {
		d.replaceSpace(i, &def)
	}
	return Reply{}
}

func (d *draft) replaceSpace(i int, def *space.Definition) {
	d.Spaces = slices.Clone(d.Spaces)
	d.Spaces[i], d.changed = *def, true
}

// SchemaChange is the part of an [AlterSpace] that needs space.LevelConstraints.
type SchemaChange struct {
	AddConstraints  []space.Constraint // each replaces one of its name
	DropConstraints []string
	// An alias that contradicts one of the space, or has the name of a declared field, is ignored.
	AddAliases []space.Alias
}

// SchemaOf returns that part of an alteration, which the caller may modify. It is no exported field, because package
// cluster publishes AlterSpace.
func SchemaOf(c *AlterSpace) *SchemaChange { return &c.schema }

func (c *AlterSpace) altersConstraints() bool {
	return len(c.schema.AddConstraints)+len(c.schema.DropConstraints)+len(c.schema.AddAliases) > 0
}

func (c *AlterSpace) alterConstraints(def *space.Definition) {
	def.Constraints = slices.DeleteFunc(def.Constraints, func(x space.Constraint) bool {
		return x.Kind != space.Referenced && slices.Contains(c.schema.DropConstraints, x.Name)
	})
	for _, add := range declaredConstraints(c.schema.AddConstraints) {
		at := slices.IndexFunc(def.Constraints, func(x space.Constraint) bool { return x.Kind != space.Referenced && x.Name == add.Name })
		if at < 0 {
			def.Constraints = append(def.Constraints, add)
		} else {
			def.Constraints[at] = add
		}
	}
}

// The constraints and aliases of an alteration are encoded as a definition that has nothing else.
func (c *AlterSpace) encodeConstraints(e *codec.Encoder) {
	PutDefinition(e, &space.Definition{Constraints: c.schema.AddConstraints, Aliases: c.schema.AddAliases})
	codec.PutList(e, c.schema.DropConstraints, (*codec.Encoder).Text)
}

// declaredConstraints returns the constraints without what the grid adds to them.
func declaredConstraints(all []space.Constraint) (list []space.Constraint) {
	for _, c := range all {
		if c.Kind != space.Referenced {
			private.Space.SetNumber(&c, 0)
			c.Verified, c.Violation = false, ""
			list = append(list, c)
		}
	}
	return list
}

// allowsConstraints refuses constraints below their level, and changes to the space that unique constraints need.
func (s *State) allowsConstraints(command Command) (reply Reply) {
	var changed space.ID
	uses := command.kind() == kindVerifyConstraint
	switch c := command.(type) {
	case *AlterSpace:
		changed, uses = c.Space, c.altersConstraints()
	case *DropSpace:
		changed = c.Space
	}
	switch def, ok := s.SpaceByID(changed); {
	case uses && s.Level < space.LevelConstraints:
		reply = refuse(CodeLevel, "constraints need level %d, and the grid is at %d", space.LevelConstraints, s.Level)
	case ok && def.Name == private.ReservationSpace && s.Level >= space.LevelConstraints && slices.ContainsFunc(s.Spaces, hasUnique):
		reply = refuse(CodeInvalid, "unique constraints need space %q as it is", def.Name)
	case ok && command.kind() == kindDropSpace:
		for _, c := range def.Constraints {
			if child, _ := s.Space(c.Parent); c.Kind == space.Referenced && child.ID != def.ID {
				reply = refuse(CodeInvalid, "foreign key %q of space %q refers to space %q: drop that constraint first", c.Name, c.Parent, def.Name)
			}
		}
	}
	if reply.Code != OK {
		reply.Version = s.Version
	}
	return reply
}

func hasUnique(def space.Definition) bool {
	return slices.ContainsFunc(def.Constraints, func(c space.Constraint) bool { return c.Kind == space.Unique })
}

// linkConstraints completes the constraints after a command, whichever has changed them: it numbers the new ones, gives
// each parent of a foreign key its Referenced entry, and creates the space of reservations. It refuses a state in which
// a constraint could not be kept.
func (d *draft) linkConstraints(before *State, command Command) Reply {
	unchanged := len(before.Spaces) == len(d.Spaces) && (len(d.Spaces) == 0 || &before.Spaces[0] == &d.Spaces[0])
	if unchanged || command.kind() == kindVerifyConstraint {
		return Reply{}
	}
	references, problem := d.references(d.Level >= private.Space.LevelRoutedTables() || !before.Formed())
	for i := 0; i < len(d.Spaces) && problem == ""; i++ {
		if def := &d.Spaces[i]; len(def.Constraints)+len(references[def.Name]) > 0 {
			problem = d.linkSpace(i, before, references[def.Name])
		}
	}
	if problem != "" {
		return refuse(CodeInvalid, "%s", problem)
	}
	if !slices.ContainsFunc(d.Spaces, hasUnique) {
		return Reply{}
	}
	return (&CreateSpace{Definition: space.Definition{Name: private.ReservationSpace, Shape: space.ShapeBytes}}).apply(d)
}

// references returns the Referenced entries of all spaces, by their names. A foreign key of a reader's table that the grid
// cannot keep has none, and is left to the database. routedKeys allows references to the key of a routed space.
func (d *draft) references(routedKeys bool) (byParent map[string][]space.Constraint, problem string) {
	for i := range d.Spaces {
		child := &d.Spaces[i]
		for _, c := range child.Constraints {
			parent, exists := d.Space(c.Parent)
			if c.Kind != space.ForeignKey || !exists {
				continue
			}
			fields, why := referencedFields(parent, &c, routedKeys)
			switch {
			case why != "" && child.Source.Number == 0:
				return nil, fmt.Sprintf("foreign key %q of space %q cannot refer to space %q, which %s", c.Name, child.Name, parent.Name, why)
			case why != "":
				continue
			case byParent == nil:
				byParent = map[string][]space.Constraint{}
			}
			byParent[parent.Name] = append(byParent[parent.Name], space.Constraint{
				Name: c.Name, Kind: space.Referenced, Fields: fields, Parent: child.Name, ParentFields: c.Fields, OnDelete: c.OnDelete,
			})
		}
	}
	return byParent, ""
}

// referencedFields returns the fields of a parent to which a foreign key refers, or why it cannot.
func referencedFields(parent *space.Definition, c *space.Constraint, routedKeys bool) (fields []string, problem string) {
	if fields = c.ParentFields; len(fields) == 0 {
		fields = private.Space.ReferredKey(parent, c.Fields)
	}
	isRoutedKey := parent.Routing != "" && slices.Equal(fields, private.Space.IdentifyingNames(parent))
	addsRouting := len(c.ParentFields) == 0 && len(fields) > len(private.Space.KeyNames(parent))
	if isRoutedKey && !routedKeys && (addsRouting || private.Space.UniqueOn(parent, fields) == nil) {
		return nil, fmt.Sprintf("has a routing field, so that a reference to its key needs level %d", private.Space.LevelRoutedTables())
	}
	// The space of a table has no key fields if its key has several columns and its reader sets no constraints.
	isKey := parent.Routing == "" && (slices.Equal(fields, private.Space.KeyNames(parent)) || parent.Source.Number != 0 && private.Space.KeyNames(parent) == nil)
	switch {
	case len(fields) != len(c.Fields) || !isKey && !isRoutedKey && private.Space.UniqueOn(parent, fields) == nil:
		return nil, "has neither a key nor a unique constraint with such fields"
	case parent.Lease > 0, parent.MemoryLimit > 0, parent.MaxAttempts > 0, parent.Source.OnMiss, parent.Mode == space.Eventual:
		return nil, "loses entries by itself: it has a lease, a memory limit or a limit on attempts, loads on a miss, or is eventual"
	}
	return fields, ""
}

// linkSpace gives the space at i its Referenced entries, and its constraints their numbers.
func (d *draft) linkSpace(i int, before *State, references []space.Constraint) (problem string) {
	def := cloneDefinition(&d.Spaces[i])
	old, existed := before.SpaceByID(def.ID)
	number := max(d.Version, private.Space.ConstraintNumber(&def))
	if existed {
		number = max(number, private.Space.ConstraintNumber(old))
	}
	def.Constraints = slices.Concat(declaredConstraints(def.Constraints), references)
	for j := range def.Constraints {
		c := &def.Constraints[j]
		kept := keptConstraint(old, &def, c)
		if problem := fieldsProblem(old, &def, c, kept != nil); problem != "" && before.Formed() {
			return problem
		}
		if kept != nil {
			*c = *kept
			continue
		}
		number++
		// A new space is empty, unless the grid is formed from stores or a backup.
		private.Space.SetNumber(c, number)
		c.Verified = holdsAlready(&def, c) || !existed && before.Formed() && def.Source.Number == 0
	}
	if level := private.Space.LevelRules(); d.Level < level && before.Formed() && private.Space.HasRules(&def) {
		return fmt.Sprintf("the rules of space %q need level %d, and the grid is at %d", def.Name, level, d.Level)
	}
	if problem := d.constraintsProblem(&def); problem != "" {
		return problem
	}
	if !slices.Equal(space.AppendDefinition(nil, &def), space.AppendDefinition(nil, &d.Spaces[i])) {
		def = cloneDefinition(&def)
		d.replaceSpace(i, &def)
	}
	return ""
}

// keptConstraint returns the constraint of old that has the rule of c, or nil. A new reader brings rows that nobody has checked.
func keptConstraint(old, def *space.Definition, c *space.Constraint) *space.Constraint {
	if old == nil || def.Source.Number != old.Source.Number {
		return nil
	}
	for i := range old.Constraints {
		if private.Space.SameRule(&old.Constraints[i], c) {
			return &old.Constraints[i]
		}
	}
	return nil
}

// fieldsProblem says why a constraint does not go with the declared fields of a space, or returns "". A reader sets both from its table.
func fieldsProblem(old, def *space.Definition, c *space.Constraint, kept bool) string {
	switch {
	case def.Source.Number != 0 || c.Kind == space.Referenced:
	case !kept:
		if refused, ok := errors.AsType[*space.Error](private.Space.CheckConstraint(def, c)); ok {
			return fmt.Sprintf("constraint %q: %s (%s)", c.Name, refused.Detail, refused.Hint)
		}
	case c.Kind == space.Unique:
		// Decimals are equal by value, so the reservations of the stored entries would no longer count.
		for _, name := range c.Fields {
			if isDecimal(old, name) != isDecimal(def, name) {
				return fmt.Sprintf("unique constraint %q of space %q would compare field %s differently: drop it, change the type, and add it again", c.Name, def.Name, name)
			}
		}
	}
	return ""
}

func isDecimal(def *space.Definition, name string) bool {
	return slices.ContainsFunc(def.Fields, func(f space.Field) bool {
		steps, _ := predicate.SplitPath(f.Path) // an invalid one names no field
		return f.Type == predicate.Decimal && slices.Equal(steps, []string{name})
	})
}

// holdsAlready reports whether a new constraint needs no check of the entries. The database has checked the rows of a
// table, but the unique values of one that the grid writes need their reservations.
func holdsAlready(def *space.Definition, c *space.Constraint) bool {
	return c.Kind == space.Referenced || def.Source.Number != 0 && (c.Kind != space.Unique || def.Source.ReadOnly)
}

// constraintsProblem says why a space cannot have its constraints, or returns "".
func (d *draft) constraintsProblem(def *space.Definition) string {
	level := d.Level
	if level < space.LevelConstraints { // the grid is being formed from stores or a backup, and gets their level afterwards
		level = space.NewestLevel
	}
	if err := private.Space.ValidateAt(def, level); err != nil {
		return err.Error()
	}
	spans := slices.ContainsFunc(def.Constraints, func(c space.Constraint) bool { return private.Space.SpansEntries(&c) })
	switch {
	case len(def.Constraints) == 0:
	case def.Mode == space.Eventual:
		return fmt.Sprintf("space %q is eventual, so its writes are acknowledged before a constraint could refuse them", def.Name)
	case def.Archives(), spans && def.Source.OnMiss:
		return fmt.Sprintf("the constraints of space %q need all its entries in memory", def.Name)
	case slices.ContainsFunc(d.Spaces, func(x space.Definition) bool { return x.DeadLetter == def.ID }):
		return fmt.Sprintf("space %q takes the dead letters of another, which no constraint can refuse", def.Name)
	}
	return ""
}
