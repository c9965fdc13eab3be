package space

// constraintName returns the name under which a limit with limitNamed reports a violation of a kind: NotNull, MaxLength, or
// Check for the range of a column.
func (l *Limit) constraintName(spaceName string, kind ConstraintKind) string {
	suffix := "_range"
	switch kind {
	case NotNull:
		suffix = "_not_null"
	case MaxLength:
		suffix = "_length"
	}
	return spaceName + "_" + l.Field + suffix
}

// violation returns the constraint that a value has broken.
func (l *Limit) violation(spaceName string, null bool) *ConstraintError {
	kind := Check
	switch {
	case null:
		kind = NotNull
	case l.Rules&LimitText != 0 && l.Max > 0:
		kind = MaxLength
	}
	return &ConstraintError{Space: spaceName, Name: l.constraintName(spaceName, kind), Kind: kind}
}
