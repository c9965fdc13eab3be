package grid

import (
	"bytes"
	"reflect"
	"regexp"
	"slices"
	"sync"
	"time"

	"github.com/spacegrid/spacegrid/internal/msgp"
)

// plain describes a type that is written in canonical form at once, and read from it, without the
// general encoder: booleans, numbers, strings, bytes and times, and pointers, slices and structs of
// them. Most entries and requests are such, and the calls of a line wait for each other's codec.
//
// It decides nothing. Whatever is unusual about a type or a value is left to the general encoder
// and decoder, and so are all errors.
type plain struct {
	kind   plainKind
	elem   *plain       // of a pointer or slice
	fields []plainField // of a struct, in canonical order
}

type plainKind uint8

const (
	plainBool plainKind = iota
	plainInt
	plainUint
	plainFloat
	plainString
	plainBytes
	plainTime
	plainPointer
	plainSlice
	plainStruct
)

type plainField struct {
	*plain
	key       []byte // its name, encoded
	index     int
	omitEmpty bool
}

// maxPlainParts bounds the fields and elements of a plain type, those of its parts included. One that
// contains itself has more.
const maxPlainParts = 1024

// plainTag is a tag that the general encoder reads as parseTag does.
var plainTag = regexp.MustCompile(`^[\pL\pN_.-]*(,(key|routing|group|lease|ordered|omitempty|index(=[\pL\pN_.-]+:\d+)?))*$`)

// plains are the answers of plainOf so far.
var plains sync.Map // reflect.Type → *plain

// plainOf returns the description of a type, or nil if it is not plain.
func plainOf(t reflect.Type) *plain {
	if p, ok := plains.Load(t); ok {
		return p.(*plain)
	}
	parts := maxPlainParts
	p := describe(t, &parts)
	if p != nil && !p.agrees(t) {
		p = nil
	}
	plains.Store(t, p)
	return p
}

// describe is plainOf for a type that may have so many parts.
func describe(t reflect.Type, parts *int) *plain {
	if *parts--; *parts < 0 {
		return nil
	}
	switch {
	case t == reflect.TypeFor[time.Time]():
		return &plain{kind: plainTime}
	case t.Kind() == reflect.Pointer:
		return containing(plainPointer, describe(t.Elem(), parts))
	case encodesItself(t) || decodesItself(t):
		return nil
	}
	switch t.Kind() {
	case reflect.Bool:
		return &plain{kind: plainBool}
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		return &plain{kind: plainInt}
	case reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		return &plain{kind: plainUint}
	case reflect.Float32, reflect.Float64:
		return &plain{kind: plainFloat}
	case reflect.String:
		return &plain{kind: plainString}
	case reflect.Slice:
		if t.Elem().Kind() == reflect.Uint8 {
			return &plain{kind: plainBytes}
		}
		return containing(plainSlice, describe(t.Elem(), parts))
	case reflect.Struct:
		return describeStruct(t, parts)
	}
	return nil
}

func containing(kind plainKind, elem *plain) *plain {
	if elem == nil {
		return nil
	}
	return &plain{kind: kind, elem: elem}
}

func describeStruct(t reflect.Type, parts *int) *plain {
	p := &plain{kind: plainStruct}
	for f := range t.Fields() {
		if f.Anonymous || f.Name == "_msgpack" || f.Tag.Get("msgpack") != "" || !plainTag.MatchString(f.Tag.Get(tagName)) {
			return nil
		}
		name, options := parseTag(f)
		if name == "-" || !f.IsExported() {
			continue
		}
		x := plainField{describe(f.Type, parts), msgp.AppendString(nil, name), f.Index[0], slices.Contains(options, "omitempty")}
		if x.plain == nil || x.omitEmpty && x.kind != plainTime && (x.kind == plainStruct || f.Type.Implements(zeroer)) {
			return nil
		}
		p.fields = append(p.fields, x)
	}
	slices.SortFunc(p.fields, func(a, b plainField) int { return bytes.Compare(a.key, b.key) })
	return p
}

// zeroer is a type that says itself when it is empty.
var zeroer = reflect.TypeFor[interface{ IsZero() bool }]()

// agrees reports whether the general encoder and decoder treat a sample of the type as p does. A
// program may have registered functions of its own with them, which nothing else shows.
func (p *plain) agrees(t reflect.Type) (same bool) {
	defer func() {
		if recover() != nil {
			same = false // they do not expect such a value
		}
	}()
	sample, back := reflect.New(t), reflect.New(t)
	p.sample(sample.Elem())
	b, err := marshalAny(sample.Interface())
	return err == nil && bytes.Equal(b, p.append(nil, sample.Elem())) &&
		unmarshalAny(b, back.Interface()) == nil && reflect.DeepEqual(sample.Interface(), back.Interface())
}

// sample fills every part of v.
func (p *plain) sample(v reflect.Value) {
	switch p.kind {
	case plainBool:
		v.SetBool(true)
	case plainInt:
		v.SetInt(-77)
	case plainUint:
		v.SetUint(177)
	case plainFloat:
		v.SetFloat(-1.0 / 1024)
	case plainString:
		v.SetString(" Sample ")
	case plainBytes:
		v.SetBytes([]byte(" Sample "))
	case plainTime:
		v.Set(reflect.ValueOf(time.Unix(1e9, 1)))
	case plainPointer:
		v.Set(reflect.New(v.Type().Elem()))
		p.elem.sample(v.Elem())
	case plainSlice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		p.elem.sample(v.Index(0))
	case plainStruct:
		for _, f := range p.fields {
			f.sample(v.Field(f.index))
		}
	}
}
