package rpc

import (
	"errors"

	"github.com/spacegrid/spacegrid/internal/network/wire"
	"github.com/spacegrid/spacegrid/internal/sys/admission"
)

// The messages that mark an errOverloaded as a refusal by admission control. Releases before 0.6 ignore them, and retry.
const (
	shedMessage  = "shed"
	quotaMessage = "quota"
)

// shedError is a refusal by a member's admission control.
type shedError struct{ reason error }

// Shed returns the error of a Service for an error of an admission.Gate. It matches that error, [ErrOverloaded] and
// [ErrUnavailable].
func Shed(reason error) error { return shedError{reason} }

func (e shedError) Error() string {
	return "cluster: " + e.reason.Error() + " (the request had no effect: retry in a second)"
}

func (e shedError) Unwrap() error { return e.reason }

func (shedError) Is(target error) bool { return target == ErrOverloaded || target == ErrUnavailable }

func shedToWire(err error) *wire.Error {
	if errors.Is(err, admission.ErrQuota) {
		return &wire.Error{Code: errOverloaded, Message: quotaMessage}
	}
	return &wire.Error{Code: errOverloaded, Message: shedMessage}
}
