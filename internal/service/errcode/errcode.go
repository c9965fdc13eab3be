// Package errcode classifies the error of a unit's function for its way to a caller in another process. It is pure.
//
// Such an error travels as a code and a message. The code is that of an application's refusal, or one of this package.
// Only three things are read from a message, because a code has no room for them: which constraint was violated, which field
// a value does not fit, and the errors of the grid that an application's refusal wraps.
// Releases up to 0.7.0 send no codes, and read everything there. So a
// sender passes each message through [Escape], after which no text that it quotes can be taken for an error of the grid.
package errcode

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"slices"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/entry/private"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// The codes. Applications cannot use their prefix. All but Constraint are sent from Level on.
const (
	Prefix = "grid."

	Refused    = Prefix + "refused" // on purpose, without a code of the application
	Failed     = Prefix + "failed"  // with an error that has no other code
	Unfit      = Prefix + "invalid-value"
	Constraint = Prefix + "constraint"

	Level = space.LevelIndexChecks
)

// Codes of the grid that are older than Prefix.
const (
	Panic   = "panic"
	Timeout = "timeout"
)

// Sentinels that the caller's error matches if it has arrived with the code Refused or Unfit.
var (
	ErrRefused = errors.New("errcode: the function has refused the request")
	ErrUnfit   = errors.New("errcode: a key or a value does not fit")
)

// outcome is an error of the grid that functions return on purpose, and that their callers can test for.
type outcome struct {
	err  *space.Error
	code string
}

var outcomes = []outcome{
	{&space.Error{Code: space.CodeNotFound}, Prefix + "not-found"},
	{&space.Error{Code: space.CodeExists}, Prefix + "exists"},
	{&space.Error{Code: space.CodeUnmet}, Prefix + "unmet"},
	{&space.Error{Code: space.CodeRange}, Prefix + "out-of-range"},
	{&space.Error{Code: space.CodeClaimed}, Prefix + "claimed"},
}

// Of returns the code of an error that is neither a refusal nor transient. It is "" if the error joins several outcomes,
// which the receiver then reads from the message.
func Of(err error) string {
	if violationIn(err) != nil {
		return Constraint
	}
	code := Failed
	for _, o := range outcomes {
		if !errors.Is(err, o.err) {
			continue
		}
		if code != Failed {
			return ""
		}
		code = o.code
	}
	if code == Failed && IsUnfit(err) {
		return Unfit
	}
	return code
}

// OfOutcome returns the code of ErrNotFound, ErrExists, ErrUnmet, ErrRange or ErrClaimed, and "" for any other.
func OfOutcome(c space.Code) string {
	for _, o := range outcomes {
		if o.err.Code == c {
			return o.code
		}
	}
	return ""
}

// OfDeclared returns the code under which a function declares an outcome or a kind of violation, and "" for any other error.
func OfDeclared(err error) string {
	switch {
	case errors.Is(err, space.ErrDuplicate):
		return Prefix + "duplicate"
	case errors.Is(err, space.ErrForeignKey):
		return Prefix + "foreign-key"
	case errors.Is(err, space.ErrCheck):
		return Prefix + "check"
	}
	for _, o := range outcomes {
		if errors.Is(err, o.err) {
			return o.code
		}
	}
	return ""
}

// maxCodeBytes limits the code of an application's refusal.
const maxCodeBytes = 64

// IsValid reports whether an application may use a code, which must be a single word in every protocol.
func IsValid(code string) bool {
	return code != "" && len(code) <= maxCodeBytes && code[0] >= 'a' && code[0] <= 'z' && strings.Trim(code, "abcdefghijklmnopqrstuvwxyz0123456789-") == ""
}

// IsOwn reports whether a code is the grid's, so that the message is not the application's answer.
func IsOwn(code string) bool {
	return code == Panic || code == Timeout || strings.HasPrefix(code, Prefix)
}

// WithoutPrefix returns a code as typed routes give it.
func WithoutPrefix(code string) string { return strings.TrimPrefix(code, Prefix) }

// NeedsLevel reports whether a code must be left out below Level. An earlier release would show it as an application's.
func NeedsLevel(code string) bool {
	return code == Refused || code == Failed || code == Unfit || slices.ContainsFunc(outcomes, func(o outcome) bool { return o.code == code })
}

// IsUnfit reports whether the grid has refused a key or a value for its type, its column or its size.
func IsUnfit(err error) bool {
	e, ok := errors.AsType[*space.Error](err)
	return ok && (e.Code == space.CodeTooLarge || private.Space.IsUnfit(e)) || errors.Is(err, ErrUnfit)
}

// requestIDBytes is the length of an id before it is encoded.
const requestIDBytes = 8

// RequestID names a call in errors and logs. It is a hash, so the caller's process and the one that runs the function arrive at
// the same without sending it, and a repeat has the id of the first attempt. key is nil for a service or a scatter.
func RequestID(unit, handler string, key, request []byte) string {
	h := sha256.New()
	h.Write(wire.AppendBytes(wire.AppendString(wire.AppendString(nil, unit), handler), key))
	h.Write(request)
	return hex.EncodeToString(h.Sum(nil)[:requestIDBytes])
}
