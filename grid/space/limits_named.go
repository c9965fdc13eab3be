package space

// ConstraintName returns the name under which a limit with LimitNamed reports a violation of a kind: NotNull, MaxLength, or
// Check for the range of a column.
//
// Deprecated: It is internal to the grid.
func (l *Limit) ConstraintName(spaceName string, kind ConstraintKind) string {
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
	return &ConstraintError{Space: spaceName, Name: l.ConstraintName(spaceName, kind), Kind: kind}
}
