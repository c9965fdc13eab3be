package dispatch

import "github.com/spacegrid/spacegrid/grid/space"

// A transient error that a function returns travels as a refusal with one of these codes, which
// processingunit.Refusal does not accept. So it is validated, logged and deduplicated as any refusal is, no
// router repeats the call, and a client of 0.5 gets the refusal that it always got. The caller's process turns the
// first two into a TransientError.
const (
	CodeUnavailable = "grid.unavailable"
	CodeLoading     = "grid.loading"
	// CodeInterrupted is for a service that is not idempotent. It may have had effects, so it stays a refusal.
	CodeInterrupted = "grid.interrupted"
)

// TransientError is the caller's error if a method, a scatter or an idempotent service has returned a transient
// error of the grid. It is safe to retry the call.
type TransientError struct {
	Message string // the text of the function's error
	Loading bool   // a reader is loading a space
	// Unavailable is grid.ErrUnavailable, which this package cannot import.
	Unavailable error
}

func (e *TransientError) Error() string {
	return "grid: the function could not finish: " + e.Message + " (it is safe to retry after a pause)"
}

func (e *TransientError) Unwrap() []error {
	if e.Loading {
		return []error{e.Unavailable, space.CodeLoading.Err()}
	}
	return []error{e.Unavailable}
}

// TransientCode returns CodeUnavailable or CodeLoading for a transient error of the grid, and "" for any other.
func (d *Dispatcher) TransientCode(err error) string { return d.cfg.Errors.TransientCode(err) }
