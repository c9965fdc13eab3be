package typed

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/compositekey"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
	"github.com/spacegrid/spacegrid/internal/entry/gocodec"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// Keys is a key of several fields: their values, in the order of the struct.
type Keys []any

// keyField is a field with the tag option key.
type keyField struct {
	index int // in the struct
	name  string
}

// spelledKey is a key argument that a layout has resolved.
type spelledKey struct {
	key []byte
	err error
}

// keyDefaults are the mutations that give a new entry its key fields.
type keyDefaults []space.Mutation

// spell returns the key without knowing the types of its fields.
func (k Keys) spell() ([]byte, error) {
	if len(k) == 0 {
		return nil, &space.Error{Code: space.CodeInvalid, Detail: "Keys has no values", Hint: "give one for each key field"}
	}
	parts := make([][]byte, len(k))
	for i, v := range k {
		var err error
		switch v := v.(type) {
		case bool:
			parts[i], _ = compositekey.Part(msgp.AppendBool(nil, v))
		case time.Time:
			encoded := msgp.AppendTime(nil, v)
			if parts[i], _ = compositekey.Part(encoded); !msgp.IsCanonical(encoded) {
				err = private.Space.Unfit(&space.Error{Code: space.CodeInvalid, Detail: fmt.Sprintf("a key has a time in the year %d", v.UTC().Year()), Hint: "the years are 0 to 9999"})
			}
		default:
			parts[i], err = Key(v)
		}
		if err != nil {
			return nil, err
		}
	}
	return compositekey.Join(parts), nil
}

// key reads the tag option key.
func (x *layoutField) key() error {
	l, t := x.l, x.f.Type
	switch {
	case !x.top:
		return x.refuse("put it into the outer struct", "the key cannot lie inside of another struct")
	case !keyable(t) && t.Kind() != reflect.Bool && t != reflect.TypeFor[time.Time]():
		return x.refuse(keyHint, "it cannot be the key")
	case slices.ContainsFunc(l.keys, func(k keyField) bool { return k.name == x.name }):
		return x.refuse("give each field a name of its own", "two key fields are named %q", x.name)
	}
	l.keys = append(l.keys, keyField{x.i, x.name})
	return nil
}

// settleKey decides how keys are spelled, once all tags have been read.
func (l *Layout) settleKey() error {
	if len(l.keys) == 0 {
		return &space.Error{Code: space.CodeInvalid, Detail: fmt.Sprintf("%s has no key", l.GoType), Hint: "tag one field with `grid:\"name,key\"`"}
	}
	for _, k := range l.keys {
		if k.index != l.routing || len(l.keys) == 1 { // as in a reader's keys, the {tag} stands for it
			l.keyParts = append(l.keyParts, k.name)
		}
	}
	if first := l.keys[0]; len(l.keys) == 1 && keyable(l.GoType.Field(first.index).Type) {
		l.key = first.index
	}
	if last := slices.IndexFunc(l.keys, func(k keyField) bool { return k.name == l.keyParts[0] }); len(l.keyParts) == 1 && keyable(l.GoType.Field(l.keys[last].index).Type) {
		l.keyName = l.keyParts[0]
	}
	return nil
}

// composite reports whether keys are spelled from the stored form of the key fields. That is so for several, and for a
// boolean or a time.
func (l *Layout) composite() bool { return l.key < 0 }

// SpellsTypedKeys reports whether the spelling of a key depends on the declared types of a space, which may be altered. l may be nil.
func (l *Layout) SpellsTypedKeys() bool { return l != nil && l.composite() }

// KeyDefinition returns the definition by which keys are spelled: the current one, unless that is nil or makes no difference.
func (l *Layout) KeyDefinition(opened, current *space.Definition) *space.Definition {
	if current != nil && l.SpellsTypedKeys() {
		return current
	}
	return opened
}

// KeyNames returns the fields that spell a key after its {tag}. Do not modify the result.
func (l *Layout) KeyNames() []string { return l.keyParts }

func (l *Layout) isKeyField(name string) bool {
	return slices.ContainsFunc(l.keys, func(k keyField) bool { return k.name == name })
}

// spell returns the key of an encoded value, for a composite layout.
func (l *Layout) spell(def *space.Definition, fields []byte) ([]byte, error) {
	key, err := declared.SpellKey(def, l.keyParts, fields)
	if err != nil {
		return nil, err
	}
	if private.Space.IsRoutedTable(def) {
		return declared.TableKeyIn(def, key, fields)
	}
	return l.routed(key, fields)
}

// routed puts the value of the routing field before a key, if the layout has one.
func (l *Layout) routed(key, fields []byte) ([]byte, error) {
	v, ok := msgp.Field(fields, l.routingName)
	if !ok || l.routing < 0 {
		return key, nil
	}
	tag, err := KeyOf(v)
	return RouteKey(tag, key), err
}

// KeyArgument resolves the key of a call for the space def: a T, a pointer to one, or [Keys]. It returns what [Key]
// accepts, and leaves other keys as they are.
func (c *Codec) KeyArgument(def *space.Definition, key any) any {
	if def.Routing != "" && def.Routing == def.Key {
		key = routedByItself(key)
	}
	switch k := key.(type) {
	case string, []byte:
		return key
	case Keys:
		return c.keyOfValues(def, k)
	case RoutedKey:
		if k.Key = c.routedPart(def, k.Key); private.Space.IsRoutedTable(def) {
			return tableKey(def, k)
		}
		return k
	}

	switch t := reflect.TypeOf(key); {
	case t == c.pointer && !reflect.ValueOf(key).IsNil():
		return c.keyOfStruct(def, key)
	case t == c.GoType:
		v := reflect.New(t)
		v.Elem().Set(reflect.ValueOf(key))
		return c.keyOfStruct(def, v.Interface())
	case c.composite():
		return c.keyOfValues(def, Keys{key})
	}
	return key
}

// routedByItself makes a RoutedKey of the value of a key field that is also the routing field. A stored key stays as it is, since
// no such value has a closing brace.
func routedByItself(key any) any {
	if values, ok := key.(Keys); ok && len(values) == 1 {
		key = values[0]
	}
	if v := reflect.ValueOf(key); !v.IsValid() || !keyable(v.Type()) || tagged(keyOf(v)) {
		return key
	}
	return RoutedKey{Routing: key, Key: key}
}

// routedPart resolves the Key of a RoutedKey, which lacks the routing field.
func (c *Codec) routedPart(def *space.Definition, key any) any {
	if values, ok := key.(Keys); ok && len(values) == len(c.keyParts) {
		fields, err := c.storedKeyFields(c.keyParts, values)
		if err != nil {
			return spelledKey{err: err}
		}
		spelled, err := declared.SpellKey(def, c.keyParts, fields)
		return spelledKey{spelled, err}
	}
	return key
}

// tableKey spells a RoutedKey for a routed table.
func tableKey(def *space.Definition, k RoutedKey) spelledKey {
	routing, err := Key(k.Routing)
	if err != nil {
		return spelledKey{err: err}
	}
	key, err := Key(k.Key)
	if err == nil {
		key, err = declared.TableKey(def, routing, key)
	}
	return spelledKey{key, err}
}

func (c *Codec) keyOfStruct(def *space.Definition, v any) any {
	if !c.composite() && def.Routing == c.routingName && !private.Space.IsRoutedTable(def) {
		return c.KeyOf(v)
	}
	value, err := c.marshal(v)
	if err != nil {
		return spelledKey{err: err}
	}
	key, err := c.entryKey(def, v, value)
	return spelledKey{key, err}
}

func (c *Codec) keyOfValues(def *space.Definition, values Keys) any {
	names := make([]string, len(c.keys))
	for i, k := range c.keys {
		names[i] = k.name
	}
	if len(values) != len(names) {
		return spelledKey{err: &space.Error{
			Code: space.CodeInvalid, Detail: fmt.Sprintf("the key of %s has the fields %s, and %d values are given", c.GoType, strings.Join(names, ", "), len(values)),
			Hint: "pass grid.Keys with one value for each, or the struct",
		}}
	}
	if !c.composite() {
		return values[0]
	}
	fields, err := c.storedKeyFields(names, values)
	if err != nil {
		return spelledKey{err: err}
	}
	key, err := c.spell(def, fields)
	return spelledKey{key, err}
}

// storedKeyFields returns a map with the values in the stored form of the named fields.
func (l *Layout) storedKeyFields(names []string, values Keys) (fields []byte, err error) {
	for i, name := range names {
		m := space.Mutation{Code: space.MutSet, Field: name}
		a, err := gocodec.NewArgument(values[i])
		m.Arg = a.Value
		if err == nil {
			_, err = l.Plan.Check(&m, a)
		}
		if err == nil {
			fields, err = msgp.SetField(nil, fields, name, m.Arg)
		}
		if err != nil {
			return nil, errPath("key field", name, err)
		}
	}
	return fields, nil
}

// defaultsOf returns the key fields of a new entry, for a composite layout.
func (l *Layout) defaultsOf(key []byte) (keyDefaults, error) {
	own := key
	if l.routing >= 0 {
		own = unrouted(key)
	}
	parts := [][]byte{own}
	if len(l.keyParts) > 1 {
		parts = compositekey.Split(own)
	}
	if len(parts) != len(l.keyParts) {
		return nil, private.Space.Unfit(&space.Error{Code: space.CodeInvalid, Detail: fmt.Sprintf("%q is no key of %s", key, l.GoType), Hint: "pass grid.Keys, or the struct"})
	}
	names, values := l.keyParts, make(Keys, len(parts))
	for i, part := range parts {
		values[i] = string(part)
	}
	fields, err := l.storedKeyFields(names, values)
	defaults := make(keyDefaults, len(names))
	for i, name := range names {
		v, _ := msgp.Field(fields, name)
		defaults[i] = space.Mutation{Code: space.MutDefault, Field: name, Arg: v}
	}
	return defaults, err
}

func errKeyChanges(field string) error {
	return &space.Error{
		Code: space.CodeInvalid, Detail: fmt.Sprintf("%q holds the entry's key, which does not change", field),
		Hint: "take the entry and write it under its new key",
	}
}
