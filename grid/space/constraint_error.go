package space

import (
	"fmt"
	"strconv"
	"strings"
)

// constraintHint is that of every violation.
const constraintHint = "nothing was written"

// ConstraintError says which constraint a write would have broken. Nothing was written. Get it with errors.As from
// an error that matches ErrInvalid.
type ConstraintError struct {
	// Space is that of the constraint. For a foreign key it is the space that refers to the other.
	Space string
	Name  string
	Kind  ConstraintKind
}

// Sentinels for errors.Is. Each matches the violations of all constraints of its kinds.
var (
	ErrDuplicate  error = violated{Unique, Exclusion}
	ErrForeignKey error = violated{ForeignKey}
	ErrCheck      error = violated{Check, NotNull, MaxLength}
)

// violated is a sentinel for up to three kinds of constraints.
type violated [3]ConstraintKind

func (v violated) Error() string { return "space: a " + v[0].String() + " constraint is violated" }

// Error names the constraint.
func (e *ConstraintError) Error() string {
	return fmt.Sprintf("%s constraint %q of space %q", e.Kind, e.Name, e.Space)
}

// because returns the error of a write that breaks the constraint, with the reason in words.
//
// Its detail begins with the text of e. Results, replies and the refusals of handlers carry only a code and a
// detail, so that is where [Error.As] finds the constraint in another process.
func (e *ConstraintError) because(format string, args ...any) *Error {
	return &Error{Code: CodeInvalid, Detail: e.Error() + ": " + fmt.Sprintf(format, args...), Hint: constraintHint}
}

// As implements errors.As for a **ConstraintError.
func (e *Error) As(target any) bool {
	into, ok := target.(**ConstraintError)
	if !ok {
		return false
	}
	found, ok := e.constraint()
	if ok {
		*into = &found
	}
	return ok
}

// violates reports whether e is about a constraint of one of the given kinds.
func (e *Error) violates(kinds violated) bool {
	c, ok := e.constraint()
	return ok && (c.Kind == kinds[0] || c.Kind == kinds[1] || c.Kind == kinds[2])
}

// constraint is the inverse of because.
func (e *Error) constraint() (c ConstraintError, ok bool) {
	word, rest, _ := strings.Cut(e.Detail, " constraint ")
	for kind := Unique; kind <= Exclusion; kind++ {
		if kind != Referenced && word == kind.String() {
			c.Kind = kind
		}
	}
	if e.Code != CodeInvalid || c.Kind == 0 {
		return c, false
	}
	if c.Name, rest, ok = cutQuoted(rest); !ok {
		return c, false
	}
	c.Space, _, ok = cutQuoted(strings.TrimPrefix(rest, " of space "))
	return c, ok
}

func cutQuoted(s string) (text, rest string, ok bool) {
	quoted, err := strconv.QuotedPrefix(s)
	if err != nil {
		return "", s, false
	}
	text, err = strconv.Unquote(quoted)
	return text, s[len(quoted):], err == nil
}
