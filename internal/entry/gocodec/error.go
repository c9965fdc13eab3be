package gocodec

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/declared"
	"github.com/spacegrid/spacegrid/internal/entry/private"
)

const misfitHint = "correct the value, or use a Go type that holds it"

// fieldFailure is an error that collects the path of its field while the recursion unwinds.
type fieldFailure struct {
	code         space.Code
	detail, hint string
	path         []string // innermost step first
	unfit        bool     // the value is at fault, and not its Go type
}

// in adds the step that leads to the failure from one level further out.
func (f *fieldFailure) in(step string) *fieldFailure {
	f.path = append(f.path, step)
	return f
}

// under adds the steps that lead to the failure, outermost first.
func (f *fieldFailure) under(path []string) *fieldFailure {
	for _, step := range slices.Backward(path) {
		f.in(step)
	}
	return f
}

// err returns the failure as a *space.Error, or nil if there is none.
func (f *fieldFailure) err() error {
	if f == nil {
		return nil
	}
	detail := f.detail
	if len(f.path) > 0 {
		slices.Reverse(f.path)
		detail = fmt.Sprintf("field %q: %s", strings.Join(f.path, "."), detail)
	}
	err := &space.Error{Code: f.code, Detail: detail, Hint: f.hint}
	if f.unfit {
		return private.Space.Unfit(err)
	}
	return err
}

// ofValue blames the value for a failure, which may be nil.
func (f *fieldFailure) ofValue() *fieldFailure {
	if f != nil {
		f.unfit = true
	}
	return f
}

func invalid(hint, format string, args ...any) *fieldFailure {
	return &fieldFailure{code: space.CodeInvalid, detail: fmt.Sprintf(format, args...), hint: hint}
}

// unstorable is the failure for a value that msgp or a marshaler rejects.
func unstorable(err error) *fieldFailure {
	switch {
	case errors.Is(err, msgp.ErrTooLarge):
		return &fieldFailure{code: space.CodeTooLarge, detail: err.Error(), hint: "split it over several entries"}
	case errors.Is(err, msgp.ErrTooDeep):
		return invalid("if the value contains itself, tag the field that points back `grid:\"-\"`", "%v", err)
	}
	failed := invalid("a field holds a value that cannot be stored", "%v", err)
	failed.unfit = !errors.Is(err, msgp.ErrKey) && !errors.Is(err, errUnexported)
	return failed
}

func (p *Plan) hiddenData() *fieldFailure {
	return invalid("export its fields, give it MarshalText and UnmarshalText, or tag the field `grid:\"-\"`",
		"%s keeps its data in unexported fields, which are not stored", p.goType)
}

// kindNames name the kinds of stored values in errors.
var kindNames = map[msgp.Kind]string{
	msgp.Nil: "null", msgp.Bool: "a boolean", msgp.Int: "an integer", msgp.Float: "a float", msgp.String: "a string",
	msgp.Bytes: "bytes", msgp.Array: "a list", msgp.Map: "a map", msgp.Ext: "a time",
}

// misfit is the failure for the value at the start of b, which the type cannot hold. reason may be nil.
func (p *Plan) misfit(b []byte, reason error) *fieldFailure {
	value, _ := split(b)
	detail := fmt.Sprintf("%s does not fit %s (it is %s)", declared.Excerpt(value), p.goType, kindNames[msgp.KindOf(value)])
	if reason != nil {
		detail += ": " + reason.Error()
	}
	hint := misfitHint
	if p.kind == kindTime && msgp.KindOf(value) == msgp.String {
		hint = `write a time with its zone, such as "2026-12-24T09:00:00Z", or a date`
	}
	return &fieldFailure{code: space.CodeWrongKind, detail: detail, hint: hint}
}

// stepOf returns the key of a map, at the start of b, as a step of a path.
func stepOf(b []byte) string {
	if name, _, err := msgp.ReadString(b); err == nil {
		return string(name)
	}
	key, _ := split(b)
	return declared.Excerpt(key)
}

// split returns the value at the start of b, which has been checked, and what follows it.
func split(b []byte) (value, rest []byte) {
	rest, _ = msgp.Skip(b)
	return b[:len(b)-len(rest)], rest
}
