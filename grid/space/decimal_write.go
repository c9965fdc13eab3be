package space

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space/predicate"
	"github.com/spacegrid/spacegrid/internal/encoding/decimal"
	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
)

// ConformDecimals makes an operation fit the decimals and SQL types of the space. Written values get the stored form
// of their type, mutations become those for decimals, and the filter is bound as by BindFilter. It replaces
// slices of o, never writes into them, and reports whether it has replaced any. The error is an *Error of
// CodeInvalid that names the key and the field.
//
// A sender calls it to get that error. Apply calls it again, for senders that know no decimals or an older
// definition.
func (d *Definition) ConformDecimals(o *Op) (changed bool, err error) {
	if changed, err = d.conformWrite(o); err != nil || !o.conditional() {
		return changed, err
	}
	template, condition, err := d.BindFilter(o.Template, o.Predicate)
	if err != nil {
		return changed, err
	}
	return o.setFilter(template, condition) || changed, nil
}

// conformed returns an operation as a space with decimals or SQL types runs it: o itself, or a converted copy.
func (p *Partition) conformed(sp *entries, o *Op) (*Op, Code) {
	if sp == nil || !sp.converts {
		return o, OK
	}
	conformed := *o
	changed, err := sp.def.conformWrite(&conformed)
	if refusal, ok := errors.AsType[*Error](err); ok && p.Level() >= LevelConstraints {
		return o, p.explain(refusal) // the sender has had an earlier definition
	}
	if err != nil || sp.def.misspellsKey(o) {
		return o, CodeInvalid
	}
	if !conformed.setFilter(p.boundFilter(sp, o.Template, o.Predicate)) && !changed {
		return o, OK
	}
	return new(conformed), OK
}

// storesAsIs reports whether a write needs no conversion.
func (sp *entries) storesAsIs(o *Op) bool {
	if !sp.converts {
		return true
	}
	write := *o
	changed, err := sp.def.conformWrite(&write)
	return err == nil && !changed && !sp.def.misspellsKey(o)
}

// conformWrite is ConformDecimals without the filter.
func (d *Definition) conformWrite(o *Op) (changed bool, err error) {
	for _, f := range d.Fields {
		if !f.isNumbered() {
			continue
		}
		if o.Code == OpWrite && o.Kind == KindFields && (f.isDecimal() || f.sqlType().Converts()) {
			value, err := f.storedIn(o.Value, f.Path)
			if err != nil {
				return changed, d.refuseWrite(o.Key, f, err)
			}
			if value != nil {
				o.Value, changed = value, true
			}
		}
		for i := range o.Mutations {
			m, replaced, err := f.conformMutation(&o.Mutations[i])
			if err != nil {
				return changed, d.refuseWrite(o.Key, f, err)
			}
			if replaced {
				if !changed {
					o.Mutations = slices.Clone(o.Mutations)
				}
				o.Mutations[i], changed = m, true
			}
		}
	}
	return changed, nil
}

// stored returns the form in which the field stores a value, or nil if the value has that form.
func (f Field) stored(v []byte) ([]byte, error) {
	if msgp.KindOf(v) == msgp.Nil {
		return nil, nil
	}
	if f.hasSQLType() {
		return storedSQL(f.sqlType(), v)
	}
	n, err := decimal.FromValue(v)
	if err == nil {
		n, err = f.decimalType().Fit(n)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot hold %s: %w", spell(v), err)
	}
	var buffer [MaxDecimalDigits + 8]byte
	if stored := n.AppendValue(buffer[:0]); !bytes.Equal(stored, v) {
		return bytes.Clone(stored), nil
	}
	return nil, nil
}

// storedIn is stored for a map, in which a path leads to the field. What is malformed is left for Validate.
func (f Field) storedIn(fields []byte, path string) ([]byte, error) {
	if !strings.Contains(path, `"`) { // the usual case is decided without splitting the path
		v, ok := msgp.FieldPath(fields, path)
		if !ok {
			return nil, nil
		}
		if stored, err := f.stored(v); stored == nil {
			return nil, err
		}
	}
	steps, _ := predicate.SplitPath(path) // Validate has checked it
	return f.storedAt(fields, steps)
}

func (f Field) storedAt(fields []byte, steps []string) ([]byte, error) {
	v := fields
	for _, step := range steps {
		v, _ = msgp.Field(v, step)
	}
	if v == nil || !msgp.IsCanonical(fields) {
		return nil, nil
	}
	stored, err := f.stored(v)
	if stored == nil {
		return nil, err
	}
	at, err := msgp.Locate(fields, steps[0], steps[1:])
	if err == nil {
		stored, err = at.Set(nil, stored)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot be stored: %w", err)
	}
	return stored, nil
}

var errDecimalMutation = errors.New("can only be set, unset, added to, lowered or raised")

// conformMutation returns a mutation as it has to be for the field, and whether that differs from m.
func (f Field) conformMutation(m *Mutation) (_ Mutation, replaced bool, err error) {
	if m.Code == MutUnset || m.Code == MutRemove && f.isDecimal() {
		return Mutation{}, false, nil
	}
	below, reaches := f.stepsBelow(m)
	conformed := *m
	var arg []byte
	switch {
	case !reaches:
	case len(below) > 0:
		if m.Code == MutSet || m.Code == MutDefault || m.Code == MutLowest || m.Code == MutHighest {
			arg, err = f.storedAt(m.Arg, below)
		}
	case f.hasSQLType():
		arg, err = f.conformSQL(m, below == nil)
	case below == nil:
		err = errDecimalMutation
	default:
		arg, err = f.conformOwn(&conformed)
	}
	if arg != nil {
		conformed.Arg = arg
	}
	return conformed, arg != nil || conformed.Code != m.Code || conformed.Offset != m.Offset, err
}

// stepsBelow returns the steps from the target of a mutation down to the field. They are empty if the target
// is the field, and nil if it lies inside of the field. reaches is false if neither contains the other.
func (f Field) stepsBelow(m *Mutation) (below []string, reaches bool) {
	steps := []string{f.Path}
	if strings.ContainsAny(f.Path, `."`) {
		steps, _ = predicate.SplitPath(f.Path) // Validate has checked it
	}
	shared := min(len(steps)-1, len(m.Path))
	switch {
	case steps[0] != m.Field || !slices.Equal(steps[1:1+shared], m.Path[:shared]):
		return nil, false
	case len(m.Path) > shared:
		return nil, true
	}
	return append([]string{}, steps[1+shared:]...), true
}

// conformOwn sets the code and the offset of a mutation of the field itself. It returns the new argument, or nil.
func (f Field) conformOwn(m *Mutation) (arg []byte, err error) {
	switch m.Code {
	case MutSet, MutDefault:
	case MutLowest, MutLowestDecimal:
		m.Code = MutLowestDecimal
	case MutHighest, MutHighestDecimal:
		m.Code = MutHighestDecimal
	case MutAdd, MutAddFloat, MutAddDecimal:
		m.Code, m.Offset = MutAddDecimal, uint32(f.Precision)<<8|uint32(f.Scale)
		return nil, f.checkAddend(m.Arg)
	default:
		return nil, errDecimalMutation
	}
	return f.stored(m.Arg)
}

// checkAddend refuses what no value of the field could be added to.
func (f Field) checkAddend(arg []byte) error {
	n, err := decimal.FromValue(arg)
	switch {
	case err != nil:
	case !n.Finite():
		err = decimal.ErrNotFinite
	case f.Precision > 0 && n.Scale() > int(f.Scale) && n.Trim().Scale() > int(f.Scale):
		err = decimal.ErrRounded
	default:
		return nil
	}
	return fmt.Errorf("cannot add %s: %w", spell(arg), err)
}

func (d *Definition) refuseWrite(key []byte, f Field, why error) error {
	if f.hasSQLType() {
		return d.refuseSQL(key, f, why)
	}
	detail := fmt.Sprintf("space %q: ", d.Name)
	if len(key) > 0 {
		detail += fmt.Sprintf("entry %q: ", key)
	}
	hint := "write a number such as 12.50, with a point and without separators"
	switch {
	case errors.Is(why, decimal.ErrRounded):
		hint = "round it first, or declare a larger scale"
	case errors.Is(why, decimal.ErrOverflow):
		hint = "write a smaller number, or declare a larger precision"
	case errors.Is(why, decimal.ErrTooLong):
		hint = "write a shorter number"
	}
	return &Error{Code: CodeInvalid, Detail: fmt.Sprintf("%sfield %s is declared as %s and %v", detail, f.Path, f.valueTypeName(), why), Hint: "nothing was changed; " + hint, unfit: true}
}
