package space

// Mutate returns what mutations make of a value, as OpChange would at the newest level: for a
// transaction, which writes the result. A nil value is that of a new entry. The result is the
// caller's; the error is an *Error.
func Mutate(kind Kind, value []byte, ms []Mutation) ([]byte, error) {
	for i := range ms {
		if err := ms[i].validate(); err != nil {
			return nil, err
		}
	}
	if value == nil {
		value = emptyValue(kind)
	}
	if kind == KindFields {
		if err := checkFields(value); err != nil {
			return nil, &Error{Code: CodeInvalid, Detail: "value: " + err.Error()}
		}
	}
	var scratch prepared
	changed, _, code := scratch.mutate(NewestLevel, kind, value, ms)
	return changed, code.Err()
}
