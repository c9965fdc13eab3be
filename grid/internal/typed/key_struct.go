package typed

import (
	"reflect"
	"sync"

	"github.com/spacegrid/spacegrid/internal/entry/declared"
	"github.com/spacegrid/spacegrid/internal/entry/gocodec"
)

// keyLayouts caches the results of keyLayoutOf by reflect.Type.
var keyLayouts sync.Map

// structKey returns the key of a struct with several key fields, without knowing its space. ok is false for another value.
func structKey(v reflect.Value) (key []byte, ok bool, err error) {
	if v = reflect.Indirect(v); v.Kind() != reflect.Struct {
		return nil, false, nil
	}
	l := keyLayoutOf(v.Type())
	if l == nil {
		return nil, false, nil
	}
	fields, err := gocodec.Marshal(v.Interface())
	if err == nil {
		key, err = declared.SpellUntypedKey(l.GoType.String(), l.keyParts, fields)
	}
	if err == nil {
		key, err = l.routed(key, fields)
	}
	return key, true, err
}

// keyLayoutOf returns a layout with only the key and routing fields of a struct, or nil unless it has several key fields.
// The whole layout would link the parser of conditions into every program that calls a method.
func keyLayoutOf(t reflect.Type) *Layout {
	if l, ok := keyLayouts.Load(t); ok {
		return l.(*Layout)
	}
	l := &Layout{GoType: t, key: -1, routing: -1}
	if l.readKeyTags() != nil || len(l.keys) < 2 || l.settleKey() != nil {
		return nil
	}
	keyLayouts.Store(t, l)
	return l
}

func (l *Layout) readKeyTags() (err error) {
	for i := range l.GoType.NumField() {
		f := l.GoType.Field(i)
		name, options := parseTag(f)
		if !f.IsExported() || name == "-" {
			continue
		}
		x := &layoutField{l: l, f: f, name: name, top: true, i: i}
		for _, o := range options {
			switch o {
			case "key":
				err = x.key()
			case "routing":
				err = x.routing()
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}
