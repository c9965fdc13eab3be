package gocodec

import (
	"bytes"
	"cmp"
	"reflect"
	"slices"
	"strings"

	"github.com/vmihailenco/tagparser/v2"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// TagName is the key of the struct tags that say how a field is stored.
const TagName = "grid"

// structInfo is the part of a plan that describes a struct.
type structInfo struct {
	listed []*structField          // in the order of declaration
	sorted []*structField          // in canonical order
	byName map[string]*structField // also by alias, and inlined structs by their own name
	// private lists the unexported fields that may hold data. They are not stored.
	private []int
	locks   bool // it has a lock, which its methods may take
	asArray bool
	omits   bool // some field has omitempty
	// original is the index of the field of type Original, or nil.
	original []int
}

// structField is a stored field of a struct, or of a struct that it embeds.
type structField struct {
	name      string
	was       string // the former name, which is read too
	key       []byte // name, encoded
	index     []int
	goType    reflect.Type
	form      Form
	omitEmpty bool // also set by omitzero
	omitZero  bool
	plan      *Plan
}

// readFields lists the stored fields by the rules of the msgpack library. outer lists the structs
// that embed this one: a struct that embeds itself is not inlined.
func (p *Plan) readFields(outer []reflect.Type) {
	p.byName = map[string]*structField{}
	outer = append(slices.Clip(outer), p.goType)
	omitAll := false
	for f := range p.goType.Fields() {
		tag := tagparser.Parse(cmp.Or(f.Tag.Get("msgpack"), f.Tag.Get(TagName)))
		p.locks = p.locks || isLock(f.Type)
		if f.Type == OriginalType && f.IsExported() {
			p.original = f.Index
			continue
		}
		if tag.Name == "-" {
			continue
		}
		if f.Name == "_msgpack" {
			p.asArray = tag.HasOption("as_array") || tag.HasOption("asArray")
			omitAll = tag.HasOption("omitempty")
		}
		if !f.IsExported() && !f.Anonymous {
			p.notePrivate(f)
			continue
		}
		name := cmp.Or(tag.Name, f.Name)
		x := &structField{
			name: name, key: msgp.AppendString(nil, name), index: f.Index, goType: f.Type, form: formOf(f),
			omitEmpty: omitAll || tag.HasOption("omitempty"), was: formerName(f),
			omitZero: slices.Contains(strings.Split(f.Tag.Get(TagName), ",")[1:], "omitzero"),
		}
		x.omitEmpty = x.omitEmpty || x.omitZero
		if f.Anonymous && p.embed(f, x, tag, outer) {
			continue
		}
		p.add(x)
		if alias, ok := tag.Options["alias"]; ok {
			p.byName[alias] = x
		}
	}
	p.sorted = slices.Clone(p.listed)
	slices.SortStableFunc(p.sorted, func(a, b *structField) int { return bytes.Compare(a.key, b.key) })
	if len(p.listed) == 0 && len(p.private) > 0 && !isLock(p.goType) {
		p.kind = kindOpaque
	}
}

// formerName returns the argument of a field's tag option was, or "".
func formerName(f reflect.StructField) string {
	for _, option := range strings.Split(f.Tag.Get(TagName), ",")[1:] {
		if was, ok := strings.CutPrefix(option, "was="); ok {
			return was
		}
	}
	return ""
}

func (p *Plan) add(x *structField) {
	p.listed, p.byName[x.name] = append(p.listed, x), x
	if x.was != "" && p.byName[x.was] == nil {
		p.byName[x.was] = x
	}
	p.omits = p.omits || x.omitEmpty
}

func (p *Plan) notePrivate(f reflect.StructField) {
	if f.Name != "_" && f.Type.Size() > 0 && !isLock(f.Type) {
		p.private = append(p.private, f.Index[0])
	}
}

// isLock reports whether a type is one of package sync that holds no data of the program.
func isLock(t reflect.Type) bool {
	t = pointee(t)
	return t != nil && t.PkgPath() == "sync" && t.Name() != "Map"
}

// embed inlines the fields of an embedded struct. It returns false if f is stored under its own name.
func (p *Plan) embed(f reflect.StructField, x *structField, tag *tagparser.Tag, outer []reflect.Type) bool {
	t := pointee(f.Type)
	if t == nil || t.Kind() != reflect.Struct || slices.Contains(outer, t) || tag.HasOption("noinline") {
		return false
	}
	inner := classify(t, outer)
	hidden := !f.IsExported() && inner.kind != kindStruct && inner.writes == byKind
	if hidden || inner.kind == kindOpaque && inner.structural() && tag.Name == "" {
		p.notePrivate(f) // its fields count as unexported fields of the outer struct
		return true
	}
	shadowed := func(y *structField) bool { return p.byName[y.name] != nil }
	plain := inner.kind == kindStruct && inner.writes == byKind && inner.reads == byKind && x.form == Default
	if !tag.HasOption("inline") && (!plain || slices.ContainsFunc(inner.listed, shadowed)) {
		return false
	}
	for _, y := range inner.listed {
		if !shadowed(y) {
			y.index = slices.Concat(f.Index, y.index)
			p.add(y)
		}
	}
	p.byName[x.name] = x
	p.locks = p.locks || inner.locks
	return true
}

// formOf returns the form that the tag of a field selects. A key that is neither a string, bytes
// nor an integer is stored as its text, which is also the key of the entry.
func formOf(f reflect.StructField) Form {
	for _, option := range strings.Split(f.Tag.Get(TagName), ",")[1:] {
		word, _, _ := strings.Cut(option, "=")
		switch form := Form(word); form {
		case Text, Number, Decimal, JSON, Nullable, Date:
			return form
		case "key", "routing":
			if TextKey(f.Type) {
				return Text
			}
		}
	}
	return Default
}

// in returns the field of a struct. ok is false if it lies behind a nil embedded pointer.
func (f *structField) in(v reflect.Value) (_ reflect.Value, ok bool) {
	if len(f.index) == 1 {
		return v.Field(f.index[0]), true
	}
	v, err := v.FieldByIndexErr(f.index)
	return v, err == nil
}

// allocated returns the field of a struct for decoding, and allocates embedded pointers on the way.
// ok is false if reflection cannot set it.
func (f *structField) allocated(v reflect.Value) (_ reflect.Value, ok bool) {
	for _, i := range f.index {
		if v.Kind() == reflect.Pointer {
			if v.IsNil() {
				if !v.CanSet() {
					return v, false
				}
				v.Set(reflect.New(v.Type().Elem()))
			}
			v = v.Elem()
		}
		v = v.Field(i)
	}
	return v, v.CanSet() || f.plan.record()
}

// omitted reports whether a field of the struct v is left out.
func (p *Plan) omitted(f *structField, v reflect.Value, depth int) bool {
	if !p.omits {
		return false
	}
	x, ok := f.in(v)
	return !ok || f.leavesOut(x, depth)
}

// leavesOut reports whether the field's tag omits a value of it.
func (f *structField) leavesOut(v reflect.Value, depth int) bool {
	if f.omitZero && nilable(v) {
		return v.IsNil()
	}
	return f.omitEmpty && f.plan.empty(v, depth)
}

// zeroReporter is a type that says itself when it is empty.
type zeroReporter interface{ IsZero() bool }

// empty reports whether omitempty leaves a value out.
func (p *Plan) empty(v reflect.Value, depth int) bool {
	switch {
	case depth > msgp.MaxDepth:
		return false // the encoder reports it
	case p.kind == kindInterface:
		return v.IsNil() || For(v.Elem().Type()).empty(v.Elem(), depth+1)
	case p.goType == timeType:
		return timeIn(v).IsZero()
	case nilable(v) && v.IsNil():
		return true
	case p.kind == kindPointer && p.elem.goType.Implements(reflect.TypeFor[zeroReporter]()):
		return false // a pointer to a decimal of 0 must not come back as nil
	case p.goType.NumMethod() > 0 && v.CanInterface():
		if z, ok := reflect.TypeAssert[zeroReporter](v); ok {
			return z.IsZero()
		}
	}
	switch p.kind {
	case kindBytes, kindByteArray, kindSlice, kindArray, kindMap:
		return v.Len() == 0
	case kindStruct:
		kept := func(f *structField) bool { return !p.omitted(f, v, depth+1) }
		return !slices.ContainsFunc(p.listed, kept) && (p.structural() || v.IsZero())
	default:
		return v.IsZero()
	}
}

func nilable(v reflect.Value) bool {
	k := v.Kind()
	return k == reflect.Pointer || k == reflect.Slice || k == reflect.Map || k == reflect.Interface
}
