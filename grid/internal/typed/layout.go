package typed

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
	"github.com/spacegrid/spacegrid/internal/entry/gocodec"
)

// tagName is the key of the struct tags that say how a field is stored. The
// package comment describes them.
const tagName = gocodec.TagName

// optionsHint lists the tag options.
const optionsHint = "key, auto, routing, group, lease, index, index=name:n, ordered, unique, notnull, maxlen=n, references=space, ondelete=action, " +
	"was=name, optional, omitempty, omitzero, orzero, text, number, decimal, date, uuid, timeofday, enum=a|b, json or nullable"

// maxLayoutDepth limits how deep nested structs are inspected.
const maxLayoutDepth = 8

// Layout is the parsed form of a struct type's tags.
type Layout struct {
	GoType  reflect.Type
	pointer reflect.Type // to GoType
	key     int          // field of the struct; -1 for a composite key
	auto    int          // -1 if there is none, as for the next two
	routing int
	lease   int
	keyName string // as space.Definition.Key
	keys    []keyField
	// keyParts names the fields that spell a key after its {tag}.
	keyParts []string
	// names of fields, empty if there is none
	routingName, groupName string

	constraints []*layoutConstraint

	indexes []*layoutIndex
	fields  []space.Field // every stored field, with the type that a filter may compare it with
	// declared is fields with the types that the option declare gives the space.
	declared []space.Field
	decimals []space.Field // those with the option decimal or an SQL type
	zeros    zeroFields

	// Stored has the top-level fields under the names in their tags. All else has the stored names, which differ for those
	// in names: see rename.go.
	Stored  []gocodec.StoredField
	names   map[string]string
	columns *columnCheck // nil unless the layout is that of an open space

	Plan     *gocodec.Plan
	Converts bool // constants in filters may need the stored form of their field
	// declare and strict are the options of the struct as a whole.
	declare, strict bool
}

// layoutIndex is an index as declared in the tags.
type layoutIndex struct {
	name   string
	parts  []layoutPart
	sorted string // the path that has the option ordered
}

type layoutPart struct {
	position int
	path     string
}

// layouts caches layouts by reflect.Type or renamedKey, because handlers read and write structs on every call.
var layouts sync.Map

// layoutOf returns the layout of a struct type, which must not be modified. The error is
// ErrInvalid.
func layoutOf(t reflect.Type) (*Layout, error) {
	if l, ok := layouts.Load(t); ok {
		return l.(*Layout), nil
	}
	l, err := readLayout(t, nil)
	if err == nil {
		layouts.Store(t, l)
	}
	return l, err
}

// readLayout parses the tags of a struct. names is as Layout.names.
func readLayout(t reflect.Type, names map[string]string) (*Layout, error) {
	l := &Layout{GoType: t, pointer: reflect.PointerTo(t), names: names, key: -1, auto: -1, routing: -1, lease: -1}
	if t.Kind() != reflect.Struct {
		return nil, &space.Error{Code: space.CodeInvalid, Detail: fmt.Sprintf("%s is not a struct", t), Hint: "use a struct type, or a Batch for raw values"}
	}
	if err := l.walk(t, "", 0); err != nil {
		return nil, err
	}
	l.Plan, l.Stored = gocodec.For(t).Renamed(names), gocodec.StoredFields(t)
	if err := l.validateRenames(); err != nil {
		return nil, err
	}
	l.Converts = l.Plan.Converts()
	if err := l.encodeZeros(); err != nil {
		return nil, err
	}
	if err := l.settleKey(); err != nil {
		return nil, err
	}
	if err := l.validateChecks(); err != nil {
		return nil, err
	}
	for _, ix := range l.indexes {
		slices.SortFunc(ix.parts, func(a, b layoutPart) int { return cmp.Compare(a.position, b.position) })
	}
	return l, nil
}

func parseTag(f reflect.StructField) (name string, options []string) {
	parts := strings.Split(f.Tag.Get(tagName), ",")
	if name = parts[0]; name == "" {
		name = f.Name
	}
	return name, parts[1:]
}

// entryHolder is a struct whose nested structs are entries of another space. Their tags do not apply to it.
type entryHolder interface{ holdsEntries() }

// walk reads the fields of a struct whose own path is prefix.
func (l *Layout) walk(t reflect.Type, prefix string, depth int) error {
	for i := range t.NumField() {
		f := t.Field(i)
		name, options := parseTag(f)
		if prefix == "" {
			name = l.StoredName(name)
		}
		if f.Name == "_" && prefix == "" {
			l.declare = l.declare || slices.Contains(options, "declare")
			l.strict = l.strict || slices.Contains(options, "strict")
			if err := l.readCheck(f); err != nil {
				return err
			}
		}
		if !f.IsExported() && !f.Anonymous || f.Type == gocodec.OriginalType {
			continue
		}
		stored, form := predicate.Any, gocodec.Default
		if name != "-" {
			stored, form = gocodec.ForField(f).Stored()
		}
		inner := structOf(f.Type, stored)
		if f.Anonymous && f.Tag.Get(tagName) == "" && inner != nil {
			if depth < maxLayoutDepth {
				if err := l.walk(inner, prefix, depth+1); err != nil {
					return err
				}
			}
			continue
		}
		if !f.IsExported() {
			continue
		}
		at := &layoutField{l: l, f: f, name: name, path: prefix + name, top: depth == 0, i: i, form: form, options: options}
		for _, o := range options {
			if err := at.option(o); err != nil {
				return err
			}
		}
		if name == "-" {
			continue
		}
		if inner == nil || depth == maxLayoutDepth || t.Implements(reflect.TypeFor[entryHolder]()) || strings.ContainsAny(name, `."`) {
			l.addField(prefix+declared.QuotedStep(name), stored, form)
			continue
		}
		before := len(l.fields)
		if err := l.walk(inner, prefix+name+".", depth+1); err != nil {
			return err
		}
		if len(l.fields) == before { // its contents are unknown
			l.addField(prefix+name, predicate.Map, gocodec.Default)
		}
	}
	return nil
}

func (l *Layout) addField(path string, stored predicate.Type, form gocodec.Form) {
	l.declared = append(l.declared, space.Field{Path: path, Type: stored, SQL: sqlTypeOf(form)})
	if stored == predicate.String && (form == gocodec.Text || form == gocodec.Decimal) {
		stored = predicate.Any // filters also look for the bytes from before the field had the option
	}
	l.fields = append(l.fields, space.Field{Path: path, Type: stored})
}

// layoutField is a field whose options are being read.
type layoutField struct {
	l          *Layout
	f          reflect.StructField
	name, path string
	top        bool // not inside of another struct
	i          int
	form       gocodec.Form
	options    []string
	index      *layoutIndex      // the index most recently named in the tag
	reference  *layoutConstraint // the foreign key, likewise
}

func (x *layoutField) refuse(hint, format string, args ...any) error {
	return &space.Error{Code: space.CodeInvalid, Detail: fmt.Sprintf("%s.%s: ", x.l.GoType, x.f.Name) + fmt.Sprintf(format, args...), Hint: hint}
}

func (x *layoutField) option(o string) error {
	word, argument, _ := strings.Cut(o, "=")
	if x.name == "-" && word != "lease" {
		return x.refuse("name the field", "it is not stored, so it cannot be %s", word)
	}
	switch word {
	case "key":
		return x.key()
	case "auto":
		return x.auto()
	case "unique", "notnull", "maxlen", "references", "ondelete":
		return x.constraint(word, argument)
	case "was":
		return x.was(argument)
	case "routing":
		return x.routing()
	case "group":
		none := -1
		if x.l.groupName != "" {
			none = 0
		}
		return x.assignRole(&none, &x.l.groupName, "group", true, "")
	case "lease":
		kind := x.f.Type == reflect.TypeFor[time.Duration]() || x.f.Type == reflect.TypeFor[time.Time]()
		return x.assignRole(&x.l.lease, new(string), "lease", kind, "a lease is a time.Duration or a time.Time")
	case "index":
		return x.indexed(argument)
	case "ordered":
		if x.index == nil {
			if err := x.indexed(""); err != nil {
				return err
			}
		}
		x.index.sorted = x.path
		return nil
	case "orzero":
		x.l.zeros = append(x.l.zeros, zeroField{field: x, path: strings.TrimSuffix(x.path, x.name) + declared.QuotedStep(x.name)})
		return nil
	case "decimal":
		return x.decimal(argument)
	case "uuid", "enum", "timeofday":
		return x.sqlType(word, argument)
	case "omitempty", "omitzero", "optional":
		return nil
	}
	needs, isForm := formNeeds[gocodec.Form(word)]
	switch {
	case !isForm:
		return x.refuse(optionsHint, "unknown tag option %q", o)
	case x.form != gocodec.Form(word):
		return x.refuse("it is for "+needs+", and excludes the other forms", "the option %s does not apply to %s", word, x.f.Type)
	}
	return nil
}

// formNeeds says which types can have each stored form.
var formNeeds = map[gocodec.Form]string{
	gocodec.Text:     "a type with MarshalText and UnmarshalText other than time.Time",
	gocodec.Number:   "a type whose MarshalText and UnmarshalText write and read numbers",
	gocodec.JSON:     "a struct with MarshalJSON and UnmarshalJSON",
	gocodec.Date:     "a time.Time",
	gocodec.Nullable: "a type like sql.NullString",
}

// routing reads the tag option routing.
func (x *layoutField) routing() error {
	fits := keyable(x.f.Type) && x.f.Type.Kind() != reflect.Slice && !byteArray(x.f.Type)
	return x.assignRole(&x.l.routing, &x.l.routingName, "routing", fits, "a routing field is a string or an integer, or has MarshalText and UnmarshalText")
}

// assignRole gives a field a role that only one field of the struct may have.
func (x *layoutField) assignRole(at *int, name *string, role string, fits bool, hint string) error {
	switch {
	case !x.top:
		return x.refuse("put it into the outer struct", "the %s cannot lie inside of another struct", role)
	case *at >= 0:
		return &space.Error{Code: space.CodeInvalid, Detail: fmt.Sprintf("%s has two fields for its %s", x.l.GoType, role)}
	case !fits:
		return x.refuse(hint, "it cannot be the %s", role)
	}
	*at, *name = x.i, x.name
	return nil
}

// indexed notes that the field is in an index, of its own if argument is empty.
func (x *layoutField) indexed(argument string) error {
	if strings.Contains(x.name, ".") {
		return x.refuse("rename it", "a field with a dot in its name cannot be indexed")
	}
	name, position := x.path, 1
	if argument != "" {
		word, number, ok := strings.Cut(argument, ":")
		n, err := strconv.Atoi(number)
		if !ok || word == "" || err != nil || n < 1 {
			return x.refuse("write index=name:1, with the field's place in the index", "%q names no place in an index", argument)
		}
		name, position = word, n
	}
	at := slices.IndexFunc(x.l.indexes, func(ix *layoutIndex) bool { return ix.name == name })
	if at < 0 {
		at = len(x.l.indexes)
		x.l.indexes = append(x.l.indexes, &layoutIndex{name: name})
	}
	x.index = x.l.indexes[at]
	for _, p := range x.index.parts {
		if p.position == position {
			return x.refuse("give each field its own place", "place %d of index %q is taken", position, name)
		}
	}
	x.index.parts = append(x.index.parts, layoutPart{position, x.path})
	return nil
}

// Definition returns the definition of a space of such entries.
func (l *Layout) Definition(name string) (space.Definition, error) {
	def := space.Definition{Name: name, Shape: space.ShapeFields, Key: l.keyName, Routing: l.routingName, Group: l.groupName}
	def.Fields, def.Constraints = l.declaredFields(), l.namedConstraints(name)
	if len(l.keyParts) > 1 {
		def.KeyFields = slices.Clone(l.keyParts)
	}
	for _, ix := range l.indexes {
		x := space.Index{Name: ix.name, Ordered: ix.sorted != ""}
		for _, p := range ix.parts {
			x.Fields = append(x.Fields, p.path)
		}
		if last := x.Fields[len(x.Fields)-1]; x.Ordered && last != ix.sorted {
			return def, &space.Error{
				Code: space.CodeInvalid, Detail: fmt.Sprintf("%s: index %q is ordered in %s, which is not its last field", l.GoType, ix.name, ix.sorted),
				Hint: "move the option ordered to " + last,
			}
		}
		def.Indexes = append(def.Indexes, x)
	}
	err := def.Validate()
	return def, err
}

// Declare returns a definition with the struct's fields declared, so that a filter may name no other.
func (l *Layout) Declare(def *space.Definition) space.Definition {
	declared := *def
	declared.Fields = l.comparedIn(def)
	return declared
}

// structOf returns the struct type that a type is or points to, if its fields are stored one by one;
// otherwise nil. stored is what the type is written as.
func structOf(t reflect.Type, stored predicate.Type) reflect.Type {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct || stored != predicate.Map {
		return nil
	}
	return t
}
