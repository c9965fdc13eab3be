package gocodec

import (
	"bytes"
	"fmt"
	"math"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// notANumber is how a reader stores the NaN of a float or a numeric.
const notANumber = "NaN"

// These match the text that a reader stores for special values of PostgreSQL's types.
var (
	specialNumber = regexp.MustCompile(`^(NaN|-?Infinity)$`)
	distantTime   = regexp.MustCompile(`^(\d{5,7}-\d\d-\d\d.*|\d{4}-\d\d-\d\d.* BC)$`)
	boundedArray  = regexp.MustCompile(`^(\[-?\d+:-?\d+\])+=\{`)
)

// OriginalType is the type [Original].
var OriginalType = reflect.TypeFor[Original]()

// Original is the entry that a struct was read from, as the base of a three-way merge. It is never stored itself. Only
// [Plan.UnmarshalEntry] sets it, so the sender of a request cannot put fields into a row through it.
type Original struct {
	fields string
	unfit  string // names, each followed by a NUL, which keeps the struct comparable
}

// Unfit returns the stored names of the fields that were left at zero, because their Go type cannot hold the value.
func (o Original) Unfit() []string {
	if o.unfit == "" {
		return nil
	}
	return strings.Split(o.unfit[:len(o.unfit)-1], "\x00")
}

// Field decodes the field of a stored name, as it was read, into what v points to. It fails with ErrNotFound if the entry
// had none, and with ErrWrongKind if v cannot hold it.
func (o Original) Field(name string, v any) error {
	value, ok := msgp.Field([]byte(o.fields), name)
	if !ok {
		return &space.Error{Code: space.CodeNotFound, Detail: fmt.Sprintf("the value was not read from an entry that has the field %q", name)}
	}
	return Unmarshal(value, v)
}

// Replace lets writes replace the value of an unfit field with what the struct has, which may be zero.
func (o *Original) Replace(name string) {
	o.unfit = joinNames(slices.DeleteFunc(o.Unfit(), func(unfit string) bool { return unfit == name }))
}

// String keeps the encoded entry out of logs.
func (o Original) String() string { return fmt.Sprintf("unfit:%q", o.Unfit()) }

func joinNames(names []string) string {
	if len(names) == 0 {
		return ""
	}
	return strings.Join(names, "\x00") + "\x00"
}

// originalIn returns the Original of the struct that pointer points to, or nil if it has none.
func (p *Plan) originalIn(pointer any) *Original {
	if p.original == nil {
		return nil
	}
	o, _ := reflect.TypeAssert[*Original](reflect.ValueOf(pointer).Elem().FieldByIndex(p.original).Addr())
	return o
}

// ReadFrom returns the fields that the struct which pointer points to was read from, or nil if it does not know them.
func (p *Plan) ReadFrom(pointer any) []byte {
	if o := p.originalIn(pointer); o != nil && o.fields != "" {
		return []byte(o.fields)
	}
	return nil
}

// ReadAsZero reports whether a struct knows that a field was zero when it was read.
func (p *Plan) ReadAsZero(pointer any, name string) bool {
	stored, had := msgp.Field(p.ReadFrom(pointer), name)
	if !had {
		return false
	}
	f := p.byName[name]
	v := reflect.New(f.goType).Elem()
	_, failed := f.plan.read(stored, v)
	return failed != nil || v.IsZero()
}

// UnmarshalEntry is [Plan.Unmarshal] for the fields of an entry. If the struct has an Original, it sets that, and leaves the
// fields with special values at zero. It returns their names.
func (p *Plan) UnmarshalEntry(b []byte, pointer any) (unfit []string, err error) {
	err = p.Unmarshal(b, pointer)
	o := p.originalIn(pointer)
	if o == nil {
		return nil, err
	}
	if err != nil && msgp.Check(b) == nil {
		var rest []byte
		if rest, unfit = p.withoutSpecialValues(b); unfit != nil {
			err = p.Unmarshal(rest, pointer)
		}
	}
	if err != nil {
		return nil, err
	}
	*o = Original{fields: string(b), unfit: joinNames(unfit)}
	return unfit, nil
}

// withoutSpecialValues returns fields with null in place of the special values, and the names of those.
func (p *Plan) withoutSpecialValues(fields []byte) (rest []byte, names []string) {
	rest = fields
	for _, f := range p.listed {
		if value, ok := msgp.Field(fields, f.name); ok && !f.plan.holds(value) && f.plan.isSpecial(value) {
			rest, _ = msgp.SetField(nil, rest, f.name, msgp.AppendNil(nil)) // it only gets smaller
			names = append(names, f.name)
		}
	}
	return rest, names
}

func (p *Plan) holds(value []byte) bool {
	_, failed := p.read(value, reflect.New(p.goType).Elem())
	return failed == nil
}

// isSpecial reports whether a value that the type does not hold is one that a column of the matching SQL type can have. Any
// other shows that the field has the wrong type, which must remain an error.
func (p *Plan) isSpecial(value []byte) bool {
	text, _, _ := msgp.ReadString(value)
	switch p = p.direct(); {
	case p.mergesAs(msgp.Array, value):
		return !slices.ContainsFunc(elementsOf(value), func(element []byte) bool {
			otherDepth := (msgp.KindOf(element) == msgp.Array) != (p.elem.direct().kind == kindSlice)
			return !otherDepth && !p.elem.holds(element) && !p.elem.isSpecial(element)
		})
	case p.kind == kindSlice:
		return boundedArray.Match(text)
	case p.kind == kindTime:
		return distantTime.Match(text)
	}
	return (p.numeric || p.numberKind()) && specialNumber.Match(text)
}

// KeepUnfit returns the encoding of a struct with the stored values of its unfit fields. It fails if the program has given one
// of them a value, since that may build on the zero which it has read.
func (p *Plan) KeepUnfit(pointer any, fresh []byte) ([]byte, error) {
	o := p.originalIn(pointer)
	if o == nil {
		return fresh, nil
	}
	for _, name := range o.Unfit() {
		stored, _ := msgp.Field([]byte(o.fields), name)
		if f := p.byName[name]; f != nil {
			if x, ok := f.in(reflect.ValueOf(pointer).Elem()); ok && !x.IsZero() {
				return nil, invalid(fmt.Sprintf("nothing was written; to replace that value, first call Replace(%q) of the struct's Original", name),
					"it has been changed, but was read as zero because %v", f.plan.misfit(stored, nil).detail).in(name).ofValue().err()
			}
		}
		var err error
		if fresh, err = msgp.SetField(nil, fresh, name, stored); err != nil {
			return nil, unstorable(err).err()
		}
	}
	return fresh, nil
}

// Unchanged reports whether a top-level field of fresh is what the program has read from stored.
func (p *Plan) Unchanged(stored, fresh []byte, name string) bool {
	before, _ := msgp.Field(stored, name)
	after, _ := msgp.Field(fresh, name)
	return bytes.Equal(before, after) || before != nil && bytes.Equal(p.byName[name].plan.recoded(before, p.byName[name].plan), after)
}

// forColumn returns the plan of a field beside an Original. A float then has NaN, and a pointer to the zero time is the first
// date and not null. levels limits the pointers and slices on the way, since a type may contain itself.
func (p *Plan) forColumn(levels int) *Plan {
	exact := *p
	switch {
	case levels == 0:
		return p
	case p.kind == kindFloat && p.structural():
		exact.ofColumn = true
	case p.kind == kindPointer && p.elem != nil && p.elem.form == Date:
		date := *p.elem
		date.ofColumn, exact.elem = true, &date
	case (p.kind == kindPointer || p.kind == kindSlice) && p.elem != nil:
		if exact.elem = p.elem.forColumn(levels - 1); exact.elem == p.elem {
			return p
		}
	default:
		return p
	}
	return &exact
}

// readNaN sets a float of a column to NaN if the value at the start of b is that, and returns what follows it.
func (p *Plan) readNaN(b []byte, v reflect.Value) (rest []byte, ok bool) {
	text, rest, err := msgp.ReadString(b)
	if ok = p.ofColumn && err == nil && string(text) == notANumber; ok {
		v.SetFloat(math.NaN())
	}
	return rest, ok
}
