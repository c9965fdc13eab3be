package gocodec

import (
	"database/sql/driver"
	"reflect"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// Plan says how the values of one Go type are stored. It is immutable, and cyclic for a recursive type.
type Plan struct {
	goType reflect.Type
	kind   valueKind
	form   Form
	// writes and reads are chosen independently, because a type may have only one method of a pair.
	writes, reads codecMethod
	marshalerInfo
	ofColumn bool // see forColumn

	key, elem *Plan // of a map; elem also of a pointer, slice or array
	structInfo
}

// valueKind is the structure of a type, regardless of its marshalers.
type valueKind uint8

const (
	kindUnsupported valueKind = iota
	kindBool
	kindInt
	kindUint
	kindFloat
	kindString
	kindBytes
	kindByteArray
	kindTime // time.Time, or a type defined from it
	kindPointer
	kindSlice
	kindArray
	kindMap
	kindStruct
	kindOpaque // a struct whose data is all in unexported fields
	kindInterface
)

// Form is a stored form that a tag option selects. It applies through pointers, and to the
// elements of slices, arrays and maps.
type Form string

// The forms.
const (
	Default  Form = ""
	Text     Form = "text"     // a string, from MarshalText
	Number   Form = "number"   // an integer or a float, from MarshalText; refused unless it is exact
	Decimal  Form = "decimal"  // a string in plain notation, from MarshalText, for a field that is declared as a decimal
	JSON     Form = "json"     // the value that MarshalJSON describes
	Nullable Form = "nullable" // the value of a type like sql.NullString, or nil
	Date     Form = "date"     // a string such as "2024-02-29", from a time; nil for the zero time
)

var (
	timeType  = reflect.TypeFor[time.Time]()
	errorType = reflect.TypeFor[error]()
)

// plans caches the results of For, by reflect.Type, and those of forForm, by planKey.
var plans sync.Map

// For returns the plan of a type.
func For(t reflect.Type) *Plan {
	if p, ok := plans.Load(t); ok {
		return p.(*Plan)
	}
	p := planCompiler{}.compile(t, Default)
	plans.Store(t, p)
	return p
}

// ForField returns the plan of a struct field, in the form that its tag selects.
func ForField(f reflect.StructField) *Plan { return forForm(f.Type, formOf(f)) }

func forForm(t reflect.Type, form Form) *Plan {
	key := planKey{t, form}
	if p, ok := plans.Load(key); ok {
		return p.(*Plan)
	}
	p := planCompiler{}.compile(key.goType, key.form)
	plans.Store(key, p)
	return p
}

type planKey struct {
	goType reflect.Type
	form   Form
}

// planCompiler holds the plans under construction, which ends the recursion on recursive types.
type planCompiler map[planKey]*Plan

func (c planCompiler) compile(t reflect.Type, form Form) *Plan {
	if p, ok := c[planKey{t, form}]; ok {
		return p
	}
	p := classify(t, nil)
	c[planKey{t, form}] = p
	if p.supports(form) {
		p.form, form = form, Default
	}
	switch p.kind {
	case kindMap:
		p.key, p.elem = c.compile(t.Key(), Default), c.compile(t.Elem(), form)
		if p.key.hasText && p.key.writes != byKind {
			p.key = c.compile(t.Key(), Text) // a stored key cannot be bytes
		}
	case kindPointer, kindSlice, kindArray:
		p.elem = c.compile(t.Elem(), form)
	case kindStruct:
		for _, f := range p.byName {
			f.plan = c.compile(f.goType, f.form)
		}
		for _, f := range p.listed {
			if f.plan = c.compile(f.goType, f.form); p.original != nil {
				f.plan = f.plan.forColumn(msgp.MaxDepth)
			}
		}
	}
	return p
}

// classify returns the plan of a type without the plans of its parts. outer lists the structs
// that embed it.
func classify(t reflect.Type, outer []reflect.Type) *Plan {
	p := &Plan{goType: t, kind: kindOf(t)}
	if t == timeType {
		return p
	}
	if p.kind == kindStruct {
		p.readFields(outer)
	}
	if p.kind != kindPointer {
		p.findMarshalers()
	}
	if registered(t) {
		p.writes, p.reads = byLibrary, byLibrary
	}
	if p.writes == byKind && p.hasJSON && (p.kind == kindOpaque || p.kind == kindTime) {
		p.form = JSON
	}
	return p
}

func kindOf(t reflect.Type) valueKind {
	switch t.Kind() {
	case reflect.Bool:
		return kindBool
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		return kindInt
	case reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		return kindUint
	case reflect.Float32, reflect.Float64:
		return kindFloat
	case reflect.String:
		return kindString
	case reflect.Slice:
		if t.Elem().Kind() == reflect.Uint8 {
			return kindBytes
		}
		return kindSlice
	case reflect.Array:
		if t.Elem().Kind() == reflect.Uint8 {
			return kindByteArray
		}
		return kindArray
	case reflect.Map:
		return kindMap
	case reflect.Pointer:
		if pointee(t) == nil {
			return kindUnsupported
		}
		return kindPointer
	case reflect.Interface:
		return kindInterface
	case reflect.Struct:
		if t.ConvertibleTo(timeType) {
			return kindTime
		}
		return kindStruct
	}
	return kindUnsupported
}

// pointee returns the type behind all pointers, or nil for a type that points to itself.
func pointee(t reflect.Type) reflect.Type {
	for range msgp.MaxDepth {
		if t.Kind() != reflect.Pointer {
			return t
		}
		t = t.Elem()
	}
	return nil
}

// supports reports whether the type itself, rather than its elements, can have a form.
func (p *Plan) supports(form Form) bool {
	switch form {
	case Text:
		return p.hasText
	case Number, Decimal:
		return p.numeric
	case JSON:
		return p.hasJSON && (p.kind == kindStruct || p.kind == kindOpaque || p.kind == kindTime)
	case Nullable:
		return p.sqlNull()
	case Date:
		return p.kind == kindTime && p.structural() && p.reads == byKind
	}
	return false
}

// sqlNull reports whether the type is like sql.NullString: a value, whether there is one, and no marshaler.
func (p *Plan) sqlNull() bool {
	t := p.goType
	return p.kind == kindStruct && p.writes == byKind && len(p.listed) == 2 && t.NumField() == 2 && t.Field(0).IsExported() &&
		t.Field(1).Name == "Valid" && t.Field(1).Type.Kind() == reflect.Bool && t.Implements(reflect.TypeFor[driver.Valuer]())
}

// structural reports whether the stored form follows from the kind alone.
func (p *Plan) structural() bool { return p.writes == byKind && p.form == Default }

// record reports whether the type is stored as a map of its fields.
func (p *Plan) record() bool { return p.kind == kindStruct && p.structural() && !p.asArray }

// direct returns the plan behind all pointers.
func (p *Plan) direct() *Plan {
	for p.kind == kindPointer && p.structural() {
		p = p.elem
	}
	return p
}

// Stored returns the kind of value that the type is written as, or Any if its marshaler decides. It also
// returns the form, which for a container is that of its elements.
func (p *Plan) Stored() (predicate.Type, Form) {
	p = p.direct()
	switch {
	case p.form == Text, p.form == Decimal, p.form == Date:
		return predicate.String, p.form
	case p.form == Number:
		return predicate.Number, Number
	case p.form == Nullable:
		stored, _ := p.listed[0].plan.Stored()
		return stored, Nullable
	case !p.structural(), p.kind == kindInterface, p.asArray:
		return predicate.Any, p.form
	case p.kind == kindStruct, p.kind == kindOpaque:
		return predicate.Map, Default
	case p.elem == nil:
		return scalarTypes[p.kind], Default
	}
	form := Default
	if _, at := p.elem.search(map[*Plan]bool{}, func(p *Plan) bool { return p.elem == nil || p.form != Default }); at != nil {
		form = at.form
	}
	if p.kind == kindMap {
		return predicate.Map, form
	}
	return predicate.List, form
}

// search visits the plan and those of its stored parts, each once, until found returns true. It
// returns the names of the fields that lead there, innermost first.
func (p *Plan) search(seen map[*Plan]bool, found func(*Plan) bool) (path []string, at *Plan) {
	if p == nil || seen[p] {
		return nil, nil
	}
	seen[p] = true
	if found(p) {
		return nil, p
	}
	if !p.structural() {
		return nil, nil
	}
	for _, f := range p.listed {
		if path, at := f.plan.search(seen, found); at != nil {
			return append(path, f.name), at
		}
	}
	return p.elem.search(seen, found)
}

// Storable returns an error that names a field whose values cannot be stored unless they are zero,
// because their data is in unexported fields. It returns nil if the type has no such field.
func (p *Plan) Storable() error {
	path, at := p.search(map[*Plan]bool{}, func(p *Plan) bool { return p.kind == kindOpaque && p.structural() })
	if at == nil {
		return nil
	}
	failed := at.hiddenData()
	failed.path = path
	return failed.err()
}
