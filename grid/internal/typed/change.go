package typed

import (
	"bytes"
	"encoding"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/gocodec"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

// ChangePart is one argument of a change: a mutation ([Set], [Add], [Push], …), or a condition or
// option ([If], [IfVersion], [OrCreate], [WithLease], [AllowScan]). If a part is built from a value
// that cannot be stored, the call that uses it returns the error.
type ChangePart interface {
	amend(*space.Op) error
}

// WriteOption modifies a write.
type WriteOption func(*space.Op)

//nolint:unparam // other parts fail
func (o WriteOption) amend(op *space.Op) error {
	o(op)
	return nil
}

// Changed is the result of a change: the entry's new value and version.
type Changed[T any] struct {
	Value   T
	Version Version
	// Fields counts the fields and elements that were added or removed. A value
	// that was replaced is not counted.
	Fields int
}

// KeyedChangeOp returns the operation that changes the entry under a key.
func KeyedChangeOp(def *space.Definition, key any, field func(key any) (any, error), parts []ChangePart) (space.Op, error) {
	k, err := Key(key)
	if err != nil {
		return space.Op{}, err
	}
	op, err := ChangeOp(space.OpChange, def, parts)
	if err != nil {
		return space.Op{}, err
	}
	op.Key = k
	if op.Flags&space.FlagCreate == 0 {
		return op, nil
	}
	first, err := keyMutations(def, key, field)
	if err != nil {
		return space.Op{}, err
	}
	op.Mutations = append(first, op.Mutations...)
	return op, nil
}

// keyMutations returns the mutations that give a new entry its key fields, with the types that field knows.
func keyMutations(def *space.Definition, key any, field func(key any) (any, error)) ([]space.Mutation, error) {
	v, err := field(ownKey(def, key))
	if defaults, composite := v.(keyDefaults); composite {
		return defaults, err
	}
	if def.Key == "" {
		return nil, nil
	}
	first := space.Mutation{Code: space.MutDefault, Field: def.Key}
	if err == nil {
		first.Arg, err = valueOf(v)
	}
	return []space.Mutation{first}, err
}

// UntypedKeyField returns the key field's value for an entry without a Go type: the key as given, with
// bytes converted to a string if they are valid UTF-8.
func UntypedKeyField(key any) (any, error) {
	if values, ok := key.(Keys); ok && len(values) == 1 {
		key = values[0]
	}
	if b, ok := key.([]byte); ok && utf8.Valid(b) {
		return string(b), nil
	}
	if key != nil && gocodec.TextKey(reflect.TypeOf(key)) {
		text, err := Key(key)
		return string(text), err
	}
	return key, nil
}

// ownKey returns a key without its routing part.
func ownKey(def *space.Definition, key any) any {
	switch k := key.(type) {
	case RoutedKey:
		return k.Key
	case string, []byte, spelledKey:
		if b, err := Key(k); err == nil && def.Routing != "" {
			return unrouted(b)
		}
	}
	return key
}

// KeyField returns the value of T's key field for a key, or the keyDefaults for a composite one.
func (c *Codec) KeyField(given any) (any, error) {
	key, err := Key(given)
	if err != nil {
		return nil, err
	}
	if c.composite() {
		return c.defaultsOf(key)
	}
	if c.routing >= 0 {
		key = unrouted(key)
	}
	f := reflect.New(c.GoType.Field(c.key).Type).Elem()
	switch {
	case f.Kind() == reflect.String:
		f.SetString(string(key))
	case f.CanInt():
		n, _ := strconv.ParseInt(string(key), 10, 64)
		f.SetInt(n)
	case f.CanUint():
		n, _ := strconv.ParseUint(string(key), 10, 64)
		f.SetUint(n)
	case f.Kind() == reflect.Slice:
		f.SetBytes(key)
	case byteArray(f.Type()):
		reflect.Copy(f, reflect.ValueOf(key))
	default:
		_ = f.Addr().Interface().(encoding.TextUnmarshaler).UnmarshalText(key) // a failure shows in the comparison below
	}
	if !bytes.Equal(keyOf(f), key) {
		return nil, private.Space.Unfit(&space.Error{Code: space.CodeInvalid, Detail: fmt.Sprintf("%q is no key of type %s", key, f.Type()), Hint: "give the key as the key field's type"})
	}
	if gocodec.TextKey(f.Type()) {
		return string(key), nil
	}
	return f.Interface(), nil
}

// ChangeMatchOp returns the operation that changes up to limit entries that match a filter.
func ChangeMatchOp(def *space.Definition, f Filter, limit int, parts []ChangePart) (space.Op, error) {
	template, condition, err := FilterFor(def, f)
	if err != nil {
		return space.Op{}, err
	}
	op, err := ChangeOp(space.OpChangeMatch, def, parts)
	if err == nil && condition != nil {
		err = asCondition(condition).amend(&op)
	}
	op.Template, op.Limit = template, limit
	if err == nil && (op.Match != 0 || op.Flags&space.FlagCreate != 0 || op.Mode != space.ModeUpsert || op.Lease != 0) {
		err = &space.Error{Code: space.CodeInvalid, Detail: "a change by template looks for entries: it knows no version, and creates none", Hint: "use If, or Change with a key"}
	}
	return op, err
}

// ChangeOp builds an operation from the parts of a change.
func ChangeOp(code space.OpCode, def *space.Definition, parts []ChangePart) (space.Op, error) {
	op := space.Op{Code: code, Space: def.ID, Flags: space.FlagReturn, Kind: space.KindFields}
	for _, p := range parts {
		switch part := p.(type) {
		case Condition:
			if len(def.Aliases) > 0 {
				part = Renamed(part, private.Space.StoredNames(def))
			}
			p = part.withDecimals(def).untyped(def)
		case Mutation:
			part.m.Field = private.Space.StoredName(def, part.m.Field)
			if m, ok := part.forDecimal(def); ok {
				p = m
			}
		}
		if err := p.amend(&op); err != nil {
			return space.Op{}, err
		}
	}
	if len(op.Mutations) == 0 {
		return space.Op{}, &space.Error{Code: space.CodeInvalid, Detail: "a change that changes nothing", Hint: "add a Set, an Add or another mutation"}
	}
	for i := range op.Mutations {
		if field := op.Mutations[i].Field; def.Key != "" && field == def.Key || slices.Contains(def.KeyFields, field) {
			return space.Op{}, errKeyChanges(field)
		}
	}
	if op.Mode != space.ModeUpsert || op.Flags&space.FlagKeepLease != 0 {
		return space.Op{}, &space.Error{
			Code: space.CodeInvalid, Detail: "IfAbsent, IfPresent and KeepLease are for writes", Hint: "a change keeps the lease, and needs the entry unless OrCreate is given",
		}
	}
	return op, nil
}

// errPath adds the mutation's name and path to err. It returns nil if err is nil.
func errPath(what, path string, err error) error {
	if err == nil {
		return nil
	}
	if e, ok := errors.AsType[*space.Error](err); ok {
		named := *e
		named.Detail = fmt.Sprintf("%s %q: %s", what, path, e.Detail)
		return &named
	}
	return &space.Error{Code: space.CodeInvalid, Detail: fmt.Sprintf("%s %q: %v", what, path, err)}
}

// LeaseOptions applies options to a write that asks for a lease, and refuses all but KeepLease and WithLease.
func LeaseOptions(method string, lease time.Duration, options []WriteOption) (space.Op, error) {
	op := space.Op{Lease: lease}
	for _, o := range options {
		o(&op)
	}
	if op.Match != 0 || op.Mode != space.ModeUpsert || op.Wait != 0 || op.Flags&^space.FlagKeepLease != 0 {
		return op, &space.Error{Code: space.CodeInvalid, Detail: method + " takes only the options KeepLease and WithLease", Hint: "check the value that was read instead"}
	}
	return op, nil
}
