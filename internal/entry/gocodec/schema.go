package gocodec

import (
	"reflect"
	"slices"

	"github.com/spacegrid/spacegrid/internal/entry/schema"
)

// RequestSchema describes the JSON that a port converts to a value of a type. Where several forms are read, it has the
// simplest. Only the field named required is required, since Unmarshal leaves missing ones zero.
func RequestSchema(t reflect.Type, required string) schema.Schema {
	s := (&describer{}).describe(t)
	if s.Root.Kind == schema.Struct {
		fields := s.Structs[s.Root.Struct].Fields
		for i := range fields {
			fields[i].Required = fields[i].Name == required
		}
	}
	return s
}

// ResponseSchema describes the JSON that a port makes of a value of a type. It leaves out the forms of rare values:
// infinite floats and dates, and strings that are not UTF-8.
func ResponseSchema(t reflect.Type) schema.Schema { return (&describer{written: true}).describe(t) }

// PlainSchema describes what [AppendPlainJSON] writes for a type, or else the simplest form that [UnmarshalPlainJSON] reads. No
// field of the latter is required.
func PlainSchema(t reflect.Type, written bool) schema.Schema {
	return (&describer{written: written, plain: true}).describe(t)
}

// describer walks the plans of one type, in the direction in which they are written or read.
type describer struct {
	written bool
	plain   bool // the JSON is that of typed routes, and not of the ports
	structs []schema.StructType
	seen    []reflect.Type // of structs
	open    []*Plan        // the containers around the current plan, up to the nearest struct
}

func (d *describer) describe(t reflect.Type) schema.Schema {
	root := d.typeOf(For(t))
	return schema.Schema{Root: root, Structs: d.structs}
}

var scalarKinds = map[valueKind]schema.Kind{
	kindBool: schema.Bool, kindInt: schema.Int, kindUint: schema.Int, kindFloat: schema.Number, kindString: schema.String,
	kindBytes: schema.Bytes, kindByteArray: schema.Bytes, kindTime: schema.Time,
}

func (d *describer) typeOf(p *Plan) schema.Type {
	if t, differs := d.plainTypeOf(p); differs {
		return t
	}
	switch {
	case p.form != Default:
		return d.typeOfForm(p)
	case d.written && p.writes != byKind, !d.written && p.reads != byKind:
		return d.typeOfMarshaled(p)
	case p.record():
		return schema.Type{Kind: schema.Struct, Struct: d.structOf(p)}
	case p.elem != nil:
		return d.typeOfContainer(p)
	case p.kind == kindTime && !d.written:
		return schema.Type{Kind: schema.TimeText}
	}
	return schema.Type{Kind: scalarKinds[p.kind], Nullable: d.written && p.kind == kindBytes}
}

// plainTypeOf describes the types whose plain JSON is not that of the ports.
func (d *describer) plainTypeOf(p *Plan) (t schema.Type, differs bool) {
	switch {
	case !d.plain, p.form != Default && p.form != Number:
		return t, false
	case p.form == Number:
		t = schema.Type{Kind: schema.WideNumber, Nullable: p.zeroIsNull || d.written && p.mayBeNil()}
	case p.sqlNull():
		t = d.typeOf(p.listed[0].plan)
		t.Nullable = true
	case p.shownAsText():
		if t = (schema.Type{Kind: schema.String, Nullable: p.zeroIsNull || d.written && p.mayBeNil()}); p.numeric {
			t.Kind = schema.Decimal
		}
	case p.writes == byBinary, p.structural() && (p.kind == kindBytes || p.kind == kindByteArray):
		t = schema.Type{Kind: schema.Base64, Nullable: d.written && (p.writes == byBinary || p.kind == kindBytes)}
	case !p.structural():
	case p.kind == kindTime:
		t.Kind = schema.TimeText
	case p.kind == kindFloat:
		t.Kind = schema.WideNumber
	case p.kind == kindInt, p.kind == kindUint:
		t.Kind = plainIntKind(p)
	default:
		return t, false
	}
	return t, true
}

func plainIntKind(p *Plan) schema.Kind {
	switch bits := p.goType.Bits(); {
	case bits > 32:
		return schema.WideInt
	case bits == 32 && p.kind == kindUint:
		return schema.Int
	}
	return schema.Int32
}

var formKinds = map[Form]schema.Kind{Text: schema.String, Number: schema.Number, Decimal: schema.Decimal, Date: schema.Date}

func (d *describer) typeOfForm(p *Plan) schema.Type {
	if p.form == Nullable {
		t := d.typeOf(p.listed[0].plan)
		t.Nullable = true
		return t
	}
	return schema.Type{Kind: formKinds[p.form], Nullable: p.zeroIsNull || d.written && (p.form == Date || p.mayBeNil())}
}

// typeOfMarshaled describes a type with marshalers and no tag option. What those of msgpack make is unknown.
func (d *describer) typeOfMarshaled(p *Plan) schema.Type {
	method := p.reads
	if d.written {
		method = p.writes
	}
	switch {
	case method != byBinary && method != byText:
		return schema.Type{}
	case d.written, method == byBinary && !p.hasText:
		return schema.Type{Kind: schema.Bytes, Nullable: d.written}
	case p.numeric:
		return schema.Type{Kind: schema.Decimal}
	}
	return schema.Type{Kind: schema.String}
}

func (d *describer) typeOfContainer(p *Plan) schema.Type {
	if slices.Contains(d.open, p) || p.kind == kindMap && !d.plain && d.typeOf(p.key).Kind != schema.String {
		return schema.Type{} // it contains itself, or its JSON is a list of pairs
	}
	d.open = append(d.open, p)
	elem := d.typeOf(p.elem)
	d.open = d.open[:len(d.open)-1]
	switch p.kind {
	case kindPointer:
		elem.Nullable = true
		return elem
	case kindMap:
		return schema.Type{Kind: schema.Map, Elem: &elem, Nullable: d.written}
	}
	return schema.Type{Kind: schema.List, Elem: &elem, Nullable: d.written && p.mayBeNil()}
}

// structOf returns the index of a struct, and describes it when it is first met.
func (d *describer) structOf(p *Plan) int {
	if at := slices.Index(d.seen, p.goType); at >= 0 {
		return at
	}
	at, outer := len(d.seen), d.open
	d.seen, d.structs, d.open = append(d.seen, p.goType), append(d.structs, schema.StructType{Name: p.goType.Name()}), nil
	var fields []schema.Field
	for _, f := range p.listed {
		if p.byName[f.name] != f { // a later field has its name
			continue
		}
		_, always := f.in(reflect.Zero(p.goType)) // not so behind an embedded pointer
		field := schema.Field{Name: f.name, Type: d.typeOf(f.plan), Required: d.written && always && !f.omitEmpty}
		if f.form == Decimal && field.Type.Kind == schema.String { // a Go string has no form of its own
			field.Type.Kind = schema.Decimal
		}
		field.Type.Nullable = field.Type.Nullable || d.written && !always
		fields = append(fields, field)
	}
	d.structs[at].Fields, d.open = fields, outer
	return at
}

func (p *Plan) mayBeNil() bool { return nilable(reflect.Zero(p.goType)) }
