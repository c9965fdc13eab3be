package typed

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// checkTag is the key of the struct tag, on a blank field, that has the condition of a check.
const checkTag = "check"

// layoutConstraint is a constraint as declared in the tags. It has no Fields, and a Name only if the tags give one.
type layoutConstraint struct {
	space.Constraint
	parts []layoutPart
	// shared says that other fields may join it, by giving its name or its parent with a position.
	shared bool
}

var deleteActions = map[string]space.DeleteAction{"cascade": space.Cascade, "setnull": space.SetNull}

// nameEndings end the default names of constraints, as in PostgreSQL.
var nameEndings = map[space.ConstraintKind]string{
	space.Unique: "key", space.ForeignKey: "fkey", space.Check: "check", space.NotNull: "not_null", space.MaxLength: "max_length",
}

// constraint reads the tag options unique, notnull, maxlen, references and ondelete.
func (x *layoutField) constraint(word, argument string) error {
	if x.path != x.name {
		return x.refuse("put it into the outer struct", "a field with the option %s cannot lie inside of another struct", word)
	}
	switch word {
	case "unique":
		name, position, numbered := strings.Cut(argument, ":")
		_, err := x.join(space.Constraint{Kind: space.Unique, Name: name}, position, numbered)
		return err
	case "references":
		parent, position, numbered := strings.Cut(argument, ":")
		if parent == "" {
			return x.refuse("write references=SPACE", "the option references names no space")
		}
		var err error
		x.reference, err = x.join(space.Constraint{Kind: space.ForeignKey, Parent: parent}, position, numbered)
		return err
	case "ondelete":
		return x.onDelete(argument)
	case "maxlen":
		n, err := strconv.Atoi(argument)
		if err != nil || n < 1 {
			return x.refuse("write maxlen=40 for at most 40 characters", "%q is not a length", argument)
		}
		_, err = x.join(space.Constraint{Kind: space.MaxLength, Length: n}, "", false)
		return err
	}
	_, err := x.join(space.Constraint{Kind: space.NotNull}, "", false)
	return err
}

// join adds the field to a constraint, which is a new one unless a position is given.
func (x *layoutField) join(c space.Constraint, position string, numbered bool) (*layoutConstraint, error) {
	n, err := strconv.Atoi(position)
	if numbered && (err != nil || n < 1 || c.Name+c.Parent == "") {
		return nil, x.refuse("write a name, a colon and the field's position, from 1", "%q names no position in a constraint", c.Name+c.Parent+":"+position)
	}
	at := slices.IndexFunc(x.l.constraints, func(o *layoutConstraint) bool {
		return numbered && o.shared && o.Kind == c.Kind && o.Name == c.Name && o.Parent == c.Parent
	})
	if at < 0 {
		at, x.l.constraints = len(x.l.constraints), append(x.l.constraints, &layoutConstraint{Constraint: c, shared: numbered})
	}
	joined := x.l.constraints[at]
	if slices.ContainsFunc(joined.parts, func(p layoutPart) bool { return p.position == n }) {
		return nil, x.refuse("give each field its own position", "position %d of %q is taken", n, c.Name+c.Parent)
	}
	joined.parts = append(joined.parts, layoutPart{n, x.name})
	slices.SortFunc(joined.parts, func(a, b layoutPart) int { return cmp.Compare(a.position, b.position) })
	return joined, nil
}

func (x *layoutField) onDelete(argument string) error {
	switch action, known := deleteActions[argument]; {
	case !known:
		return x.refuse("write ondelete=cascade or ondelete=setnull", "%q is no action", argument)
	case x.reference == nil:
		return x.refuse("write references=SPACE before it", "the option ondelete needs a foreign key")
	case x.reference.OnDelete != space.NoAction && x.reference.OnDelete != action:
		return x.refuse("give it once", "the foreign key to %q has two actions", x.reference.Parent)
	default:
		x.reference.OnDelete = action
		return nil
	}
}

// readCheck reads the check of a blank field, if it has one. Its grid tag may name it.
func (l *Layout) readCheck(f reflect.StructField) error {
	condition, ok := f.Tag.Lookup(checkTag)
	if !ok {
		return nil
	}
	p, err := predicate.Parse(condition)
	renamed := p
	if err == nil {
		renamed, err = private.Predicate.Rename(p, l.StoredName)
	}
	if err != nil {
		return &space.Error{Code: space.CodeInvalid, Detail: fmt.Sprintf("%s: the check %q: %v", l.GoType, condition, err)}
	}
	if renamed != p {
		condition = renamed.String()
	}
	name, _, _ := strings.Cut(f.Tag.Get(tagName), ",")
	l.constraints = append(l.constraints, &layoutConstraint{Constraint: space.Constraint{Kind: space.Check, Name: name, Condition: condition}})
	return nil
}

// validateChecks refuses a check that names a field which the struct lacks. It would hold for every entry.
func (l *Layout) validateChecks() error {
	fields := l.Declare(&space.Definition{Name: l.GoType.String()})
	for _, c := range l.constraints {
		if c.Kind != space.Check {
			continue
		}
		p, err := predicate.Parse(c.Condition)
		if err == nil {
			err = fields.CheckFilter(nil, p.Append(nil))
		}
		if err != nil {
			return errPath("check", c.Condition, err)
		}
	}
	return nil
}

// namedConstraints returns the constraints for a space of such entries.
func (l *Layout) namedConstraints(spaceName string) (list []space.Constraint) {
	for _, declared := range l.constraints {
		c := declared.Constraint
		for _, p := range declared.parts {
			c.Fields = append(c.Fields, p.path)
		}
		if c.Name == "" {
			c.Name = FreeConstraintName(defaultName(spaceName, &c), list)
		}
		list = append(list, c)
	}
	return list
}

// defaultName returns a name such as users_email_key. That of a check has its field if it has only one.
func defaultName(spaceName string, c *space.Constraint) string {
	const room = space.MaxNameBytes - len("_max_length999")
	fields := c.Fields
	if p, err := predicate.Parse(c.Condition); c.Kind == space.Check && err == nil && len(p.Paths()) == 1 {
		fields = p.Paths()
	}
	name := strings.Join(append([]string{spaceName}, fields...), "_")
	return strings.ToValidUTF8(name[:min(len(name), room)], "") + "_" + nameEndings[c.Kind]
}

// FreeConstraintName returns name, followed by the lowest number that makes it differ from those of others, if needed.
func FreeConstraintName(name string, others []space.Constraint) string {
	free := name
	for n := 1; slices.ContainsFunc(others, func(c space.Constraint) bool { return c.Name == free }); n++ {
		free = name + strconv.Itoa(n)
	}
	return free
}
