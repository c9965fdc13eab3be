package grid

import (
	"bytes"
	"context"
	"encoding"
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"unicode/utf8"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/gocodec"
)

// ChangePart is one argument of a change: a mutation ([Set], [Add], [Push], …), or a condition or
// option ([If], [IfVersion], [OrCreate], [WithLease], [AllowScan]). If a part is built from a value
// that cannot be stored, the call that uses it returns the error.
type ChangePart interface {
	amend(*space.Op) error
}

//nolint:unparam // other parts fail
func (o WriteOption) amend(op *space.Op) error {
	o(op)
	return nil
}

// OrCreate turns a change into an upsert: if the key is absent, the change starts from an empty
// entry instead of failing with [ErrNotFound]. The space's key field, if it has one, is filled in.
// Use [WithLease] to set the new entry's lease.
func OrCreate() WriteOption {
	return func(o *space.Op) { o.Flags |= space.FlagCreate }
}

// AllowScan lets a change by filter scan any number of entries when no index applies, instead of
// failing with [ErrScanRefused].
func AllowScan() WriteOption {
	return func(o *space.Op) { o.Flags |= space.FlagAllowScan }
}

// Changed is the result of a change: the entry's new value and version.
type Changed[T any] struct {
	Value   T
	Version Version
	// Fields counts the fields and elements that were added or removed. A value
	// that was replaced is not counted.
	Fields int
}

// Change atomically updates the entry under a key on the server and returns its new value. The
// parts are applied in order, all or nothing, and exactly once even if the request is retried.
// Readers never see an intermediate state. Replicas receive the mutations; watchers and stores
// receive the resulting value.
//
//	seats.Change(ctx, "A1", grid.Add("stock", -2).Min(0), grid.Set("owner.name", "ada"))
//
// Mutations are checked against T. A value is converted to its field's type if that is lossless,
// and is [ErrInvalid] otherwise. A sum that overflows its field is [ErrRange]. A field that T lacks
// is changed without checks, and an embedded member logs one warning; if T has the tag option
// strict, it is [ErrInvalid] instead.
//
// After any of these errors, nothing has changed:
//
//   - [ErrNotFound]: there is no such entry (see [OrCreate]).
//   - [ErrUnmet] or [ErrConflict]: a condition does not hold.
//   - [ErrRange]: a number would leave its bounds, or an array index is out of range.
//   - [ErrWrongKind]: an existing value has the wrong type for a mutation.
//   - [ErrTooLarge]: a size limit is exceeded.
//
// If the change succeeds but the entry does not decode into T, the error is an [*UnfitError], and
// Changed still holds the new version.
func (s *Space[T]) Change(ctx context.Context, key any, parts ...ChangePart) (Changed[T], error) {
	e, err := s.g.change(ctx, &s.def, key, s.codec.keyField, s.checked(parts))
	if err != nil {
		return Changed[T]{}, err
	}
	return s.changed(e)
}

// ChangeMatch changes up to limit entries that match a filter, each once and as [Space.Change]
// does. It returns their new values, or ErrNotFound. Within a partition it picks the oldest
// entries; the first partition is chosen at random. One call changes at most 4,096 entries or 4 MiB
// per partition, and about 64 MiB in total.
//
// The change is atomic within each partition. If a partition fails after others have succeeded, the
// changed entries are returned with [ErrPartial] or [ErrIndeterminate]. Use [Grid.Transact] to
// change all or nothing.
func (s *Space[T]) ChangeMatch(ctx context.Context, f Filter, limit int, parts ...ChangePart) ([]Changed[T], error) {
	es, err := s.g.changeMatch(ctx, &s.typed, s.bound(f), limit, s.checked(parts))
	if len(es) == 0 {
		return nil, err
	}
	list := make([]Changed[T], len(es))
	for i, e := range es {
		var unfit error
		list[i], unfit = s.changed(Changed[Entry]{Value: e, Version: e.Version})
		err = errors.Join(err, unfit)
	}
	return list, err
}

func (s *Space[T]) changed(e Changed[Entry]) (Changed[T], error) {
	c := Changed[T]{Version: e.Version, Fields: e.Fields}
	if err := s.codec.decode(space.Entry{Key: e.Value.Key, Value: e.Value.Value, Kind: e.Value.Kind}, &c.Value); err != nil {
		return c, &UnfitError{Entry: e.Value.detached(), Reason: err, outcome: outcomeChanged}
	}
	return c, nil
}

// Change changes the entry under a key of a space, as [Space.Change] does.
func (g *Grid) Change(ctx context.Context, spaceName string, key any, parts ...ChangePart) (Changed[Entry], error) {
	def, err := g.Describe(ctx, spaceName)
	if err != nil {
		return Changed[Entry]{}, err
	}
	c, err := g.change(ctx, &def, key, keyField, parts)
	c.Value = g.ownEntry(ctx, c.Value)
	return c, err
}

// ChangeMatch changes up to limit entries of a space that match a filter, as [Space.ChangeMatch]
// does.
func (g *Grid) ChangeMatch(ctx context.Context, spaceName string, f Filter, limit int, parts ...ChangePart) ([]Entry, error) {
	def, err := g.Describe(ctx, spaceName)
	if err != nil {
		return nil, err
	}
	es, err := g.changeMatch(ctx, &def, f, limit, parts)
	return g.ownEntries(ctx, es), err
}

// change implements Change for a resolved space. field converts the key to the value of the key
// field.
func (g *Grid) change(ctx context.Context, def *space.Definition, key any, field func(key any) (any, error), parts []ChangePart) (Changed[Entry], error) {
	op, err := keyedChangeOp(def, key, field, parts)
	if err != nil {
		return Changed[Entry]{}, err
	}
	r, err := g.do(ctx, op)
	if err != nil {
		return Changed[Entry]{}, err
	}
	return Changed[Entry]{Value: entryOf(r.Entries[0]), Version: r.Version, Fields: r.Count}, nil
}

// keyedChangeOp returns the operation that changes the entry under a key.
func keyedChangeOp(def *space.Definition, key any, field func(key any) (any, error), parts []ChangePart) (space.Op, error) {
	k, err := Key(key)
	if err != nil {
		return space.Op{}, err
	}
	op, err := changeOp(space.OpChange, def, parts)
	if err != nil {
		return space.Op{}, err
	}
	op.Key = k
	if def.Key != "" && op.Flags&space.FlagCreate != 0 {
		first := space.Mutation{Code: space.MutDefault, Field: def.Key}
		v, err := field(ownKey(def, key))
		if err == nil {
			first.Arg, err = valueOf(v)
		}
		if err != nil {
			return space.Op{}, err
		}
		op.Mutations = append([]space.Mutation{first}, op.Mutations...)
	}
	return op, nil
}

// keyField returns the key field's value for an entry without a Go type: the key as given, with
// bytes converted to a string if they are valid UTF-8.
func keyField(key any) (any, error) {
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
	case string, []byte:
		if b, err := Key(k); err == nil && def.Routing != "" {
			return unrouted(b)
		}
	}
	return key
}

// keyField returns the value of T's key field for a key.
func (c *codec[T]) keyField(given any) (any, error) {
	key, err := Key(given)
	if err != nil {
		return nil, err
	}
	if c.routing >= 0 {
		key = unrouted(key)
	}
	f := reflect.New(reflect.TypeFor[T]().Field(c.key).Type).Elem()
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
	default:
		_ = f.Addr().Interface().(encoding.TextUnmarshaler).UnmarshalText(key) // a failure shows in the comparison below
	}
	if !bytes.Equal(keyOf(f), key) {
		return nil, &space.Error{Code: space.CodeInvalid, Detail: fmt.Sprintf("%q is no key of type %s", key, f.Type()), Hint: "give the key as the key field's type"}
	}
	if gocodec.TextKey(f.Type()) {
		return string(key), nil
	}
	return f.Interface(), nil
}

// changeMatch implements ChangeMatch for a resolved space.
func (g *Grid) changeMatch(ctx context.Context, def *space.Definition, f Filter, limit int, parts []ChangePart) ([]Entry, error) {
	template, condition, err := filterFor(def, f)
	if err != nil {
		return nil, err
	}
	op, err := changeOp(space.OpChangeMatch, def, parts)
	if err == nil && condition != nil {
		err = asCondition(condition).amend(&op)
	}
	op.Template = template
	switch {
	case err != nil:
		return nil, err
	case op.Match != 0 || op.Flags&space.FlagCreate != 0 || op.Mode != space.ModeUpsert || op.Lease != 0:
		return nil, &space.Error{Code: space.CodeInvalid, Detail: "a change by template looks for entries: it knows no version, and creates none", Hint: "use If, or Change with a key"}
	}
	op.Limit = limit
	if err := g.validateOp(&op); err != nil {
		return nil, err
	}
	es, err := g.acquireMany(ctx, def, op)
	return entriesOf(es), err
}

// changeOp builds an operation from the parts of a change.
func changeOp(code space.OpCode, def *space.Definition, parts []ChangePart) (space.Op, error) {
	op := space.Op{Code: code, Space: def.ID, Flags: space.FlagReturn, Kind: space.KindFields}
	for _, p := range parts {
		if c, ok := p.(Condition); ok {
			p = c.untyped(def)
		}
		if err := p.amend(&op); err != nil {
			return space.Op{}, err
		}
	}
	if len(op.Mutations) == 0 {
		return space.Op{}, &space.Error{Code: space.CodeInvalid, Detail: "a change that changes nothing", Hint: "add a Set, an Add or another mutation"}
	}
	for i := range op.Mutations {
		if def.Key != "" && op.Mutations[i].Field == def.Key {
			return space.Op{}, &space.Error{
				Code: space.CodeInvalid, Detail: fmt.Sprintf("%q holds the entry's key, which does not change", def.Key),
				Hint: "take the entry and write it under its new key",
			}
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
		return &space.Error{Code: e.Code, Detail: fmt.Sprintf("%s %q: %s", what, path, e.Detail), Hint: e.Hint}
	}
	return &space.Error{Code: space.CodeInvalid, Detail: fmt.Sprintf("%s %q: %v", what, path, err)}
}
