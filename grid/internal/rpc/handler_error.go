package rpc

import (
	"errors"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/service/errcode"
)

// HandlerError is a rejection by a unit's handler. The handler's transaction had no effect.
type HandlerError struct {
	Message string
	// Code is what programs branch on, such as "sold-out"; it may be empty. The grid's own
	// are "panic", "timeout", "id-reused", "undone" and those that begin with "grid.".
	Code string

	class errorClass
}

// errorClass says what a HandlerError stands for, where its code does not. Zero is a refusal on purpose, or whatever
// the code says.
type errorClass uint8

const (
	// classFailure is an error that the function has not meant as a refusal.
	classFailure errorClass = iota + 1
	// classInMessage has arrived with errors of the grid in its message, or from a sender without codes: see package errcode.
	classInMessage
)

// ReceivedError returns the error that a code and a message stand for. It is the inverse of [SentCode].
func ReceivedError(code, message string) *HandlerError {
	e := &HandlerError{Code: code, Message: message}
	switch {
	case code == errcode.Refused:
		e.Code = ""
	case code == errcode.Failed:
		e.Code, e.class = "", classFailure
	case code == "", code == errcode.Constraint, !errcode.IsOwn(code) && errcode.HasMarks(message):
		e.class = classInMessage
	}
	return e
}

// SentCode returns the code under which an error travels.
func SentCode(e *HandlerError) string {
	switch {
	case e.Code != "", e.class == classInMessage:
		return e.Code
	case e.class == classFailure:
		return errcode.Failed
	}
	return errcode.Refused
}

// Is makes errors.Is match handler errors that have the same non-empty code. It also matches
// space.ErrNotFound, ErrExists, ErrUnmet, ErrRange and ErrClaimed if the handler has returned one of them,
// wrapped or not. A text that only quotes one does not match, unless it comes from a release up to 0.7.0.
func (e *HandlerError) Is(target error) bool {
	switch t := target.(type) { //nolint:errorlint // errors.Is unwraps only the error
	case *HandlerError:
		return e.Code != "" && t.Code == e.Code
	case *space.Error:
		code := errcode.OfOutcome(t.Code)
		return code != "" && (e.Code == code || e.class == classInMessage && errcode.ReadOutcome(e.Message, t.Code))
	}
	switch SentCode(e) {
	case errcode.Refused:
		return errors.Is(target, errcode.ErrRefused)
	case errcode.Unfit:
		return errors.Is(target, errcode.ErrUnfit)
	}
	return false
}

// Unwrap returns the violation of a constraint with which the handler has failed, or nil.
func (e *HandlerError) Unwrap() error {
	if e.class != classInMessage {
		return nil
	}
	return errcode.ReadViolation(e.Message)
}

// Error returns the handler's message.
func (e *HandlerError) Error() string { return e.Message }
